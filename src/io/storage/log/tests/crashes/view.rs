//! All that a reader can find out about a log.

use std::collections::BTreeMap;
use std::ops::Range;

use model::Offset;
use model::batch::{Batches, payload};
use replication::head::Origin;

use crate::log::{Log, ReadError};

/// What a log tells without its disk.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Outline {
    pub(super) start: i64,
    pub(super) local_start: i64,
    pub(super) stable: i64,
    pub(super) high_watermark: i64,
    pub(super) end: i64,
    pub(super) lost_end: Option<i64>,
    pub(super) origin: Origin,
    pub(super) holes: Vec<Range<i64>>,
    pub(super) has_damage: bool,
    /// Each leader epoch, and where it starts.
    pub(super) epochs: Vec<(i32, i64)>,
    /// The offset of each producer's last record, unless their state is invalid.
    pub(super) producers: Option<BTreeMap<i64, i64>>,
}

impl Outline {
    pub(super) fn of(log: &Log) -> Self {
        let producers = log.active_producers().into_iter().map(|it| (it.producer_id.0, it.last_data_offset.0));
        Self {
            start: log.start_offset().0,
            local_start: log.local_start_offset().0,
            stable: log.last_stable_offset().0,
            high_watermark: log.high_watermark().0,
            end: log.end_offset().0,
            lost_end: log.lost_end().map(|end| end.0),
            origin: log.head().origin,
            holes: log.repair().holes().iter().map(|hole| hole.offsets.start.0..hole.offsets.end.0).collect(),
            has_damage: log.repair().has_damage(),
            epochs: log.leader_epochs().entries().map(|(epoch, start)| (epoch.0, start.0)).collect(),
            producers: log.repair().producers_invalid_from().is_none().then(|| producers.collect()),
        }
    }
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Records {
    /// The leader epoch of the record at each offset. With a right checksum, the two identify it.
    pub(super) epochs: BTreeMap<i64, i32>,
    /// The offsets at which a read fails.
    pub(super) refused: Vec<i64>,
    /// The producer and the offsets of each aborted transaction, unless the log refuses to tell.
    pub(super) aborted: Option<Vec<(i64, Range<i64>)>>,
}

impl Records {
    fn of(log: &Log, offsets: Range<Offset>) -> Self {
        let mut records = Self::default();
        let mut from = offsets.start;
        while from < offsets.end {
            match records.read(log, from..offsets.end) {
                Ok(next) => from = next.max(from.plus(1)),
                Err(_) => {
                    records.refused.push(from.0);
                    from = from.plus(1);
                }
            }
        }
        if let Ok(aborted) = log.aborted_txns(offsets.start, offsets.end) {
            let aborted = aborted.iter().map(|txn| (txn.producer_id.0, txn.first_offset.0..txn.last_offset.0));
            records.aborted = Some(aborted.collect());
        }
        records
    }

    /// Adds the records of one fetch; returns the offset of the next.
    fn read(&mut self, log: &Log, offsets: Range<Offset>) -> Result<Offset, ReadError> {
        let slice = log.read_checked(offsets, 1 << 20)?;
        for batch in Batches::new(&slice.read_all()?) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            for record in payload(&batch, 1 << 20).unwrap().records() {
                let offset = batch.base_offset().0 + i64::from(record.unwrap().offset_delta);
                self.epochs.insert(offset, batch.leader_epoch().0);
            }
        }
        Ok(slice.next_offset)
    }
}

#[derive(Debug, PartialEq)]
pub(super) struct View {
    pub(super) outline: Outline,
    /// `None` if the log's offsets have changed while the reader waited for a lock.
    pub(super) records: Option<Records>,
}

impl View {
    pub(super) fn of(log: &Log) -> Self {
        let mut outline = Outline::of(log);
        let offsets = || log.local_start_offset()..log.end_offset();
        let before = offsets();
        let records = Records::of(log, before.clone());
        outline.has_damage |= log.repair().has_damage();
        Self { outline, records: (offsets() == before).then_some(records) }
    }
}
