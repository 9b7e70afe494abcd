//! `ottla txn abort` and `ottla txn terminate`.

use std::collections::BTreeMap;
use std::time::Duration;

use client::cluster::{Cluster, CoordinatorType};
use client::leaders;
use client::protocol::string;
use host::clock::monotonic;
use kafka_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, TransactionalId};
use model::{ErrorCode, PartitionIndex, ProducerEpoch, ProducerId, TopicName, TopicPartition};
use wire::txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest, WriteTxnMarkersResponse};

use crate::frame::connect::command_line;
use crate::frame::error::{self, ToolError};
use crate::frame::escapes::shell_word;
use crate::frame::report::changes::Changes;
use crate::frame::report::{Report, first_few};
use crate::queries::txn::hanging::{self, UNKNOWN, Verdict};
use crate::queries::txn::{list, producers};

/// InitProducerId needs a valid `transaction.timeout.ms`, although no transaction follows.
const TRANSACTION_TIMEOUT_MS: i32 = 30_000;

/// How long `terminate` waits for the markers of an abort, before it reports that the abort is under way.
const MARKER_WAIT: Duration = Duration::from_secs(5);

/// The options of `ottla txn abort`.
#[derive(Debug, clap::Args)]
pub struct AbortArgs {
    /// The topic.
    topic: String,
    /// The partition.
    partition: i32,
    /// The offset at which the transaction starts, as shown by `ottla txn hanging`.
    #[arg(long, value_name = "OFFSET")]
    start_offset: i64,
    /// Aborts the transaction even without proof that it is hanging. If it is live, its producer can still commit it
    /// on the other partitions.
    #[arg(long)]
    force: bool,
    /// Only checks whether a hanging transaction starts at the given offset.
    #[arg(long)]
    dry_run: bool,
}

/// The options of `ottla txn terminate`.
#[derive(Debug, clap::Args)]
pub struct TerminateArgs {
    /// The transactional id.
    transactional_id: String,
    /// Only checks whether the transactional id exists, and whether this login may use it.
    #[arg(long)]
    dry_run: bool,
}

/// Writes an abort marker for a hanging transaction directly to the partition, bypassing the coordinator.
pub async fn abort(cluster: &mut Cluster, args: &AbortArgs) -> Result<Report, ToolError> {
    let partition = TopicPartition::new(args.topic.as_str(), args.partition);
    let mut active = producers::producers(cluster, [partition.clone()]).await?;
    active.retain(|producer| producer.start_offset == Some(args.start_offset));
    let Some((producer, verdict)) = hanging::examine(cluster, active).await?.pop() else {
        let message = format!("no open transaction starts at offset {} of {partition}", args.start_offset);
        return Err(ToolError::kafka(ErrorCode::InvalidTxnState, message));
    };
    match verdict {
        Verdict::Hanging => {}
        Verdict::Copied(advice) => {
            let message = format!("a mirror has copied this transaction, so {advice}");
            return Err(ToolError::kafka(ErrorCode::PolicyViolation, message));
        }
        _ if args.force => {}
        Verdict::Live(id) => {
            let command = format!("{} -- {}", command_line(cluster, "txn terminate"), shell_word(&id));
            let message = format!("this transaction is live: abort it on all its partitions with `{command}`");
            return Err(ToolError::kafka(ErrorCode::InvalidTxnState, message));
        }
        Verdict::Unknown(reason) => {
            let message = format!(
                "the state of this transaction is {UNKNOWN}: {reason}. If it is live, an abort would let its producer \
                 commit only a part of it. Try again when all coordinators answer, with a login that may describe the \
                 cluster, __transaction_state and all transactional ids, or add `--force`"
            );
            return Err(ToolError::kafka(ErrorCode::InvalidTxnState, message));
        }
    }
    let mut changes = Changes::new(args.dry_run);
    if args.dry_run {
        changes.add(partition.to_string(), crate::queries::rights::alter_cluster(cluster).await);
        return Ok(changes.report("aborted"));
    }
    let request = |topics: BTreeMap<TopicName, Vec<i32>>| {
        let topic = |(name, partitions): (TopicName, Vec<i32>)| WritableTxnMarkerTopic {
            name,
            partition_indexes: partitions.into_iter().map(PartitionIndex).collect(),
            ..Default::default()
        };
        let marker = WritableTxnMarker {
            producer_id: ProducerId(producer.producer_id),
            producer_epoch: ProducerEpoch(producer.producer_epoch as i16),
            transaction_result: false,
            topics: topics.into_iter().map(topic).collect(),
            // The coordinator epoch is unknown if the partition has no marker for this producer yet. Fall back to 0,
            // the lowest epoch, which cannot fence any coordinator.
            coordinator_epoch: producer.coordinator_epoch.unwrap_or(0),
            ..Default::default()
        };
        WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() }
    };
    let results = |response: WriteTxnMarkersResponse| {
        let topics = response.markers.into_iter().flat_map(|marker| marker.topics);
        let results = topics.flat_map(|topic| {
            let name = topic.name;
            let partitions = topic.partitions.into_iter();
            partitions.map(move |it| (TopicPartition::new(name.clone(), it.partition_index), it.error_code, ()))
        });
        results.collect()
    };
    for (partition, result) in leaders::call_leaders(cluster, [partition], request, results).await? {
        changes.add(partition.to_string(), result.map_err(Into::into));
    }
    Ok(changes.report("aborted"))
}

