//! When topics were last written and read, according to all brokers, and which topics are unused.
//!
//! People delete what is called unused. So a topic is unused only if that is proven: each of its replicas has answered
//! and was watched for the whole time, and each group coordinator has answered. What is unknown counts as a use.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::leaders;
use kafka_protocol::messages::DescribeClusterRequest;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use model::{Timestamp, TopicId};
use serde::Serialize;
use sorting::Collect as _;
use wire::own_fields::{self, TopicTimes, TopicUseQuery, TopicUseReport};

use crate::frame::error::ToolError;
use crate::frame::report::first_few;
use crate::queries::traffic::NOT_MEASURED;

/// A time that a broker has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// How long ago it was, by that broker's own clock.
    pub age_ms: i64,
    /// The time in milliseconds since 1970.
    pub timestamp: i64,
}

/// The use of a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicUsage {
    /// The last write that is known.
    pub last_write: Option<Moment>,
    /// The last fetch by a consumer that is known.
    pub last_read: Option<Moment>,
    /// No use since this time was missed; `None` unless each replica has answered.
    pub watched_since: Option<Moment>,
}

/// Which topics count as unused.
#[derive(Clone, Copy, Debug)]
pub struct Unused {
    /// No client has used the topic for this long.
    pub for_ms: i64,
    /// True to include the topics that keep their records for ever.
    pub includes_permanent: bool,
}

/// The use of several topics.
#[derive(Debug, Default)]
pub struct Usage {
    /// The use of each topic.
    pub topics: BTreeMap<String, TopicUsage>,
    /// The topics that are proven to be unused, if that was asked for.
    pub unused: BTreeSet<String>,
    /// The other topics that have no known use in that time.
    pub kept: Vec<KeptTopic>,
    /// True if [`Unused::includes_permanent`] would move a topic from `kept` to `unused`.
    pub has_permanent: bool,
}

/// A topic that is not listed as unused, although no use of it is known.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct KeptTopic {
    /// The name.
    pub name: String,
    /// Why it is not listed, in plain words.
    pub reason: String,
}

impl Usage {
    /// Says which idle topics are not listed as unused, with one sentence for each reason.
    pub fn notes(&self) -> Vec<String> {
        let mut by_reason = BTreeMap::<&str, Vec<&str>>::new();
        for topic in &self.kept {
            by_reason.entry(&topic.reason).or_default().push(&topic.name);
        }
        by_reason.iter().map(|(reason, names)| format!("not listed, because {reason}: {}", first_few(names))).collect()
    }
}

impl TopicUsage {
    /// Formats `last_write` or `last_read`, such as `3 days ago`.
    pub fn format(&self, last_use: Option<Moment>) -> String {
        let ago = |moment: Moment| model::rough_duration(moment.age_ms) + " ago";
        match (last_use, self.watched_since) {
            (Some(used), Some(_)) => ago(used),
            (Some(used), None) => ago(used) + " or later",
            (None, Some(_)) => "none seen".to_owned(),
            (None, None) => "unknown".to_owned(),
        }
    }

    /// Formats the time for which no use was missed, such as `41 days`.
    pub fn format_watched(&self) -> String {
        self.watched_since.map_or_else(|| "unknown".to_owned(), |since| model::rough_duration(since.age_ms))
    }
}

/// Returns the use of all topics. With `unused`, it also finds those that are unused.
///
/// # Errors
/// The metadata cannot be read. A broker that does not answer is no error, but is added to [`Cluster::missing`].
pub async fn of_all(cluster: &mut Cluster, unused: Option<Unused>) -> Result<Usage, ToolError> {
    let topics = crate::queries::topic::metadata(cluster).await?;
    read(cluster, &topics, unused).await
}

