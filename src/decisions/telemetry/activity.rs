//! The last hour of a cluster's traffic, lag and disk use, for the console's charts.
//!
//! The caller collects a [`Sample`] of all brokers at a fixed interval, and passes it to [`Activity::record`]. Memory
//! is bounded: a series has at most [`POINTS`] points, and at most [`MAX_SERIES`] topics and groups have one.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use model::Timestamp;
use sorting::Collect as _;

/// The time between two samples, in milliseconds.
pub const INTERVAL_MS: u64 = 10_000;
/// The number of points that are kept: one hour.
pub const POINTS: usize = 360;
/// The maximum number of topics that have a series. The same limit applies separately to groups.
pub const MAX_SERIES: usize = 2_000;

/// The state of a cluster at one time.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// The wall clock, for the axis of a chart.
    pub time: Timestamp,
    /// A monotonic clock, for rates.
    pub uptime: Timestamp,
    /// The brokers that reported, by node id.
    pub brokers: BTreeMap<i32, BrokerSample>,
    /// The unfenced brokers that did not report.
    pub silent: Vec<i32>,
    /// The groups with committed offsets, by name.
    pub groups: BTreeMap<String, GroupSample>,
}

/// The counters of a broker, since it started.
#[derive(Clone, Debug, Default)]
pub struct BrokerSample {
    /// The topics with replicas on the broker, by name.
    pub topics: BTreeMap<String, TopicSample>,
    /// Produce requests.
    pub produce: Requests,
    /// OffsetCommit requests.
    pub commit: Requests,
}

/// The counters and the size of a topic on one broker.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicSample {
    /// Record bytes received from clients.
    pub bytes_in: i64,
    /// Record bytes sent to clients.
    pub bytes_out: i64,
    /// Records received from clients.
    pub records_in: i64,
    /// The size of the replicas.
    pub log_bytes: i64,
}

/// The requests of one API.
#[derive(Clone, Copy, Debug, Default)]
pub struct Requests {
    /// Their number.
    pub count: i64,
    /// The sum of their latencies, in microseconds.
    pub micros: i64,
}

/// The progress of a group.
#[derive(Clone, Copy, Debug, Default)]
pub struct GroupSample {
    /// The lag in records; `None` if the end offset of a partition is unknown.
    pub lag: Option<i64>,
    /// The sum of the committed offsets.
    pub committed: i64,
    /// The number of partitions with a committed offset.
    pub partitions: usize,
}

/// The traffic and size of a topic or a cluster. Rates are per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Traffic {
    /// The rate of record bytes from clients.
    pub bytes_in: f32,
    /// The rate of record bytes to clients.
    pub bytes_out: f32,
    /// The rate of records from clients.
    pub records_in: f32,
    /// The size of all replicas.
    pub log_bytes: f32,
}

/// The progress of a group, or of all groups.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Consumption {
    /// The lag in records; `None` if a part of it is unknown.
    pub lag: Option<f32>,
    /// The records per second by which the committed offsets advanced.
    pub records_out: f32,
    /// The number of partitions that a group's point covers.
    pub partitions: u32,
}

/// A point of the cluster's series.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ClusterPoint {
    /// The sum over all topics.
    pub traffic: Traffic,
    /// The sum over all groups.
    pub consumption: Consumption,
    /// The mean latency of Produce requests in milliseconds; `None` if none was timed.
    pub produce_ms: Option<f32>,
    /// The mean latency of OffsetCommit requests in milliseconds; `None` if none was timed.
    pub commit_ms: Option<f32>,
    /// True if an unfenced broker is missing from the sums.
    pub is_partial: bool,
}

/// Points with their times, the oldest first.
pub type Points<T> = Vec<(Timestamp, T)>;

/// The series of a cluster, and of the topics and groups that were active in the last hour.
#[derive(Debug, Default)]
pub struct Activity {
    last: Option<Sample>,
    cluster: VecDeque<(Timestamp, ClusterPoint)>,
    topics: SeriesByName<Traffic>,
    groups: SeriesByName<Consumption>,
}

#[derive(Debug, Default)]
struct SeriesByName<T>(BTreeMap<String, Series<T>>);

/// The points of a topic or a group, ending at the latest sample. A point is `None` if its sample did not include the
/// topic or group.
#[derive(Debug)]
struct Series<T> {
    points: VecDeque<Option<T>>,
    /// The number of samples since the last one with activity.
    idle: usize,
}

impl Activity {
    /// Adds a point to each series, from the difference to the previous sample.
    pub fn record(&mut self, sample: Sample) {
        if let Some(last) = self.last.take().filter(|last| last.uptime < sample.uptime) {
            let seconds = (sample.uptime.0 - last.uptime.0) as f32 / 1_000.0;
            let (topics, groups) = (traffic(&last, &sample, seconds), consumption(&last, &sample, seconds));
            let mut point = ClusterPoint {
                produce_ms: mean_ms(&last, &sample, |broker| broker.produce),
                commit_ms: mean_ms(&last, &sample, |broker| broker.commit),
                is_partial: !(sample.silent.is_empty() && last.silent.is_empty()),
                ..ClusterPoint::default()
            };
            topics.values().for_each(|topic| point.traffic.add(topic));
            point.consumption.lag = groups.values().map(|group| group.lag).sum();
            point.consumption.records_out = groups.values().map(|group| group.records_out).sum();
            push(&mut self.cluster, (sample.time, point));
            self.topics.record(topics, |it| it.bytes_in > 0.0 || it.bytes_out > 0.0);
            self.groups.record(groups, |it| it.records_out > 0.0 || it.lag.is_some_and(|lag| lag > 0.0));
        }
        self.last = Some(sample);
    }

