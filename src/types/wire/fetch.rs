//! Encodes Fetch v4 to v18 responses for zero-copy transfer: the records stay in their files. This is the only
//! hand-written encoder for a message that the `kafka-protocol` crate supports.

pub mod share;

use bytes::{BufMut, Bytes, BytesMut};
use model::{ErrorCode, LeaderEpoch, NodeId, Offset, PartitionIndex, ProducerId, TopicId, TopicName};

use crate::own_fields::{CompactedTail, OwnField, StoppingBroker};
use crate::schema::write_varint;
use crate::{Chunk, Context, Slice};

/// A fetch response. `S` is the type that holds a partition's records, normally a file range ([`Slice`]).
#[derive(Debug)]
pub struct Response<S> {
    /// The top-level error, such as an unknown fetch session.
    pub error: Option<ErrorCode>,
    /// The fetch session id, or 0 (KIP-227).
    pub session_id: i32,
    /// The topics, in the order of the session.
    pub topics: Vec<Topic<S>>,
    /// The endpoints of the leaders named in [`Partition::current_leader`] (KIP-951).
    pub endpoints: Vec<Endpoint>,
    /// See [`StoppingBroker`].
    pub is_stopping: bool,
}

impl<S> Response<S> {
    /// Returns a response without topics.
    pub fn empty(error: Option<ErrorCode>, session_id: i32) -> Self {
        Self { error, session_id, topics: Vec::new(), endpoints: Vec::new(), is_stopping: false }
    }
}

/// A topic of a response.
#[derive(Debug)]
pub struct Topic<S> {
    /// Its name, for versions that identify topics by name.
    pub name: TopicName,
    /// Its id, for v13 and later.
    pub id: TopicId,
    /// Its partitions.
    pub partitions: Vec<Partition<S>>,
}

/// A partition of a response.
#[derive(Debug)]
pub struct Partition<S> {
    /// The partition index.
    pub index: PartitionIndex,
    /// The partition-level error, if any.
    pub error: Option<ErrorCode>,
    /// The high watermark, -1 if unknown.
    pub high_watermark: Offset,
    /// The last stable offset, -1 if unknown.
    pub last_stable_offset: Offset,
    /// The log start offset, -1 if unknown.
    pub log_start_offset: Offset,
    /// The latest epoch in which the follower's log may still match the leader's, and that epoch's end offset
    /// (KIP-595).
    pub diverging: Option<(LeaderEpoch, Offset)>,
    /// See [`CompactedTail`].
    pub is_tail_compacted: bool,
    /// The current leader, sent with errors about leadership (KIP-951).
    pub current_leader: Option<(NodeId, LeaderEpoch)>,
    /// Aborted transactions in the fetched range, as producer id and first offset; null for READ_UNCOMMITTED.
    pub aborted: Option<Vec<(ProducerId, Offset)>>,
    /// The replica that the consumer should fetch from (KIP-392).
    pub preferred_read_replica: NodeId,
    /// The records; `None` is encoded as an empty record set, not as null.
    pub records: Option<Chunk<S>>,
}

impl<S> Partition<S> {
    /// Returns a partition with an error and nothing else.
    pub fn failed(index: PartitionIndex, error: ErrorCode) -> Self {
        Self {
            index,
            error: Some(error),
            high_watermark: Offset::NONE,
            last_stable_offset: Offset::NONE,
            log_start_offset: Offset::NONE,
            diverging: None,
            is_tail_compacted: false,
            current_leader: None,
            aborted: None,
            preferred_read_replica: NodeId::NONE,
            records: None,
        }
    }
}

/// The endpoint of a node.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The id of the node.
    pub node: NodeId,
    /// Its host name.
    pub host: String,
    /// Its port.
    pub port: i32,
    /// Its rack.
    pub rack: Option<String>,
}

/// Encodes `response` as the chunks of one frame: file slices for the records, and in-memory bytes for the rest.
pub fn encode<S: Slice>(context: &Context, response: Response<S>) -> Vec<Chunk<S>> {
    let mut out = Writer {
        chunks: Vec::with_capacity(1 + 2 * response.topics.len()),
        bytes: BytesMut::with_capacity(64),
        total: 0,
        version: context.version(),
    };
    out.bytes.put_i32(0); // Placeholder for the frame length, which `finish` fills in.
    out.bytes.put_i32(context.correlation_id());
    out.tags(0); // The header's tagged fields. The header is flexible in the same versions as the body.
    out.bytes.put_i32(0); // Throttle time.
    if out.version >= 7 {
        out.error(response.error);
        out.bytes.put_i32(response.session_id);
    }
    out.length(response.topics.len());
    for topic in response.topics {
        out.topic(topic);
    }
    let has_endpoints = out.version >= 16 && !response.endpoints.is_empty();
    let is_stopping = out.is_flexible() && response.is_stopping;
    out.tags(u32::from(has_endpoints) + u32::from(is_stopping));
    if has_endpoints {
        out.endpoints(&response.endpoints);
    }
    if is_stopping {
        write_varint(&mut out.bytes, StoppingBroker::TAG as u32);
        out.bytes.put_u8(0);
    }
    out.finish()
}

