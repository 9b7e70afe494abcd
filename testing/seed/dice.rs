//! Seeded random numbers, so that a failed run can be repeated.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

/// A generator that yields the same numbers for the same seed, on every machine.
#[derive(Clone, Debug)]
pub struct Dice(SplitMix64);

impl Dice {
    /// Returns a generator with this seed. Adjacent seeds give unrelated numbers.
    pub fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    /// Returns a generator with the seed of this run.
    pub fn seeded() -> Self {
        Self::new(crate::get())
    }

    /// Returns any number.
    pub fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number less than `n`, or 0 if `n` is 0.
    pub fn below(&mut self, n: u64) -> u64 {
        self.next_u64() % n.max(1)
    }

    /// Returns a random index into a sequence of length `len`.
    pub fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap_or_default()
    }

    /// Returns `n` random bytes.
    pub fn bytes(&mut self, n: usize) -> Vec<u8> {
        let mut bytes: Vec<u8> = (0..n.div_ceil(8)).flat_map(|_| self.next_u64().to_le_bytes()).collect();
        bytes.truncate(n);
        bytes
    }
}
