//! Finds the transactions that block consumers with `isolation.level=read_committed`.

use client::cluster::Cluster;
use client::protocol::string;
use kafka_protocol::messages::ListTransactionsRequest;
use kafka_protocol::protocol::Request;
use model::{ErrorCode, TopicPartition};

use crate::frame::connect::command_line;
use crate::frame::escapes::shell_word;
use crate::queries::problem::{Problem, Severity, problem};
use crate::queries::txn::hanging::{self, MIN_AGE_MS};

/// The errors that say nothing about the cluster's health. Either the broker is older than Kafka 3.0, or the user lacks
/// the rights on topics and transactional ids that the check needs.
const CANNOT_TELL: [ErrorCode; 3] =
    [ErrorCode::UnsupportedVersion, ErrorCode::TopicAuthorizationFailed, ErrorCode::TransactionalIdAuthorizationFailed];

/// The states of a transaction that holds consumers back.
const OPEN: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];

/// Returns the transactions that the coordinators on `brokers` have kept open for more than `max_age_ms`.
pub async fn long_open(cluster: &mut Cluster, brokers: &[i32], max_age_ms: i64) -> Vec<Problem> {
    // Brokers before Kafka 3.8 cannot filter by age.
    if !cluster.supports(ListTransactionsRequest::KEY, 1) {
        return Vec::new();
    }
    let request = ListTransactionsRequest::default().with_state_filters(OPEN.map(string).into());
    let (request, mut problems) = (request.with_duration_filter(max_age_ms), Vec::new());
    for (broker, response) in cluster.call_each(brokers.to_vec(), &request, |response| response.error_code).await {
        if let Err(error) = &response {
            cluster.missing().add_detail(format!("the open transactions of broker {broker}"), error);
        }
        for transaction in response.unwrap_or_default().transaction_states {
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
    }
    problems
}

/// Returns the transactions that are still open on one of `partitions`, but that no coordinator will end (KIP-664).
pub async fn hanging(cluster: &mut Cluster, partitions: Vec<TopicPartition>) -> Vec<Problem> {
    let found = match hanging::find(cluster, partitions, host::clock::now().0 - MIN_AGE_MS).await {
        Ok(found) => found,
        Err(error) if CANNOT_TELL.into_iter().any(|code| error.is(code)) => {
            cluster.missing().add_detail("the check for hanging transactions", &error);
            return Vec::new();
        }
        Err(error) => {
            let message = format!("cannot check for hanging transactions: {error}");
            return vec![problem(Severity::Risk, "transactions", message, "try again when all brokers respond")];
        }
    };
    let hanging = found.hanging.into_iter().map(|producer| {
        let message = format!(
            "the transaction of producer {} at offset {} is hanging and blocks read_committed consumers",
            producer.producer_id,
            producer.start_offset.unwrap_or_default()
        );
        let partition = format!("partition {}-{}", producer.topic, producer.partition);
        let (topic, offset) = (shell_word(&producer.topic), producer.start_offset.unwrap_or_default());
        let command =
            command_line(cluster, &format!("txn abort {topic} {} --start-offset {offset}", producer.partition));
        let advice = format!("if no ACL hides its transactional id from you, abort it with `{command}`");
        problem(Severity::Outage, partition, message, advice)
    });
    let mut problems = Vec::from_iter(hanging);
    for (producer, advice) in found.copied {
        let message = format!(
            "a mirror has copied an old transaction of producer {} at offset {}, which blocks read_committed consumers",
            producer.producer_id,
            producer.start_offset.unwrap_or_default()
        );
        let partition = format!("partition {}-{}", producer.topic, producer.partition);
        problems.push(problem(Severity::Outage, partition, message, advice));
    }
    problems
}
