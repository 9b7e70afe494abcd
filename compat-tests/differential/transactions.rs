//! Transactions: producers are initialized and fenced, partitions and offsets are added, EndTxn is repeated, and
//! late requests are rejected.

use anyhow::{Context, Result, bail};
use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeProducersRequest, DescribeTransactionsRequest,
    EndTxnRequest, FindCoordinatorRequest, GroupId, InitProducerIdRequest, ListTransactionsRequest, OffsetFetchRequest,
    ProduceRequest, ProducerId, TransactionalId, TxnOffsetCommitRequest,
};
use wire::messages::txn_offset_commit as by_id;
use wire::txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

use super::batches::draft;
use super::client::Client;
use super::groups::wait_for_coordinators;
use super::requests::{LONG_TIMEOUT_MS, fetch, fetch_partition, list_offsets, name, produce, s, topic};
use crate::kit::Stopwatch;
use crate::wait::{self, ready_if};

const TOPIC: &str = "transactional";
const GROUP: &str = "in a transaction";
/// The attribute bit that marks a batch as transactional.
const TRANSACTIONAL: i16 = 0x10;
const LIMIT: std::time::Duration = std::time::Duration::from_secs(30);

/// A transactional producer: its transactional id, and the producer id and epoch for its next request.
#[derive(Clone)]
struct Producer {
    id: String,
    producer_id: i64,
    epoch: i16,
}

pub fn run(client: &mut Client) -> Result<()> {
    client.create(&[topic(TOPIC, 3)])?;
    wait_for_coordinators(client, &[GROUP])?;
    start(client, "first")?;
    for version in 0..=5 {
        one_transaction(client, version)?;
    }
    fenced(client)?;
    markers(client)?;
    lists(client)
}

fn id(text: &str) -> TransactionalId {
    TransactionalId(s(text))
}

fn init(id_text: &str) -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(Some(id(id_text)))
        .with_transaction_timeout_ms(LONG_TIMEOUT_MS)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1)
}

/// Waits until the coordinator of the transactional id has loaded, and until any commit or abort in progress has
/// completed.
fn settle(client: &mut Client, transactional_id: &str) -> Result<()> {
    // COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE and NOT_COORDINATOR.
    const WAITS: [i16; 3] = [14, 15, 16];
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id(transactional_id)]);
    wait::until(LIMIT, || {
        client.call(2, &FindCoordinatorRequest::default().with_key(s(transactional_id)).with_key_type(1))?;
        let response = client.call(0, &request)?;
        let state = response.transaction_states.first().context("the response has no transaction state")?;
        let is_settled = !WAITS.contains(&state.error_code) && !state.transaction_state.starts_with("Prepare");
        ready_if!(is_settled, "waiting for {transactional_id:?} to load or finish its commit or abort: {state:?}")
    })
}

/// Initializes a producer. This is only setup: the responses are not compared with Apache Kafka's.
fn start(client: &mut Client, transactional_id: &str) -> Result<Producer> {
    settle(client, transactional_id)?;
    let since = Stopwatch::start();
    let mut response = client.call(5, &init(transactional_id))?;
    // Retry on COORDINATOR_LOAD_IN_PROGRESS (14): the broker may not have its first block of producer ids yet.
    while response.error_code == 14 && since.left_of(LIMIT).is_some() {
        crate::pause::short();
        response = client.call(5, &init(transactional_id))?;
    }
    if response.error_code != 0 {
        bail!("{transactional_id:?} cannot be initialized: error {}", response.error_code);
    }
    Ok(Producer {
        id: transactional_id.to_owned(),
        producer_id: response.producer_id.0,
        epoch: response.producer_epoch,
    })
}

impl Producer {
    fn add(&self, version: i16, partitions: &[i32], verify_only: bool) -> AddPartitionsToTxnRequest {
        let topic = AddPartitionsToTxnTopic::default().with_name(name(TOPIC)).with_partitions(partitions.to_vec());
        if version < 4 {
            return AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(id(&self.id))
                .with_v3_and_below_producer_id(ProducerId(self.producer_id))
                .with_v3_and_below_producer_epoch(self.epoch)
                .with_v3_and_below_topics(vec![topic]);
        }
        let transaction = AddPartitionsToTxnTransaction::default()
            .with_transactional_id(id(&self.id))
            .with_producer_id(ProducerId(self.producer_id))
            .with_producer_epoch(self.epoch)
            .with_verify_only(verify_only)
            .with_topics(vec![topic]);
        AddPartitionsToTxnRequest::default().with_transactions(vec![transaction])
    }

