//! The operator of the destination: creates the mirror, pauses and stops it, and then writes to the copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::protocol::joined;
use history::Written;
use kafka_protocol::messages::{DescribeClusterRequest, ProduceRequest};
use kafka_protocol::protocol::Request;
use mirroring::{Answer, Message, Order, Refusal, Selection, Settings, State, TopicStatus};
use model::ErrorCode;

use super::group::committed_offset;
use super::producer::{Producer, Unsent};
use super::session::{To, is};
use super::{Client, Clients, Phase, admin, transactional};
use crate::dice::Draw;
use crate::invariants::origin::Source;
use crate::node::{BROKER_PORT, host_of};
use crate::plan::TOPIC;
use crate::rare::Rare;

const MIRROR: &str = "copy";
const PRODUCERS: usize = 3;
/// An order makes several requests of its own, and a promotion watches the source for a second.
const ORDER_MS: u64 = 5_000;

/// By group and partition.
type Offsets = BTreeMap<(String, i32), i64>;

/// Fails over at `failover_ms`, or else promotes in the destination's calm.
pub async fn run(mut client: Client, others: Arc<Clients>, source: Arc<Source>, failover_ms: Option<u64>) {
    client.session.timeout_ms += ORDER_MS;
    // Both clusters give out ids from 0, until the mirror raises those here.
    let mut producers = Vec::new();
    for _ in 0..PRODUCERS {
        producers.push(Producer::init(&mut client).await);
    }
    create(&mut client, &others.shape.brokers, source.skips_deleted).await;
    tend(&mut client, failover_ms.unwrap_or(u64::MAX)).await;
    let mut at_source = Client { all: others, ..client.fork() };
    let last = if failover_ms.is_none() { Some(last_state(&mut at_source).await) } else { None };
    source.order_stop();
    let is_promoted = last.is_some() && promote(&mut client, &mut at_source).await;
    if !is_promoted {
        insist(&mut client, &Order::Failover { mirror: MIRROR.to_owned(), topics: Vec::new() }).await;
    }
    let topic = until_open(&mut client).await;
    // With a clock that jumps, the source keeps deletes for less than delete.retention.ms.
    if !source.skips_deleted && !client.all.journal.has_seen(Rare::ClockJumped) {
        let is_warned = topic.partitions.iter().flatten().any(|it| it.progress.may_lack_deletes);
        for partition in 0..client.all.shape.partitions {
            client.with_committed(partition, |it| it.records.is_vouched_for = is_promoted || !is_warned);
        }
    }
    client.all.journal.count(if is_promoted { Rare::Promoted } else { Rare::FailedOver });
    loop {
        let is_last = client.phase() == Phase::Ending;
        for producer in &mut producers {
            write(&mut client, producer).await;
        }
        if is_last {
            break;
        }
        client.pause(if client.phase() == Phase::Storm { 10_000 } else { 2_000 }).await;
    }
    if let Some((ends, offsets)) = last.filter(|_| is_promoted) {
        check_complete(&mut client, &ends, offsets).await;
    }
}

async fn create(client: &mut Client, brokers: &[i32], skips_deleted: bool) {
    let settings = Box::new(Settings {
        source: joined(client.dice.some(3, brokers).into_iter().map(|id| format!("{}:{BROKER_PORT}", host_of(id)))),
        topics: Selection { include: vec![TOPIC.to_owned()], exclude: Vec::new() },
        groups: Selection::default(),
        copies_acls: false,
        skips_deleted,
        needs_no_schemas: false,
        max_bytes_per_second: client.dice.one_in(4).then_some(16_384),
        replication_factor: None,
        refresh_ms: client.dice.pick(&[2_000, 5_000, 5_000]),
    });
    let mirror = MIRROR.to_owned();
    insist(client, &Order::Create { mirror, settings, client: BTreeMap::new(), replaces: false, is_dry_run: false })
        .await;
    check_refusal(client).await;
    if client.all.shape.has_store {
        admin::tier(client).await;
    }
}

/// Pauses and resumes the mirror, and tries to write, until `end_ms` or the calm. May leave it paused.
async fn tend(client: &mut Client, end_ms: u64) {
    let (pauses, mut is_paused) = (client.dice.one_in(3), false);
    while client.phase() == Phase::Storm && client.all.journal.now_ms() < end_ms {
        let mirror = MIRROR.to_owned();
        if std::mem::take(&mut is_paused) {
            insist(client, &Order::Resume { mirror, topics: Vec::new() }).await;
        } else if pauses && client.dice.one_in(4) {
            let topics = Vec::from_iter(client.dice.one_in(2).then(|| TOPIC.to_owned()));
            insist(client, &Order::Pause { mirror, topics }).await;
            is_paused = true;
        }
        if client.dice.one_in(3) {
            check_refusal(client).await;
        }
        client.pause(5_000).await;
    }
}

/// Returns the ends of the source's partitions, and the offsets of its groups.
async fn last_state(client: &mut Client) -> (Vec<i64>, Offsets) {
    let mut groups = Vec::from_iter(client.all.groups.lock().keys().map(|id| id.to_string()));
    groups.extend(client.all.outcomes.lock().history.committed_offsets.keys().map(|it| transactional::id_of(*it)));
    let (mut ends, mut offsets) = (Vec::new(), Offsets::new());
    for partition in 0..client.all.shape.partitions {
        ends.push(client.with_committed(partition, |it| it.end()));
        for group in &groups {
            offsets.insert((group.clone(), partition), committed_offset(client, group, partition).await);
        }
    }
    (ends, offsets)
}

