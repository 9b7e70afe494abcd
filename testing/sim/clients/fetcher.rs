//! Fetches a consumer's partitions from one broker, and checks each response against what is committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::consumer::Fetched;
use client::protocol::{string, topic_name};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::protocol::Request;
use model::batch::Batches;
use model::{ErrorCode, TopicId, TopicPartition};

use super::consumer::Subscription;
use super::fetch_session::{FetchSession, Wanted};
use super::session::{To, is, is_retriable};
use super::waits::Waits;
use super::{Client, Phase};
use crate::dice::Draw;
use crate::invariants::records::{Found, Reader};
use crate::node::rack_of;
use crate::plan::TOPIC;
use crate::rare::Rare;

const MAX_WAIT_MS: i32 = 2_000;
/// A `max.partition.fetch.bytes` that takes a few batches.
const FEW_BYTES: i32 = 400;

/// What differs between consumers.
#[derive(Clone)]
pub struct Style {
    /// The version of Fetch. From 13 on, topics go by their ids.
    version: i16,
    has_sessions: bool,
    /// `max.partition.fetch.bytes`.
    max_bytes: i32,
    /// `fetch.max.bytes`.
    response_max_bytes: i32,
    /// `fetch.min.bytes`.
    min_bytes: i32,
    /// `fetch.max.wait.ms`.
    max_wait_ms: i32,
    /// `client.rack`.
    rack: String,
}

pub struct Fetcher {
    client: Client,
    subscription: Arc<Subscription>,
    style: Style,
    node: i32,
    session: FetchSession,
    waits: Waits,
}

/// A partition that has failed, and its error code if there was a response.
type Failure = (i32, Option<i16>);

impl Style {
    pub fn draw(Client { dice, all, .. }: &mut Client) -> Self {
        let rack = if all.shape.has_racks { rack_of(dice.pick(&all.shape.brokers)) } else { String::new() };
        let max_bytes = dice.pick(&[FEW_BYTES, 1 << 20, 1 << 20]);
        Self {
            version: dice.pick(&[12, 16]),
            has_sessions: !dice.one_in(4),
            max_bytes,
            response_max_bytes: dice.pick(&[FEW_BYTES, i32::MAX, i32::MAX]),
            min_bytes: dice.pick(&[1, 1, FEW_BYTES, 1 << 20]),
            max_wait_ms: dice.pick(&[500, MAX_WAIT_MS, MAX_WAIT_MS]),
            rack,
        }
    }
}

impl Fetcher {
    pub fn new(mut client: Client, subscription: Arc<Subscription>, style: Style, node: i32) -> Self {
        client.session.timeout_ms += MAX_WAIT_MS as u64;
        Self {
            client,
            subscription,
            session: FetchSession::new(style.has_sessions),
            waits: Waits::default(),
            style,
            node,
        }
    }

    pub async fn run(mut self) {
        loop {
            let (topic, wanted) = host::task::wait_for(&self.subscription.changed, || self.take_partitions()).await;
            let failures = self.fetch(topic, &wanted).await;
            for partition in wanted.keys() {
                self.subscription.change(*partition, |place| place.is_in_flight = false);
            }
            for (partition, _) in &failures {
                self.subscription.change(*partition, |place| (place.leader, place.preferred) = (None, None));
            }
            if failures.len() < wanted.len() {
                self.client.succeeded();
            }
            if let Some((partition, code)) = failures.first() {
                self.client.back_off(&To::Leader(*partition), FetchRequest::KEY, self.node, *code).await;
            } else if self.client.phase() == Phase::Storm
                && self.style.max_bytes.min(self.style.response_max_bytes) > FEW_BYTES
            {
                self.client.pause(300).await;
            }
        }
    }

    /// Takes the partitions that are to be read from this broker, if there are any.
    fn take_partitions(&self) -> Option<(TopicId, BTreeMap<i32, Wanted>)> {
        let (mut topic, mut wanted) = (None, BTreeMap::new());
        for (partition, place) in (0..).zip(self.subscription.places.lock().iter_mut()) {
            let Some(leader) = place.leader else { continue };
            if place.preferred.unwrap_or(leader.node) == self.node && !place.is_in_flight && !place.is_out_of_range {
                (place.is_in_flight, topic) = (true, Some(leader.topic));
                let is_follower = leader.node != self.node;
                wanted.insert(partition, Wanted { offset: place.position, leader_epoch: leader.epoch, is_follower });
            }
        }
        Some((topic?, wanted))
    }

