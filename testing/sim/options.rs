//! The options of the simulation. `cargo x` includes this file, to print the help without a build.

use std::num::{NonZeroU64, NonZeroUsize};

use clap::Parser;

/// Simulates whole clusters with their clients and faults, each from one seed. Without options, for a minute.
#[derive(Parser)]
#[command(bin_name = "cargo x sim")]
pub struct Options {
    /// Plays this many seeds, from OTTLA_SEED on
    #[arg(long, value_name = "N")]
    pub seeds: Option<NonZeroU64>,
    /// Begins no more seeds after this time
    #[arg(long, value_name = "M")]
    pub minutes: Option<NonZeroU64>,
    /// The number of seeds that are played at once [default: one for each core]
    #[arg(long, value_name = "N")]
    pub jobs: Option<NonZeroUsize>,
    /// Adds a second cluster, which mirrors the first
    #[arg(long)]
    pub mirror: bool,
    /// Goes on after a violation
    #[arg(long)]
    pub keep_going: bool,
    /// Goes on until a violation with this text, and reports that one
    #[arg(long, value_name = "TEXT", conflicts_with = "keep_going")]
    pub until: Option<String>,
    /// Plays only this seed, and prints its plan
    #[arg(long, value_name = "S", conflicts_with_all = ["seeds", "minutes", "jobs", "keep_going", "until"])]
    pub seed: Option<u64>,
    /// Instead, measures what a broker's death and return cost a cluster of this many brokers, with 1,000 partitions each
    #[arg(long, value_name = "BROKERS", exclusive = true, value_parser = clap::value_parser!(i32).range(4..=200))]
    pub scale: Option<i32>,
    /// Leaves out the faults and clients with these numbers in the plan
    #[arg(long, value_name = "N,...", value_delimiter = ',', requires = "seed")]
    pub without: Vec<usize>,
    /// Tells the story of a partition, such as ledger-0, of a node or a client, or of `all`
    #[arg(long, value_name = "NAME", requires = "seed", num_args = 0..=1, default_missing_value = "ledger-0")]
    pub trace: Option<String>,
    /// The most runs with fewer faults and clients after a violation [default: 20, but none when tracing]
    #[arg(long, value_name = "N")]
    pub shrink: Option<usize>,
}
