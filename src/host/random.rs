//! Random values from the operating system. A simulated node uses a seeded generator instead; see
//! [`System`](crate::system::System).

use std::sync::atomic::{AtomicU64, Ordering};

use model::Uuid;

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
    /// The state of a SplitMix64 generator.
    Seeded(AtomicU64),
}

impl Source {
    pub(crate) const fn seeded(seed: u64) -> Self {
        Self::Seeded(AtomicU64::new(seed))
    }

    fn fill(&self, out: &mut [u8]) {
        match self {
            Self::OperatingSystem => {
                if getrandom::fill(out).is_err() {
                    fill_from_clock(out);
                }
            }
            Self::Seeded(state) => {
                for part in out.chunks_mut(8) {
                    part.copy_from_slice(&split_mix_64(state).to_le_bytes()[..part.len()]);
                }
            }
        }
    }
}

/// Returns the next number of a SplitMix64 generator.
fn split_mix_64(state: &AtomicU64) -> u64 {
    const STEP: u64 = 0x9E37_79B9_7F4A_7C15;
    let mut next = state.fetch_add(STEP, Ordering::Relaxed).wrapping_add(STEP);
    next = (next ^ (next >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    next = (next ^ (next >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    next ^ (next >> 31)
}

fn fill_from_clock(out: &mut [u8]) {
    let mut state = (crate::clock::now().0 as u64) ^ (std::ptr::from_ref(out).addr() as u64).rotate_left(32) | 1;
    for byte in out {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        *byte = state as u8;
    }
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
