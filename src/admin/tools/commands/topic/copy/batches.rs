//! Turns the batches that were read into those that are written. A batch is built anew only if it has to be.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use client::consumer::Fetched;
use client::producer::WholeBatch;
use decoding::{SchemaId, Stored};
use model::batch::{BatchBuilder, BatchError, BatchSettings, Compression, Record};
use model::{LeaderEpoch, Offset};

use super::range::{Placed, Times};
use crate::frame::error::ToolError;
use crate::frame::sides::Side;

/// The leader epoch that marks a batch in a backup whose records were not compressed in the topic. A restore writes
/// them uncompressed again, because the topic's consumers may not know the backup's codec.
pub const WAS_UNCOMPRESSED: LeaderEpoch = LeaderEpoch(-2);

/// The size up to which new batches are filled, before compression.
pub const MAX_REBUILT_BYTES: usize = 1_000_000;

/// Smaller batches are merged on their way to a topic, because a partition takes only one batch per request.
const MIN_WHOLE_BYTES: usize = 128 << 10;

/// The most bytes that a record needs besides its key, value and headers.
const RECORD_OVERHEAD: usize = 32;

/// The batches that one [`Fetched`] has become.
#[derive(Default)]
pub struct Converted {
    pub batches: Vec<Bytes>,
    /// The offsets that their records had in the source, in order.
    pub offsets: Vec<Range<i64>>,
}

/// Converts batches for a backup. They keep their offsets, and all are compressed.
pub fn for_backup(fetched: &Fetched, times: Times) -> Result<Vec<Bytes>, ToolError> {
    let mut output = Output::new(MAX_REBUILT_BYTES);
    let batches = fetched.batches()?;
    let convert = || {
        for batch in batches.iter().filter(|batch| batch.count() > 0) {
            let settings = match batch.compression()? {
                Compression::None => BatchSettings {
                    compression: Compression::Zstd,
                    leader_epoch: WAS_UNCOMPRESSED,
                    ..BatchSettings::default()
                },
                _ if times.selects_all(batch, &fetched.range) => {
                    output.add_whole(fetched.records.slice_ref(batch.bytes()))?;
                    continue;
                }
                compression => BatchSettings { compression, ..BatchSettings::default() },
            };
            times.visit(batch, &fetched.range, &mut |placed| {
                let (builder, base_offset) = output.builder_for(&placed, settings)?;
                builder.append_record(&placed.record, (placed.offset - base_offset) as i32, placed.timestamp);
                Ok(())
            })?;
        }
        output.finish()
    };
    convert().map_err(|error| unreadable(fetched, error))
}

/// Converts batches for a topic. They keep their codec, and lose their gaps.
pub struct ForTopic {
    pub times: Times,
    /// The schema ids of values that are different in the target's registry.
    pub new_ids: BTreeMap<i32, i32>,
    /// The target's `max.message.bytes`.
    pub max_batch_bytes: usize,
    pub is_from_backup: bool,
}

impl ForTopic {
    pub fn convert(&self, fetched: &Fetched) -> Result<Converted, ToolError> {
        let mut output = Output::new(MAX_REBUILT_BYTES.min(self.max_batch_bytes));
        let mut offsets = Vec::new();
        let mut value = Vec::new();
        let batches = fetched.batches()?;
        let convert = || {
            for batch in &batches {
                let was_uncompressed = self.is_from_backup && batch.leader_epoch() == WAS_UNCOMPRESSED;
                let has_good_size = (MIN_WHOLE_BYTES..=self.max_batch_bytes).contains(&batch.len());
                let stays_same = !was_uncompressed && self.new_ids.is_empty() && WholeBatch::can_be(batch);
                if has_good_size && stays_same && self.times.selects_all(batch, &fetched.range) {
                    output.add_whole(fetched.records.slice_ref(batch.bytes()))?;
                    add_offsets(&mut offsets, batch.base_offset().0..batch.next_offset().0);
                    continue;
                }
                let compression = if was_uncompressed { Compression::None } else { batch.compression()? };
                let settings = BatchSettings { compression, ..BatchSettings::default() };
                self.times.visit(batch, &fetched.range, &mut |placed| {
                    let (builder, _) = output.builder_for(&placed, settings)?;
                    let Placed { offset, timestamp, record } = placed;
                    if self.write_new_value(&record, &mut value) {
                        builder.append(record.key, Some(&value), &Vec::from_iter(record.headers.iter()), timestamp);
                    } else {
                        builder.append_record(&record, builder.count(), timestamp);
                    }
                    add_offsets(&mut offsets, offset..offset + 1);
                    Ok(())
                })?;
            }
            output.finish()
        };
        let batches = convert().map_err(|error| unreadable(fetched, error))?;
        Ok(Converted { batches, offsets })
    }