struct Writer<S> {
    chunks: Vec<Chunk<S>>,
    bytes: BytesMut,
    total: usize,
    version: i16,
}

impl<S: Slice> Writer<S> {
    fn is_flexible(&self) -> bool {
        self.version >= 12
    }

    fn tags(&mut self, count: u32) {
        if self.is_flexible() {
            write_varint(&mut self.bytes, count);
        }
    }

    fn error(&mut self, error: Option<ErrorCode>) {
        self.bytes.put_i16(error.map_or(0, ErrorCode::code));
    }

    /// Writes the length of an array or of records.
    fn length(&mut self, length: usize) {
        if self.is_flexible() {
            write_varint(&mut self.bytes, length as u32 + 1);
        } else {
            self.bytes.put_i32(length as i32);
        }
    }

    fn topic(&mut self, topic: Topic<S>) {
        if self.version >= 13 {
            self.bytes.put_slice(topic.id.as_bytes());
        } else if self.is_flexible() {
            text(&mut self.bytes, &topic.name);
        } else {
            self.bytes.put_i16(topic.name.len() as i16);
            self.bytes.put_slice(topic.name.as_bytes());
        }
        self.length(topic.partitions.len());
        for partition in topic.partitions {
            self.partition(partition);
        }
        self.tags(0);
    }

    fn partition(&mut self, partition: Partition<S>) {
        self.bytes.put_i32(partition.index.0);
        self.error(partition.error);
        self.bytes.put_i64(partition.high_watermark.0);
        self.bytes.put_i64(partition.last_stable_offset.0);
        if self.version >= 5 {
            self.bytes.put_i64(partition.log_start_offset.0);
        }
        match &partition.aborted {
            None if self.is_flexible() => write_varint(&mut self.bytes, 0),
            None => self.bytes.put_i32(-1),
            Some(aborted) => {
                self.length(aborted.len());
                for (producer, first_offset) in aborted {
                    self.bytes.put_i64(producer.0);
                    self.bytes.put_i64(first_offset.0);
                    self.tags(0);
                }
            }
        }
        if self.version >= 11 {
            self.bytes.put_i32(partition.preferred_read_replica.0);
        }
        self.length(partition.records.as_ref().map_or(0, Chunk::size));
        if let Some(records) = partition.records {
            self.records(records);
        }
        if self.is_flexible() {
            let count = u32::from(partition.diverging.is_some())
                + u32::from(partition.current_leader.is_some())
                + u32::from(partition.is_tail_compacted);
            write_varint(&mut self.bytes, count);
            if let Some((epoch, end)) = partition.diverging {
                self.bytes.put_slice(&[0, 13]); // Tag 0 (DivergingEpoch), 13 bytes long.
                self.bytes.put_i32(epoch.0);
                self.bytes.put_i64(end.0);
                self.bytes.put_u8(0);
            }
            if let Some((leader, epoch)) = partition.current_leader {
                self.bytes.put_slice(&[1, 9]); // Tag 1 (CurrentLeader), 9 bytes long.
                self.bytes.put_i32(leader.0);
                self.bytes.put_i32(epoch.0);
                self.bytes.put_u8(0);
            }
            if partition.is_tail_compacted {
                write_varint(&mut self.bytes, CompactedTail::TAG as u32);
                self.bytes.put_u8(0);
            }
        }
    }

    fn endpoints(&mut self, endpoints: &[Endpoint]) {
        let mut content = BytesMut::new();
        write_varint(&mut content, endpoints.len() as u32 + 1);
        for endpoint in endpoints {
            content.put_i32(endpoint.node.0);
            text(&mut content, &endpoint.host);
            content.put_i32(endpoint.port);
            match &endpoint.rack {
                Some(rack) => text(&mut content, rack),
                None => write_varint(&mut content, 0),
            }
            content.put_u8(0);
        }
        self.bytes.put_u8(0); // Tag 0 (NodeEndpoints).
        write_varint(&mut self.bytes, content.len() as u32);
        self.bytes.put_slice(&content);
    }

    fn records(&mut self, records: Chunk<S>) {
        if records.size() > 0 {
            self.flush();
            self.total += records.size();
            self.chunks.push(records);
        }
    }

    fn flush(&mut self) {
        if !self.bytes.is_empty() {
            self.total += self.bytes.len();
            self.chunks.push(Chunk::Bytes(self.bytes.split().freeze()));
        }
    }

    fn finish(mut self) -> Vec<Chunk<S>> {
        self.flush();
        let length = (self.total - 4) as i32;
        if let Some(Chunk::Bytes(first)) = self.chunks.first_mut() {
            let mut start = BytesMut::from(std::mem::take(first));
            start[..4].copy_from_slice(&length.to_be_bytes());
            *first = start.freeze();
        }
        self.chunks
    }
}

/// Writes a compact string.
fn text(out: &mut BytesMut, text: &str) {
    write_varint(out, text.len() as u32 + 1);
    out.put_slice(text.as_bytes());
}

impl Slice for Bytes {
    fn len(&self) -> usize {
        Bytes::len(self)
    }
}

#[cfg(test)]
mod tests;
