//! The options of the test suites. `cargo x` parses them before it builds anything, and the suites parse them again.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use crate::SystemPart;

/// A test suite of `compat-tests`.
#[derive(Clone, Debug, Subcommand)]
pub enum Suite {
    /// Runs system checks: real clients, comparisons with Apache Kafka, crashes, upgrades
    Compat(Compat),
    /// Compares the performance of Ottla with that of Apache Kafka, or of another build
    Bench(Bench),
    /// Kills brokers under load; no acknowledged record may be lost
    Crash(Crash),
    /// Runs a three-node cluster under load, then kills and restarts one node
    Cluster(Demo),
    /// Runs malicious clients alongside normal ones
    Hostile(Hostile),
    /// Runs three nodes under churn; their memory, descriptors and files must level off
    Soak(Soak),
}

/// The options of `cargo x soak`.
#[derive(Clone, Debug, Args)]
pub struct Soak {
    /// The length of the run. In a short one, figures may still rise
    #[arg(long, value_name = "N", default_value_t = 120)]
    pub minutes: u64,
}

/// An implementation of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Kind {
    Kafka,
    Ottla,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Kafka => "kafka",
            Self::Ottla => "ottla",
        }
    }

    /// Returns the other implementation: Ottla for Apache Kafka, and vice versa.
    #[must_use]
    pub fn other(self) -> Self {
        match self {
            Self::Kafka => Self::Ottla,
            Self::Ottla => Self::Kafka,
        }
    }
}

/// A part of the gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Gate {
    /// The checks of `cargo x test`
    Test,
    /// The checks that `cargo x ci` adds; installs what they need
    Ci,
}

#[derive(Clone, Debug, Args)]
pub struct Compat {
    /// Only the check with this name, or else those whose names contain it
    pub names: Vec<String>,
    /// Prints the names of the checks, with their tiers, parts and needs
    #[arg(long)]
    pub list: bool,
    /// Runs the slow checks too, and the long form of all; installs what they need
    #[arg(long)]
    pub all: bool,
    /// Only the checks of this tier
    #[arg(long, conflicts_with = "all")]
    pub tier: Option<Gate>,
    /// Only the checks of this part of `cargo x test --all`
    #[arg(long)]
    pub part: Option<SystemPart>,
    /// Only the checks that have not ended according to this journal; notes how they end, and installs what they need
    #[arg(long, value_name = "FILE", hide = true)]
    pub journal: Option<PathBuf>,
    /// Tests the binary that the Rust tests are built with, instead of the release binary
    #[arg(long)]
    pub dev: bool,
    /// Only the checks that bound a time, one by one, and without their tenfold allowance
    #[arg(long)]
    pub tight: bool,
    /// The broker under test
    #[arg(long, default_value = "ottla")]
    pub against: Kind,
    /// Tests the broker that runs at this address
    #[arg(long, value_name = "HOST:PORT")]
    pub address: Option<String>,
    /// Runs N checks at a time; if N > 1, twice as many of those that mostly wait
    #[arg(long, value_name = "N", default_value_t = 2)]
    pub threads: usize,
    /// Prints the responses and tool outputs of the broker under test
    #[arg(long)]
    pub show: bool,
    /// Writes the results into docs/compatibility.md
    #[arg(long)]
    pub page: bool,
    /// Renews the recordings of Apache Kafka, and writes the missing data directories of releases
    #[arg(long, conflicts_with_all = ["tier", "address", "against"])]
    pub record: bool,
}

impl Compat {
    /// Returns true if the Kerberos checks may be selected. They need a build with the feature `gssapi`.
    pub fn wants_kerberos(&self) -> bool {
        self.all || self.names.iter().any(|name| name.contains("kerberos"))
    }
}

#[derive(Clone, Debug, Args)]
pub struct Bench {
    /// A short run that shows whether the workloads work. No broker has the time to settle
    #[arg(long)]
    pub quick: bool,
    /// Only the workloads whose names start with A or B, such as steady,tools
    #[arg(long, value_name = "A,B", value_delimiter = ',')]
    pub only: Vec<String>,
    /// The brokers to compare: `baseline` is another build of Ottla, named in $OTTLA_BASELINE, `metrics` is Ottla with
    /// its metrics scraped every 5 seconds, `scrubbing` has a busy scrubber, and `checking` checks all reads
    #[arg(long, value_name = "A,B", value_delimiter = ',', default_value = "ottla,kafka")]
    pub against: Vec<String>,
    /// Takes the median of N rounds [default: 3; 1 with --quick]
    #[arg(long, value_name = "N")]
    pub rounds: Option<u64>,
    /// The size of a round at full speed [default: 1024; 128 with --quick]
    #[arg(long, value_name = "N")]
    pub mib: Option<u64>,
    /// The length of a window of a steady load; those on one node have half of it [default: 10; 2 with --quick]
    #[arg(long, value_name = "N")]
    pub seconds: Option<u64>,
    /// The records a second of all 50 producers in `steady-keyed`
    #[arg(long, value_name = "N", default_value_t = 200)]
    pub keyed_rate: u64,
    /// Writes docs/reference/bench.md and the figures of docs/performance.md. Workloads that are not run keep theirs
    #[arg(long)]
    pub page: bool,
    /// Fails if a target is missed or a broker does not settle; without --only, also runs `compat --tight`
    #[arg(long)]
    pub assert: bool,
    /// Writes the results to this file [default: target/bench.json]
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
}