    fn produce(&self, partition: i32, sequence: i32) -> Result<ProduceRequest> {
        let batch = draft(&[1, 2]).producer(self.producer_id, self.epoch, sequence);
        let batch = batch.with(|batch| batch.attributes |= TRANSACTIONAL);
        Ok(produce(TOPIC, partition, batch.bytes()?).with_transactional_id(Some(id(&self.id))))
    }

    fn add_offsets(&self, group: &str) -> AddOffsetsToTxnRequest {
        AddOffsetsToTxnRequest::default()
            .with_transactional_id(id(&self.id))
            .with_producer_id(ProducerId(self.producer_id))
            .with_producer_epoch(self.epoch)
            .with_group_id(GroupId(s(group)))
    }

    fn commit_offsets(&self, group: &str, offset: i64) -> TxnOffsetCommitRequest {
        let partition = |index| {
            let partition = TxnOffsetCommitRequestPartition::default().with_partition_index(index);
            partition.with_committed_offset(offset).with_committed_metadata(Some(s("m")))
        };
        let topic = TxnOffsetCommitRequestTopic::default().with_name(name(TOPIC));
        TxnOffsetCommitRequest::default()
            .with_transactional_id(id(&self.id))
            .with_group_id(GroupId(s(group)))
            .with_producer_id(ProducerId(self.producer_id))
            .with_producer_epoch(self.epoch)
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic.with_partitions(vec![partition(0), partition(99)])])
    }

    fn end(&self, commit: bool) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(id(&self.id))
            .with_producer_id(ProducerId(self.producer_id))
            .with_producer_epoch(self.epoch)
            .with_committed(commit)
    }

    fn describe(&self) -> DescribeTransactionsRequest {
        DescribeTransactionsRequest::default().with_transactional_ids(vec![id(&self.id), id("unknown"), id("")])
    }
}

/// Sends AddPartitionsToTxn, and sorts the partitions in the response, since Apache Kafka returns them in any order.
fn add(client: &mut Client, label: &str, version: i16, request: &AddPartitionsToTxnRequest) -> Result<()> {
    client.send_sorted(label, version, request, |response| {
        let transactions =
            response.results_by_transaction.iter_mut().flat_map(|transaction| &mut transaction.topic_results);
        for topic in response.results_by_topic_v3_and_below.iter_mut().chain(transactions) {
            topic.results_by_partition.sort_by_key(|result| result.partition_index);
        }
    })?;
    Ok(())
}

/// Records what consumers and administrators see of the transactions.
fn observe(client: &mut Client, when: &str, producer: &Producer) -> Result<()> {
    client.send(when, 0, &producer.describe())?;
    for isolation in [0, 1] {
        let fetch_request = fetch(TOPIC, vec![fetch_partition(0, 0)]).with_isolation_level(isolation);
        client.fetch(&format!("{when}, isolation {isolation}"), 12, &fetch_request)?;
        let latest = list_offsets(TOPIC, &[(0, -1), (1, -1), (2, -1)]).with_isolation_level(isolation);
        client.send(&format!("{when}, isolation {isolation}"), 5, &latest)?;
        let offsets_topic = OffsetFetchRequestTopics::default().with_name(name(TOPIC)).with_partition_indexes(vec![0]);
        let group = OffsetFetchRequestGroup::default().with_group_id(GroupId(s(GROUP)));
        let offsets = OffsetFetchRequest::default()
            .with_groups(vec![group.with_topics(Some(vec![offsets_topic]))])
            .with_require_stable(isolation == 1);
        client.send(&format!("{when}, stable {}", isolation == 1), 8, &offsets)?;
    }
    let topic = TopicRequest::default().with_name(name(TOPIC)).with_partition_indexes(vec![0, 1]);
    let producers = DescribeProducersRequest::default().with_topics(vec![topic]);
    client.send_sorted(when, 0, &producers, |response| {
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.for_each(|partition| partition.active_producers.sort_by_key(|producer| producer.producer_id));
    })?;
    Ok(())
}

