//! Measures the progress of partition reassignments, and shows it on stderr.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{IsTerminal as _, stderr};

use client::admin::log_dirs::{self, Query};
use client::cluster::Cluster;
use host::clock::{Instant, monotonic};
use host::task::compiled_once;
use model::TopicPartition;
use planning::plan::Move;
use sorting::Collect as _;

use crate::frame::report;
use crate::frame::report::interruption;
use crate::queries::partition::state::{self, PartitionState};
use crate::queries::partition::throttle;
use crate::queries::traffic::format_rate;

/// The time between two lines, if stderr is no terminal.
const LINE_INTERVAL_MS: u64 = 10_000;

/// The time over which a rate is averaged. A throttled replica copies in bursts, up to 11 seconds apart.
const WINDOW_MS: u64 = 35_000;

/// The shortest time that gives a rate.
const MIN_WINDOW_MS: u64 = 2_000;

/// A move counts as stalled only if the bytes left to copy have not decreased for this long. A throttled replica copies
/// in bursts, so a shorter pause is normal.
const MIN_STALL_MS: u64 = 12_000;

/// The progress of a plan.
#[derive(Debug)]
pub struct Progress {
    plan: Vec<Move>,
    is_terminal: bool,
    pace: Pace,
    measured_at: Option<Instant>,
}

/// The sizes of replicas.
#[derive(Default)]
struct Sizes {
    /// The listed replicas, by broker, topic and partition.
    listed: BTreeMap<(i32, String, i32), i64>,
    /// The brokers that have listed all their replicas.
    complete: BTreeSet<i32>,
}

impl Sizes {
    /// Returns the size of a replica: 0 if the broker does not have it, and `None` if that is unknown.
    fn of(&self, planned: &Move, broker: i32) -> Option<i64> {
        match self.listed.get(&(broker, planned.topic.clone(), planned.partition)) {
            None if self.complete.contains(&broker) => Some(0),
            size => size.copied(),
        }
    }
}

impl Progress {
    /// Creates the progress display. An empty plan stands for the moves in progress.
    pub fn new(plan: &[Move]) -> Self {
        Self { plan: plan.to_vec(), is_terminal: stderr().is_terminal(), pace: Pace::default(), measured_at: None }
    }

    /// Shows the percentage copied, the rate, and the time and the number of partitions that are left.
    pub async fn show(&mut self, cluster: &mut Cluster, left: usize) {
        let is_due = self.is_terminal || self.measured_at.is_none_or(|at| at.elapsed_ms() >= LINE_INTERVAL_MS);
        if !is_due || !interruption::is_command_line() {
            return;
        }
        if self.plan.is_empty() {
            self.plan = throttle::copies(&[], &state::read(cluster, None).await.unwrap_or_default());
        }
        let copied = copied(&self.plan, &sizes(cluster, &self.plan).await).unwrap_or_default();
        let mut line = format!("{} left", report::counted(left, "partition"));
        if let Some(percent) = copied.percent() {
            let forecast = self.pace.forecast(monotonic(), copied).map(|it| format!(", {it}")).unwrap_or_default();
            line = format!("{percent} % copied{forecast}, {line}");
        }
        if self.is_terminal {
            report::progress(&line);
        } else if self.measured_at.is_some() {
            report::note(line);
        }
        self.measured_at = Some(monotonic());
    }

    /// Clears the progress line.
    pub fn end(&mut self) {
        if self.is_terminal {
            report::progress("");
        }
    }
}

/// How many bytes the new replicas have, and how many they need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Copied {
    bytes: i64,
    total: i64,
}

impl Copied {
    /// Returns `None` if there is nothing to copy, or if the brokers do not respond.
    pub fn percent(self) -> Option<i64> {
        (self.bytes * 100).checked_div(self.total)
    }
}

/// The recent measurements of a move.
#[derive(Debug, Default)]
pub struct Pace(VecDeque<(Instant, Copied)>);

impl Pace {
    /// Adds a measurement. Once there are enough measurements, returns the rate and the remaining time as text.
    pub fn forecast(&mut self, now: Instant, copied: Copied) -> Option<String> {
        // Drop the measurements that are too old, and those with more copied bytes than now, which would give a
        // negative rate. A replica shrinks through retention, and seems to shrink if its broker does not respond.
        self.0.retain(|(at, earlier)| now.ms_since(*at) <= WINDOW_MS && earlier.bytes <= copied.bytes);
        self.0.push_back((now, copied));
        let (since, first) = self.0[0];
        if now.ms_since(since) < MIN_WINDOW_MS {
            return None;
        }
        let seconds = now.ms_since(since) as f64 / 1000.0;
        let rate = format_rate(((copied.bytes - first.bytes) as f64 / seconds) as i64);
        let left = copied.total - copied.bytes;
        if left == 0 {
            return Some(rate);
        }
        // Producers keep adding to the bytes that are left to copy. So estimate the remaining time from how fast that
        // number falls, not from the copy rate.
        let gained = first.total - first.bytes - left;
        if gained <= 0 && now.ms_since(since) < MIN_STALL_MS {
            return None;
        }
        if gained <= 0 {
            return Some(format!("{rate}, not catching up"));
        }
        let seconds_left = (left as f64 / gained as f64 * seconds).ceil();
        let time = model::rough_duration((seconds_left * 1000.0) as i64);
        Some(format!("{rate}, ends in about {time}"))
    }

