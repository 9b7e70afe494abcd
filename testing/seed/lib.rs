//! The seed of every random test: `OTTLA_SEED`, or else a fixed number. So the same code gets the same verdict. The
//! nightly run and `cargo x test --all` set fresh seeds.

mod dice;

use std::sync::OnceLock;

pub use dice::Dice;

/// The environment variable that sets the seed.
pub const VARIABLE: &str = "OTTLA_SEED";

/// The environment variable that selects the long form of the slow searches.
pub const LONG_VARIABLE: &str = "OTTLA_LONG";

/// Any number would do. Another one gives the gate other histories, and another slice of the system checks.
const DEFAULT: u64 = 3_061_209_407;

/// Returns the seed.
///
/// # Panics
/// `OTTLA_SEED` is not a number.
pub fn get() -> u64 {
    static SEED: OnceLock<u64> = OnceLock::new();
    *SEED.get_or_init(|| number(VARIABLE).unwrap_or(DEFAULT))
}

/// Returns `short`, or `long` if `OTTLA_LONG` is 1, as it is in `cargo x test --all`.
///
/// # Panics
/// `OTTLA_LONG` is not a number.
pub fn short_or_long<T>(short: T, long: T) -> T {
    if number(LONG_VARIABLE).unwrap_or(0) == 0 { short } else { long }
}

/// Returns consecutive seeds from [`get`] on, for a test that plays several histories. `OTTLA_SEEDS` overrides `count`.
///
/// # Panics
/// One of the two variables is not a number.
pub fn series(count: u64) -> impl Iterator<Item = u64> {
    (0..number("OTTLA_SEEDS").unwrap_or(count)).map(|n| get().wrapping_add(n))
}

/// Returns the configuration of a `proptest!` block. `PROPTEST_CASES` overrides `cases`.
#[cfg(feature = "proptest")]
pub fn cases(cases: u32) -> proptest::test_runner::Config {
    use proptest::test_runner::{Config, RngSeed};
    Config { cases, rng_seed: RngSeed::Fixed(get()), failure_persistence: None, ..Config::default() }
}

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok().filter(|text| !text.is_empty())?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} must be a number, not {text:?}")))
}
