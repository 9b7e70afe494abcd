//! The random choices of a world.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

/// A distribution of delays: mostly short, sometimes long.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Delay {
    /// A usual delay is uniform from 0 to this many milliseconds.
    pub usual_ms: u64,
    /// The probability of a rare delay.
    pub rare: f64,
    /// A rare delay is uniform from 0 to this many milliseconds.
    pub rare_ms: u64,
}

impl Delay {
    /// No delay.
    pub const NONE: Self = Self::up_to(0);

    /// Returns delays that are uniform from 0 to `ms` milliseconds.
    pub const fn up_to(ms: u64) -> Self {
        Self { usual_ms: ms, rare: 0.0, rare_ms: 0 }
    }
}

#[derive(Debug)]
pub(super) struct Dice(SplitMix64);

impl Dice {
    pub(super) fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    pub(super) fn seed(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number below `end`; 0 if `end` is 0.
    pub(super) fn below(&mut self, end: usize) -> usize {
        if end < 2 { 0 } else { (self.seed() % end as u64) as usize }
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        probability > 0.0 && ((self.seed() >> 11) as f64) < probability * (1u64 << 53) as f64
    }

    /// Returns milliseconds.
    pub(super) fn delay(&mut self, delay: Delay) -> u64 {
        let longest = if self.chance(delay.rare) { delay.rare_ms } else { delay.usual_ms };
        if longest == 0 { 0 } else { self.seed() % longest.saturating_add(1) }
    }

    pub(super) fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last + 1));
        }
    }
}
