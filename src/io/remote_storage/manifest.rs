//! The `.rsm-manifest` object: JSON that says where a segment's chunks and indexes lie in its other two objects.

use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Buf;
use serde_json::{Map, Value, json};

use crate::{ErrorKind, IndexKind, RemoteSegment, SegmentData, StoreError};

/// The indexes in the order of the `.indexes` object, which is also that of [`IndexKind`].
const INDEX_NAMES: [&str; 5] = ["offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction"];
/// The unit in which an uncompressed segment is read, whatever chunks its manifest names.
const PLAIN_BLOCK: u64 = 1 << 20;
/// The plug-in's limit for the list of chunk sizes.
const MAX_LIST_BYTES: usize = 10 << 20;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Manifest {
    /// The size of the original `.log` file.
    pub(crate) size: u64,
    /// The original size of every chunk but the last.
    pub(crate) chunk_bytes: u64,
    /// Where each chunk ends in the `.log` object, if the chunks are compressed.
    pub(crate) compressed_ends: Option<Vec<u64>>,
    /// The ranges in the `.indexes` object, in the order of [`IndexKind`].
    pub(crate) indexes: [Option<Range<u64>>; 5],
}

impl Manifest {
    /// Returns the unit in which the segment is downloaded and cached.
    pub(crate) fn block_bytes(&self) -> u64 {
        if self.compressed_ends.is_some() { self.chunk_bytes } else { PLAIN_BLOCK }
    }

    pub(crate) fn blocks(&self) -> u64 {
        self.size.div_ceil(self.block_bytes())
    }

    /// Returns a block's range in the original file.
    pub(crate) fn original(&self, block: u64) -> Range<u64> {
        block * self.block_bytes()..self.size.min((block + 1) * self.block_bytes())
    }

    /// Returns a block's range in the object.
    pub(crate) fn stored(&self, block: u64) -> Range<u64> {
        match (&self.compressed_ends, block as usize) {
            (Some(ends), at) => at.checked_sub(1).map_or(0, |before| ends[before])..ends[at],
            (None, _) => self.original(block),
        }
    }

    pub(crate) fn index(&self, kind: IndexKind) -> Range<u64> {
        self.indexes[kind as usize].clone().unwrap_or_default()
    }

    pub(crate) fn parse(key: &str, bytes: &[u8]) -> Result<Self, StoreError> {
        let json: Value = serde_json::from_slice(bytes).map_err(|error| StoreError::corrupt(key, error))?;
        let unsupported = |why: &str| Err(StoreError::new(ErrorKind::Unsupported, format!("{key}: {why}")));
        if json["version"].as_str().is_some_and(|version| version != "1") {
            return unsupported("only manifests of version 1 can be read");
        }
        if !json["encryption"].is_null() {
            return unsupported("the segment is encrypted (rsm.config.encryption.enabled)");
        }
        Self::of_json(&json).ok_or_else(|| StoreError::corrupt(key, "a field is missing or invalid"))
    }

    fn of_json(json: &Value) -> Option<Self> {
        let number = |value: &Value| value.as_u64().filter(|number| i32::try_from(*number).is_ok());
        let chunks = &json["chunkIndex"];
        let size = number(&chunks["originalFileSize"])?;
        let chunk_bytes = number(&chunks["originalChunkSize"]).filter(|bytes| *bytes > 0)?;
        let compressed_ends = match json["compression"].as_bool()? {
            true => Some(decode_ends(chunks["transformedChunks"].as_str()?, size.div_ceil(chunk_bytes))?),
            false => None,
        };
        let mut indexes = [const { None }; 5];
        for (range, name) in indexes.iter_mut().zip(INDEX_NAMES) {
            let index = &json["segmentIndexes"][name];
            if !(index.is_null() && name == "transaction") {
                let position = number(&index["position"])?;
                *range = Some(position..position + number(&index["size"])?);
            }
        }
        Some(Self { size, chunk_bytes, compressed_ends, indexes })
    }