    /// Returns true if no measurement is recent enough to be used.
    pub fn is_stale(&self, now: Instant) -> bool {
        self.0.back().is_none_or(|(at, _)| now.ms_since(*at) > WINDOW_MS)
    }
}

/// Returns how much of each partition has been copied to its new replicas.
#[compiled_once]
pub async fn bytes_copied(cluster: &mut Cluster, partitions: &[&PartitionState]) -> Vec<Copied> {
    let moves: Vec<Move> = partitions.iter().map(|partition| partition.move_to(partition.target())).collect();
    let sizes = sizes(cluster, &moves).await;
    moves.iter().map(|planned| copied(std::slice::from_ref(planned), &sizes).unwrap_or_default()).collect()
}

/// Returns the sizes of the replicas in a plan, skipping brokers that do not respond.
async fn sizes(cluster: &mut Cluster, plan: &[Move]) -> Sizes {
    let partitions = Vec::from_iter(plan.iter().map(|it| TopicPartition::new(it.topic.as_str(), it.partition)));
    let involved = plan.iter().flat_map(|planned| planned.from.iter().chain(&planned.to)).collect_set();
    // Skip the brokers that are not running: a broker may be drained precisely because it is down.
    let mut brokers = cluster.broker_ids().await.unwrap_or_default();
    brokers.retain(|id| involved.contains(id));
    let mut sizes = Sizes::default();
    for dirs in log_dirs::describe(cluster, &brokers, &Query::of(&partitions)).await.into_values().flatten() {
        let (replicas, gaps) = dirs.replicas().partial();
        for (topic, replica) in replicas.into_iter().filter(|(_, replica)| !replica.is_future_key) {
            sizes.listed.insert((dirs.broker, topic.to_owned(), replica.partition_index), replica.partition_size);
        }
        if gaps.is_empty() {
            sizes.complete.insert(dirs.broker);
        }
    }
    sizes
}

/// Returns the bytes copied to new replicas so far, and the total to copy. Returns `None` unless the size of each new
/// replica is known, and of one old replica of its partition.
fn copied(plan: &[Move], sizes: &Sizes) -> Option<Copied> {
    let mut sum = Copied::default();
    for planned in plan {
        let largest = |brokers: &[i32]| brokers.iter().filter_map(|id| sizes.of(planned, *id)).max();
        for id in planned.added() {
            sum.bytes += sizes.of(planned, id)?;
            // Once a move has ended, its old replicas may all be gone.
            sum.total += largest(&planned.from)?.max(largest(&planned.to)?);
        }
    }
    Some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_measured_against_the_largest_existing_replica() {
        let plan =
            [Move { topic: "orders".to_owned(), partition: 0, from: vec![1, 2], to: vec![1, 3, 4], ..Move::default() }];
        let sizes = [(1, 100), (2, 90), (3, 40)].map(|(id, size)| ((id, "orders".to_owned(), 0), size));
        let known = |listed: &[_], complete| Sizes { listed: listed.iter().cloned().collect_map(), complete };
        assert_eq!(copied(&plan, &known(&sizes, [4].into())), Some(Copied { bytes: 40, total: 200 }));
        assert_eq!(copied(&plan, &known(&sizes, [].into())), None, "broker 4 has not answered");
        assert_eq!(copied(&plan, &known(&sizes[2..], [4].into())), None, "no old replica has answered");
    }

    #[test]
    fn the_end_is_forecast_from_what_a_move_has_lately_gained_on_the_producers() {
        let start = monotonic();
        let mut pace = Pace::default();
        let mut at = |seconds: u64, bytes, total| pace.forecast(start.plus_ms(seconds * 1000), Copied { bytes, total });
        assert_eq!(at(0, 0, 9000), None);
        assert_eq!(at(10, 0, 9100), None);
        assert_eq!(at(30, 300, 9300).unwrap(), "10 B/s, not catching up");
        assert_eq!(at(60, 3600, 9600).unwrap(), "110 B/s, ends in about 60 s");
        assert_eq!(at(70, 0, 9700), None);
    }
}
