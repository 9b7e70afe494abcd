//! What releases store since format 3: a tiered topic, a share group that has read a part of it, and a streams group
//! with a member. None of it changes while no client acts.

use std::fmt::Debug;
use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use kafka_protocol::messages::read_share_group_state_request::{PartitionData, ReadStateData};
use kafka_protocol::messages::{MetadataRequest, ReadShareGroupStateRequest, ShareGroupDescribeRequest};
use serde_json::{Value as Json, json};

use super::contents::{self, PLAIN, records, succeed};
use crate::flat::flat;
use crate::raw::leader::{self, EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, Leader};
use crate::raw::record::{self, encode_batch};
use crate::raw::share::{self, Session};
use crate::raw::{Connection, admin};
use crate::schema;
use crate::wait::eventually;

/// The number of batches, and the start of the last segment. A segment has three batches of two records.
const BATCHES: i32 = 7;
const LOCAL_START: i64 = 12;
/// The acknowledgements of the first records: accept, accept, release, reject, accept and release.
const ACKNOWLEDGEMENTS: [i8; 6] = [1, 1, 2, 3, 1, 2];
const GROUP_ID_NOT_FOUND: i16 = 69;
const STREAMS_GROUP_HEARTBEAT: i16 = 88;
const STREAMS_GROUP_DESCRIBE: i16 = 89;
/// The resource type of groups in requests about configs.
const GROUP: i8 = 32;