    /// Returns the manifest as JSON. Add no fields: Aiven's plug-in rejects fields that it does not know.
    pub(crate) fn to_json(&self, segment: &RemoteSegment, data: &SegmentData) -> std::io::Result<String> {
        let mut chunks = json!({ "originalChunkSize": self.chunk_bytes, "originalFileSize": self.size });
        match &self.compressed_ends {
            Some(ends) => {
                chunks["type"] = "variable".into();
                chunks["transformedChunks"] = encode_ends(ends)?.into();
            }
            None => {
                let full_chunks = self.size.saturating_sub(1) / self.chunk_bytes;
                chunks["type"] = "fixed".into();
                chunks["transformedChunkSize"] = self.chunk_bytes.into();
                chunks["finalTransformedChunkSize"] = (self.size - full_chunks * self.chunk_bytes).into();
            }
        }
        let place = |range: &Range<u64>| json!({ "position": range.start, "size": range.end - range.start });
        let indexes = INDEX_NAMES.iter().zip(&self.indexes);
        let indexes = indexes.map(|(name, range)| ((*name).to_owned(), range.as_ref().map(place).into()));
        let epochs = data.leader_epochs.iter().map(|(epoch, start)| (epoch.0.to_string(), start.0.into()));
        let partition =
            json!({ "topic": segment.partition.topic.as_str(), "partition": segment.partition.partition.0 });
        let manifest = json!({
            "version": "1",
            "chunkIndex": chunks,
            "segmentIndexes": indexes.collect::<Map<_, _>>(),
            "compression": self.compressed_ends.is_some(),
            "remoteLogSegmentMetadata": {
                "remoteLogSegmentId": {
                    "topicIdPartition": { "topicId": segment.topic_id.to_string(), "topicPartition": partition },
                    "id": segment.id.to_string(),
                },
                "startOffset": segment.start_offset.0,
                "endOffset": data.end_offset.0,
                "maxTimestampMs": data.max_timestamp.0,
                "brokerId": data.broker_id.0,
                "eventTimestampMs": data.event_timestamp.0,
                "segmentLeaderEpochs": epochs.collect::<Map<_, _>>(),
            },
        });
        Ok(manifest.to_string())
    }
}

/// Encodes the sizes of the chunks as a list. The list begins with the number of chunks. If there are several chunks, a
/// base size and a width in bytes follow, and then each size except the last, as its difference from the base. The last
/// size comes at the end. The list is compressed with zstd, and written in Base64.
fn encode_ends(ends: &[u64]) -> std::io::Result<String> {
    let starts = [0].iter().chain(ends);
    let sizes: Vec<u32> = ends.iter().zip(starts).map(|(end, start)| (end - start) as u32).collect();
    let mut list = (sizes.len() as u32).to_be_bytes().to_vec();
    if let Some((last, others)) = sizes.split_last() {
        if let (Some(base), Some(max)) = (others.iter().min(), others.iter().max()) {
            let width = 4 - ((max - base) | 1).leading_zeros() as usize / 8;
            list.extend(base.to_be_bytes());
            list.push(width as u8);
            others.iter().for_each(|size| list.extend(&(size - base).to_be_bytes()[4 - width..]));
        }
        list.extend(last.to_be_bytes());
    }
    if list.len() > MAX_LIST_BYTES {
        return Err(std::io::Error::other("the segment has too many chunks; raise rsm.config.chunk.size"));
    }
    Ok(STANDARD.encode(zstd::bulk::compress(&list, 0)?))
}

fn decode_ends(text: &str, count: u64) -> Option<Vec<u64>> {
    let capacity = MAX_LIST_BYTES.min(usize::try_from(13 + 4 * count).ok()?);
    let list = zstd::bulk::decompress(&STANDARD.decode(text).ok()?, capacity).ok()?;
    let mut list = list.as_slice();
    (list.try_get_uint(4).ok()? == count).then_some(())?;
    let (base, width) = if count > 1 { (list.try_get_uint(4).ok()?, list.try_get_u8().ok()?) } else { (0, 4) };
    (1..=4).contains(&width).then_some(())?;
    let (mut ends, mut end) = (Vec::new(), 0);
    for left in (0..count).rev() {
        let size = if left == 0 { list.try_get_uint(4).ok()? } else { base + list.try_get_uint(width.into()).ok()? };
        (1..=i32::MAX as u64).contains(&size).then_some(())?;
        end += size;
        ends.push(end);
    }
    Some(ends)
}
