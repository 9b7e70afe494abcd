//! Counts the bytes that a Fetch response sends, for the metrics and for `ottla cluster traffic`.

use replicas::fetch::{FetchParams, Reader};
use requests::FileSlice;
use telemetry::{Amount, ClientIdentity};
use wire::{Context, fetch};

use crate::node::Node;

impl Node {
    /// Adds the size of a topic's records to the metrics of sent bytes (`BytesOutPerSec`,
    /// `ReplicationBytesOutPerSec`), and records the client as a consumer of the topic.
    pub(super) fn count_sent(&self, context: &Context, topic: &fetch::Topic<FileSlice>, params: &FetchParams) {
        let is_consumer = matches!(params.reader, Reader::Consumer { .. });
        // A consumer with `client.rack` stays with a replica in its rack when the leader changes. But if its rack has
        // no replica, it reads from the leader, like a consumer without a rack.
        let stays_in_rack = params.client_rack.as_ref().is_some_and(|rack| rack.is_local);
        let mut consumed = Amount::default();
        let mut last_read = None;
        for partition in &topic.partitions {
            let Some(records) = &partition.records else { continue };
            let bytes = records.size() as u64;
            if !is_consumer {
                self.replicas.metrics.topics.replication_bytes_out.add(bytes);
                continue;
            }
            let Some(hosted) = self.replicas.partitions.get(topic.id, partition.index) else { continue };
            hosted.count_consumed(bytes);
            if stays_in_rack {
                hosted.traffic.note_out_by_rack(bytes, host::clock::uptime());
            }
            consumed.bytes += bytes;
            last_read = Some(hosted);
        }
        if let Some(hosted) = last_read
            && consumed.bytes > 0
        {
            let session = context.session();
            let client =
                ClientIdentity { client_id: context.client_id(), address: session.peer, principal: &session.principal };
            hosted.metrics.consumers.record(client, consumed, host::clock::uptime());
        }
    }
}