/// Works like [`of_all`], for some topics.
pub async fn read(
    cluster: &mut Cluster,
    topics: &[MetadataResponseTopic],
    unused: Option<Unused>,
) -> Result<Usage, ToolError> {
    if topics.is_empty() {
        return Ok(Usage::default());
    }
    let query = TopicUseQuery { asks_for_needs: unused.is_some(), ..TopicUseQuery::default() };
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::with(&query));
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let hosts = partitions.flat_map(|partition| &partition.replica_nodes).map(|id| id.0).collect_set();
    let mut silent = hosts.iter().map(|id| (*id, "it is down".to_owned())).collect_map();
    let mut answers = Answers::default();
    let running = cluster.broker_ids().await?;
    for (id, response) in cluster.call_each(running, &request, |response| response.error_code).await {
        silent.remove(&id);
        match response.map(|response| own_fields::get(&response.unknown_tagged_fields)) {
            Ok(Some(report)) => answers.add(id, report),
            Ok(None) => drop(silent.insert(id, NOT_MEASURED.to_owned())),
            Err(error) => drop(silent.insert(id, error.to_string())),
        }
    }
    for (id, reason) in silent.iter().filter(|(id, _)| hosts.contains(*id)) {
        let what = format!("the last writes and reads on broker {id}");
        match unused {
            Some(_) => cluster.missing().add_entries(what, reason),
            None => cluster.missing().add_detail(what, reason),
        }
    }
    if unused.is_some() && !answers.knows_all_groups() {
        let reason = "a group coordinator is unavailable, runs Apache Kafka or an earlier release of Ottla, \
                      or cannot decode a subscription";
        cluster.missing().add_entries("the topics of some groups", &reason);
    }
    let usage = answers.judge(topics, unused);
    if usage.has_permanent && !answers.covers_permanent_topics {
        cluster.missing().add_entries("the retention of the topics", &"the brokers run an earlier release of Ottla");
    }
    Ok(usage)
}

/// What the brokers have reported.
#[derive(Default)]
struct Answers {
    /// For each topic and broker, the broker's clock and its times.
    times: BTreeMap<TopicId, BTreeMap<i32, (Timestamp, TopicTimes)>>,
    needs: BTreeMap<TopicId, String>,
    /// The topics that keep their records for ever, with that reason in the broker's words.
    permanent: BTreeMap<TopicId, String>,
    /// True if a broker has reported those topics. Each broker knows the configs of all topics.
    covers_permanent_topics: bool,
    offsets_partitions: i32,
    covered_offsets_partitions: BTreeSet<i32>,
}

impl Answers {
    fn add(&mut self, broker: i32, report: TopicUseReport) {
        for times in report.topics {
            self.times.entry(times.topic_id).or_default().insert(broker, (report.now, times));
        }
        for need in report.needs {
            let reasons = if need.is_only_permanent { &mut self.permanent } else { &mut self.needs };
            reasons.insert(need.topic_id, need.reason);
        }
        self.covers_permanent_topics |= report.covers_permanent_topics;
        self.offsets_partitions = self.offsets_partitions.max(report.offsets_partitions);
        self.covered_offsets_partitions.extend(report.covered_offsets_partitions);
    }

    fn knows_all_groups(&self) -> bool {
        (0..self.offsets_partitions).all(|index| self.covered_offsets_partitions.contains(&index))
    }

    fn judge(&self, topics: &[MetadataResponseTopic], unused: Option<Unused>) -> Usage {
        let mut all = Usage::default();
        for topic in topics {
            let name = leaders::name(topic).to_string();
            let usage = self.usage_of(topic);
            all.topics.insert(name.clone(), usage);
            let Some(unused) = unused else { continue };
            let is_in_use = latest(usage.last_write, usage.last_read).is_some_and(|used| used.age_ms < unused.for_ms);
            if is_in_use || name.starts_with('_') {
                continue;
            }
            let mut reason = self.reason_to_keep(topic, &usage, unused.for_ms);
            if reason.is_none() && !unused.includes_permanent {
                reason = self.permanence(topic);
                all.has_permanent |= reason.is_some();
            }
            match reason {
                Some(reason) => all.kept.push(KeptTopic { name, reason: reason.to_owned() }),
                None => drop(all.unused.insert(name)),
            }
        }
        all
    }

    fn usage_of(&self, topic: &MetadataResponseTopic) -> TopicUsage {
        // The number of replicas on each broker that has not yet been seen to answer for all of them.
        let mut unanswered = BTreeMap::<i32, i32>::new();
        for broker in topic.partitions.iter().flat_map(|partition| &partition.replica_nodes) {
            *unanswered.entry(broker.0).or_default() += 1;
        }
        let mut usage = TopicUsage::default();
        for (broker, (now, times)) in self.times.get(&TopicId::from(topic.topic_id)).into_iter().flatten() {
            usage.last_write = latest(usage.last_write, moment(times.last_write, *now));
            usage.last_read = latest(usage.last_read, moment(times.last_read, *now));
            if unanswered.get(broker) == Some(&times.replicas)
                && let Some(since) = moment(times.watched_since, *now)
            {
                unanswered.remove(broker);
                usage.watched_since = latest(usage.watched_since, Some(since));
            }
        }
        if !unanswered.is_empty() {
            usage.watched_since = None;
        }
        usage
    }