    /// Writes the record's value with its new schema id to `value`. Returns false if the value stays as it is.
    fn write_new_value(&self, record: &Record<'_>, value: &mut Vec<u8>) -> bool {
        if self.new_ids.is_empty() {
            return false;
        }
        let Some((SchemaId::Number(id), payload)) = Side::Value.stored(record).and_then(Stored::split) else {
            return false;
        };
        let Some(new_id) = self.new_ids.get(&id) else { return false };
        value.clear();
        value.push(0);
        value.extend(new_id.to_be_bytes());
        value.extend_from_slice(&payload);
        true
    }
}

fn add_offsets(all: &mut Vec<Range<i64>>, next: Range<i64>) {
    match all.last_mut() {
        Some(last) if last.end == next.start => last.end = next.end,
        _ => all.push(next),
    }
}

pub fn unreadable(fetched: &Fetched, error: BatchError) -> ToolError {
    ToolError::kafka(model::ErrorCode::CorruptMessage, format!("partition {}: {error}", fetched.partition))
}

/// Collects whole batches and single records, in order.
struct Output {
    /// The size up to which a new batch is filled, before compression.
    limit: usize,
    open: Option<(BatchBuilder, BatchSettings)>,
    batches: Vec<Bytes>,
}

impl Output {
    fn new(limit: usize) -> Self {
        Self { limit, open: None, batches: Vec::new() }
    }

    fn add_whole(&mut self, batch: Bytes) -> Result<(), BatchError> {
        self.close()?;
        self.batches.push(batch);
        Ok(())
    }

    /// Returns a batch with these settings that has room for a record, and the base offset of that batch.
    fn builder_for(
        &mut self,
        placed: &Placed<'_>,
        settings: BatchSettings,
    ) -> Result<(&mut BatchBuilder, i64), BatchError> {
        if let Some((builder, open)) = &self.open {
            let is_full = builder.uncompressed_len() + max_size(&placed.record) > self.limit;
            let is_too_far = placed.offset - open.base_offset.0 >= i64::from(i32::MAX);
            let is_alike = open.compression == settings.compression && open.leader_epoch == settings.leader_epoch;
            if is_full || is_too_far || !is_alike {
                self.close()?;
            }
        }
        let (builder, open) = self.open.get_or_insert_with(|| {
            let settings = BatchSettings { base_offset: Offset(placed.offset), ..settings };
            (BatchBuilder::new(settings), settings)
        });
        Ok((builder, open.base_offset.0))
    }

