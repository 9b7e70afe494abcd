//! Tests of the group coordinator. Format tests compare its records with Kafka's schemas and bytes. The other tests
//! check transcripts of requests, records and responses.

mod expire;
mod golden;
mod history;
mod join;
mod kit;
mod leave;
mod manage;
mod offsets;
mod random;
mod schemas;
mod static_members;
mod sync;
mod transactions;
