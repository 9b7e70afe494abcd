//! Brings a producer state forward by reading the batches after its snapshot.

use std::io;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use model::{Offset, ProducerId};
use replication::producers::Producers;
use replication::validate::BatchInfo;

use super::error::unless_corrupt;
use super::scan;
use super::segment::Segment;

/// Updates the producer state by replaying the batches from `producers.end_offset()` to `upto`. Calls `at_base` before
/// each segment that is replayed from its base offset. Corruption must not prevent the log from opening, so corrupt
/// batches are skipped. If a batch cannot be parsed at all, the rest of its segment is skipped too.
///
/// Returns the base offset of the first segment in which batches were skipped, or are missing because of earlier
/// damage. A segment with skipped batches is marked for examination.
pub(super) fn advance(
    producers: &mut Producers,
    segments: &[Arc<Segment>],
    upto: Offset,
    mut at_base: impl FnMut(&Producers) -> io::Result<()>,
) -> io::Result<Option<Offset>> {
    let mut incomplete = None;
    for (at, segment) in segments.iter().enumerate() {
        let is_replayed = segments.get(at + 1).is_some_and(|next| next.base <= producers.end_offset());
        if is_replayed || segment.base >= upto || producers.end_offset() >= upto {
            continue;
        }
        let from = producers.end_offset().max(segment.base);
        producers.set_end_offset(from);
        if from == segment.base && incomplete.is_none() {
            at_base(producers)?;
        }
        let is_whole = unless_corrupt(replay(producers, segment, upto))? == Some(true);
        segment.condition.lock().is_suspect |= !is_whole;
        if !is_whole || segment.missing_from().is_some_and(|from| from < upto) {
            incomplete.get_or_insert(segment.base);
        }
    }
    producers.set_end_offset(upto.max(producers.end_offset()));
    Ok(incomplete)
}

/// Adds the batches of one segment to the producer state; returns false if it has skipped any.
fn replay(producers: &mut Producers, segment: &Segment, upto: Offset) -> io::Result<bool> {
    let (file, size, mut is_whole) = (segment.file_uncached()?, segment.size(), true);
    let position = match producers.end_offset() {
        from if from == segment.base => 0,
        from => segment.find(&file, from, size)?.map_or(size, |header| header.position),
    };
    let (_, unreadable) = scan::batches(&file, position, size, |_, batch| {
        let is_in_range = (segment.base..upto).contains(&batch.base_offset())
            && (producers.end_offset()..upto).contains(&batch.last_offset());
        if !is_in_range || batch.check_crc().is_err() {
            is_whole = false;
        } else if let Ok(info) = BatchInfo::of(&batch, 0) {
            producers.append(&info, batch.base_offset());
            segment.disk().producers.bound(producers);
        }
        Ok(if producers.end_offset() < upto { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    })?;
    Ok(is_whole && unreadable.is_none())
}

/// Ends the transactions that compaction has removed completely. A snapshot from before a transaction's marker lists
/// the transaction as open, and the replay cannot find the removed marker.
///
/// The cleaner never compacts past the start of an open transaction, and it removes a marker only after all batches of
/// the marker's transaction. So a transaction is over if it began below `cleaned_below` and has no batch left. With no
/// records left, it does not matter whether it committed or aborted.
pub(super) fn end_compacted_transactions(
    producers: &mut Producers,
    segments: &[Arc<Segment>],
    cleaned_below: Option<Offset>,
) -> io::Result<()> {
    for (first, id) in producers.open_transactions() {
        if Some(first) >= cleaned_below {
            break;
        }
        if unless_corrupt(may_have_batch(segments, id, first..producers.end_offset()))? == Some(false) {
            producers.forget_transaction(first);
        }
    }
    Ok(())
}

/// Returns true if the producer `id` has transactional data in `offsets`, or if damage there could hide such data.
fn may_have_batch(segments: &[Arc<Segment>], id: ProducerId, offsets: Range<Offset>) -> io::Result<bool> {
    for (at, segment) in segments.iter().enumerate() {
        let is_earlier = segments.get(at + 1).is_some_and(|next| next.base <= offsets.start);
        if is_earlier || segment.base >= offsets.end {
            continue;
        }
        if !segment.is_sound() {
            return Ok(true);
        }
        let position = if offsets.start > segment.base { segment.position_before(offsets.start)? } else { 0 };
        let mut may_have = false;
        let (_, unreadable) = scan::batches(&*segment.file_uncached()?, position, segment.size(), |_, batch| {
            let is_data = batch.producer_id() == id && batch.is_transactional() && !batch.is_control();
            may_have = batch.check_crc().is_err() || (is_data && offsets.contains(&batch.last_offset()));
            let is_over = may_have || batch.base_offset() >= offsets.end;
            Ok(if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        if may_have || unreadable.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}
