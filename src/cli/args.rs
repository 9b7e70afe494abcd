//! The command line arguments.

use std::path::PathBuf;

use clap::{Parser, Subcommand, ValueEnum};
use metadata::MetadataVersion;

use crate::{recovery, run};

const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("OTTLA_COMMIT"), ")");

/// A broker that speaks Apache Kafka's protocol.
///
/// Without a command it runs a single-node cluster on 127.0.0.1:9092 with its data in ./ottla-data.
#[derive(Debug, Parser)]
#[command(name = "ottla", version = VERSION, args_conflicts_with_subcommands = false)]
pub struct Args {
    /// The command to run. The default is to run a single-node cluster.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Overrides a configuration key, as `key=value`; may be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = crate::usage_error::setting)]
    pub overrides: Vec<String>,
    /// Serves metrics and health checks over HTTP on this address; `--metrics` alone means 127.0.0.1:9404.
    #[arg(long, value_name = "HOST:PORT", num_args = 0..=1, require_equals = true, default_missing_value = "9404")]
    pub metrics: Option<String>,
    /// Serves the web console, on the same address as the metrics.
    #[arg(long)]
    pub console: bool,
    /// Serves a schema registry on this address; `--registry` alone means 127.0.0.1:8081.
    #[arg(long, value_name = "HOST:PORT", num_args = 0..=1, require_equals = true, default_missing_value = "8081")]
    pub registry: Option<String>,
    /// The format of log lines on stderr. RUST_LOG sets the log level.
    #[arg(long, value_enum, default_value_t, global = true, help_heading = "Common options")]
    pub log_format: LogFormat,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub enum LogFormat {
    /// Plain text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Runs a node.
    Serve(Serve),
    /// Runs a temporary broker or cluster on free ports, while a command such as a test suite runs.
    Run(run::Run),
    /// Formats the log directories of a node, as `kafka-storage format` does.
    Format(Format),
    /// Backs up the cluster's metadata, and rebuilds it after the controllers have lost it.
    ///
    /// To rebuild: stop all nodes, and format any new disks. Run `salvage` on each node. Run `rebuild` once, with the
    /// files from `salvage` and any backups. Run `restore` on each node, and then start the nodes. No step deletes
    /// anything.
    #[command(subcommand)]
    Metadata(recovery::Command),
    /// Runs a node configured by KAFKA_* variables, as the image `apache/kafka` does.
    Container(Container),
    #[command(flatten)]
    Tool(Box<tools::Tool>),
    /// Stands in for one of Kafka's scripts in the image `ottla-kafka`.
    #[command(hide = true)]
    KafkaScript {
        /// The script's name and arguments.
        #[arg(required = true, last = true)]
        words: Vec<String>,
    },
    /// Internal: keeps a maintenance pod of the Helm chart running, without a node.
    #[command(hide = true)]
    Idle,
    /// Internal: checks the settings in the variable OTTLA_SETTINGS, for the hook of the Helm chart.
    #[command(hide = true)]
    CheckValues,
    /// Internal: a node of `ottla run`.
    #[command(hide = true)]
    RunNode(run::node::Args),
    /// Internal: starts the command of `ottla run`.
    #[command(hide = true)]
    RunLauncher(run::launcher::Args),
    /// Internal: cleans up after `ottla run`.
    #[command(hide = true)]
    RunJanitor { directory: PathBuf },
}

/// Runs a node.
#[derive(Debug, clap::Args)]
pub struct Serve {
    /// The configuration file, in Apache Kafka's `server.properties` format.
    #[arg(long, short, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Overrides a key of the configuration file, as `key=value`; may be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = crate::usage_error::setting)]
    pub overrides: Vec<String>,
    /// Serves metrics and health checks over HTTP on this address; `--metrics` alone means 127.0.0.1:9404.
    #[arg(long, value_name = "HOST:PORT", num_args = 0..=1, require_equals = true, default_missing_value = "9404")]
    pub metrics: Option<String>,
    /// Serves the web console, on the same address as the metrics.
    #[arg(long)]
    pub console: bool,
    /// Serves a schema registry on this address; `--registry` alone means 127.0.0.1:8081.
    #[arg(long, value_name = "HOST:PORT", num_args = 0..=1, require_equals = true, default_missing_value = "8081")]
    pub registry: Option<String>,
    /// Internal: prints Kafka's startup messages too, for `kafka-server-start`.
    #[arg(long, hide = true)]
    pub announce_as_kafka: bool,
}

/// Formats the log directories of a node.
#[derive(Debug, clap::Args)]
pub struct Format {
    /// The cluster id; `random` generates one.
    #[arg(long, short = 't', value_name = "ID", allow_hyphen_values = true)]
    pub cluster_id: String,
    /// The configuration file, in Apache Kafka's `server.properties` format.
    #[arg(long, short, value_name = "FILE")]
    pub config: PathBuf,
    /// Makes this node the only initial voter of a dynamic quorum.
    ///
    /// Use it only to create a new cluster, never after replacing a disk.
    #[arg(long, short)]
    pub standalone: bool,
    /// The initial voters of a dynamic quorum, separated by commas. Format each of these voters with the same list.
    #[arg(long, short = 'I', value_name = "ID@HOST:PORT:DIRECTORY-ID,...", conflicts_with = "standalone")]
    pub initial_controllers: Option<String>,
    /// Formats a node that joins an existing quorum, or a static quorum (controller.quorum.voters). This is the
    /// default.
    #[arg(long, short = 'N', conflicts_with_all = ["standalone", "initial_controllers"])]
    pub no_initial_controllers: bool,
    /// Sets all features to their levels in a release of Apache Kafka, such as `4.1` or `4.1-IV1`.
    #[arg(long, short = 'r', value_name = "VERSION")]
    pub release_version: Option<MetadataVersion>,
    /// Skips directories that are already formatted.
    #[arg(long, short = 'g')]
    pub ignore_formatted: bool,
    /// Sets the level of a feature, as `name=level`; may be repeated.
    #[arg(long, short = 'f', value_name = "NAME=LEVEL")]
    pub feature: Vec<String>,
    /// Adds a user, such as `SCRAM-SHA-512=[name=alice,password=secret]`; may be repeated.
    #[arg(long, short = 'S', value_name = "MECHANISM=[SETTINGS]")]
    pub add_scram: Vec<String>,
}

/// Runs a node configured by environment variables.
///
/// KAFKA_LOG_DIRS sets `log.dirs`, and so on. Log directories are formatted at the first start, with the cluster id in
/// CLUSTER_ID.
#[derive(Debug, clap::Args)]
pub struct Container {
    /// A base `server.properties`, read if it exists. The environment variables override it.
    #[arg(long, value_name = "FILE", default_value = "/mnt/shared/config/server.properties")]
    pub mounted: PathBuf,
    /// A complete `server.properties`, used instead of the environment variables.
    #[arg(long, value_name = "FILE", conflicts_with = "mounted")]
    pub config: Option<PathBuf>,
    /// Prints the settings as a `server.properties`, and does not run the node.
    #[arg(long)]
    pub print: bool,
}

/// The brokers to connect to.
#[derive(Clone, Debug, clap::Args)]
pub struct Bootstrap {
    /// Addresses of brokers; the first reachable one is used.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', required = true)]
    pub bootstrap_server: Vec<String>,
    /// A Kafka client properties file, with `security.protocol`, `sasl.*` and `ssl.*`.
    #[arg(long, value_name = "FILE")]
    pub command_config: Option<PathBuf>,
}

/// Lists, creates, describes, alters and deletes topics.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("action").required(true).args(["list", "create", "describe", "alter", "delete"]))]
pub struct Topics {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Lists all topics.
    #[arg(long)]
    pub list: bool,
    /// Creates a topic.
    #[arg(long, requires = "topic")]
    pub create: bool,
    /// Describes one topic, or all topics.
    #[arg(long)]
    pub describe: bool,
    /// Adds partitions to a topic.
    #[arg(long, requires_all = ["topic", "partitions"], conflicts_with_all = ["config", "replication_factor"])]
    pub alter: bool,
    /// Deletes a topic.
    #[arg(long, requires = "topic")]
    pub delete: bool,
    /// The topic.
    #[arg(long)]
    pub topic: Option<String>,
    /// The number of partitions; for a new topic, it defaults to the broker's setting.
    #[arg(long)]
    pub partitions: Option<i32>,
    /// The replication factor of a new topic; defaults to the broker's setting.
    #[arg(long, allow_negative_numbers = true, default_value_t = -1, hide_default_value = true)]
    pub replication_factor: i16,
    /// Sets a config on the new topic; may be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    pub config: Vec<String>,
    /// Describes only the partitions with replicas outside the ISR.
    #[arg(long, conflicts_with_all = ["list", "create", "alter", "delete"])]
    pub under_replicated_partitions: bool,
    /// Describes only the partitions without a leader.
    #[arg(long, conflicts_with_all = ["list", "create", "alter", "delete"])]
    pub unavailable_partitions: bool,
    /// Describes only the partitions whose ISR is smaller than `min.insync.replicas`.
    #[arg(long, conflicts_with_all = ["list", "create", "alter", "delete"])]
    pub under_min_isr_partitions: bool,
    /// Describes only the partitions whose ISR is as large as `min.insync.replicas`.
    #[arg(long, conflicts_with_all = ["list", "create", "alter", "delete"])]
    pub at_min_isr_partitions: bool,
    /// Omits internal topics from lists and descriptions.
    #[arg(long)]
    pub exclude_internal: bool,
    /// Does not fail if the topic to create already exists.
    #[arg(long)]
    pub if_not_exists: bool,
    /// Does not fail if the topic does not exist.
    #[arg(long)]
    pub if_exists: bool,
}
