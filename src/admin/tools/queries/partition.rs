//! Partitions: their replicas, reassignments and throttles.

pub mod low_throttle;
pub mod replicas;
pub mod state;
pub mod throttle;
