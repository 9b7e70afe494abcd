//! `cargo x tidy`: project rules that no compiler checks, such as the permitted dependencies between crates.

mod dependencies;
mod layers;
mod links;
mod sources;

use anyhow::Result;
use checks::Tally;
pub use sources::{files, raw_files};

/// Prints all violations, one per line. Each rule counts as one check.
///
/// # Errors
/// If cargo or git fails.
pub fn tidy() -> Result<Tally> {
    let rules = [
        ("dependencies between crates", dependencies::violations()?),
        ("circles of imports", layers::circles()?),
        ("floors of the tools", layers::floors()?),
        ("uses of `Node`", layers::uses_of_node()?),
        ("length of files", sources::long_files()?),
        ("stray words", sources::stray_words()?),
        ("effects in pure crates", sources::effects_in_pure_crates()?),
        ("tasks and clocks outside of `host`", sources::tasks_outside_of_host()?),
        ("order of `select!`", sources::unordered_selects()?),
        ("planted bugs", crate::sim::planted::stale()?),
        ("dead links", links::dead()?),
    ];
    let mut tally = Tally::default();
    for (rule, violations) in rules {
        for violation in &violations {
            println!("{rule}: {violation}");
        }
        tally += Tally::one(violations.is_empty());
    }
    Ok(tally)
}