    fn request(&mut self, topic: TopicId, wanted: &BTreeMap<i32, Wanted>) -> FetchRequest {
        let (id, (listed, forgotten)) = (topic.0, self.session.changes(wanted));
        let mut request = FetchRequest::default()
            .with_max_wait_ms(self.style.max_wait_ms)
            .with_min_bytes(self.style.min_bytes)
            .with_max_bytes(self.style.response_max_bytes)
            .with_isolation_level(i8::from(self.subscription.is_committed))
            .with_rack_id(string(&self.style.rack))
            .with_session_id(self.session.id)
            .with_session_epoch(self.session.epoch);
        let mut topic = FetchTopic::default().with_topic(topic_name(TOPIC)).with_topic_id(id);
        for (partition, Wanted { offset, leader_epoch, .. }) in listed {
            let partition = FetchPartition::default().with_partition(partition).with_fetch_offset(offset);
            let max_bytes = self.style.max_bytes;
            topic
                .partitions
                .push(partition.with_current_leader_epoch(leader_epoch).with_partition_max_bytes(max_bytes));
        }
        if !topic.partitions.is_empty() {
            request.topics.push(topic);
        }
        if !forgotten.is_empty() {
            self.client.all.journal.count(Rare::LeftFetchSession);
            let topic = ForgottenTopic::default().with_topic(topic_name(TOPIC)).with_topic_id(id);
            request.forgotten_topics_data.push(topic.with_partitions(forgotten));
        }
        request
    }

    async fn fetch(&mut self, topic: TopicId, wanted: &BTreeMap<i32, Wanted>) -> Vec<Failure> {
        let request = self.request(topic, wanted);
        let sent_ms = self.client.all.journal.now_ms();
        let was_calm = self.client.phase() == Phase::Ending;
        let Some(response) = self.client.ask(self.node, self.style.version, &request).await else {
            self.session.failed();
            return wanted.keys().map(|partition| (*partition, None)).collect();
        };
        if is(response.error_code, &[ErrorCode::FetchSessionIdNotFound]) && self.session.is_incremental() {
            self.session = FetchSession::new(true);
            return Vec::new();
        } else if response.error_code != 0 {
            self.client.unexpected("Fetch", response.error_code);
        }
        self.session.answered(response.session_id);
        let has_expired = was_calm && self.client.all.journal.now_ms() - sent_ms >= MAX_WAIT_MS as u64;
        if let Some(evidence) = self.waits.needless(&response, has_expired) {
            self.client
                .violate("a fetch waits while it leaves records behind", format!("node {}: {evidence}", self.node));
        }
        let mut failures = Vec::new();
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            let (partition, code) = (data.partition_index, data.error_code);
            let Some(wanted) = wanted.get(&partition) else {
                let evidence = format!("{TOPIC}-{partition} from node {}", self.node);
                self.client.violate("a fetch returns a partition that is not in its session", evidence);
                continue;
            };
            if code == 0 {
                self.take(partition, wanted.offset, data);
            } else {
                self.refused(partition, *wanted, code);
                failures.push((partition, Some(code)));
            }
        }
        if failures.is_empty() {
            self.client.got_on();
        }
        failures
    }

    fn refused(&self, partition: i32, Wanted { offset, is_follower, .. }: Wanted, code: i16) {
        let is_out_of_range = is(code, &[ErrorCode::OffsetOutOfRange]);
        // The leader decides whether an offset is out of range. A follower may lag.
        if is_retriable(code) || (is_out_of_range && is_follower) {
            return;
        }
        if is_out_of_range && offset < self.client.with_committed(partition, |committed| committed.start) {
            self.client.all.journal.count(Rare::ConsumerBehindStart);
            self.subscription.change(partition, |place| place.is_out_of_range = true);
        } else {
            self.client.unexpected(&format!("Fetch of {TOPIC}-{partition} at {offset} from node {}", self.node), code);
        }
    }

    fn take(&self, partition: i32, offset: i64, data: PartitionData) {
        let Self { client, subscription, node, .. } = self;
        if data.preferred_read_replica.0 >= 0 {
            client.all.journal.count(Rare::SentToFollower);
            return subscription.change(partition, |place| place.preferred = Some(data.preferred_read_replica.0));
        }
        let records = data.records.unwrap_or_default();
        let Some(last) = Batches::new(&records).map_while(Result::ok).last() else { return };
        let range = offset..last.next_offset().0;
        let what = format!("{range:?} of {TOPIC}-{partition} from node {node}");
        client.tell(format_args!("reads {what}"));
        let aborted = data.aborted_transactions.unwrap_or_default();
        let fetched =
            Fetched { partition: TopicPartition::new(TOPIC, partition), range: range.clone(), records, aborted };
        let mut found = Vec::new();
        if let Err(error) = fetched.visit(&mut |it| found.push(Found::new(it.offset, &it.record))) {
            client.violate("a damaged record is read", format!("{what}: {error}"));
        }
        if client.with_committed(partition, |committed| committed.end()) < range.end {
            client.violate("a record is read before its commit", what.clone());
        }
        let reader = Reader::Consumer { is_committed: subscription.is_committed };
        let checked = client.with_committed(partition, |it| it.records.check(reader, range.clone(), &found));
        if let Err((kind, evidence)) = checked {
            client.violate(kind, format!("{what}: {evidence}"));
        }
        subscription.change(partition, |place| place.position = range.end);
    }
}
