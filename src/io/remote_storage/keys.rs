//! The keys of a segment's three objects, and the custom metadata in which an upload may record those keys.

use bytes::Bytes;
use config::RemoteStoreConfig;

use crate::{RemoteSegment, StoreError};

pub(crate) const LOG: &str = "log";
pub(crate) const INDEXES: &str = "indexes";
pub(crate) const MANIFEST: &str = "rsm-manifest";

/// The tags of the custom metadata, which is a section of tagged fields in Kafka's encoding.
const PREFIX_TAG: u64 = 1;
const NAME_TAG: u64 = 2;

/// A segment's key without prefix and suffix.
fn name(segment: &RemoteSegment) -> String {
    let RemoteSegment { partition, topic_id, id, start_offset, .. } = segment;
    format!("{}-{topic_id}/{}/{:020}-{id}", partition.topic, partition.partition.0, start_offset.0)
}

/// Returns the key of one of a segment's objects. If the upload has recorded a key prefix or an object name in the
/// segment's custom metadata, uses that instead of `prefix` or the usual name.
pub(crate) fn key(prefix: &str, segment: &RemoteSegment, suffix: &str) -> Result<String, StoreError> {
    let name = name(segment);
    let recorded = match segment.custom_metadata.as_deref() {
        None | Some([]) => Some((None, None)),
        Some(bytes) => recorded_key(bytes),
    };
    let key = recorded.map(|(own_prefix, own_name)| {
        format!("{}{}.{suffix}", own_prefix.unwrap_or(prefix), own_name.unwrap_or(&name))
    });
    key.filter(|key| config::is_valid_key(key)).ok_or_else(|| StoreError::corrupt(&name, "invalid custom metadata"))
}

fn recorded_key(mut bytes: &[u8]) -> Option<(Option<&str>, Option<&str>)> {
    let (mut prefix, mut name) = (None, None);
    for _ in 0..take_varint(&mut bytes)? {
        let (tag, len) = (take_varint(&mut bytes)?, take_varint(&mut bytes)?);
        let mut value = bytes.split_off(..usize::try_from(len).ok()?)?;
        let field = match tag {
            PREFIX_TAG => &mut prefix,
            NAME_TAG => &mut name,
            _ => continue,
        };
        (take_varint(&mut value)? == value.len() as u64 + 1).then_some(())?;
        *field = Some(str::from_utf8(value).ok()?);
    }
    Some((prefix, name))
}

/// Returns the custom metadata of an uploaded segment whose objects have `size` bytes together.
pub(crate) fn custom_metadata(config: &RemoteStoreConfig, segment: &RemoteSegment, size: u64) -> Option<Bytes> {
    let text = |text: &str| [varint(text.len() as u64 + 1), text.as_bytes().to_vec()].concat();
    // The size is a signed number, in zigzag encoding.
    let values = [varint(size << 1), text(&config.prefix), text(&name(segment))];
    let fields: Vec<Vec<u8>> = (0..)
        .zip(values)
        .zip(config.custom_fields)
        .filter(|(_, is_included)| *is_included)
        .map(|((tag, value), _)| [varint(tag), varint(value.len() as u64), value].concat())
        .collect();
    (!fields.is_empty()).then(|| [varint(fields.len() as u64), fields.concat()].concat().into())
}

fn varint(number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    model::varint::write(&mut bytes, number);
    bytes
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    model::varint::read(|| bytes.split_off_first().copied()).ok().map(u64::from)
}
