//! Ranges of offsets with their delivery state, and how overlapping ones combine (`PersisterStateBatchCombiner`).

use std::collections::BTreeMap;

use model::Offset;
use sorting::Order as _;

/// Consecutive offsets that have the same state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateBatch {
    /// The first offset.
    pub first_offset: Offset,
    /// The last offset, inclusive.
    pub last_offset: Offset,
    /// 0 available, 2 acknowledged, 3 archiving, 4 archived.
    pub delivery_state: i8,
    /// The number of deliveries so far.
    pub delivery_count: i16,
}

/// Merges `batches` into a sorted list without overlaps, and drops the offsets below `start`. Where batches overlap,
/// the higher delivery count wins, and then the higher state. So the result does not depend on the order of the
/// batches, and a late or repeated write cannot bring back an acknowledged record.
pub(crate) fn combine(batches: impl IntoIterator<Item = StateBatch>, start: Offset) -> Vec<StateBatch> {
    // Sweep over the boundaries of the batches. Each edge has an offset, the batch's rank (delivery count and state),
    // and +1 if the batch begins at that offset or -1 if it ends just before it.
    let mut edges: Vec<(i128, (i16, i8), i32)> = Vec::new();
    for batch in batches {
        let (first, rank) = (batch.first_offset.max(start), (batch.delivery_count, batch.delivery_state));
        if first <= batch.last_offset {
            edges.extend([(first.0.into(), rank, 1), (i128::from(batch.last_offset.0) + 1, rank, -1)]);
        }
    }
    edges.order();
    let (mut open, mut combined) = (BTreeMap::new(), Vec::<StateBatch>::new());
    for (&(from, rank, step), &(until, ..)) in edges.iter().zip(edges.iter().skip(1)) {
        let count = open.entry(rank).or_insert(0);
        *count += step;
        if *count == 0 {
            open.remove(&rank);
        }
        let Some(&(delivery_count, delivery_state)) = open.keys().next_back().filter(|_| from < until) else {
            continue;
        };
        let (first_offset, last_offset) = (Offset(from as i64), Offset((until - 1) as i64));
        let continues = |last: &&mut StateBatch| {
            i128::from(last.last_offset.0) + 1 == from
                && (last.delivery_count, last.delivery_state) == (delivery_count, delivery_state)
        };
        match combined.last_mut().filter(continues) {
            Some(last) => last.last_offset = last_offset,
            None => combined.push(StateBatch { first_offset, last_offset, delivery_state, delivery_count }),
        }
    }
    debug_assert!(
        combined.iter().all(|it| start <= it.first_offset && it.first_offset <= it.last_offset)
            && combined.is_sorted_by(|one, next| one.last_offset < next.first_offset),
        "each offset from the start offset on should have at most one state"
    );
    combined
}

/// Converts a state batch between this crate's type and those of Kafka's records and messages, which have the same
/// fields.
#[macro_export]
macro_rules! convert_batch {
    ($batch:expr => $($type:ident)::+ $(, $($rest:tt)+)?) => {
        $($type)::+ {
            first_offset: $batch.first_offset,
            last_offset: $batch.last_offset,
            delivery_state: $batch.delivery_state,
            delivery_count: $batch.delivery_count,
            $($($rest)+)?
        }
    };
}
