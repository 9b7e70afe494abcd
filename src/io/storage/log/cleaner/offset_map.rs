//! The last offset of each key, in a table of fixed size (`SkimpyOffsetMap`).

use std::hash::Hasher;

use model::Offset;
use siphasher::sip128::{Hasher128, SipHasher24};

/// Size of an entry in bytes: 16 for the hash, 8 for the offset.
const ENTRY: u64 = 24;
/// Number of probes with double hashing, before linear probing starts.
const JUMPS: u64 = 16;

/// A hash table without deletions, which stores hashes instead of keys. The hash is keyed with a secret, so that
/// clients cannot choose keys that collide.
pub(super) struct OffsetMap {
    secret: [u8; 16],
    /// Each slot holds the two halves of a key's 128-bit hash, and `offset + 1`. An empty slot is all zeros: adding one
    /// keeps offset 0 from looking empty.
    slots: Vec<[u64; 3]>,
    entries: u64,
    /// The maximum number of keys.
    max_entries: u64,
    latest: Offset,
}

impl OffsetMap {
    /// Returns an empty table of at most `memory` bytes that can be filled up to `load_factor`. `keys` is an upper
    /// bound on the number of keys; the table is no larger than needed for that many. It has room for at least one key,
    /// so that every compaction makes progress.
    pub(super) fn new(memory: u64, load_factor: f64, keys: u64, secret: [u8; 16]) -> Self {
        let load_factor = if load_factor > 0.0 { load_factor.min(1.0) } else { 1.0 };
        let slots = (memory / ENTRY).max(1);
        let max_entries = ((slots as f64 * load_factor) as u64).clamp(1, slots);
        let slots = if keys < max_entries { ((keys as f64 / load_factor) as u64 + 1).min(slots) } else { slots };
        let slots = vec![[0; 3]; usize::try_from(slots).unwrap_or(usize::MAX)];
        Self { secret, slots, entries: 0, max_entries, latest: Offset::NONE }
    }

    /// Stores the offset of `key`. If the table is full, changes nothing and returns false.
    pub(super) fn put(&mut self, key: &[u8], offset: Offset) -> bool {
        if self.entries >= self.max_entries {
            return false;
        }
        let hash = self.hash(key);
        let Some(slot) = self.find(hash).and_then(|at| self.slots.get_mut(at)) else { return false };
        self.entries += u64::from(slot[2] == 0);
        *slot = [hash[0], hash[1], offset.0.cast_unsigned() + 1];
        self.latest = offset;
        true
    }

    /// Returns the last offset of `key`, if the key is in the table.
    pub(super) fn get(&self, key: &[u8]) -> Option<Offset> {
        let slot = self.slots.get(self.find(self.hash(key))?)?;
        slot[2].checked_sub(1).map(|offset| Offset(offset.cast_signed()))
    }

    /// The offset up to which all keys are in the table; initially -1.
    pub(super) fn latest(&self) -> Offset {
        self.latest
    }

    /// Sets the offset up to which all keys are in the table.
    pub(super) fn set_latest(&mut self, offset: Offset) {
        self.latest = offset;
    }

    /// The fill level, from 0 to 1.
    pub(super) fn utilization(&self) -> f64 {
        self.entries as f64 / self.slots.len().max(1) as f64
    }

    fn hash(&self, key: &[u8]) -> [u64; 2] {
        let mut hasher = SipHasher24::new_with_key(&self.secret);
        hasher.write(key);
        let hash = hasher.finish128();
        [hash.h1, hash.h2]
    }

    /// Returns the slot with this hash, or the empty slot for it; `None` if the table is full.
    fn find(&self, hash: [u64; 2]) -> Option<usize> {
        let count = self.slots.len() as u64;
        for attempt in 0..count.saturating_add(JUMPS) {
            let jumps = attempt.min(JUMPS);
            let at = hash[0].wrapping_add(jumps.wrapping_mul(hash[1] | 1)).wrapping_add(attempt - jumps);
            let at = usize::try_from(at.checked_rem(count)?).ok()?;
            let slot = self.slots.get(at)?;
            if slot[2] == 0 || slot[..2] == hash {
                return Some(at);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn key(n: u64) -> [u8; 8] {
        n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes()
    }

    #[test]
    fn the_map_returns_the_last_offset_of_each_key() {
        let mut map = OffsetMap::new(24 * 1000, 0.9, 1 << 40, [7; 16]);
        let mut expected = BTreeMap::new();
        for n in 0..3000 {
            assert!(map.put(&key(n % 700), Offset(n as i64)));
            expected.insert(n % 700, Offset(n as i64));
        }
        assert_eq!((map.entries, map.latest()), (700, Offset(2999)));
        for n in 0..1400 {
            assert_eq!(map.get(&key(n)), expected.get(&n).copied(), "{n}");
        }
        assert!((map.utilization() - 0.7).abs() < 1e-9);
    }

    #[test]
    fn the_map_respects_its_load_factor() {
        for (memory, load, keys, capacity) in [
            (24 * 100, 0.9, 1000, 90),
            (24 * 100, 1.0, 1000, 100),
            (24 * 100, 7.0, 1000, 100),
            (24 * 100, 0.0, 1000, 100),
            (24, 0.5, 1000, 1),
            (0, 0.5, 1000, 1),
            (1 << 40, 0.9, 50, 50),
            (1 << 40, 0.1, 1, 1),
        ] {
            let mut map = OffsetMap::new(memory, load, keys, [0; 16]);
            let count = (0..capacity).filter(|n| map.put(&key(*n), Offset(5))).count() as u64;
            assert_eq!(count, capacity, "{memory} {load}");
            if keys > capacity {
                assert!(!map.put(&key(capacity), Offset(9)), "{memory} {load}");
                assert!(!map.put(&key(0), Offset(9)), "a full table should reject even a known key");
            }
            assert_eq!((0..capacity).filter(|n| map.get(&key(*n)) == Some(Offset(5))).count() as u64, capacity);
            assert_eq!(map.get(&key(1 << 30)), None, "an unknown key should not be found, even in a full table");
        }
    }

    #[test]
    fn the_map_of_a_small_log_is_small() {
        assert!(OffsetMap::new(128 << 20, 0.9, 1000, [0; 16]).slots.len() < 1200);
    }

    #[test]
    fn offset_zero_is_not_mistaken_for_an_empty_slot() {
        let mut map = OffsetMap::new(240, 0.9, 9, [1; 16]);
        assert!(map.put(b"", Offset(0)));
        assert_eq!((map.get(b""), map.get(b"x")), (Some(Offset(0)), None));
    }
}