/// Returns false if the source's log start has gone back, which it may with a new leader, after the copy has followed it.
async fn promote(client: &mut Client, at_source: &mut Client) -> bool {
    let (order, mut steward) = (Order::Promote { mirror: MIRROR.to_owned(), topics: Vec::new() }, None);
    loop {
        match send(client, steward.take(), &order).await {
            Some(Ok(Answer::Done(_))) => return true,
            Some(Ok(Answer::Elsewhere(node))) if node > 0 => steward = Some(node),
            Some(Err(refusal)) if is(refusal.code, &[ErrorCode::OffsetOutOfRange]) => {
                for partition in 0..client.all.shape.partitions {
                    if client.with_committed(partition, |it| it.start)
                        > at_source.with_committed(partition, |it| it.start)
                    {
                        client.violate("a copy starts after its source", refusal.message.clone());
                    }
                }
                return false;
            }
            Some(Err(refusal)) if refusal.message.contains("is paused") => {
                insist(client, &Order::Resume { mirror: MIRROR.to_owned(), topics: Vec::new() }).await;
            }
            Some(Err(refusal)) if is(refusal.code, &[ErrorCode::InvalidRequest]) => {
                client.violate("a promotion is refused", refusal.message);
            }
            _ => client.pause(1_000).await,
        }
    }
}

async fn until_open(client: &mut Client) -> TopicStatus {
    let order = Order::Describe { mirror: Some(MIRROR.to_owned()), is_local: false, asks_source: false };
    loop {
        if let Answer::Mirrors(all) = insist(client, &order).await
            && let Some(topic) = all.into_iter().flat_map(|mirror| mirror.topics).next()
            && topic.state == State::Stopped
            && topic.partitions.iter().any(Option::is_some)
        {
            return topic;
        }
        client.pause(1_000).await;
    }
}

/// Repeats an order until it is carried out.
async fn insist(client: &mut Client, order: &Order) -> Answer {
    loop {
        if let Some(Ok(answer)) = send(client, None, order).await {
            return answer;
        }
        client.pause(1_000).await;
    }
}

async fn send(client: &mut Client, node: Option<i32>, order: &Order) -> Option<Result<Answer, Refusal>> {
    let node = node.unwrap_or(client.route(&To::AnyBroker).await.node);
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(order.to_fields());
    let response = client.ask(node, 1, &request).await;
    let answer = response.and_then(|it| Result::<Answer, Refusal>::from_fields(&it.unknown_tagged_fields));
    let order = String::from_utf8_lossy(&request.unknown_tagged_fields[&mirroring::TAG]);
    let what = format!("{order} on node {node}: {answer:?}");
    client.tell(format_args!("{what}"));
    client.with_status(|status| status.last_failure = what);
    answer
}

fn batch(client: &mut Client, producer: &mut Producer, partition: i32) -> Unsent {
    let (count, transaction) = (client.dice.within(1..=3), client.all.journal.now_ms());
    let records = Vec::from_iter((0..count).map(|record| Written { producer: 0, transaction, record }));
    producer.batch(&mut client.dice, partition, &records)
}

async fn check_refusal(client: &mut Client) {
    let (mut producer, partition) = (Producer::without_id(), client.any_partition());
    let batch = batch(client, &mut producer, partition);
    match producer.deliver(client, partition, [batch].into()).await {
        Ok(()) => client.violate("a producer writes to a copy", format!("{TOPIC}-{partition}")),
        Err(code) if is(code, &[ErrorCode::PolicyViolation]) => {}
        Err(code) => client.unexpected("Produce", code),
    }
}

/// Writes a batch. The producer checks that it is committed where it was acknowledged.
async fn write(client: &mut Client, producer: &mut Producer) {
    let partition = client.any_partition();
    let (batch, to) = (batch(client, producer, partition), To::Leader(partition));
    while let Err(code) = producer.deliver(client, partition, [batch.clone()].into()).await {
        // A deposed leader may not have heard of the stop. The newest one must take the batch in the end.
        if !is(code, &[ErrorCode::PolicyViolation]) {
            return client.unexpected("Produce", code);
        }
        let node = client.route(&to).await.node;
        client.back_off(&to, ProduceRequest::KEY, node, Some(code)).await;
    }
}

async fn check_complete(client: &mut Client, ends: &[i64], offsets: Offsets) {
    let copied_end = |client: &Client, partition| {
        client.with_committed(partition, |it| it.origin.as_ref().and_then(|origin| origin.copied_end).unwrap_or(0))
    };
    for (partition, end) in (0..).zip(ends) {
        let copied = copied_end(client, partition);
        if copied < *end {
            client.violate("a promoted copy is incomplete", format!("{TOPIC}-{partition} has {copied} of {end}"));
        }
    }
    for ((group, partition), offset) in offsets {
        // The simulated members commit numbers that may lie beyond the log.
        let expected = offset.min(copied_end(client, partition));
        let found = committed_offset(client, &group, partition).await;
        if found != expected {
            let evidence = format!("{group} has {found} for {TOPIC}-{partition}, not {expected}");
            client.violate("a promoted group has another offset", evidence);
        }
    }
}
