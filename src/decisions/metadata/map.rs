//! The map type that an image is built from. Comparing a map with an earlier clone of it takes time proportional to the
//! changes since the clone, not to the size of the map.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;

use rpds::{ListSync, RedBlackTreeMapSync};
use sorting::Collect as _;

/// A map with fewer entries than this does not track its changes, and is compared entry by entry.
const MIN_TRACKED: usize = 32;

/// A copy-on-write ordered map. Clones share their entries.
#[derive(Clone)]
pub struct Map<K: Ord, V> {
    entries: RedBlackTreeMapSync<K, V>,
    /// The keys of the recent changes, newest first. This is a linked list that clones of the map share, so the list of
    /// an earlier clone is a tail of this list. The keys in front of that tail have changed since the clone was made.
    ///
    /// The list is cleared when its length reaches a quarter of the map's size. The next comparison of two maps must
    /// then look at all entries, which amortizes to four entries for each change.
    touched: ListSync<K>,
}

impl<K: Ord + Clone, V> Map<K, V> {
    /// Adds or replaces an entry.
    pub fn insert_mut(&mut self, key: K, value: V) {
        self.touch(key.clone());
        self.entries.insert_mut(key, value);
    }

    /// Removes an entry. Returns false if there is none.
    pub fn remove_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        let Some((stored, _)) = self.entries.get_key_value(key) else { return false };
        self.touch(stored.clone());
        self.entries.remove_mut(key)
    }

    /// Returns a mutable reference to a value, and records its key as changed.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
        V: Clone,
    {
        let (stored, _) = self.entries.get_key_value(key)?;
        self.touch(stored.clone());
        self.entries.get_mut(key)
    }

    fn touch(&mut self, key: K) {
        let is_tracked = self.size() >= MIN_TRACKED;
        if !is_tracked || self.touched.len() >= self.size() / 4 {
            self.touched = ListSync::new_sync();
        }
        if is_tracked {
            self.touched.push_front_mut(key);
        }
    }
}

impl<K: Ord, V: PartialEq> Map<K, V> {
    /// Returns the keys that were added, changed or removed since `old`. This also works if `old` is an unrelated map.
    pub fn changed_since(&self, old: &Self) -> BTreeSet<K>
    where
        K: Clone,
    {
        self.differences(old).cloned().collect_set()
    }

    /// Returns the keys whose entries differ from those in `old`. A key may be returned several times.
    fn differences<'a>(&'a self, old: &'a Self) -> impl Iterator<Item = &'a K> {
        let candidates: Box<dyn Iterator<Item = &K>> = match self.changes_since(old) {
            Some(count) => Box::new(self.touched.iter().take(count)),
            None => Box::new(self.keys().chain(old.keys().filter(|key| !self.contains_key(key)))),
        };
        candidates.filter(|key| match (self.get(key), old.get(key)) {
            (Some(new), Some(old)) => !std::ptr::eq(new, old) && new != old,
            (new, old) => new.is_some() != old.is_some(),
        })
    }

    /// Returns the number of changes since this map was cloned from `old`, or `None` if `touched` does not reach back
    /// to `old`.
    fn changes_since(&self, old: &Self) -> Option<usize> {
        if self.entries.ptr_eq(&old.entries) {
            return Some(0);
        }
        let count = self.touched.len().checked_sub(old.touched.len())?;
        let is_tail = std::ptr::eq(self.touched.iter().nth(count)?, old.touched.first()?);
        is_tail.then_some(count)
    }
}

/// Gives access to all read-only methods of the underlying map.
impl<K: Ord, V> Deref for Map<K, V> {
    type Target = RedBlackTreeMapSync<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.entries
    }
}

impl<K: Ord, V> Default for Map<K, V> {
    fn default() -> Self {
        Self { entries: RedBlackTreeMapSync::new_sync(), touched: ListSync::new_sync() }
    }
}

impl<K: Ord, V: PartialEq> PartialEq for Map<K, V> {
    fn eq(&self, other: &Self) -> bool {
        if self.size() != other.size() {
            return false;
        }
        let is_newer = self.touched.len() >= other.touched.len();
        let (new, old) = if is_newer { (self, other) } else { (other, self) };
        new.differences(old).next().is_none()
    }
}

impl<K: Ord + fmt::Debug, V: fmt::Debug> fmt::Debug for Map<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: Ord + Clone, V> FromIterator<(K, V)> for Map<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::default();
        for (key, value) in entries {
            map.insert_mut(key, value);
        }
        map
    }
}

impl<'a, K: Ord, V> IntoIterator for &'a Map<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = <&'a RedBlackTreeMapSync<K, V> as IntoIterator>::IntoIter;

    fn into_iter(self) -> Self::IntoIter {
        self.entries.iter()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::cmp::Ordering;

    use super::*;

    thread_local!(static COMPARISONS: Cell<usize> = const { Cell::new(0) });

    #[derive(Clone, PartialEq, Eq)]
    struct Counted(usize);

    impl Ord for Counted {
        fn cmp(&self, other: &Self) -> Ordering {
            COMPARISONS.set(COMPARISONS.get() + 1);
            self.0.cmp(&other.0)
        }
    }

    impl PartialOrd for Counted {
        fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
            Some(self.cmp(other))
        }
    }

    #[test]
    fn a_change_costs_about_the_same_in_a_map_of_ten_times_the_size() {
        let cost_of_a_change = |size: usize| {
            let mut map: Map<_, _> = (0..size).map(|key| (Counted(key), 0)).collect();
            COMPARISONS.set(0);
            for key in 0..size {
                let old = map.clone();
                map.insert_mut(Counted(key), 1);
                assert_eq!(map.changed_since(&old).len(), 1);
            }
            COMPARISONS.get() / size
        };
        let (small, large) = (cost_of_a_change(400), cost_of_a_change(4_000));
        assert!(large < 2 * small, "{small} and {large} comparisons of keys");
    }

    #[test]
    fn any_two_maps_of_a_history_with_forks_differ_by_exactly_their_changes() {
        let mut dice = seed::Dice::seeded();
        let mut maps = vec![Map::from_iter((0..40_u64).map(|key| (key, 0)))];
        for _ in 0..2_000 {
            let mut recent = || maps[maps.len().saturating_sub(1 + dice.below(4) as usize)].clone();
            let (mut new, old) = (recent(), recent());
            for _ in 0..dice.below(4) {
                let (key, value) = (dice.below(60), dice.below(2));
                match dice.below(5) {
                    0 | 1 => new.insert_mut(key, value),
                    2 => drop(new.remove_mut(&key)),
                    _ => new.get_mut(&key).into_iter().for_each(|stored| *stored = value),
                }
            }
            let changed: BTreeSet<_> = (0..60).filter(|key| new.get(key) != old.get(key)).collect();
            assert_eq!(new.changed_since(&old), changed);
            assert_eq!(old.changed_since(&new), changed);
            assert_eq!(new == old, changed.is_empty());
            maps.push(new);
        }
    }
}
