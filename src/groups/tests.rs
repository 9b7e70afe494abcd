//! Tests of the record formats against Kafka's own schemas and bytes, and transcripts of requests, records and
//! responses.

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