/// Commits one transaction and aborts another. Calls each transaction API at `version`, capped at the API's newest
/// version. If `version` is 5, the producer follows the protocol of `transaction.version` 2 (KIP-890).
fn one_transaction(client: &mut Client, version: i16) -> Result<()> {
    let transactional_id = format!("version {version}");
    settle(client, &transactional_id)?;
    for (label, request) in [
        ("without a transactional id", init("")),
        ("a timeout that is too long", init(&transactional_id).with_transaction_timeout_ms(i32::MAX)),
        ("a timeout of 0", init(&transactional_id).with_transaction_timeout_ms(0)),
    ] {
        client.send(label, version, &request)?;
    }
    let initialized = client.send("a new producer", version, &init(&transactional_id))?.context("no response")?;
    let mut producer =
        Producer { id: transactional_id, producer_id: initialized.producer_id.0, epoch: initialized.producer_epoch };
    client.send("before the first partition", 0, &producer.describe())?;
    client.send("commit without an open transaction", version, &producer.end(true))?;
    add(client, "a partition that does not exist", version, &producer.add(version, &[0, 99], false))?;
    if version >= 4 {
        add(client, "verify a partition before it is added", version, &producer.add(version, &[0], true))?;
    }
    add(client, "two partitions", version, &producer.add(version, &[0, 1], false))?;
    add(client, "a partition that was already added", version, &producer.add(version, &[1], false))?;
    if version >= 4 {
        add(client, "verify two partitions, only one of them added", version, &producer.add(version, &[0, 2], true))?;
    }
    let produce_version = if version == 5 { 12 } else { 11 };
    client.send("in the transaction", produce_version, &producer.produce(0, 0)?)?;
    client.send("a partition that was not added", produce_version, &producer.produce(2, 0)?)?;
    let add_offsets_version = version.min(4);
    client.send("without a group", add_offsets_version, &producer.add_offsets(""))?;
    if version < 5 {
        client.send("offsets of a group that was not added", version, &producer.commit_offsets(GROUP, 7))?;
    }
    client.send("a group", add_offsets_version, &producer.add_offsets(GROUP))?;
    client.send("offsets", version, &producer.commit_offsets(GROUP, 10 + i64::from(version)))?;
    client.send("offsets without a group", version, &producer.commit_offsets("", 1))?;
    if version == 5 {
        offsets_by_id(client, &producer)?;
    }
    observe(client, "open", &producer)?;
    let ended = client.send("commit", version, &producer.end(true))?.context("no response")?;
    settle(client, &producer.id)?;
    client.send("commit again", version, &producer.end(true))?;
    client.send("abort after the commit", version, &producer.end(false))?;
    observe(client, "committed", &producer)?;
    client.send("after the commit", if version == 5 { 12 } else { 11 }, &producer.produce(1, 2)?)?;
    if version == 5 {
        (producer.producer_id, producer.epoch) = (ended.producer_id.0, ended.producer_epoch);
    }
    settle(client, &producer.id)?;
    add(client, "next transaction", version, &producer.add(version, &[0], false))?;
    let sequence = if version == 5 { 0 } else { 2 };
    client.send("next transaction", if version == 5 { 12 } else { 11 }, &producer.produce(0, sequence)?)?;
    client.send("abort", version, &producer.end(false))?;
    settle(client, &producer.id)?;
    client.send("abort again", version, &producer.end(false))?;
    client.send("commit after the abort", version, &producer.end(true))?;
    observe(client, "aborted", &producer)?;
    // From version 5 on, an abort bumps the producer's epoch, so no sequence number can be used again.
    if version < 5 {
        add(client, "after the abort", version, &producer.add(version, &[0], false))?;
        client.send("the sequence numbers of an aborted batch", produce_version, &producer.produce(0, sequence)?)?;
        client.send("abort after those sequence numbers", version, &producer.end(false))?;
        settle(client, &producer.id)?;
    }
    Ok(())
}

/// Commits offsets with TxnOffsetCommit v6, which has topic ids and the errors of consumer groups (KIP-1319).
fn offsets_by_id(client: &mut Client, producer: &Producer) -> Result<()> {
    let known = client.id(TOPIC)?;
    let topic = |id: uuid::Uuid| {
        let partition = |index: i32| by_id::TxnOffsetCommitRequestPartition {
            partition_index: index.into(),
            committed_offset: 16.into(),
            ..Default::default()
        };
        let partitions = vec![partition(1), partition(99)];
        by_id::TxnOffsetCommitRequestTopic { topic_id: id.into(), partitions, ..Default::default() }
    };
    for (label, group, generation) in
        [("by id", GROUP, -1), ("a generation", GROUP, 3), ("no such group", "nobody's", 3)]
    {
        let request = by_id::TxnOffsetCommitRequest {
            transactional_id: producer.id.clone(),
            group_id: group.to_owned(),
            producer_id: producer.producer_id.into(),
            producer_epoch: producer.epoch.into(),
            generation_id_or_member_epoch: generation,
            topics: [known, uuid::Uuid::from_u128(77), uuid::Uuid::nil()].map(topic).into(),
            ..Default::default()
        };
        client.send_sorted(label, 6, &request, |response| {
            let of_known = response.topics.iter_mut().filter(|topic| topic.topic_id.0 == known);
            of_known.for_each(|topic| topic.topic_id = uuid::Uuid::from_u128(1).into());
            response.topics.sort_by_key(|topic| topic.topic_id.0);
        })?;
    }
    Ok(())
}

