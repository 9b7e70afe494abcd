//! Client quotas (KIP-13, KIP-55, KIP-219, KIP-599): the limit of each client, its measured rate, and how long
//! it is throttled. No I/O and no clock: the time is a parameter.
//!
//! - [`ClientQuotas`] limits a rate, such as bytes per second (`ClientQuotaManager`). Call [`ClientQuotas::record`] for
//!   each request, and throttle the client for the returned time.
//! - [`PartitionChangeQuotas`] limits the creation and deletion of partitions (`ControllerMutationQuotaManager`).
//! - [`Rate`] can be used directly to limit anything else, such as new connections.
//!
//! Limits are per node, not per cluster. All clients with the same [`MetricTags`] share one sensor, which measures
//! their usage. For example, a quota for a user is shared by all clients of this user.
//!
//! Each new client id may need a new sensor, and clients choose their ids freely, so the number of sensors is capped. A
//! sensor that was idle for a whole quota window has no usage to remember, and is evicted when room is needed. (Kafka
//! keeps idle sensors for an hour, for metrics.)
//!
//! [`MAX_SENSORS`] is a soft limit: beyond it, only users with fewer than 1,000 sensors get new ones. All clients that
//! get no sensor of their own share one overflow sensor, so together they get the quota of a single client.

mod client_quotas;
mod entity;
mod partition_changes;
mod rate;
mod sensors;
#[cfg(test)]
mod tests;
mod token_bucket;

pub use client_quotas::{ClientQuota, ClientQuotas, ClientRates, ClientUsage, Limits};
pub use entity::{Client, EntityPart, MetricTags, find_quota};
pub use partition_changes::{PartitionChangeQuotas, Strictness};
pub use rate::{Rate, Window};
pub use sensors::MAX_SENSORS;
pub use token_bucket::TokenBucket;
