//! Counts the records and bytes that a Produce request appends to a topic, for the topic's per-producer metrics.

use std::sync::Arc;

use replicas::Partition;
use storage::log::LogAppendInfo;
use telemetry::{Amount, ClientIdentity, TopicMetrics};
use wire::Context;

/// The record and byte counts of one request for one topic. They are summed over the partitions, so that the topic's
/// producer list is locked only once per request.
#[derive(Default)]
pub struct RequestTraffic {
    produced: Amount,
    metrics: Option<Arc<TopicMetrics>>,
}

impl RequestTraffic {
    /// Counts the records and bytes that were appended to one partition.
    pub fn add(&mut self, partition: &Partition, appended: &LogAppendInfo, bytes: usize) {
        self.produced.add(Amount { records: appended.record_count(), bytes: bytes as u64 });
        self.metrics.get_or_insert_with(|| partition.metrics.clone());
    }

    /// Records the client as a producer of the topic, if anything was appended.
    pub fn record(self, context: &Context) {
        let Some(metrics) = self.metrics else { return };
        let session = context.session();
        let client =
            ClientIdentity { client_id: context.client_id(), address: session.peer, principal: &session.principal };
        metrics.producers.record(client, self.produced, host::clock::uptime());
    }
}
