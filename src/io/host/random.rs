//! Random values from the operating system. A simulated node uses a seeded generator instead; see
//! [`System`](crate::system::System).

use std::sync::{Mutex, PoisonError};

use model::Uuid;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};

use crate::system;

/// Returns `N` random bytes, suitable for secrets.
///
/// Falls back to the clock and a memory address only if the system's random source fails, which does not happen on
/// Linux after boot.
pub fn bytes<const N: usize>() -> [u8; N] {
    let mut out = [0u8; N];
    fill(&mut out);
    out
}

/// Fills a buffer with random bytes, as [`bytes`] does.
pub fn fill(out: &mut [u8]) {
    system::current(|system| system.random.fill(out));
}

/// Returns a random id that is not reserved and whose base64 form does not start with a dash (`Uuid.randomUuid`).
pub fn uuid() -> Uuid {
    loop {
        if let Some(id) = Uuid::from_random_bytes(bytes()) {
            return id;
        }
    }
}

/// Returns a uniformly distributed number from 0 to `n` - 1; 0 when `n` is 0.
pub fn below(n: u64) -> u64 {
    if n == 0 {
        return 0;
    }
    // Values at or above the largest multiple of `n` would favour low results, so discard them and draw again.
    let usable = u64::MAX - u64::MAX % n;
    loop {
        let value = u64::from_le_bytes(bytes());
        if value < usable {
            return value % n;
        }
    }
}

/// The source of a node's random values.
#[derive(Debug)]
pub(crate) enum Source {
    OperatingSystem,
    Seeded(Mutex<SplitMix64>),
}

impl Source {
    pub(crate) fn seeded(seed: u64) -> Self {
        Self::Seeded(Mutex::new(SplitMix64::seed_from_u64(seed)))
    }

    fn fill(&self, out: &mut [u8]) {
        match self {
            Self::OperatingSystem => {
                if getrandom::fill(out).is_err() {
                    fill_from_clock(out);
                }
            }
            Self::Seeded(generator) => fill_from(&mut generator.lock().unwrap_or_else(PoisonError::into_inner), out),
        }
    }
}

fn fill_from(generator: &mut SplitMix64, out: &mut [u8]) {
    for part in out.chunks_mut(8) {
        part.copy_from_slice(&generator.next_u64().to_le_bytes()[..part.len()]);
    }
}

fn fill_from_clock(out: &mut [u8]) {
    let seed = (crate::clock::now().0 as u64) ^ (std::ptr::from_ref(out).addr() as u64).rotate_left(32);
    fill_from(&mut SplitMix64::seed_from_u64(seed), out);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_values_stay_in_range_and_differ() {
        assert_eq!((below(0), below(1)), (0, 0));
        let mut seen = [false; 6];
        for _ in 0..500 {
            seen[below(6) as usize] = true;
        }
        assert_eq!(seen, [true; 6]);
        assert_ne!(uuid(), uuid());
        assert_ne!(bytes::<16>(), [0; 16]);
    }
}