/// Sends InitProducerId, which makes the coordinator abort the open transaction and bump the producer epoch.
pub async fn terminate(cluster: &mut Cluster, args: &TerminateArgs) -> Result<Report, ToolError> {
    let id = &args.transactional_id;
    let state = list::describe_id(cluster, id).await?.listed.state;
    let mut changes = Changes::new(args.dry_run);
    if state != "Ongoing" {
        changes.warn(Some(format!("{id} has no open transaction (it is {state}), so this only fences its producer")));
    }
    if args.dry_run {
        changes.add(id, check_right(cluster, id).await);
        return Ok(changes.report("terminated"));
    }
    let request = init_request(id).with_transaction_timeout_ms(TRANSACTION_TIMEOUT_MS);
    // The coordinator answers CONCURRENT_TRANSACTIONS until each partition has its marker. While a partition is
    // offline, that can last longer than any timeout, although the abort is final.
    let concurrent = ErrorCode::ConcurrentTransactions.code();
    let retried_until = monotonic().plus(MARKER_WAIT);
    let retried_code = |response: &InitProducerIdResponse| {
        if response.error_code == concurrent && monotonic() >= retried_until { 0 } else { response.error_code }
    };
    let kind = CoordinatorType::Transaction;
    let mut response = cluster.call_coordinator(kind, id, &request, retried_code).await?;
    if response.error_code == concurrent {
        let transaction = list::describe_id(cluster, id).await?;
        if transaction.listed.state == "PrepareAbort" {
            let partitions = first_few(&transaction.partitions);
            changes.add(id, Ok(()));
            changes.warn(Some(format!(
                "the transaction can no longer commit, but it holds consumers back until these partitions have a \
                 leader that takes its marker: {partitions}"
            )));
            return Ok(changes.report("being aborted").unfinished());
        }
        response = cluster.call_coordinator(kind, id, &request, |response| response.error_code).await?;
    }
    error::check(response.error_code, None)?;
    changes.add(id, Ok(()));
    Ok(changes.report("terminated"))
}

fn init_request(id: &str) -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(string(id))))
        .with_producer_id((-1).into())
        .with_producer_epoch(-1)
}

/// Checks that the client may write with a transactional id. No response lists the rights on one. So this sends a
/// request that the coordinator must refuse, and sees whether authorization, which comes first, refuses it instead. The
/// request is invalid twice: its timeout is 0, and it expects a producer id that nobody has.
async fn check_right(cluster: &mut Cluster, id: &str) -> Result<(), ToolError> {
    let request =
        init_request(id).with_transaction_timeout_ms(0).with_producer_id(i64::MAX.into()).with_producer_epoch(0);
    let response = cluster.call_coordinator(CoordinatorType::Transaction, id, &request, |_| 0).await?;
    let denied = ErrorCode::TransactionalIdAuthorizationFailed;
    if response.error_code == denied.code() {
        return Err(ToolError::kafka(denied, format!("no ACL allows WRITE on transactional id {id}")));
    }
    Ok(())
}