/// Returns the properties of nodes that tier to the folder `store`, and let no member expire.
pub fn keys(store: &Path) -> Vec<(&'static str, String)> {
    let keys = [
        ("remote.log.storage.system.enable", "true"),
        ("ottla.remote.storage.url", &format!("file://{}", store.display())),
        ("remote.log.manager.task.interval.ms", "100"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
        ("log.initial.task.delay.ms", "100"),
        ("log.retention.check.interval.ms", "100"),
        ("log.segment.delete.delay.ms", "0"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("group.streams.initial.rebalance.delay.ms", "0"),
        ("group.streams.session.timeout.ms", "3600000"),
        ("group.streams.max.session.timeout.ms", "3600000"),
    ];
    keys.map(|(key, value)| (key, value.to_owned())).into()
}

/// A topic, and the groups that are named after it.
pub struct QueuesAndTiers {
    pub topic: String,
    /// The addresses of all brokers.
    pub addresses: Vec<String>,
}

impl QueuesAndTiers {
    /// Creates the topic on these brokers, and the groups.
    pub fn fill(&self, replicas: &[i32]) -> Result<()> {
        let configs = [
            ("remote.storage.enable", "true"),
            ("local.retention.bytes", "1"),
            ("segment.ms", "2500"),
            ("message.timestamp.after.max.ms", &i64::MAX.to_string()),
        ];
        let mut leader = Leader::create(&self.addresses, &self.topic, replicas, &configs)?;
        leader.wait_for_isr(replicas)?;
        for number in 0..BATCHES {
            let batch = encode_batch(&records(number), PLAIN)?;
            leader.attempt(|connection, topic| leader::produce(connection, topic, &batch))?;
        }
        leader.call("the old segments are only in the store", |connection, topic| {
            let start = leader::list_offset(connection, topic, EARLIEST_LOCAL)?;
            ensure!(start == LOCAL_START, "the local log starts at {start}");
            Ok(())
        })?;
        self.fill_share_group(&leader.describe()?.1)?;
        eventually("a streams group has a member with a task", || self.join_streams_group())
    }

    fn fill_share_group(&self, leader: &str) -> Result<()> {
        let group = &self.share_group();
        share::configure(&mut Connection::open(leader)?, group, &[("share.auto.offset.reset", "earliest")])?;
        let initialize = |connection: &mut Connection| {
            // Only the group's coordinator knows the group, and the others would be waited for in vain.
            let describe = ShareGroupDescribeRequest::default().with_group_ids(vec![admin::group(group)]);
            let code = connection.call(1, &describe)?.groups.remove(0).error_code;
            ensure!(matches!(code, 0 | GROUP_ID_NOT_FOUND), "ShareGroupDescribe returned error {code}");
            share::initialize(connection, group, &self.topic)
        };
        let id = eventually("a share group is initialized", || self.on_any(initialize))?;
        let mut session = Session::new(leader, (group, "member"), (id, 0))?;
        let acquired = session.fetch_some(ACKNOWLEDGEMENTS.len() as i32)?;
        ensure!(acquired.last().is_some_and(|(_, last, _)| *last == 5), "the share group has acquired {acquired:?}");
        session.close(0, &ACKNOWLEDGEMENTS)
    }

    fn join_streams_group(&self) -> Result<()> {
        let changelog = json!({"Name": format!("{}-changelog", self.topic)});
        let subtopology =
            json!({"SubtopologyId": "0", "SourceTopics": [self.topic], "StateChangelogTopics": [changelog]});
        let join = json!({
            "GroupId": self.streams_group(), "MemberId": "member", "ProcessId": "process", "RebalanceTimeoutMs": 60_000,
            "Topology": {"Epoch": 1, "Subtopologies": [subtopology]},
            "ActiveTasks": [], "StandbyTasks": [], "WarmupTasks": [],
        });
        let lines = self.on_any(|connection| call(connection, STREAMS_GROUP_HEARTBEAT, &join))?;
        ensure!(lines.iter().any(|line| line == "activetasks[0].partitions[0]: 0"), "{lines:?}");
        Ok(())
    }

    /// Returns all that [`Self::fill`] has stored, as the nodes serve it.
    pub fn describe(&self) -> Result<Vec<String>> {
        let mut lines = self.on_any(|connection| self.describe_topic(connection))?;
        let mut add = |what: &str, value: &dyn Debug| {
            lines.extend(flat(&format!("{value:#?}")).iter().map(|line| format!("{what} {line}")));
        };
        let group = admin::group(&self.share_group());
        add("share configs", &self.on_any(|connection| contents::overrides(connection, GROUP, &group))?);
        let describe = ShareGroupDescribeRequest::default().with_group_ids(vec![group.clone()]);
        add("share group", &self.on_any(|connection| succeed(connection, 1, &describe))?.groups);

        let topics =
            self.on_any(|connection| succeed(connection, 12, &MetadataRequest::default().with_topics(None)))?;
        let topic = topics.topics.iter().find(|it| it.name == Some(admin::name(&self.topic))).context("no topic")?;
        // With the leader's own epoch, the request fences nobody.
        let epoch = topic.partitions.first().context("no partition")?.leader_epoch;
        let partitions = vec![PartitionData::default().with_leader_epoch(epoch)];
        let of_topic = ReadStateData::default().with_topic_id(topic.topic_id).with_partitions(partitions);
        let read = ReadShareGroupStateRequest::default().with_group_id(group.0).with_topics(vec![of_topic]);
        add("share state", &self.on_any(|connection| succeed(connection, 0, &read))?.results);

        let describe = json!({"GroupIds": [self.streams_group()]});
        let streams = self.on_any(|connection| call(connection, STREAMS_GROUP_DESCRIBE, &describe))?;
        // As in Kafka, the partition count of a changelog is not stored, but derived at the next heartbeat.
        let stored = streams.iter().filter(|line| !line.contains("statechangelogtopics[0].partitions"));
        lines.extend(stored.map(|line| format!("streams {line}")));
        Ok(lines)
    }

    fn describe_topic(&self, leader: &mut Connection) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        for time in [EARLIEST, EARLIEST_LOCAL, LATEST_TIERED] {
            lines.push(format!("tiered offset at {time}: {}", leader::list_offset(leader, &self.topic, time)?));
        }
        let mut next = 0;
        while next < i64::from(2 * BATCHES) {
            let partition = leader::fetch(leader, &self.topic, next, false)?;
            let batches = record::read(&partition.records.unwrap_or_default())?;
            let last = batches.last().with_context(|| format!("offset {next} has error {}", partition.error_code))?;
            next = last.base + i64::from(last.last_delta) + 1;
            lines.extend(batches.iter().map(|batch| format!("tiered {batch:?}")));
        }
        Ok(lines)
    }

    fn share_group(&self) -> String {
        format!("{}-queue", self.topic)
    }

    fn streams_group(&self) -> String {
        format!("{}-streams", self.topic)
    }

    /// Asks each broker in turn until one, which is the leader or the coordinator, has the answer.
    fn on_any<T>(&self, ask: impl Fn(&mut Connection) -> Result<T>) -> Result<T> {
        let mut errors = Vec::new();
        for address in &self.addresses {
            match Connection::open(address).and_then(|mut connection| ask(&mut connection)) {
                Ok(answer) => return Ok(answer),
                Err(error) => errors.push(format!("{address}: {error:#}")),
            }
        }
        Err(anyhow!("no broker has the answer:\n{}", errors.join("\n")))
    }
}

/// Sends version 0 of a request whose response must have no error code at any depth.
fn call(connection: &mut Connection, key: i16, request: &Json) -> Result<Vec<String>> {
    let lines = schema::json::call(connection, key, 0, request)?.lines();
    ensure!(lines.iter().all(|line| !line.contains("errorcode: ") || line.ends_with(": 0")), "{lines:?}");
    Ok(lines)
}