    fn close(&mut self) -> Result<(), BatchError> {
        if let Some((builder, _)) = self.open.take() {
            self.batches.push(builder.build()?);
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Vec<Bytes>, BatchError> {
        self.close()?;
        Ok(self.batches)
    }
}

/// Returns an upper bound for the encoded size of a record.
fn max_size(record: &Record<'_>) -> usize {
    let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers: usize = record.headers.iter().map(|header| header.key.len() + len(header.value) + 10).sum();
    len(record.key) + len(record.value) + headers + RECORD_OVERHEAD
}

#[cfg(test)]
mod tests {
    use model::batch::Batch;
    use model::{Timestamp, TopicPartition};

    use super::*;

    /// Returns a batch whose records have these offsets. Each has its offset as its timestamp.
    fn batch(compression: Compression, offsets: &[i64], value: &[u8]) -> Bytes {
        let plain = BatchSettings { compression, ..BatchSettings::default() };
        let mut one = BatchBuilder::new(BatchSettings::default());
        one.append(Some(&[0, 0, 0, 0, 1]), Some(value), &[], Timestamp(0));
        let one = one.build().unwrap();
        let mut builder = BatchBuilder::new(BatchSettings { base_offset: Offset(offsets[0]), ..plain });
        let mut repeat = |placed: Placed<'_>| {
            for offset in offsets {
                builder.append_record(&placed.record, (offset - offsets[0]) as i32, Timestamp(*offset));
            }
            Ok(())
        };
        Times::default().visit(&Batch::first(&one).unwrap(), &(0..1), &mut repeat).unwrap();
        builder.build().unwrap()
    }

    fn fetched(batches: &[Bytes], range: Range<i64>) -> Fetched {
        Fetched { partition: TopicPartition::new("t", 0), range, records: batches.concat().into(), aborted: Vec::new() }
    }

    fn for_topic() -> ForTopic {
        ForTopic { times: Times::default(), new_ids: BTreeMap::new(), max_batch_bytes: 1 << 20, is_from_backup: true }
    }

    /// Returns the codec and the record count of each batch.
    fn shapes(batches: &[Bytes]) -> Vec<(Compression, i32)> {
        let batches = batches.iter().map(|bytes| Batch::first(bytes).unwrap());
        batches.map(|batch| (batch.compression().unwrap(), batch.count())).collect()
    }

    #[test]
    fn a_backup_compresses_and_a_restore_gives_each_record_its_codec_back() {
        let gzip = batch(Compression::Gzip, &[7, 9], b"v");
        let log = [batch(Compression::None, &[2, 3], b"v"), batch(Compression::None, &[5], b"v"), gzip.clone()];
        let stored = for_backup(&fetched(&log, 3..10), Times::default()).unwrap();
        assert_eq!(shapes(&stored), [(Compression::Zstd, 2), (Compression::Gzip, 2)]);
        assert_eq!(stored[1], gzip);
        let restored = for_topic().convert(&fetched(&stored, 0..10)).unwrap();
        assert_eq!(shapes(&restored.batches), [(Compression::None, 2), (Compression::Gzip, 2)]);
        assert_eq!(restored.offsets, [3..4, 5..6, 7..8, 9..10]);
        assert!(restored.batches.iter().all(|bytes| WholeBatch::can_be(&Batch::first(bytes).unwrap())));
    }

    #[test]
    fn a_large_batch_travels_whole_unless_it_must_change() {
        let value = [&[0, 0, 0, 0, 1], &[7; MIN_WHOLE_BYTES][..]].concat();
        let log = [batch(Compression::None, &[4, 5], &value), batch(Compression::None, &[6], b"v")];
        let log = fetched(&log, 0..7);
        let counts =
            |rules: ForTopic| Vec::from_iter(shapes(&rules.convert(&log).unwrap().batches).iter().map(|it| it.1));
        assert_eq!(counts(for_topic()), [2, 1]);
        assert_eq!(counts(ForTopic { max_batch_bytes: MIN_WHOLE_BYTES + 500, ..for_topic() }), [1, 2]);
        assert_eq!(counts(ForTopic { times: Times { from: Some(5), until: Some(6) }, ..for_topic() }), [1]);

        let rewritten = ForTopic { new_ids: BTreeMap::from([(1, 9)]), ..for_topic() }.convert(&log).unwrap();
        let mut ids = Vec::new();
        let mut note = |placed: Placed<'_>| {
            ids.push([placed.record.key, placed.record.value].map(|part| part.unwrap().get(4).copied()));
            Ok(())
        };
        Times::default().visit(&Batch::first(&rewritten.batches[0]).unwrap(), &(0..9), &mut note).unwrap();
        assert_eq!(ids, [[Some(1), Some(9)], [Some(1), Some(9)], [Some(1), None]]);
    }
}
