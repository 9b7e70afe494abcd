//! Tests of the group coordinator. The module `golden` compares the encoded records with Kafka's. Most other tests
//! check transcripts of requests, records and responses.

mod coverage;
mod expire;
mod golden;
mod history;
mod join;
mod keep;
pub(crate) mod kit;
mod leave;
mod lower;
mod manage;
mod offsets;
mod random;
mod static_members;
mod sync;
mod transactions;
