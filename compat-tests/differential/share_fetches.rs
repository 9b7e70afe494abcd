//! ShareFetch and ShareAcknowledge: sessions, acquisition, acknowledgements, transactions and dead letters.

use anyhow::{Context, Result};
use bytes::Bytes;
use model::{Offset, PartitionIndex, TopicId};
use wire::messages::share_acknowledge::{self as ack, AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest};
use wire::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic, ShareFetchRequest,
};

use super::batches::draft;
use super::client::{Client, Step};
use super::generated::Names;
use super::requests::{fetch, fetch_partition, produce, topic, topic_with};
use super::topics::UNKNOWN_ID;
use crate::kit::{Broker, Layout};
use crate::raw::record::{BatchOptions, Codec, NewRecord};
use crate::raw::transaction::TransactionalProducer;
use crate::raw::{admin, share, split_batches, stored};

const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;
/// The wait of a fetch that will get records, and of one that will not.
const LONG_MS: i32 = 20_000;
const SHORT_MS: i32 = 100;
const DEAD_LETTERS: &str = "dlq.letters";

/// First offset, last offset and types of each batch.
type Acks<'a> = &'a [(i64, i64, &'a [i8])];

pub fn layout(layout: Layout) -> Layout {
    layout
        .with("share.coordinator.state.topic.num.partitions", "2")
        .with("group.share.assignment.interval.ms", "0")
        .with("group.share.min.record.lock.duration.ms", "1000")
}

pub fn run(broker: Broker) -> Result<Vec<Step>> {
    let mut client = Client::new(broker)?;
    client.create(&[topic_with(DEAD_LETTERS, 1, &[("errors.deadletterqueue.group.enable", "true")])])?;
    type Part = fn(&mut Queue<'_>) -> Result<()>;
    type Configs = &'static [(&'static str, &'static str)];
    let parts: [(&str, i16, Configs, Part); 11] = [
        ("sessions-1", 1, &[], sessions),
        ("sessions-2", 2, &[], sessions),
        ("acknowledgements-1", 1, &[], acknowledgements),
        ("acknowledgements-2", 2, &[], acknowledgements),
        ("limits", 2, &[("share.partition.max.record.locks", "100")], limits),
        ("poison", 2, &[("share.renew.acknowledge.enable", "false")], poison),
        ("locks", 2, &[("share.record.lock.duration.ms", "1000")], locks),
        ("committed", 2, &[("share.isolation.level", "read_committed")], transactions),
        ("uncommitted", 2, &[], transactions),
        ("deleted", 2, &[("share.auto.offset.reset", "by_duration:P36500D")], deleted),
        ("dead-letters", 2, DEAD_LETTER_CONFIGS, dead_letters),
    ];
    for (name, version, configs, part) in parts {
        client.start_part(&format!("share {name}"));
        client.create(&[topic(name, 1)])?;
        let (id, mut connection) = (TopicId::from(client.id(name)?), client.open()?);
        share::configure(&mut connection, name, &[("share.auto.offset.reset", "earliest")])?;
        share::configure(&mut connection, name, configs)?;
        share::initialize(&mut connection, name, name)?;
        client.settle()?;
        let mut queue = Queue { client: &mut client, name, id, version, member: "a", epochs: [0; 2] };
        part(&mut queue).with_context(|| format!("in the part {name}"))?;
    }
    Ok(client.take_steps())
}

/// Opens and closes a session whose requests need the rights to the group and the topic, and touch no record.
pub fn try_rights(client: &mut Client, names: Names<'_>) -> Result<()> {
    let mut queue =
        Queue { client, name: names.group, id: names.topic.1.into(), version: 2, member: "a", epochs: [0; 2] };
    queue.fetch("opens a session", &[], |it| it.max_records = 0)?;
    queue.ack_with("closes the session", &[(0, 0, &[ACCEPT])], |it| it.share_session_epoch = -1)
}

const DEAD_LETTER_CONFIGS: &[(&str, &str)] = &[
    ("errors.deadletterqueue.topic.name", DEAD_LETTERS),
    ("errors.deadletterqueue.copy.record.enable", "true"),
    ("share.delivery.count.limit", "2"),
];

/// A topic with one partition, and a group of the same name with the members `a` and `b`.
struct Queue<'a> {
    client: &'a mut Client,
    name: &'a str,
    id: TopicId,
    version: i16,
    /// The member that sends the next requests.
    member: &'static str,
    epochs: [i32; 2],
}

impl Queue<'_> {
    fn produce(&mut self, batches: i64, records: i64) -> Result<()> {
        let times: Vec<i64> = (0..records).collect();
        (0..batches).try_for_each(|_| self.client.call(9, &produce(self.name, 0, draft(&times).bytes()?)).map(drop))
    }

    fn epoch(&mut self) -> &mut i32 {
        let [a, b] = &mut self.epochs;
        if self.member == "a" { a } else { b }
    }

    /// Records a ShareFetch that waits for five records, unless `change` says otherwise.
    fn fetch(&mut self, label: &str, acks: Acks<'_>, change: impl FnOnce(&mut ShareFetchRequest)) -> Result<()> {
        let batch = |(first, last, types): &(i64, i64, &[i8])| AcknowledgementBatch {
            first_offset: Offset(*first),
            last_offset: Offset(*last),
            acknowledge_types: types.to_vec(),
            ..Default::default()
        };
        let partition =
            FetchPartition { acknowledgement_batches: acks.iter().map(batch).collect(), ..Default::default() };
        let mut request = ShareFetchRequest {
            group_id: Some(self.name.to_owned()),
            member_id: Some(self.member.to_owned()),
            share_session_epoch: *self.epoch(),
            max_wait_ms: LONG_MS,
            min_bytes: 1,
            max_records: 5,
            batch_size: 500,
            topics: vec![FetchTopic { topic_id: self.id, partitions: vec![partition], ..Default::default() }],
            ..Default::default()
        };
        change(&mut request);
        let response = self.client.send_sorted(label, self.version, &request, |response| {
            response.responses.sort_by_key(|topic| topic.topic_id == TopicId::from(UNKNOWN_ID));
            response.responses.iter_mut().for_each(|topic| mask(&mut topic.topic_id));
            response.responses.iter_mut().for_each(|topic| topic.partitions.sort_by_key(|it| it.partition_index));
            for partition in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
                let bases: Vec<_> = split_batches(&partition.records).map(|batch| batch.base).collect();
                partition.records = Bytes::from(format!("batches at {bases:?}"));
            }
        })?;
        if response.is_some_and(|response| response.error_code == 0) {
            *self.epoch() = request.share_session_epoch + 1;
        }
        Ok(())
    }

    fn fetch_nothing(&mut self, label: &str) -> Result<()> {
        self.fetch(label, &[], |request| request.max_wait_ms = SHORT_MS)
    }

    fn ack(&mut self, label: &str, acks: Acks<'_>) -> Result<()> {
        self.ack_with(label, acks, |_| {})
    }

    fn ack_with(
        &mut self,
        label: &str,
        acks: Acks<'_>,
        change: impl FnOnce(&mut ShareAcknowledgeRequest),
    ) -> Result<()> {
        let batch = |(first, last, types): &(i64, i64, &[i8])| ack::AcknowledgementBatch {
            first_offset: Offset(*first),
            last_offset: Offset(*last),
            acknowledge_types: types.to_vec(),
            ..Default::default()
        };
        let acknowledgement_batches = acks.iter().map(batch).collect();
        let partitions = vec![AcknowledgePartition { acknowledgement_batches, ..Default::default() }];
        let mut request = ShareAcknowledgeRequest {
            group_id: Some(self.name.to_owned()),
            member_id: Some(self.member.to_owned()),
            share_session_epoch: *self.epoch(),
            topics: vec![AcknowledgeTopic { topic_id: self.id, partitions, ..Default::default() }],
            ..Default::default()
        };
        change(&mut request);
        let response = self.client.send_sorted(label, self.version, &request, |response| {
            response.responses.iter_mut().for_each(|topic| mask(&mut topic.topic_id));
        })?;
        if response.is_some_and(|response| response.error_code == 0) {
            *self.epoch() = request.share_session_epoch + 1;
        }
        Ok(())
    }
}

