//! Checks whether a copy still matches the log of its source.

mod tail;

use std::fmt;

use model::Offset;
use model::batch::{BatchError, Batches, for_each_record};
use sorting::Order as _;

pub use tail::{Fit, Tail, TailSearch};

/// The largest size of a batch after decompression.
const MAX_BYTES: usize = i32::MAX as usize;

/// Why a partition cannot be copied any further. Its copy is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Misfit {
    /// The source has no topic of that name.
    TopicGone,
    /// The source's topic of that name was deleted and created again.
    Recreated,
    /// The source has lost records that the copy has.
    Diverged,
    /// The source has different records than the copy. It has lost records and written others at their offsets. Without
    /// topic ids, the topic may also have been created again.
    OtherRecords,
    /// The source has message format 0 or 1.
    OldFormat,
}

impl Misfit {
    /// Returns true if the source lacks records that the copy has, so that the copy may be their last holder.
    pub fn is_divergence(self) -> bool {
        matches!(self, Self::Diverged | Self::OtherRecords)
    }
}

impl fmt::Display for Misfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TopicGone => "the source no longer has the topic",
            Self::Recreated => "the topic was deleted at the source, and created again",
            Self::Diverged => "the logs have diverged: the source has lost records that the copy has",
            Self::OtherRecords => {
                "the source has other records than the copy: it has lost some, or the topic was created again"
            }
            Self::OldFormat => "the source has records in a format from before Apache Kafka 0.11",
        })
    }
}

impl std::error::Error for Misfit {}

/// The offsets of the records in some batches, without transaction markers.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The offsets of the records that have a value, in ascending order.
    pub values: Vec<Offset>,
    /// The offset after the last whole batch, if there is one.
    pub end: Option<Offset>,
}

impl Contents {
    /// Reads the whole batches in `bytes`.
    ///
    /// # Errors
    /// A batch is damaged.
    pub fn of(bytes: &[u8]) -> Result<Self, BatchError> {
        let mut contents = Self::default();
        for batch in Batches::new(bytes) {
            let batch = match batch {
                Err(BatchError::Truncated) => break,
                batch => batch?,
            };
            batch.check_crc()?;
            contents.end = Some(batch.next_offset());
            if batch.is_control() {
                continue;
            }
            for_each_record(&batch, MAX_BYTES, |record| -> Result<(), BatchError> {
                if record.value.is_some() {
                    contents.values.push(batch.base_offset().plus(i64::from(record.offset_delta)));
                }
                Ok(())
            })?;
        }
        // Kafka does not check the offsets within an uncompressed batch, so they may repeat or be out of order.
        contents.values.order();
        contents.values.dedup();
        Ok(contents)
    }
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::batch::{BatchBuilder, BatchSettings};

    use super::*;

    fn batch(base: i64, values: &[Option<&str>]) -> bytes::Bytes {
        let mut batch = BatchBuilder::new(BatchSettings { base_offset: Offset(base), ..BatchSettings::default() });
        for value in values {
            batch.append(Some(b"key"), value.map(str::as_bytes), &[], Timestamp(1));
        }
        batch.build().unwrap()
    }

    #[test]
    fn contents_have_no_tombstones_and_end_before_a_partial_batch() {
        let bytes = [batch(5, &[None, Some("a")]), batch(7, &[Some("b")]).slice(..65)].concat();
        assert_eq!(Contents::of(&bytes).unwrap(), Contents { values: vec![Offset(6)], end: Some(Offset(7)) });
    }
}
