//! Compares the objects in a store with the records of `__remote_log_metadata`, which it decodes without Ottla's code.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail, ensure};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Buf;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;

use crate::kit::remote_store::Store;
use crate::raw::{Connection, admin, reader};
use crate::wait::eventually;

const TOPIC: &str = "__remote_log_metadata";
/// Two values of `RemoteLogSegmentState`. The states of a segment only go up.
const COPY_STARTED: u8 = 0;
const COPY_FINISHED: u8 = 1;
const SUFFIXES: [&str; 3] = ["log", "indexes", "rsm-manifest"];

/// A remote segment.
#[derive(Clone, Debug, Default)]
pub struct Segment {
    pub topic: String,
    pub start: i64,
    /// The last offset.
    pub end: i64,
    /// The size before any compression.
    pub bytes: u64,
    /// The size of the object with its batches.
    pub stored_bytes: u64,
    /// The key of its objects, without the store's prefix and the suffix.
    stem: String,
    state: u8,
}

/// Waits until the store holds the three objects of each finished segment and nothing else but its mark and its
/// counter, and `holds` accepts these segments. Returns them.
pub fn settled(
    address: &str,
    store: &dyn Store,
    what: &str,
    holds: impl Fn(&[Segment]) -> bool,
) -> Result<Vec<Segment>> {
    accounted(address, store, what, holds, |_| false)
}

/// Like [`settled`], for a cluster whose leaders were stopped or killed. The store may also hold the objects of uploads
/// that are recorded as started, because those are left to retention.
pub fn settled_after_failures(address: &str, store: &dyn Store) -> Result<Vec<Segment>> {
    accounted(address, store, "there are some", |all| !all.is_empty(), |segment| segment.state == COPY_STARTED)
}

fn accounted(
    address: &str,
    store: &dyn Store,
    what: &str,
    holds: impl Fn(&[Segment]) -> bool,
    may_have_objects: impl Fn(&Segment) -> bool,
) -> Result<Vec<Segment>> {
    eventually(&format!("the objects are accounted for, and {what}"), || {
        let (mut segments, others): (Vec<_>, Vec<_>) =
            read(address)?.into_values().partition(|it| it.state == COPY_FINISHED);
        segments.sort_by_key(|it| (it.topic.clone(), it.start));
        let objects = store.objects()?;
        let mut left_over: BTreeSet<&String> =
            objects.keys().filter(|key| !is_mark(key) && !key.contains("ottla-counter-")).collect();
        for segment in &mut segments {
            for suffix in SUFFIXES {
                let name = format!("{}.{suffix}", segment.stem);
                let found = objects.iter().find(|(key, _)| key.ends_with(&name));
                let (key, size) = found.with_context(|| format!("{name} is recorded, but not in the store"))?;
                left_over.remove(key);
                if suffix == "log" {
                    segment.stored_bytes = *size;
                }
            }
        }
        for segment in others.iter().filter(|it| may_have_objects(it)) {
            left_over.retain(|key| !key.contains(&segment.stem));
        }
        ensure!(left_over.is_empty(), "these objects belong to no finished segment: {left_over:?}");
        let ranges: Vec<String> = segments.iter().map(|it| format!("{} {}-{}", it.topic, it.start, it.end)).collect();
        ensure!(holds(&segments), "the segments are {ranges:?}");
        Ok(segments)
    })
}

/// Returns true for `ottla-store-` with an id.
pub fn is_mark(key: &str) -> bool {
    key.rsplit_once("ottla-store-").is_some_and(|(_, id)| id.len() == 22)
}

/// Returns all segments that were ever recorded, by their ids.
fn read(address: &str) -> Result<BTreeMap<String, Segment>> {
    let topic = MetadataRequestTopic::default().with_name(Some(admin::name(TOPIC)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
    let metadata = Connection::open(address)?.call(9, &request)?;
    let partitions = &metadata.topics.first().filter(|it| it.error_code == 0).context("no metadata topic")?.partitions;
    ensure!(partitions.iter().all(|it| it.error_code == 0), "a partition of {TOPIC} has no leader");
    let mut segments = BTreeMap::new();
    for broker in &metadata.brokers {
        let mut connection = Connection::open(&format!("{}:{}", broker.host.as_str(), broker.port))?;
        for partition in partitions.iter().filter(|it| it.leader_id == broker.node_id) {
            let batches = reader::fetch_all(&mut connection, TOPIC, partition.partition_index, 0, 1 << 20)?;
            for record in batches.iter().flat_map(|batch| &batch.records) {
                apply(&mut segments, record.value.as_deref().unwrap_or_default())
                    .with_context(|| format!("offset {} of {TOPIC}-{}", record.offset, partition.partition_index))?;
            }
        }
    }
    Ok(segments)
}

/// Applies a `RemoteLogSegmentMetadataRecord` or a `RemoteLogSegmentMetadataUpdateRecord`.
fn apply(segments: &mut BTreeMap<String, Segment>, mut value: &[u8]) -> Result<()> {
    let value = &mut value;
    let is_update = match take(value, 3)? {
        [1, 0, 0] => false,
        [1, 1, 0] => true,
        // The deletion of a partition says nothing about its segments.
        [1, 2, 0] => return Ok(()),
        other => bail!("the frame version, type and version are {other:?}"),
    };
    let topic = String::from_utf8(compact_bytes(value)?.to_vec())?;
    let (topic_id, partition, _tags) = (uuid(value)?, value.try_get_i32()?, take(value, 1)?);
    let (id, _tags) = (uuid(value)?, take(value, 1)?);
    let mut segment = Segment { topic, ..Segment::default() };
    if is_update {
        // The broker and the time of the event.
        take(value, 4 + 8)?;
    } else {
        (segment.start, segment.end) = (value.try_get_i64()?, value.try_get_i64()?);
        segment.stem = format!("{}-{topic_id}/{partition}/{:020}-{id}", segment.topic, segment.start);
        // The broker, the largest timestamp and the time of the event; then the leader epochs.
        take(value, 4 + 8 + 8)?;
        let epochs = compact_length(value)?;
        take(value, epochs * (4 + 8 + 1))?;
        segment.bytes = value.try_get_u32()?.into();
    }
    let (_custom_metadata, state) = (compact_bytes(value)?, value.try_get_u8()?);
    ensure!(!is_update || segments.contains_key(&id), "segment {id} is updated, but was never added");
    let known = segments.entry(id).or_insert(segment);
    known.state = known.state.max(state);
    Ok(())
}

fn take<'a>(value: &mut &'a [u8], length: usize) -> Result<&'a [u8]> {
    value.split_off(..length).context("the record is cut off")
}

fn uuid(value: &mut &[u8]) -> Result<String> {
    Ok(BASE64_URL_SAFE_NO_PAD.encode(take(value, 16)?))
}

/// Null counts as empty. No length in these checks needs more than two bytes.
fn compact_length(value: &mut &[u8]) -> Result<usize> {
    let low = usize::from(value.try_get_u8()?);
    let high = if low < 0x80 { 0 } else { usize::from(value.try_get_u8()?) };
    Ok(((high << 7) | (low & 0x7f)).saturating_sub(1))
}

fn compact_bytes<'a>(value: &mut &'a [u8]) -> Result<&'a [u8]> {
    let length = compact_length(value)?;
    take(value, length)
}