    /// Returns why a topic without a known use must not be called unused; `None` if nothing speaks against that.
    fn reason_to_keep(&self, topic: &MetadataResponseTopic, usage: &TopicUsage, unused_ms: i64) -> Option<&str> {
        if let Some(reason) = self.needs.get(&TopicId::from(topic.topic_id)) {
            return Some(reason);
        }
        let Some(watched_since) = usage.watched_since else { return Some("not all of its replicas have answered") };
        if watched_since.age_ms < unused_ms {
            return Some("it has not been watched for that long");
        }
        if !self.knows_all_groups() {
            return Some("not all groups are known");
        }
        None
    }

    /// Says that a topic keeps its records for ever, or may do so; `None` if they are known to expire.
    fn permanence(&self, topic: &MetadataResponseTopic) -> Option<&str> {
        if !self.covers_permanent_topics {
            return Some("it may keep its records for ever");
        }
        self.permanent.get(&TopicId::from(topic.topic_id)).map(String::as_str)
    }
}

fn moment(time: Timestamp, now: Timestamp) -> Option<Moment> {
    if time == Timestamp::NONE {
        return None;
    }
    Some(Moment { age_ms: now.ms_since(time).max(0), timestamp: time.0 })
}

fn latest(one: Option<Moment>, other: Option<Moment>) -> Option<Moment> {
    one.into_iter().chain(other).min()
}

#[cfg(test)]
mod tests {
    use client::protocol::topic_name;
    use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
    use wire::own_fields::TopicNeed;

    use super::*;

    const DAY: i64 = 24 * 60 * 60 * 1_000;

    /// Judges a topic with one partition on the brokers 1 and 2, which both have watched it for 40 days without a use.
    /// `change` alters the report of broker 2, which coordinates the groups.
    fn verdict(name: &str, change: fn(&mut TopicUseReport)) -> String {
        let times = TopicTimes {
            replicas: 1,
            watched_since: Timestamp(60 * DAY),
            last_write: Timestamp::NONE,
            last_read: Timestamp::NONE,
            ..TopicTimes::default()
        };
        let mut report = TopicUseReport {
            now: Timestamp(100 * DAY),
            topics: vec![times],
            offsets_partitions: 2,
            ..Default::default()
        };
        let mut answers = Answers::default();
        answers.add(1, report.clone());
        report.covered_offsets_partitions = vec![0, 1];
        report.covers_permanent_topics = true;
        change(&mut report);
        answers.add(2, report);
        let partition = MetadataResponsePartition::default().with_replica_nodes(vec![1.into(), 2.into()]);
        let topic = MetadataResponseTopic::default().with_name(Some(topic_name(name))).with_partitions(vec![partition]);
        let usage = answers.judge(&[topic], Some(Unused { for_ms: 30 * DAY, includes_permanent: false }));
        match usage.kept.first() {
            Some(kept) => kept.reason.clone(),
            None if usage.unused.contains(name) => "unused".to_owned(),
            None => "in use".to_owned(),
        }
    }

    #[test]
    fn a_topic_is_unused_only_if_nothing_is_in_doubt() {
        type Case = (fn(&mut TopicUseReport), &'static str);
        let cases: [Case; 11] = [
            (|_| {}, "unused"),
            (|it| it.topics[0].last_read = Timestamp(70 * DAY), "unused"),
            (|it| it.topics[0].last_read = Timestamp(71 * DAY), "in use"),
            (|it| it.topics[0].last_write = Timestamp(200 * DAY), "in use"),
            (|it| it.topics[0].watched_since = Timestamp(71 * DAY), "it has not been watched for that long"),
            (|it| it.now = Timestamp(61 * DAY), "it has not been watched for that long"),
            (|it| it.topics[0].replicas = 0, "not all of its replicas have answered"),
            (|it| it.topics.clear(), "not all of its replicas have answered"),
            (|it| it.covered_offsets_partitions = vec![1], "not all groups are known"),
            (|it| it.covers_permanent_topics = false, "it may keep its records for ever"),
            (|it| it.needs.push(TopicNeed { reason: "needed".into(), ..Default::default() }), "needed"),
        ];
        for (number, (change, expected)) in cases.into_iter().enumerate() {
            assert_eq!(verdict("orders", change), expected, "case {number}");
        }
        assert_eq!(verdict("_schemas", |_| {}), "in use");
    }
}
