//! The last offset of each key, in a table of fixed size (`SkimpyOffsetMap`).
//!
//! The table is far larger than the processor's caches, so nearly every probe has to wait for memory. Keys are
//! therefore stored and looked up in groups: a processor can wait for the slots of many keys at the same time.

use model::Offset;
use model::batch::{Batch, BatchError, for_each_record};
use siphasher::sip128::SipHasher24;

use super::{CleanError, rewrite};

/// The number of keys whose slots are searched together.
pub(super) const GROUP: usize = 128;
/// Size of an entry in bytes: 16 for the hash, 8 for the offset.
const ENTRY: u64 = 24;
/// Number of probes with double hashing, before linear probing starts.
const JUMPS: u64 = 16;

/// The two halves of a key's 128-bit hash.
pub(super) type KeyHash = [u64; 2];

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
    /// The keys that were put, but are not in `slots` yet, and their offsets.
    queued_hashes: Vec<KeyHash>,
    queued_offsets: Vec<Offset>,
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
        // `keys` may be too low, because a producer can give several records the same offset.
        let max_entries = max_entries.min(slots);
        let slots = vec![[0; 3]; usize::try_from(slots).unwrap_or(usize::MAX)];
        Self {
            secret,
            slots,
            entries: 0,
            max_entries,
            latest: Offset::NONE,
            queued_hashes: Vec::new(),
            queued_offsets: Vec::new(),
        }
    }

    /// Stores the offset of `key`. If the table is full, changes nothing and returns false. Call [`Self::flush`] before
    /// the table is read.
    pub(super) fn put(&mut self, key: &[u8], offset: Offset) -> bool {
        // A key is queued only if it is sure to fit, even if all queued keys are new. So the table refuses exactly the
        // key that it would refuse without a queue.
        let queued = self.queued_hashes.len();
        if queued == GROUP || self.entries + queued as u64 >= self.max_entries {
            self.flush();
        }
        if self.entries >= self.max_entries {
            return false;
        }
        self.queued_hashes.push(self.hash(key));
        self.queued_offsets.push(offset);
        self.latest = offset;
        true
    }

    /// Moves the queued keys into their slots, in the order in which they were put.
    pub(super) fn flush(&mut self) {
        let attempts = self.search(&self.queued_hashes);
        for ((hash, offset), mut attempt) in self.queued_hashes.iter().zip(&self.queued_offsets).zip(attempts) {
            // An earlier key of this group may have taken the empty slot that the search has found. The loop ends,
            // because `put` has made sure that a slot is left.
            while !ends_search(self.slot(*hash, attempt), *hash) {
                attempt += 1;
            }
            let at = self.position(*hash, attempt);
            self.entries += u64::from(self.slots[at][2] == 0);
            self.slots[at] = [hash[0], hash[1], offset.0.cast_unsigned() + 1];
        }
        self.queued_hashes.clear();
        self.queued_offsets.clear();
    }

    /// Returns the last offset of each key, if the key is in the table. There may be at most [`GROUP`] keys.
    pub(super) fn get_all(&self, hashes: &[KeyHash]) -> impl Iterator<Item = Option<Offset>> {
        assert!(self.queued_hashes.is_empty(), "the offset map should be flushed before it is read");
        hashes.iter().zip(self.search(hashes)).map(|(hash, attempt)| {
            let slot = self.slot(*hash, attempt);
            if slot[2] == 0 || slot[..2] != *hash {
                return None;
            }
            Some(Offset((slot[2] - 1).cast_signed()))
        })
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

    pub(super) fn hash(&self, key: &[u8]) -> KeyHash {
        let hash = SipHasher24::new_with_key(&self.secret).hash(key);
        [hash.h1, hash.h2]
    }

    /// Returns, for each hash, the number of the probe that finds its slot or an empty one. If the table has neither,
    /// that is the number of the last probe.
    ///
    /// The search goes in rounds. Each round makes the next probe for all hashes that are still open.
    fn search(&self, hashes: &[KeyHash]) -> [u64; GROUP] {
        let mut attempts = [0; GROUP];
        let mut open: [usize; GROUP] = std::array::from_fn(|index| index);
        let mut open_count = hashes.len();
        for attempt in 0..self.slots.len() as u64 + JUMPS {
            if open_count == 0 {
                break;
            }
            // Bring the slots into the cache. No branch depends on what is read here, so all reads overlap. A slot may
            // span two cache lines, so read both of its ends.
            let mut touched = 0;
            for index in &open[..open_count] {
                let slot = self.slot(hashes[*index], attempt);
                touched ^= slot[0] ^ slot[2];
            }
            std::hint::black_box(touched);
            let mut still_open = 0;
            for at in 0..open_count {
                let index = open[at];
                attempts[index] = attempt;
                open[still_open] = index;
                still_open += usize::from(!ends_search(self.slot(hashes[index], attempt), hashes[index]));
            }
            open_count = still_open;
        }
        attempts
    }

    fn slot(&self, hash: KeyHash, attempt: u64) -> &[u64; 3] {
        &self.slots[self.position(hash, attempt)]
    }

    /// Returns the index of the slot for a probe.
    fn position(&self, hash: KeyHash, attempt: u64) -> usize {
        let count = self.slots.len() as u64;
        let jumps = attempt.min(JUMPS);
        let jumped = hash[0].wrapping_add(jumps.wrapping_mul(hash[1] | 1));
        // This scales the 64 bits to the range of the slots, and is faster than a division.
        let at = ((u128::from(jumped) * u128::from(count)) >> 64) as u64;
        if attempt <= JUMPS { at as usize } else { ((at + attempt - JUMPS) % count) as usize }
    }
}