#[derive(Clone, Debug, Args)]
pub struct Crash {
    /// Kills during compactions, and verifies the last value of each key
    #[arg(long)]
    pub compaction: bool,
    /// Kills during moves between log directories
    #[arg(long)]
    pub moves: bool,
    /// Kills, stops, pauses and isolates nodes of a three-node cluster, and prints how long clients waited
    #[arg(long)]
    pub cluster: bool,
    /// Adds transactional producers, and verifies the history of their transactions
    #[arg(long, requires = "cluster")]
    pub transactions: bool,
    /// Simulates power cuts, which lose unsynced writes (needs root); can be combined with --cluster
    #[arg(long)]
    pub power: bool,
    /// Only this scenario of --cluster (kill, term, pause, torn, two, cut, full, power, blackout) or of --power (load,
    /// stop, again, twice, rest)
    #[arg(long, value_name = "NAME")]
    pub act: Option<String>,
    /// Sets broker.session.timeout.ms
    #[arg(long, value_name = "MS", requires = "cluster")]
    pub session: Option<u64>,
    /// Fails if the longest wait of a client after a kill exceeds this, in the median of the rounds
    #[arg(long, value_name = "MS", requires = "cluster")]
    pub max_failover_ms: Option<u64>,
    /// Runs only a few rounds
    #[arg(long)]
    pub quick: bool,
    /// The number of rounds
    #[arg(long, value_name = "N")]
    pub rounds: Option<u64>,
    /// After the last round, measures a restart with N GiB of log
    #[arg(long, value_name = "N")]
    pub gib: Option<u64>,
    /// The broker under test
    #[arg(long, default_value = "ottla")]
    pub against: Kind,
    /// Runs without Kafka's producer, and verifies the files with `ottla log verify` instead of DumpLogSegments
    #[arg(long, conflicts_with = "power")]
    pub no_java: bool,
    /// Keeps the data directory even if the test passes
    #[arg(long)]
    pub keep: bool,
}

/// The node that `cargo x cluster` kills.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Victim {
    /// The leader of the topic's partition
    Leader,
    /// A follower of that partition
    Follower,
    /// The active controller, whether or not it leads the partition
    Controller,
}

#[derive(Clone, Debug, Args)]
pub struct Demo {
    /// The node to kill
    #[arg(long, default_value = "leader")]
    pub kill: Victim,
    /// The number of nodes
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(i32).range(1..=9))]
    pub nodes: i32,
    /// The first port; brokers listen on N, N+2, ... and controllers on N+1, N+3, ...
    #[arg(long, value_name = "N", default_value_t = 9092)]
    pub port: u16,
    /// Keeps data and logs there
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// The duration of the load before and after the kill
    #[arg(long, value_name = "N", default_value_t = 3)]
    pub seconds: u64,
    /// Leaves the cluster running until Ctrl-C
    #[arg(long)]
    pub stay: bool,
    /// Writes the run as an animated SVG
    #[arg(long, value_name = "FILE")]
    pub record: Option<PathBuf>,
}

#[derive(Clone, Debug, Args)]
pub struct Hostile {
    /// Valid requests that are expensive to process, instead of malformed ones
    #[arg(long)]
    pub costly: bool,
    /// Runs for only 8 seconds; with --costly, skips most of the generated requests
    #[arg(long)]
    pub quick: bool,
    /// The duration of the run [default: 20]; with --costly, of each kind of request [default: 2]
    #[arg(long, value_name = "N")]
    pub seconds: Option<u64>,
    /// Only this attack
    #[arg(long, value_name = "NAME", conflicts_with = "costly")]
    pub attack: Option<String>,
    /// Only the kinds of request whose names start with this
    #[arg(long, value_name = "PREFIX", requires = "costly")]
    pub kind: Option<String>,
    /// Only a cluster of this size, 1 or 3
    #[arg(long, value_name = "N", requires = "costly")]
    pub nodes: Option<usize>,
    /// The number of attacking connections
    #[arg(long, value_name = "N", default_value_t = 200)]
    pub connections: u64,
    /// The number of idle connections to each listener
    #[arg(long, value_name = "N", default_value_t = 2000)]
    pub idle: u64,
    /// Fails if the broker's resident memory exceeds N MiB [default: 256; 512 with --costly]
    #[arg(long, value_name = "N")]
    pub mib: Option<u64>,
    /// Fails if a normal client waits longer [default: 2000; 100 with --costly]
    #[arg(long, value_name = "MS")]
    pub max_ms: Option<u64>,
    /// The broker under test
    #[arg(long, default_value = "ottla")]
    pub against: Kind,
}
