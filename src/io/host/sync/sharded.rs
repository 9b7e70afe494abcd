//! Splits shared state into parts, so that the processors of a large machine do not compete for one lock.

use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// One or more values, each in a cache line of its own.
#[derive(Debug)]
pub struct Sharded<T>(Box<[Aligned<T>]>);

/// Aligns a value to 128 bytes, because processors fetch cache lines of 64 bytes in pairs.
#[derive(Debug)]
#[repr(align(128))]
struct Aligned<T>(T);

impl<T> Sharded<T> {
    /// Creates `count` shards, and at least one.
    pub fn new(count: usize, make: impl Fn() -> T) -> Self {
        Self((0..count.max(1)).map(|_| Aligned(make())).collect())
    }

    /// Returns the shard of a key. It is the same in every run.
    pub fn of(&self, key: &impl Hash) -> &T {
        let mut hasher = QuickHasher(0);
        key.hash(&mut hasher);
        &self.0[hasher.finish() as usize % self.0.len()].0
    }

    /// Returns the shard of the calling thread.
    pub fn local(&self) -> &T {
        &self.0[thread_number() % self.0.len()].0
    }

    /// Returns the shard at a position.
    pub fn get(&self, position: usize) -> Option<&T> {
        self.0.get(position).map(|shard| &shard.0)
    }

    /// Returns all shards.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|shard| &shard.0)
    }

    /// Returns all shards with their positions, starting with that of the calling thread.
    pub(crate) fn iter_from_local(&self) -> impl Iterator<Item = (usize, &T)> {
        let local = thread_number() % self.0.len();
        (local..self.0.len()).chain(0..local).map(|position| (position, &self.0[position].0))
    }
}

fn thread_number() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    thread_local!(static NUMBER: usize = NEXT.fetch_add(1, Relaxed));
    NUMBER.with(|number| *number)
}

/// A fast hash that multiplies word by word. It need not resist attacks: colliding keys only share a shard.
struct QuickHasher(u64);

impl Hasher for QuickHasher {
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.0 = (self.0.rotate_left(26) ^ u64::from_le_bytes(word)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        }
    }

    /// Returns the upper half of the state, whose bits are better mixed.
    fn finish(&self) -> u64 {
        self.0 >> 32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_keys_spread_over_all_shards() {
        let counts = Sharded::new(16, || AtomicUsize::new(0));
        for number in 0..800 {
            counts.of(&(7_u128, number)).fetch_add(1, Relaxed);
            counts.of(&format!("client-{number}")).fetch_add(1, Relaxed);
        }
        assert!(counts.iter().all(|count| (50..150).contains(&count.load(Relaxed))), "{counts:?}");
    }
}
