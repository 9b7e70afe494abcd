//! Finds the transactions that block consumers with `isolation.level=read_committed`.

use client::admin::{self, Gap};
use client::cluster::Cluster;
use client::protocol::string;
use kafka_protocol::messages::ListTransactionsRequest;
use kafka_protocol::protocol::Request;
use model::{ErrorCode, TopicPartition};

use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::escapes::shell_word;
use crate::queries::problem::{Problem, Severity, problem};
use crate::queries::txn::hanging::{self, MIN_AGE_MS, UNKNOWN, Verdict};
use crate::queries::txn::producers::{self, Producer};

const CHECK: &str = "the check for hanging transactions";

/// The states of a transaction that holds consumers back.
const OPEN: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];

/// Returns the transactions that the coordinators on `brokers` have kept open for more than `max_age_ms`.
pub async fn long_open(cluster: &mut Cluster, brokers: &[i32], max_age_ms: i64) -> Vec<Problem> {
    // Brokers before Kafka 3.8 cannot filter by age.
    if !cluster.supports(ListTransactionsRequest::KEY, 1) {
        return Vec::new();
    }
    let filter = ListTransactionsRequest::default().with_state_filters(OPEN.map(string).into());
    let filter = filter.with_duration_filter(max_age_ms);
    let (listed, gaps) = admin::transactions::visible_on(cluster, brokers, &filter).await.partial();
    for gap in gaps {
        if let Gap::Unreachable { broker, error } = gap {
            cluster.missing().add_detail(format!("the open transactions of broker {broker}"), &error);
        }
    }
    let mut problems = Vec::new();
    for (_, transaction) in listed {
        let id = transaction.transactional_id.as_str();
        let command = |verb| format!("{} -- {}", command_line(cluster, &format!("txn {verb}")), shell_word(id));
        let advice = match transaction.transaction_state.as_str() {
            "Ongoing" => format!("wait for its producer to end it, or abort it with `{}`", command("terminate")),
            _ => format!("its commit or abort is waiting for the partitions that `{}` lists", command("describe")),
        };
        let seconds = max_age_ms / 1000;
        let message = format!("has been open for more than {seconds} s, and blocks read_committed consumers");
        problems.push(problem(Severity::Degraded, format!("transaction {id}"), message, advice));
    }
    problems
}

/// Returns the transactions that are still open on one of `partitions`, but that no coordinator will end (KIP-664).
pub async fn hanging(cluster: &mut Cluster, partitions: Vec<TopicPartition>) -> Vec<Problem> {
    let examined = match examine_idle(cluster, partitions).await {
        Ok(examined) => examined,
        // The broker is older than Kafka 3.0, which says nothing about the cluster's health.
        Err(error) if error.is(ErrorCode::UnsupportedVersion) => {
            cluster.missing().add_detail(CHECK, &error);
            return Vec::new();
        }
        Err(error) => {
            let message = format!("cannot check for hanging transactions: {error}");
            return vec![problem(Severity::Risk, "transactions", message, "try again when all brokers respond")];
        }
    };
    hanging::note_unknown(cluster, &examined, true);
    let mut problems = Vec::new();
    for (Producer { topic, partition, producer_id, start_offset, .. }, verdict) in examined {
        let offset = start_offset.unwrap_or_default();
        let which = format!("transaction of producer {producer_id} at offset {offset}");
        let subject = format!("partition {topic}-{partition}");
        let topic = shell_word(&topic);
        match verdict {
            Verdict::Live(_) => {}
            Verdict::Hanging => {
                let message = format!("the {which} is hanging and blocks read_committed consumers");
                let command = command_line(cluster, &format!("txn abort {topic} {partition} --start-offset {offset}"));
                problems.push(problem(Severity::Outage, subject, message, format!("abort it with `{command}`")));
            }
            Verdict::Copied(advice) => {
                let message = format!("a mirror has copied an old {which}, which blocks read_committed consumers");
                problems.push(problem(Severity::Outage, subject, message, advice));
            }
            Verdict::Unknown(_) => {
                let message = format!("the {which} blocks read_committed consumers, and its state is {UNKNOWN}");
                let command = command_line(cluster, &format!("txn blocking {topic}"));
                let advice = format!("run `{command}` as an administrator, when all brokers respond");
                problems.push(problem(Severity::Risk, subject, message, advice));
            }
        }
    }
    problems
}

/// Examines the open transactions whose last record does not have a recent timestamp. The timestamps prove nothing. They
/// only spare the check most live transactions, and the timestamp of a hanging one does not stay recent.
async fn examine_idle(
    cluster: &mut Cluster,
    partitions: Vec<TopicPartition>,
) -> Result<Vec<(Producer, Verdict)>, ToolError> {
    let (mut active, unreadable) = producers::readable(cluster, partitions).await?;
    if let Some((partition, error)) = unreadable.first_key_value() {
        cluster.missing().add_detail(CHECK, &format!("partition {partition}: {error}"));
    }
    let now_ms = host::clock::now().0;
    active.retain(|producer| producer.last_timestamp_ms.abs_diff(now_ms) > MIN_AGE_MS.unsigned_abs());
    hanging::examine(cluster, active).await
}
