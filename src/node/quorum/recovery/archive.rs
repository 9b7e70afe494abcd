//! The file that one step of a recovery passes to the next. It holds a fixed text that identifies the format, a
//! version, an [`Archive`], and a checksum of all three.

use std::io::Read;

use anyhow::{Context, ensure};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::{LeaderEpoch, LogSummary, NodeId, Offset, PartitionIndex, ProducerId, Timestamp, TopicName, Uuid};
use wire::schema;
use wire::schema::Message;

const MAGIC: &[u8] = b"ottla metadata\n";
const VERSION: i16 = 0;
const FOREIGN: &str = "it is not a file of `ottla metadata`";

schema! {
    /// A copy of the metadata. `nodes` lists the stopped nodes that the copy was read from, or that it was rebuilt for.
    /// In a backup, `nodes` is empty.
    message Archive versions 0-0, flexible 0+ {
        cluster_id: String, 0+;
        is_rebuilt: bool, 0+;
        end: Offset, 0+;
        epoch: LeaderEpoch, 0+;
        /// The metadata up to `end`, in Kafka's format.
        snapshot: Bytes, 0+;
        /// The epochs that the metadata log still had.
        epochs: Vec<EpochStart>, 0+;
        nodes: Vec<SalvagedNode>, 0+;
    }
    /// The first batch that a log has of an epoch.
    struct EpochStart {
        epoch: LeaderEpoch, 0+;
        offset: Offset, 0+;
        /// Set only for the metadata log.
        timestamp: Timestamp, 0+;
    }
    struct SalvagedNode {
        id: NodeId, 0+;
        /// The id of the directory with the metadata log.
        directory: Uuid, 0+;
        /// The end of its copy of the metadata.
        end: Offset, 0+;
        /// The latest epoch of the quorum that it has heard of.
        epoch: LeaderEpoch, 0+;
        /// Empty unless it is a controller.
        listeners: Vec<ControllerListener>, 0+;
        logs: Vec<SalvagedLog>, 0+;
    }
    struct ControllerListener {
        name: String, 0+;
        host: String, 0+;
        port: u16, 0+;
    }
    /// See `storage::remains::Remains`.
    struct SalvagedLog {
        topic: TopicName, 0+, default "".into();
        topic_id: Uuid, 0+;
        partition: PartitionIndex, 0+;
        directory: Uuid, 0+;
        start: Offset, 0+;
        high_watermark: Offset, 0+;
        end: Offset, 0+;
        epochs: Vec<EpochStart>, 0+;
        leader_epoch: LeaderEpoch, 0+;
        producer_id: ProducerId, 0+;
    }
}

impl Archive {
    /// Returns the content of the file.
    pub fn to_bytes(&self) -> anyhow::Result<Bytes> {
        let mut out = BytesMut::from(MAGIC);
        out.put_i16(VERSION);
        self.encode_body(&mut out, VERSION)?;
        out.put_u32(crc32c::crc32c(&out));
        Ok(out.freeze())
    }

    /// Reads a file or a stream. A wrong file may be of any size, so it is refused after its first bytes.
    pub fn read(input: &mut dyn Read) -> anyhow::Result<Self> {
        let mut bytes = Vec::new();
        input.take(MAGIC.len() as u64).read_to_end(&mut bytes)?;
        ensure!(bytes == MAGIC, FOREIGN);
        input.read_to_end(&mut bytes)?;
        Self::parse(&bytes)
    }

    /// Parses the content of a file.
    pub fn parse(bytes: &[u8]) -> anyhow::Result<Self> {
        let (content, sum) = bytes.split_last_chunk().context(FOREIGN)?;
        let mut body = Bytes::copy_from_slice(content.strip_prefix(MAGIC).context(FOREIGN)?);
        ensure!(crc32c::crc32c(content) == u32::from_be_bytes(*sum), "it is damaged or incomplete");
        ensure!(body.try_get_i16() == Ok(VERSION), "it is from a newer release");
        Ok(Self::decode_body(&mut body, VERSION)?)
    }
}

impl SalvagedLog {
    pub(super) fn summary(&self) -> LogSummary {
        let epochs = self.epochs.iter().map(|start| (start.epoch, start.offset)).collect();
        let high_watermark = self.high_watermark.min(self.end);
        let lost_end = (self.end < self.high_watermark).then_some(self.high_watermark);
        LogSummary { start: self.start, high_watermark, end: self.end, epochs, lost_end, ..LogSummary::default() }
    }
}
