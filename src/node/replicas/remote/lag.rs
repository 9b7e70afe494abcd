//! Reports a leader whose uploads do not keep up, although nothing fails.

use std::collections::VecDeque;
use std::time::Duration;

use host::clock::{Instant, monotonic, now, uptime};
use host::troubles::Trouble;
use model::Offset;
use tiering::copy::LocalSegments;
use tracing::warn;

use super::leadership::Leadership;
use super::tier::first_uncopied;

/// For how many task intervals a segment may wait for its copy.
const PATIENCE: u32 = 10;

/// The end offsets of the segments that wait for their upload, each with the time when the segment was first seen to be
/// due.
#[derive(Default)]
struct Backlog(VecDeque<(Offset, Instant)>);

impl Backlog {
    /// Returns for how long the oldest segment has waited.
    fn update(&mut self, copied_end: Offset, due_end: Offset, now: Instant) -> Duration {
        self.0.retain(|(end, _)| copied_end < *end && *end <= due_end);
        if due_end > self.0.back().map_or(copied_end, |(end, _)| *end) {
            self.0.push_back((due_end, now));
        }
        self.0.front().map_or(Duration::ZERO, |(_, since)| now.duration_since(*since))
    }
}

/// Reports a problem to `ottla cluster health` while the leader's uploads are behind. Never returns.
pub(super) async fn watch(leadership: &Leadership) {
    let Leadership { tier, partition, .. } = leadership;
    let (mut backlog, mut trouble) = (Backlog::default(), None);
    loop {
        host::task::sleep(tier.interval()).await;
        let Some(cause) = describe(leadership, &mut backlog) else {
            trouble = None;
            continue;
        };
        if trouble.is_none() {
            warn!(partition = %partition.id, cause, "the copies to remote storage are behind");
        }
        Trouble::TierLag.keep(&mut trouble, &partition.id, cause);
    }
}

/// Describes why the partition's uploads are behind. Returns `None` if they keep up, or if they fail, which is reported
/// separately.
fn describe(leadership: &Leadership, backlog: &mut Backlog) -> Option<String> {
    let Leadership { tier, partition, .. } = leadership;
    let Some(lag) = leadership.copy_lag().filter(|_| leadership.holds()) else {
        backlog.0.clear();
        return None;
    };
    let (log, segments) = (partition.log(), tier.topic.segments(partition.topic_id, partition.id.partition).ok()?);
    let copied_end = first_uncopied(&log, &segments);
    // Also count the segments that an open transaction keeps from being copied, because they fill the disk too.
    let local = LocalSegments { last_stable_offset: log.high_watermark(), ..leadership.local_segments() };
    let due = local.due(copied_end, lag, now());
    let waited = backlog.update(copied_end, due.last().map_or(copied_end, |last| last.next_offset), monotonic());
    if waited < tier.interval().saturating_mul(PATIENCE) || tier.statuses.copies_fail(partition) {
        return None;
    }
    let why = if log.last_stable_offset() < due.first()?.next_offset {
        "an open transaction holds them back, which `ottla txn blocking` names"
    } else if tier.copy_quota.lock().is_exceeded(uptime()) {
        "remote.log.manager.copy.max.bytes.per.second holds them back"
    } else {
        "the uploads are too slow for them; see the link to the store, and remote.log.manager.copier.thread.pool.size"
    };
    let (bytes, seconds) = (due.iter().map(|segment| segment.size).sum::<u64>(), waited.as_secs());
    Some(format!("{bytes} bytes have waited for up to {seconds} s: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_is_that_of_the_oldest_segment_that_is_still_due() {
        let (mut backlog, start) = (Backlog::default(), monotonic());
        let rounds = [(0, 0, 0), (0, 10, 0), (10, 20, 0), (10, 30, 1), (10, 40, 2), (20, 50, 2), (50, 50, 0)];
        for (second, (copied, due, waited)) in (0..).zip(rounds) {
            assert_eq!(backlog.update(Offset(copied), Offset(due), start.plus_ms(1_000 * second)).as_secs(), waited);
        }
    }
}
