//! Finds the open transactions that no coordinator will end.

use client::cluster::Cluster;
use model::TopicPartition;

use super::producers::{self, Producer};
use crate::frame::error::ToolError;
use crate::queries::mirror::copies;

/// How long a transaction must be idle before it can count as hanging. Matches the default
/// `transaction.max.timeout.ms`.
pub const MIN_AGE_MS: i64 = 15 * 60 * 1000;

/// The producers with an old transaction that no coordinator of this cluster will end.
#[derive(Default)]
pub struct Found {
    /// The producers whose transaction must be aborted here.
    pub hanging: Vec<Producer>,
    /// The producers whose transaction a running mirror has copied, each with advice on how to end it.
    pub copied: Vec<(Producer, String)>,
}

/// Returns the producers whose open transaction on a partition is hanging. Skips producers that have written since the
/// timestamp `cutoff_ms`.
///
/// # Errors
/// A partition has no leader, or a coordinator does not respond.
pub async fn find(cluster: &mut Cluster, partitions: Vec<TopicPartition>, cutoff_ms: i64) -> Result<Found, ToolError> {
    let mut open = producers::producers(cluster, partitions).await?;
    open.retain(|producer| producer.start_offset.is_some() && producer.last_timestamp_ms < cutoff_ms);
    let (known, is_complete) = producers::transactional_ids(cluster, &open).await?;
    open.retain(|producer| {
        let partition = TopicPartition::new(producer.topic.as_str(), producer.partition).to_string();
        !known.contains_key(&(producer.producer_id, partition))
    });
    if !is_complete && !open.is_empty() {
        // Report none of the open transactions as hanging. A coordinator that has not responded may be about to commit
        // one of them. If the user aborted that transaction, it would lose its atomicity.
        let what = match open.len() {
            1 => "whether 1 old transaction is hanging".to_owned(),
            count => format!("whether {count} old transactions are hanging"),
        };
        cluster.missing().add_entries(what, &"not all coordinators responded");
        open.clear();
    }
    let mut found = Found::default();
    if open.is_empty() {
        return Ok(found);
    }
    let copies = copies::running(cluster).await?;
    for producer in open {
        match copies.get(&producer.topic) {
            Some(origin) => {
                let advice = origin.advice(&producer.topic);
                found.copied.push((producer, advice));
            }
            None => found.hanging.push(producer),
        }
    }
    Ok(found)
}
