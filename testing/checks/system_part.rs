//! The parts into which `cargo x test --all` divides the system checks.

use clap::ValueEnum;

/// A set of system checks whose long forms take at most about 30 minutes on two cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum SystemPart {
    /// Responses and schemas, compared with Apache Kafka's
    Protocol,
    /// Data directories that Ottla and Apache Kafka hand to each other, and mirrors
    Directories,
    /// Command line tools, metrics, the console and logins
    Tools,
    /// Replication, mixed clusters, migrations and stalled disks
    Clusters,
    /// Groups, queues, compaction and whole applications
    Applications,
    /// Applications with default settings, while a node fails
    Defaults,
    /// The tests of kgo and rust-rdkafka
    Suites,
    /// The tests of librdkafka on one node
    Librdkafka,
    /// The tests of librdkafka with the consumer protocol, on three nodes, and with logins
    LibrdkafkaVariants,
    /// Each client library in each scenario
    Clients,
    /// Kills, pauses, network cuts and full disks
    Crashes,
    /// Power cuts
    Power,
    /// Malformed and costly requests
    Hostile,
    /// Directories of earlier releases, and rolling upgrades from them
    Upgrades,
    /// Containers, the chart, and the commands of the manual
    Containers,
    /// `cargo install`
    InstallCargo,
    /// The packages and the images
    InstallPackages,
    /// Tiered storage
    Tiers,
}

impl SystemPart {
    pub fn all() -> impl Iterator<Item = Self> {
        Self::value_variants().iter().copied()
    }

    /// Returns the name that `--part` takes.
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}
