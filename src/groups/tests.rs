//! Tests of the group coordinator. The module `schemas` compares the coordinator's record schemas with Kafka's, and
//! `golden` compares the encoded bytes. Most other tests check transcripts of requests, records and responses.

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