/// Replaces the random id of the part's topic with a fixed one.
fn mask(id: &mut TopicId) {
    if *id != TopicId::from(UNKNOWN_ID) {
        *id = TopicId::from_bytes([0x55; 16]);
    }
}

fn sessions(queue: &mut Queue<'_>) -> Result<()> {
    queue.produce(3, 5)?;
    queue.fetch("a long member id", &[], |it| it.member_id = Some("x".repeat(37)))?;
    for epoch in [1, -1, -2] {
        queue.fetch(&format!("no session, epoch {epoch}"), &[], |it| it.share_session_epoch = epoch)?;
        queue.ack_with(&format!("no session, epoch {epoch}"), &[], |it| it.share_session_epoch = epoch)?;
    }
    queue.ack("epoch 0", &[])?;
    queue.fetch("acknowledgements at epoch 0", &[(0, 0, &[ACCEPT])], |_| {})?;
    queue.fetch("opens", &[], |_| {})?;
    queue.fetch("a wrong epoch", &[], |it| it.share_session_epoch = 5)?;
    queue.ack_with("a wrong epoch", &[], |it| it.share_session_epoch = 5)?;
    queue.fetch("names no partition", &[], |it| it.topics.clear())?;
    queue.fetch("no records wanted", &[], |it| it.max_records = 0)?;
    queue.fetch("adds unknown partitions", &[], |it| {
        let missing = FetchPartition { partition_index: PartitionIndex(7), ..Default::default() };
        it.topics.iter_mut().for_each(|topic| topic.partitions.push(missing.clone()));
        it.topics.push(FetchTopic { topic_id: UNKNOWN_ID.into(), partitions: vec![missing], ..Default::default() });
    })?;
    queue.fetch_nothing("the errors are repeated")?;
    let id = queue.id;
    queue.fetch("forgets all partitions", &[], |it| {
        let forgotten =
            |topic_id| ForgottenTopic { topic_id, partitions: [0, 7].map(PartitionIndex).into(), ..Default::default() };
        (it.topics, it.forgotten_topics_data) = (vec![], vec![forgotten(id), forgotten(UNKNOWN_ID.into())]);
    })?;
    queue.fetch_nothing("a new partition is named once")?;
    queue.fetch_nothing("and then no more")?;
    queue.member = "b";
    queue.fetch_nothing("a second member")?;
    queue.member = "a";
    queue.fetch("closes", &[(0, 9, &[ACCEPT])], |it| it.share_session_epoch = -1)?;
    queue.member = "b";
    queue.fetch("gets what the first has left", &[], |_| {})?;
    queue.ack_with("closes", &[(10, 14, &[ACCEPT])], |it| it.share_session_epoch = -1)?;
    queue.ack_with("is closed", &[], |it| it.share_session_epoch = -1)
}