/// A second producer with the same transactional id fences the first, and aborts its transaction.
fn fenced(client: &mut Client) -> Result<()> {
    for version in [1, 2, 3, 4, 5] {
        let first = start(client, &format!("fenced {version}"))?;
        client.call(3, &first.add(3, &[1], false))?;
        client.call(11, &first.produce(1, 0)?)?;
        // This InitProducerId begins aborting the open transaction, and returns CONCURRENT_TRANSACTIONS. The call to
        // `start` below waits for the abort and tries again.
        client.send("while a transaction is open", version, &init(&first.id))?;
        let second = start(client, &first.id)?;
        client.send("the new producer", 0, &second.describe())?;
        add(client, "fenced", version, &first.add(version, &[0], false))?;
        client.send("fenced", version, &first.end(true))?;
        client.send("fenced", version.min(4), &first.add_offsets(GROUP))?;
        client.send("fenced", 11, &first.produce(1, 2)?)?;
        if version >= 3 {
            let reinit = |producer: &Producer| {
                let request = init(&producer.id).with_producer_id(ProducerId(producer.producer_id));
                request.with_producer_epoch(producer.epoch)
            };
            client.send("with the fenced epoch", version, &reinit(&first))?;
            client.send("with the new producer's epoch", version, &reinit(&second))?;
            client.send("retry with the new producer's epoch", version, &reinit(&second))?;
        }
    }
    Ok(())
}

/// Sends WriteTxnMarkers, as an administrator does to abort a hanging transaction.
fn markers(client: &mut Client) -> Result<()> {
    for version in [1, 2] {
        let producer = start(client, &format!("markers {version}"))?;
        client.call(3, &producer.add(3, &[2], false))?;
        client.call(11, &producer.produce(2, 0)?)?;
        let marker = |epoch: i16, coordinator_epoch: i32, partitions: &[i32]| {
            let topic = |topic: &str| WritableTxnMarkerTopic {
                name: topic.into(),
                partition_indexes: partitions.iter().copied().map(model::PartitionIndex).collect(),
                ..Default::default()
            };
            let marker = WritableTxnMarker {
                producer_id: model::ProducerId(producer.producer_id),
                producer_epoch: model::ProducerEpoch(epoch),
                topics: vec![topic(TOPIC), topic("no-such-topic")],
                coordinator_epoch,
                ..Default::default()
            };
            WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() }
        };
        let next = producer.epoch + 1;
        for (label, request) in [
            ("abort", marker(next, 5, &[2, 99])),
            ("an old producer epoch", marker(producer.epoch, 5, &[2])),
            ("an old coordinator epoch", marker(next, 4, &[2])),
            ("abort again", marker(next, 5, &[2])),
        ] {
            // Sort the response: Apache Kafka returns topics and partitions in any order.
            client.send_sorted(label, version, &request, |response| {
                for marker in &mut response.markers {
                    marker.topics.sort_by(|one, other| one.name.cmp(&other.name));
                    marker.topics.iter_mut().for_each(|topic| topic.partitions.sort_by_key(|it| it.partition_index));
                }
            })?;
        }
        observe(client, "after markers", &producer)?;
    }
    Ok(())
}

fn lists(client: &mut Client) -> Result<()> {
    let list = ListTransactionsRequest::default;
    let filters = [
        ("all", list()),
        ("ongoing", list().with_state_filters(vec![s("Ongoing")])),
        ("two states, one unknown", list().with_state_filters(vec![s("CompleteCommit"), s("Sleeping")])),
        ("an unknown producer", list().with_producer_id_filters(vec![ProducerId(987_654)])),
        ("longer than an hour", list().with_duration_filter(3_600_000)),
        ("by pattern", list().with_transactional_id_pattern(Some(s("version [0-2]")))),
        ("an invalid pattern", list().with_transactional_id_pattern(Some(s("(")))),
    ];
    for version in 0..=2 {
        for (label, request) in &filters {
            client.send_sorted(label, version, request, |response| {
                response.transaction_states.sort_by_key(|state| state.transactional_id.to_string());
            })?;
        }
    }
    Ok(())
}
