//! Consumer groups: the coordinator computes the assignment (KIP-848).
//!
//! In ConsumerGroupHeartbeat, members report their subscriptions and the partitions they own. A change to a
//! subscription or to a subscribed topic bumps the group epoch, and the coordinator computes a new target assignment.
//! Each member then reconciles towards its target in steps. A partition goes to its new owner only after the old owner
//! has revoked it.
//!
//! A heartbeat runs through these modules in order. `session` opens a `Draft`, which is a working copy of the group.
//! `heartbeat` updates the member, `subscription` bumps the group epoch, and `target` computes the target assignment.
//! `reconcile` moves the member one step towards its target. Finally, the draft's records are written. The code that is
//! shared with share groups and streams groups is in `modern`.

pub mod assignor;
mod check;
mod classic_member;
mod commit;
mod describe;
mod embedded;
mod group;
mod heartbeat;
pub(crate) mod invariants;
mod leave;
mod member;
mod migrate;
pub mod partitions;
mod pattern;
mod reconcile;
mod records;
mod regex_refresh;
mod session;
mod soft_state;
mod subscription;
mod target;
#[cfg(test)]
mod tests;

pub(crate) use describe::named;
pub use describe::{DescribedConsumer, DescribedConsumerGroup, NamedPartitions};
pub use group::{ConsumerGroup, ResolvedRegex, Subscribers};
pub use heartbeat::ConsumerGroupHeartbeatResult;
pub use member::Member;
pub use model::ApiError;
pub use regex_refresh::{RegexRefresh, ResolvedRegexes};
pub(crate) use soft_state::SoftState;

pub use crate::modern::{GroupState, MemberState};
