//! Decides whether an open transaction is hanging, which means that no coordinator will end it (KIP-664).
//!
//! A live transaction must never be called hanging. The user would abort it on one partition, and its producer would
//! then commit it on the others. So the verdict needs three observations, in this order:
//!
//! 1. The partition's leader reports an open transaction.
//! 2. In a complete list of transactions, no transaction of that producer includes the partition.
//! 3. The leader still reports an open transaction of that producer, with the same first offset.
//!
//! By 1 and 3, the transaction was open all through 2. A coordinator includes a partition from before the first record
//! until the marker is written, so it would have listed a live transaction. Timestamps play no part, because producers
//! choose them.

use std::collections::BTreeMap;

use client::admin::{self, Answer, coordinators};
use client::cluster::Cluster;
use host::task::compiled_once;
use kafka_protocol::messages::ListTransactionsRequest;
use model::TopicPartition;
use sorting::Collect as _;

use super::producers::Producer;
use crate::frame::error::ToolError;
use crate::queries::mirror::copies;

/// The age at which an open transaction is worth a warning. Matches the default `transaction.max.timeout.ms`.
pub const MIN_AGE_MS: i64 = 15 * 60 * 1000;

/// What users read about a transaction with the verdict [`Verdict::Unknown`].
pub const UNKNOWN: &str = "unknown, or hidden by ACLs";

/// Who will end an open transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The coordinator of this transactional id will end it.
    Live(String),
    /// A running mirror has copied it, so only the mirror's source can end it. The text says how.
    Copied(String),
    /// It stays open until an administrator aborts it.
    Hanging,
    /// It may be live or hanging. The text says why that is not known.
    Unknown(String),
}

/// Returns those of `producers` that have an open transaction, each with its verdict. A transaction that is seen to end
/// during the check is left out.
///
/// # Errors
/// No broker responds.
#[compiled_once]
pub async fn examine(cluster: &mut Cluster, mut open: Vec<Producer>) -> Result<Vec<(Producer, Verdict)>, ToolError> {
    open.retain(|producer| producer.start_offset.is_some());
    let mut examined = Vec::new();
    if open.is_empty() {
        return Ok(examined);
    }
    let copies = copies::running(cluster).await?;
    for producer in open.extract_if(.., |producer| copies.contains_key(&producer.topic)) {
        let advice = copies[&producer.topic].advice(&producer.topic);
        examined.push((producer, Verdict::Copied(advice)));
    }
    if !open.is_empty() {
        let verdicts = ask_coordinators(cluster, &open).await?;
        examined.extend(look_again(cluster, open.into_iter().zip(verdicts).collect()).await?);
    }
    Ok(examined)
}

/// Returns a preliminary verdict for each of `open`.
async fn ask_coordinators(cluster: &mut Cluster, open: &[Producer]) -> Result<Vec<Verdict>, ToolError> {
    let producer_ids = open.iter().map(|producer| producer.producer_id).collect_set();
    let filter = ListTransactionsRequest::default()
        .with_producer_id_filters(producer_ids.into_iter().map(Into::into).collect())
        .with_duration_filter(-1);
    let (listed, gaps) = admin::transactions::list(cluster, &filter).await?.partial();
    let mut doubt = gaps.first().map(|gap| gap.error().to_string());
    let ids = Vec::from_iter(listed.iter().map(|(_, listed)| listed.transactional_id.to_string()).collect_set());
    let mut answers = admin::transactions::describe(cluster, &ids).await?;
    let mut owners = BTreeMap::new();
    for id in &ids {
        match coordinators::take(&mut answers, id) {
            Answer::Known((_, transaction)) => {
                for topic in &transaction.topics {
                    for index in &topic.partitions {
                        let partition = TopicPartition::new(topic.topic.as_str(), *index);
                        owners.insert((transaction.producer_id.0, partition), id);
                    }
                }
            }
            // The id has just expired, so it had no open transaction.
            Answer::Absent => {}
            Answer::Hidden(error) | Answer::Unreachable(error) => doubt = Some(error.to_string()),
        }
    }
    let verdict = |producer: &Producer| match (owners.get(&(producer.producer_id, producer.topic_partition())), &doubt)
    {
        (Some(id), _) => Verdict::Live((*id).clone()),
        (None, Some(reason)) => Verdict::Unknown(reason.clone()),
        (None, None) => Verdict::Hanging,
    };
    Ok(open.iter().map(verdict).collect())
}

/// Asks the leaders again about the transactions that no coordinator has listed, and drops those that have ended.
async fn look_again(
    cluster: &mut Cluster,
    mut examined: Vec<(Producer, Verdict)>,
) -> Result<Vec<(Producer, Verdict)>, ToolError> {
    let unlisted = examined.iter().filter(|(_, verdict)| !matches!(verdict, Verdict::Live(_)));
    let partitions = Vec::from_iter(unlisted.map(|(producer, _)| producer.topic_partition()));
    if partitions.is_empty() {
        return Ok(examined);
    }
    let answers = admin::producers::describe(cluster, partitions, false).await?;
    examined.retain_mut(|(producer, verdict)| {
        if matches!(verdict, Verdict::Live(_)) {
            return true;
        }
        match &answers[&producer.topic_partition()] {
            Answer::Known(now) => now.active.iter().any(|it| {
                it.producer_id.0 == producer.producer_id && Some(it.current_txn_start_offset) == producer.start_offset
            }),
            Answer::Absent => false,
            Answer::Hidden(error) | Answer::Unreachable(error) => {
                *verdict = Verdict::Unknown(format!("a second look at its partition has failed: {error}"));
                true
            }
        }
    });
    Ok(examined)
}

/// Records the transactions with the verdict [`Verdict::Unknown`] in [`Cluster::missing`], with their reasons.
pub fn note_unknown(cluster: &Cluster, examined: &[(Producer, Verdict)], is_detail: bool) {
    let mut reasons = BTreeMap::new();
    for (producer, verdict) in examined {
        if let Verdict::Unknown(reason) = verdict {
            reasons.insert(producer.topic_partition(), format!("{UNKNOWN}: {reason}"));
        }
    }
    cluster.missing().add_partitions("the state of an open transaction", is_detail, &reasons);
}

#[cfg(test)]
mod tests;
