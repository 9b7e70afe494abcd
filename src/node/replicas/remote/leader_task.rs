//! The leader's task for one tiered partition during one leader epoch. It uploads new segments and deletes expired ones
//! concurrently, so that neither job waits for the other. Expiry needs no coordination with the upload in progress: it
//! treats that upload like one by any other broker.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use super::copy::Copier;
use super::expire::Expirer;
use super::lag;
use super::leadership::Leadership;
use super::status::Activity;
use super::tier::Tier;
use crate::partition::Partition;

/// The longest pause between uploads while the disk is short of space.
const URGENT_PAUSE: Duration = Duration::from_secs(1);

/// Runs until the leadership ends, or the partition is no longer tiered.
pub(super) async fn run(tier: Arc<Tier>, partition: Arc<Partition>) {
    let leadership = &Leadership { epoch: partition.leader_epoch(), tier, partition };
    let is_over = &AtomicBool::new(false);
    let work = async { tokio::join!(keep_copying(leadership, is_over), keep_expiring(leadership, is_over)) };
    tokio::select! {
        biased;
        _ = work => {}
        () = lag::watch(leadership) => {}
    }
}

async fn keep_copying(leadership: &Leadership, is_over: &AtomicBool) {
    let Leadership { tier, partition, .. } = leadership;
    let (mut copier, mut failures) = (Copier::default(), 0);
    while leadership.holds() && !is_over.load(Relaxed) {
        let copied = copier.copy_due(leadership).await;
        if !leadership.holds() {
            break;
        }
        let has_more = matches!(copied, Ok(true));
        failures = if copied.is_ok() { 0 } else { failures + 1 };
        tier.statuses.record(partition, Activity::Copy, copied.map(drop));
        if !has_more {
            rest(leadership, failures).await;
        }
    }
    copier.give_up(leadership).await;
}

/// Waits for the next round of uploads, which comes early once the disk is short of space.
async fn rest(leadership: &Leadership, failures: u32) {
    let mut left = leadership.tier.pause(failures);
    while leadership.sleep(left.min(URGENT_PAUSE)).await {
        left = left.saturating_sub(URGENT_PAUSE);
        if left.is_zero() || (failures == 0 && leadership.partition.log().disk().volume.is_low_on_space()) {
            return;
        }
    }
}

async fn keep_expiring(leadership: &Leadership, is_over: &AtomicBool) {
    let Leadership { tier, partition, .. } = leadership;
    let (mut expirer, mut failures) = (Expirer::default(), 0);
    while leadership.holds() {
        let expired = expirer.expire_due(leadership).await;
        if !leadership.holds() {
            break;
        }
        failures = if expired.is_ok() { 0 } else { failures + 1 };
        tier.statuses.record(partition, Activity::Delete, expired);
        let is_done = failures == 0 && !partition.log().is_tiered();
        is_over.store(is_done, Relaxed);
        leadership.sleep(tier.pause(failures)).await;
        if is_done {
            break;
        }
    }
}
