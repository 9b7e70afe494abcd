//! The task of one tiered partition during one leader epoch. It copies and expires in turn, so the two never race.

use std::sync::Arc;
use std::time::Duration;

use super::copy::Copier;
use super::expire;
use super::leadership::Leadership;
use super::status::Activity;
use super::tier::Tier;
use crate::partition::Partition;

/// Runs until the leadership ends, or the partition is no longer tiered.
pub(super) async fn run(tier: Arc<Tier>, partition: Arc<Partition>) {
    let leadership = Leadership { epoch: partition.leader_epoch(), tier, partition };
    let Leadership { tier, partition, .. } = &leadership;
    let (mut copier, mut failures) = (Copier::default(), 0);
    while leadership.holds() {
        let copied = copier.copy_due(&leadership).await;
        let expired = expire::run(&leadership).await;
        if !leadership.holds() {
            break;
        }
        let has_more = matches!(copied, Ok(true));
        failures = if copied.is_ok() && expired.is_ok() { 0 } else { failures + 1 };
        tier.statuses.record(partition, Activity::Copy, copied.map(drop));
        tier.statuses.record(partition, Activity::Delete, expired);
        if !has_more {
            leadership.sleep(if failures == 0 { tier.interval() } else { backoff(tier, failures) }).await;
        }
        if failures == 0 && !partition.log().is_tiered() {
            break;
        }
    }
    copier.give_up(&leadership).await;
}

/// Returns the pause after a number of failed rounds: `remote.log.manager.task.retry.*`.
fn backoff(tier: &Tier, failures: u32) -> Duration {
    let config = &tier.metadata.config().remote;
    let doubled = config.task_retry_backoff_ms.saturating_mul(1 << (failures - 1).min(20));
    let jitter = 1.0 + config.task_retry_jitter * (host::random::below(2_001) as f64 / 1_000.0 - 1.0);
    let ms = doubled.min(config.task_retry_backoff_max_ms) as f64 * jitter;
    Duration::from_millis((ms as u64).max(1)).min(tier.interval())
}
