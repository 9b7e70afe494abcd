//! Keeps the ids of new producers above the ids in mirrored records. A producer that had the id of a copied one could
//! have its records mistaken for duplicates.
//!
//! Brokers hand out ids from blocks that they have allocated earlier, so it is not enough to raise the cluster's next
//! id. Two rules work together. The controller keeps the next id more than `MARGIN` above each copied id. A broker
//! replaces a block that lies more than `MARGIN` below the next id. So the blocks that stay lie above all copied ids.

/// A larger margin needs fewer raises. But two clusters that mirror each other raise their ids in turn, each time by
/// twice the margin, and the ids should stay small enough for readers of JSON.
const MARGIN: i64 = 5_000_000;

/// Returns the value to which the cluster's next producer id must be raised, or `None` if it is high enough. `copied`
/// is the highest producer id in mirrored records, or -1.
pub fn raised_next_id(next_id: i64, copied: i64) -> Option<i64> {
    // Ignore ids so high that a raise would use up most of those that are left.
    let is_plausible = (0..i64::MAX / 2).contains(&copied);
    if !is_plausible || copied < lowest_safe_id(next_id) {
        return None;
    }
    // Raise it by more than is needed, so that the source's next producers need no further raise.
    Some(copied + 2 * MARGIN)
}

/// Returns the lowest id that is known to lie above all copied ids, given the cluster's next producer id.
pub fn lowest_safe_id(next_id: i64) -> i64 {
    next_id.saturating_sub(MARGIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_raise_outdates_every_block_that_could_hold_a_copied_id() {
        // The first two ids lie in blocks that brokers hold already.
        for copied in [0, 2_999, 3_000, 7 * MARGIN] {
            let next_id = raised_next_id(3_000, copied).unwrap();
            assert!(lowest_safe_id(next_id) > copied.max(3_000));
            assert_eq!(raised_next_id(next_id, copied + 1_000_000), None);
        }
    }

    #[test]
    fn records_without_a_plausible_id_raise_nothing() {
        assert_eq!(raised_next_id(0, -1), None);
        assert_eq!(raised_next_id(0, i64::MAX), None);
    }
}
