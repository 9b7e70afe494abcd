//! Tests of the transaction coordinator: record format, responses in each state, failover, and a randomized cluster
//! simulation.

mod cluster;
mod failover;
mod kit;
mod records;
mod requests;
