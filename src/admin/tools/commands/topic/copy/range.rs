//! Which records of a topic are read.

use std::collections::BTreeMap;
use std::ops::Range;

use client::consumer::Position;
use model::Timestamp;
use model::batch::{Batch, BatchError, Record, for_each_record};

use crate::frame::error::ToolError;
use crate::frame::position;
use crate::frame::units::parse_size;

/// The maximum decompressed size of a batch.
const MAX_BATCH_BYTES: usize = 1 << 30;

/// The options for the records to read.
#[derive(Debug, clap::Args)]
pub struct ReadArgs {
    /// Where to start in each partition: an offset, -10 for ten offsets before the end, @2026-01-31T12:00:00 for a
    /// time, or @2h for two hours ago.
    #[arg(long, value_name = "POSITION", default_value = "earliest", allow_hyphen_values = true, value_parser = position::parse)]
    from: Position,
    /// Where to stop in each partition, in the syntax of --from. The record at this offset or time is left out.
    ///
    /// A time is compared with the timestamp of each record, so the partition is read to its end.
    #[arg(long, value_name = "POSITION", default_value = "latest", allow_hyphen_values = true, value_parser = position::parse)]
    until: Position,
    /// The most bytes to read per second, such as 10MB.
    #[arg(long, value_name = "SIZE", value_parser = rate)]
    pub rate: Option<u64>,
}

fn rate(text: &str) -> Result<u64, String> {
    match parse_size(text)? {
        0 => Err("it must be more than 0".to_owned()),
        rate => Ok(rate),
    }
}

impl ReadArgs {
    /// Returns the range. A time such as `@2h` is counted from now.
    pub fn bounds(&self) -> Result<Bounds, ToolError> {
        let now = host::clock::now().0;
        let time = |position| match position {
            Position::Time(time) => Some(time),
            Position::Ago(ms) => Some((now - ms).max(0)),
            _ => None,
        };
        let times = Times { from: time(self.from), until: time(self.until) };
        let is_empty = match (self.from, self.until, times) {
            (Position::Offset(from), Position::Offset(until), _) => from >= until,
            (_, _, Times { from: Some(from), until: Some(until) }) => from >= until,
            _ => false,
        };
        if is_empty {
            return Err(ToolError::Usage("--from must be before --until".to_owned()));
        }
        Ok(Bounds { from: self.from, until: self.until, times })
    }
}

/// The range that the user has asked for.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    from: Position,
    until: Position,
    pub times: Times,
}

impl Bounds {
    /// Returns the offsets to read of a partition that has the offsets `log`. A time does not narrow them.
    pub fn offsets(&self, log: Range<i64>) -> Range<i64> {
        let resolve = |position, for_time: i64| {
            let offset = match position {
                Position::Earliest => log.start,
                Position::Latest => log.end,
                Position::Offset(offset) => offset,
                Position::BeforeEnd(count) => log.end.saturating_sub(count),
                Position::Time(_) | Position::Ago(_) => for_time,
            };
            offset.min(log.end).max(log.start)
        };
        let start = resolve(self.from, log.start);
        start..resolve(self.until, log.end).max(start)
    }
}

/// The records to read of one topic.
#[derive(Clone, Debug)]
pub struct Selection {
    /// The offsets, by partition.
    pub offsets: BTreeMap<i32, Range<i64>>,
    pub times: Times,
}

impl Selection {
    /// Returns the number of offsets, which is at least the number of records.
    pub fn offset_count(&self) -> i64 {
        self.offsets.values().map(|range| range.end - range.start).fold(0, i64::saturating_add)
    }
}

/// A range of timestamps, in milliseconds since the Unix epoch. `until` is not part of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Times {
    pub from: Option<i64>,
    pub until: Option<i64>,
}

/// A record with its place in the source.
pub struct Placed<'a> {
    pub offset: i64,
    pub timestamp: Timestamp,
    pub record: Record<'a>,
}

impl Times {
    /// Returns true if the header of a batch shows that all its records are selected.
    pub fn selects_all(self, batch: &Batch<'_>, offsets: &Range<i64>) -> bool {
        self == Self::default() && offsets.start <= batch.base_offset().0 && batch.next_offset().0 <= offsets.end
    }

    /// Calls `visit` for the records of a batch that are within these times and within `offsets`.
    pub fn visit(
        self,
        batch: &Batch<'_>,
        offsets: &Range<i64>,
        visit: &mut dyn FnMut(Placed<'_>) -> Result<(), BatchError>,
    ) -> Result<(), BatchError> {
        for_each_record(batch, MAX_BATCH_BYTES, |record| {
            let offset = batch.base_offset().0 + i64::from(record.offset_delta);
            let timestamp = batch.timestamp_of(record.timestamp_delta);
            let is_too_early = self.from.is_some_and(|from| timestamp.0 < from);
            let is_too_late = self.until.is_some_and(|until| timestamp.0 >= until);
            if is_too_early || is_too_late || !offsets.contains(&offset) {
                return Ok(());
            }
            visit(Placed { offset, timestamp, record })
        })
    }
}
