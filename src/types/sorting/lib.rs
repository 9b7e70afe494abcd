//! Sorts slices and collects B-trees without compiling a sort for each call.
//!
//! The standard library compiles its whole sort, about 7 KB of code, for each closure that is passed to `sort_by`, and
//! for each iterator that is collected into a `BTreeMap`. The methods here give the same results from far less code, and
//! take a few times as long. Prefer them, except where a profile shows the difference.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// Stable sorts that all share one compiled instance of the standard library's sort.
pub trait Order<T> {
    /// As [`slice::sort_by`].
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// As [`slice::sort_by_cached_key`]: `key` is called at most once for each item.
    fn order_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);

    /// As [`slice::sort_by_key`].
    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.order_by(|one, other| key(one).cmp(&key(other)));
    }

    /// As [`slice::sort`].
    fn order(&mut self)
    where
        T: Ord,
    {
        self.order_by(T::cmp);
    }
}

impl<T> Order<T> for [T] {
    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let sources = sorted_indexes(self.len(), &mut |one, other| compare(&self[one], &self[other]));
        rearrange(sources, &mut |one, other| self.swap(one, other));
    }

    fn order_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K) {
        if self.len() < 2 {
            return;
        }
        let keys: Vec<K> = self.iter().map(key).collect();
        let sources = sorted_indexes(keys.len(), &mut |one, other| keys[one].cmp(&keys[other]));
        rearrange(sources, &mut |one, other| self.swap(one, other));
    }
}

fn sorted_indexes(count: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indexes: Vec<usize> = (0..count).collect();
    indexes.sort_by(|one, other| compare(*one, *other));
    indexes
}

/// Brings the item at `sources[n]` to the place `n`, by following each cycle of the permutation.
fn rearrange(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut place = start;
        loop {
            // Mark a filled place by making it its own source, so that its cycle is not followed again.
            let source = std::mem::replace(&mut sources[place], place);
            if source == start {
                break;
            }
            swap(place, source);
            place = source;
        }
    }
}

/// Builds B-trees by inserting the items one by one. Inserting sorted items leaves the nodes about half full, so use
/// `collect` for a large tree that is kept for a long time.
pub trait Collect: IntoIterator + Sized {
    /// Collects pairs into a map. A key that occurs twice gets its last value.
    fn collect_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: IntoIterator<Item = (K, V)>,
    {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }

    /// Like [`Collect::collect_map`], but for items that are `Result`s.
    ///
    /// # Errors
    /// The first error among the items.
    fn try_collect_map<K: Ord, V, E>(self) -> Result<BTreeMap<K, V>, E>
    where
        Self: IntoIterator<Item = Result<(K, V), E>>,
    {
        let mut map = BTreeMap::new();
        for pair in self {
            let (key, value) = pair?;
            map.insert(key, value);
        }
        Ok(map)
    }

    /// Collects the items into a set.
    fn collect_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        let mut set = BTreeSet::new();
        for item in self {
            set.insert(item);
        }
        set
    }
}

impl<I: IntoIterator> Collect for I {}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns lists of all lengths up to 200. Keys repeat, and the values tell their pairs apart.
    fn lists() -> impl Iterator<Item = Vec<(u64, u64)>> {
        let mut dice = seed::Dice::new(seed::get());
        (0..200).map(move |length| (0..length).map(|at| (dice.below(20), length - at)).collect())
    }

    #[test]
    fn the_order_is_that_of_a_stable_sort() {
        for list in lists() {
            let [mut expected, mut by_key, mut by_cached_key, mut whole] = std::array::from_fn(|_| list.clone());
            expected.sort_by_key(|pair| pair.0);
            by_key.order_by_key(|pair| pair.0);
            assert_eq!(by_key, expected);
            by_cached_key.order_by_cached_key(|pair| pair.0);
            assert_eq!(by_cached_key, expected);
            expected.sort();
            whole.order();
            assert_eq!(whole, expected);
        }
    }

    #[test]
    fn the_trees_are_those_of_collect() {
        for list in lists() {
            let expected = BTreeMap::from_iter(list.clone());
            assert_eq!(list.clone().collect_map(), expected);
            assert_eq!(list.iter().map(|pair| pair.0).collect_set(), expected.keys().copied().collect());
            assert_eq!(list.into_iter().map(Ok::<_, ()>).try_collect_map(), Ok(expected));
        }
        assert_eq!([Ok((1, 1)), Err("first"), Err("second")].try_collect_map(), Err("first"));
    }
}
