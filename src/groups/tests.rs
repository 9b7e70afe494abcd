//! Tests of the group coordinator. `schemas` and `golden` compare its records with Kafka's schemas and bytes. Most
//! other tests check transcripts of requests, records and responses.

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