fn acknowledgements(queue: &mut Queue<'_>) -> Result<()> {
    queue.produce(3, 5)?;
    queue.fetch("first", &[], |_| {})?;
    queue.member = "b";
    queue.fetch("second", &[], |_| {})?;
    let invalid: [(&str, Acks<'_>); 9] = [
        ("nothing", &[]),
        ("another member's", &[(0, 4, &[ACCEPT])]),
        ("backwards", &[(6, 5, &[ACCEPT])]),
        ("out of order", &[(8, 9, &[ACCEPT]), (5, 6, &[ACCEPT])]),
        ("no type", &[(5, 9, &[])]),
        ("too few types", &[(5, 9, &[ACCEPT, ACCEPT])]),
        ("renew without the flag", &[(5, 9, &[RENEW])]),
        ("ends after the acquired records", &[(5, 10, &[ACCEPT])]),
        ("starts after the acquired records", &[(12, 13, &[ACCEPT])]),
    ];
    for (label, acks) in invalid {
        queue.ack(label, acks)?;
        queue.fetch(label, acks, |it| it.max_records = 0)?;
    }
    queue.ack_with("an unknown topic", &[(5, 9, &[ACCEPT])], |it| {
        it.topics.iter_mut().for_each(|topic| topic.topic_id = UNKNOWN_ID.into());
    })?;
    if queue.version >= 2 {
        queue.ack_with("renews", &[(5, 9, &[RENEW])], |it| it.is_renew_ack = true)?;
        queue.fetch("renews and asks for records", &[(5, 9, &[RENEW])], |it| it.is_renew_ack = true)?;
        queue.fetch("renews", &[(5, 9, &[RENEW])], |it| {
            (it.is_renew_ack, it.max_wait_ms, it.min_bytes, it.max_bytes, it.max_records) = (true, 0, 0, 0, 0);
        })?;
    }
    queue.fetch("accepts and fetches", &[(5, 9, &[ACCEPT])], |_| {})?;
    queue.ack("accepts twice", &[(5, 9, &[ACCEPT])])?;
    queue.ack("each type", &[(10, 14, &[RELEASE, ACCEPT, REJECT, GAP, RELEASE])])?;
    queue.fetch("the released ones", &[], |_| {})?;
    queue.member = "a";
    queue.ack("moves the start", &[(0, 4, &[ACCEPT])])?;
    queue.ack("below the start", &[(0, 4, &[RELEASE])])?;
    queue.fetch_nothing("nothing is left")
}

fn limits(queue: &mut Queue<'_>) -> Result<()> {
    queue.produce(15, 10)?;
    queue.fetch("whole batches", &[], |it| it.max_records = 11)?;
    queue.fetch("batch size", &[], |it| (it.max_records, it.batch_size) = (40, 15))?;
    queue.fetch("one batch despite max bytes", &[], |it| (it.max_records, it.max_bytes) = (40, 1))?;
    queue.fetch("up to the records in flight", &[], |it| it.max_records = 500)?;
    queue.fetch_nothing("no room")?;
    queue.fetch("room after an acknowledgement", &[(0, 99, &[ACCEPT])], |it| it.share_acquire_mode = 1)?;
    queue.fetch("the rest of a batch", &[], |it| (it.max_records, it.share_acquire_mode) = (5, 1))?;
    queue.fetch("min bytes are not reached", &[], |it| (it.min_bytes, it.max_wait_ms) = (1 << 20, SHORT_MS))
}

/// Releases the first records again and again, until the first of them has reached the delivery limit.
fn poison(queue: &mut Queue<'_>) -> Result<()> {
    queue.produce(1, 8)?;
    for (attempt, last) in [7, 7, 7, 3, 0].into_iter().enumerate() {
        queue.fetch(&format!("attempt {attempt}"), &[], |it| it.max_records = 500)?;
        queue.ack(&format!("attempt {attempt}"), &[(0, last, &[RELEASE])])?;
    }
    queue.fetch("the next suspect", &[], |it| it.max_records = 500)?;
    queue.ack_with("renewal is disabled", &[(1, 1, &[RENEW])], |it| it.is_renew_ack = true)
}

fn locks(queue: &mut Queue<'_>) -> Result<()> {
    queue.produce(1, 5)?;
    queue.fetch("acquires", &[], |_| {})?;
    queue.member = "b";
    queue.fetch("waits for the lock to expire", &[], |_| {})
}

fn transactions(queue: &mut Queue<'_>) -> Result<()> {
    let (connection, name) = (&mut queue.client.open()?, queue.name);
    let mut producer = TransactionalProducer::new(connection, name)?;
    // Old timestamps would put each batch and each marker into a segment of its own.
    let timestamp = i64::try_from(crate::kit::stopwatch::now_ms())?;
    let records = vec![NewRecord { timestamp, key: vec![], value: Some(vec![1]) }; 2];
    for commit in [true, false, true] {
        let options = BatchOptions { codec: Codec::None, producer: None, is_transactional: true };
        producer.write(connection, name, &records, options)?;
        producer.end(connection, commit)?;
    }
    queue.fetch("all", &[], |it| it.max_records = 500)?;
    queue.ack("the first transaction", &[(0, 2, &[ACCEPT, ACCEPT, GAP])])
}

fn deleted(queue: &mut Queue<'_>) -> Result<()> {
    queue.produce(4, 5)?;
    queue.fetch("by duration", &[], |_| {})?;
    admin::delete_records(&mut queue.client.open()?, queue.name, 0, 15)?;
    queue.ack("deleted records", &[(0, 4, &[ACCEPT])])
}

fn dead_letters(queue: &mut Queue<'_>) -> Result<()> {
    queue.produce(1, 3)?;
    queue.fetch("first", &[], |_| {})?;
    queue.ack("first", &[(0, 2, &[REJECT, RELEASE, ACCEPT])])?;
    let wait_for = |queue: &mut Queue<'_>, offset| {
        let request = fetch(DEAD_LETTERS, vec![fetch_partition(0, offset)]).with_min_bytes(1).with_max_wait_ms(LONG_MS);
        queue.client.call(11, &request).map(drop)
    };
    wait_for(queue, 0)?;
    queue.fetch("second", &[], |_| {})?;
    queue.ack("second", &[(1, 1, &[RELEASE])])?;
    wait_for(queue, 1)?;
    let batches = stored::topic(&mut queue.client.open()?, DEAD_LETTERS, 1)?.concat();
    let records = batches.iter().flat_map(|batch| &batch.records);
    let lines = records.map(|it| format!("{:?} {:?} {}", it.key, it.value, it.headers.escape_ascii()));
    queue.client.note("the dead letters", lines.collect());
    Ok(())
}
