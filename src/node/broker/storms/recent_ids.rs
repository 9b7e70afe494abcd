//! The latest new producer ids, so that a producer is counted once and not for each of its partitions.

use std::collections::BTreeMap;

use model::ProducerId;

/// The number of ids in each generation.
const GENERATION: usize = 20_000;

/// A set of ids. Brokers hand out consecutive ids, so each entry is a bitmap of 64 consecutive ids.
type Bits = BTreeMap<i64, u64>;

#[derive(Default)]
pub(super) struct RecentIds {
    newer: Bits,
    ids_in_newer: usize,
    older: Bits,
}

impl RecentIds {
    /// Returns false if `id` was inserted lately.
    pub(super) fn insert(&mut self, id: ProducerId) -> bool {
        if self.ids_in_newer == GENERATION {
            self.older = std::mem::take(&mut self.newer);
            self.ids_in_newer = 0;
        }
        let key = id.0.div_euclid(64);
        let bit = 1 << id.0.rem_euclid(64);
        let bits = self.newer.entry(key).or_default();
        if *bits & bit != 0 {
            return false;
        }
        *bits |= bit;
        self.ids_in_newer += 1;
        self.older.get(&key).is_none_or(|bits| bits & bit == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_new_once_and_again_after_two_generations() {
        let mut recent = RecentIds::default();
        let mut is_new = |id: i64| recent.insert(ProducerId(id));
        for id in [i64::MIN, -2, i64::MAX].into_iter().chain(0..30_000) {
            assert!(is_new(id) && !is_new(id), "{id}");
        }
        assert!(!is_new(0));

        assert!((30_000..45_000).all(&mut is_new));
        assert!(!is_new(0));
        assert!(is_new(1));
    }
}
