//! The seed of every random test: `OTTLA_SEED`, by default derived from the commit's tree. A commit therefore gets the
//! same verdict twice, and the next commit tries other histories.

mod dice;

use std::process::Command;
use std::sync::OnceLock;

pub use dice::Dice;

/// The environment variable that sets the seed.
pub const VARIABLE: &str = "OTTLA_SEED";

/// Returns the seed. Outside of a git checkout, the default is 1.
///
/// # Panics
/// `OTTLA_SEED` is not a number.
pub fn get() -> u64 {
    static SEED: OnceLock<u64> = OnceLock::new();
    *SEED.get_or_init(|| number(VARIABLE).or_else(of_tree).unwrap_or(1))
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

/// Returns the first 32 bits of the hash of the commit's tree.
fn of_tree() -> Option<u64> {
    let output = Command::new("git").args(["-C", env!("CARGO_MANIFEST_DIR"), "rev-parse", "HEAD^{tree}"]).output();
    let hash = String::from_utf8(output.ok()?.stdout).ok()?;
    u64::from_str_radix(hash.get(..8)?, 16).ok()
}
