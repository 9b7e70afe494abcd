//! Quotas for created and deleted partitions: `controller_mutation_rate` (`ControllerMutationQuotaManager`, KIP-599).

use model::Timestamp;

use crate::sensors::Sensors;
use crate::{Client, EntityPart, TokenBucket, Window, find_quota};

/// The behavior when a quota is exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strictness {
    /// Further changes are rejected (`StrictControllerMutationQuota`).
    Strict,
    /// Changes are made, and the client is throttled (`PermissiveControllerMutationQuota`).
    Permissive,
}

/// The token buckets of all clients with a quota. A token permits the creation or deletion of one partition.
#[derive(Debug)]
pub struct PartitionChangeQuotas {
    window: Window,
    buckets: Sensors<TokenBucket>,
}

impl PartitionChangeQuotas {
    /// Creates the quotas. Each client starts with a full bucket.
    pub fn new(window: Window) -> Self {
        Self { window, buckets: Sensors::default() }
    }

    /// Charges a client for creating or deleting partitions, by taking one token per partition from its token bucket.
    /// `quota_of` looks up the quota for a user and client id; see [`find_quota`].
    ///
    /// Returns the throttle time in milliseconds. A permissive quota accepts every change, and throttles the client
    /// until its bucket is no longer overdrawn. A strict quota rejects changes instead of throttling, so an accepted
    /// change returns 0.
    ///
    /// Even under a strict quota a request may overdraw the bucket. Otherwise a topic with more partitions than the
    /// bucket holds could never be created.
    ///
    /// # Errors
    /// Returns the throttle time as an error if the quota is strict and the bucket is already overdrawn. No tokens are
    /// taken, and the caller must reject the change.
    pub fn take<'a>(
        &mut self,
        client: Client<'a>,
        partitions: usize,
        strictness: Strictness,
        quota_of: impl Fn(EntityPart<'a>, EntityPart<'a>) -> Option<f64>,
        now: Timestamp,
    ) -> Result<i64, i64> {
        let Some((tags, quota)) = find_quota(client, quota_of) else { return Ok(0) };
        let window = self.window;
        let new_bucket = || TokenBucket::new(quota, window, now);
        let bucket = self.buckets.get(tags, client.user, now, new_bucket, |bucket| bucket.is_full(window, now));
        bucket.refill(quota, window, now);
        let throttle_ms = bucket.throttle_ms();
        if strictness == Strictness::Strict && throttle_ms > 0 {
            return Err(throttle_ms);
        }
        bucket.take(partitions as f64);
        Ok(if strictness == Strictness::Strict { 0 } else { bucket.throttle_ms() })
    }
}