/// Returns true if the slot is empty or has this hash. Uses `|` and `&` instead of `||` and `&&`, to avoid branches
/// that the processor would often mispredict.
fn ends_search(slot: &[u64; 3], hash: KeyHash) -> bool {
    (slot[2] == 0) | ((slot[0] == hash[0]) & (slot[1] == hash[1]))
}

/// Adds the keys of a batch to the offset map; returns false if the map is full.
pub(super) fn add_keys(batch: &Batch<'_>, from: Offset, map: &mut OffsetMap) -> Result<bool, CleanError> {
    /// Ends the iteration over the records.
    enum End {
        Full,
        Error(BatchError),
    }
    impl From<BatchError> for End {
        fn from(error: BatchError) -> Self {
            Self::Error(error)
        }
    }
    let walked = for_each_record(batch, rewrite::MAX_BYTES, |record| {
        let offset = batch.base_offset().plus(i64::from(record.offset_delta));
        match record.key {
            Some(key) if offset >= from && !map.put(key, offset) => Err(End::Full),
            _ => Ok(()),
        }
    });
    match walked {
        Ok(()) => Ok(true),
        Err(End::Full) => Ok(false),
        Err(End::Error(error)) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn key(n: u64) -> [u8; 8] {
        n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes()
    }

    impl OffsetMap {
        fn get(&mut self, key: &[u8]) -> Option<Offset> {
            self.flush();
            self.get_all(&[self.hash(key)]).next().unwrap()
        }
    }

    #[test]
    fn a_map_fills_up_at_the_same_record_as_one_that_stores_each_key_at_once() {
        for (slots, load, different) in [(1000, 0.9, 1200), (1000, 1.0, 5000), (300, 0.9, 280), (50, 1.0, 60)] {
            let mut map = OffsetMap::new(24 * slots, load, 1 << 40, [3; 16]);
            let mut expected = BTreeMap::new();
            for offset in 0.. {
                let n = map.hash(&key(offset))[0] % different;
                let fits = (expected.len() as u64) < map.max_entries;
                assert_eq!(map.put(&key(n), Offset(offset as i64)), fits, "record {offset} for {slots} slots");
                if !fits {
                    assert_eq!(map.latest(), Offset(offset as i64 - 1));
                    break;
                }
                expected.insert(n, Offset(offset as i64));
            }
            let hashes = Vec::from_iter((0..different).map(|n| map.hash(&key(n))));
            let found = Vec::from_iter(hashes.chunks(GROUP).flat_map(|group| map.get_all(group)));
            assert_eq!(found, Vec::from_iter((0..different).map(|n| expected.get(&n).copied())));
        }
    }

    #[test]
    fn the_map_returns_the_last_offset_of_each_key() {
        let mut map = OffsetMap::new(24 * 1000, 0.9, 1 << 40, [7; 16]);
        let mut expected = BTreeMap::new();
        for n in 0..3000 {
            assert!(map.put(&key(n % 700), Offset(n as i64)));
            expected.insert(n % 700, Offset(n as i64));
        }
        map.flush();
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
    fn a_map_that_gets_more_keys_than_expected_fills_up() {
        let mut map = OffsetMap::new(1 << 20, 0.9, 5, [0; 16]);
        let stored = (0..20).take_while(|n| map.put(&key(*n), Offset(19))).count();
        assert_eq!(stored, map.slots.len());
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
