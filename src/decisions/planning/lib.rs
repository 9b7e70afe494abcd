//! Plans where the replicas and leaders of partitions should go. The tools read the cluster, and carry the plans out.
//!
//! [`plan`] moves replicas off brokers or changes their number, [`planner`] evens out replicas, disk use and leaders,
//! and [`by_traffic`] evens out the traffic.

pub mod by_traffic;
pub mod hosts;
mod leaders;
pub mod loads;
pub mod plan;
pub mod planner;
mod replicas;
#[cfg(test)]
mod tests;