    /// Returns the series of the cluster.
    pub fn cluster(&self) -> Points<ClusterPoint> {
        self.cluster.iter().copied().collect()
    }

    /// Returns the series of a topic, starting at its first activity. The series is empty if the topic has had no
    /// activity.
    pub fn topic(&self, name: &str) -> Points<Option<Traffic>> {
        self.timed(self.topics.0.get(name))
    }

    /// Returns the series of a group, starting at its first activity. The series is empty if the group has had no
    /// activity.
    ///
    /// Each point is a sum over all of the group's partitions, so it could reveal topics that the user may not see.
    /// `visible_partitions` is how many of those partitions the user may see. A point that covers more is `None`.
    pub fn group(&self, name: &str, visible_partitions: usize) -> Points<Option<Consumption>> {
        let is_visible = |point: &Consumption| point.partitions as usize <= visible_partitions;
        self.timed(self.groups.0.get(name)).into_iter().map(|(time, point)| (time, point.filter(is_visible))).collect()
    }

    /// Returns the latest traffic of a topic; `None` if it is unknown.
    pub fn latest_traffic(&self, name: &str) -> Option<Traffic> {
        match self.topics.0.get(name) {
            Some(series) => *series.points.back()?,
            // A topic gets a series when it has traffic, so a topic without one is idle. But if the limit on series has
            // been reached, a busy topic may lack a series too, so its traffic is unknown.
            None => (!self.cluster.is_empty() && self.topics.0.len() < MAX_SERIES).then(Traffic::default),
        }
    }

    /// Returns the unfenced brokers that did not report in the latest sample.
    pub fn silent(&self) -> Vec<i32> {
        self.last.as_ref().map(|last| last.silent.clone()).unwrap_or_default()
    }

    fn timed<T: Copy>(&self, series: Option<&Series<T>>) -> Points<Option<T>> {
        let Some(series) = series else { return Vec::new() };
        let times = self.cluster.iter().skip(self.cluster.len().saturating_sub(series.points.len()));
        times.zip(&series.points).map(|((time, _), point)| (*time, *point)).collect()
    }
}

impl<T> SeriesByName<T> {
    /// Adds a point to every series. An active topic or group that has no series gets one, up to [`MAX_SERIES`]. A
    /// series is removed after an hour without activity.
    fn record(&mut self, mut points: BTreeMap<&str, T>, is_active: impl Fn(&T) -> bool) {
        self.0.retain(|name, series| {
            let point = points.remove(name.as_str());
            series.idle = if point.as_ref().is_some_and(&is_active) { 0 } else { series.idle + 1 };
            push(&mut series.points, point);
            series.idle < POINTS
        });
        let room = MAX_SERIES.saturating_sub(self.0.len());
        for (name, point) in points.into_iter().filter(|(_, point)| is_active(point)).take(room) {
            self.0.insert(name.to_owned(), Series { points: VecDeque::from([Some(point)]), idle: 0 });
        }
    }
}

impl Traffic {
    fn add(&mut self, other: &Self) {
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
        self.records_in += other.records_in;
        self.log_bytes += other.log_bytes;
    }
}

fn push<T>(points: &mut VecDeque<T>, point: T) {
    if points.len() == POINTS {
        points.pop_front();
    }
    points.push_back(point);
}

/// Returns the growth of a counter. A counter that has fallen was reset by a restart.
fn growth(before: i64, after: i64) -> f32 {
    (if after < before { after } else { after.saturating_sub(before) }) as f32
}

/// Returns the traffic of each topic between the samples `last` and `sample`. If a broker is missing from `last`, its
/// rates cannot be computed, so only its log sizes are counted.
fn traffic<'a>(last: &Sample, sample: &'a Sample, seconds: f32) -> BTreeMap<&'a str, Traffic> {
    let mut topics = BTreeMap::<&str, Traffic>::new();
    for (id, broker) in &sample.brokers {
        for (name, now) in &broker.topics {
            let before = last.brokers.get(id).map_or(*now, |it| it.topics.get(name).copied().unwrap_or_default());
            topics.entry(name).or_default().add(&Traffic {
                bytes_in: growth(before.bytes_in, now.bytes_in) / seconds,
                bytes_out: growth(before.bytes_out, now.bytes_out) / seconds,
                records_in: growth(before.records_in, now.records_in) / seconds,
                log_bytes: now.log_bytes as f32,
            });
        }
    }
    topics
}

fn consumption<'a>(last: &Sample, sample: &'a Sample, seconds: f32) -> BTreeMap<&'a str, Consumption> {
    let point = |(name, now): (&'a String, &GroupSample)| {
        // If the number of partitions has changed, the two sums of offsets cannot be compared, so report no progress.
        let before = last.groups.get(name).filter(|before| before.partitions == now.partitions).unwrap_or(now);
        let records_out = now.committed.saturating_sub(before.committed).max(0) as f32 / seconds;
        let partitions = u32::try_from(now.partitions).unwrap_or(u32::MAX);
        (name.as_str(), Consumption { lag: now.lag.map(|lag| lag as f32), records_out, partitions })
    };
    sample.groups.iter().map(point).collect_map()
}

fn mean_ms(last: &Sample, sample: &Sample, requests: fn(&BrokerSample) -> Requests) -> Option<f32> {
    let (mut count, mut micros) = (0.0, 0.0);
    for (id, broker) in &sample.brokers {
        let Some(before) = last.brokers.get(id).map(requests) else { continue };
        let now = requests(broker);
        let before = if now.count < before.count { Requests::default() } else { before };
        count += growth(before.count, now.count);
        micros += growth(before.micros, now.micros);
    }
    (count > 0.0).then(|| micros / count / 1_000.0)
}
