//! The metrics of a node. This crate does no I/O and reads no clock.
//!
//! - [`metrics`] declares every metric once. Each metric is named after the corresponding MBean in Apache Kafka.
//! - Requests update [`RequestMetrics`], [`TopicMetrics`], [`ChannelMetrics`] or a [`Counter`], at the cost of a few
//!   atomic operations. Everything else is read from the node's state at scrape time.
//! - [`ReplicaTraffic`] measures what clients write to a replica and read from it.
//! - [`clients`] stores the metrics that clients push.
//! - [`creations`] counts what each client creates.
//! - [`activity`] keeps the last hour of the cluster's traffic, for the console.
//! - [`Page`] writes the collected values in the text format of Prometheus.

pub mod activity;
mod channel;
pub mod clients;
mod counter;
pub mod creations;
mod histogram;
pub mod metrics;
mod page;
mod remote;
mod requests;
#[cfg(test)]
mod tests;
mod topic_clients;
mod topics;
mod traffic;

pub use channel::ChannelMetrics;
pub use counter::Counter;
pub use histogram::{Histogram, QUANTILES, Summary};
pub use metrics::{Kind, Metric, Naming};
pub use page::{Family, Page};
pub use remote::RemoteMetrics;
pub use requests::{RequestMetrics, RequestTimes};
pub use topic_clients::{Amount, ClientIdentity, TopicClient, TopicClients};
pub use topics::{BrokerTopicMetrics, TopicMetrics};
pub use traffic::{Counted, MeasuredTraffic, ReplicaTraffic};
