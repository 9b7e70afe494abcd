//! Tests of the record format against Kafka's own bytes, of the responses in each state, of coordinator failover, and
//! of a randomized cluster.

mod cluster;
mod failover;
mod kit;
mod records;
mod requests;
