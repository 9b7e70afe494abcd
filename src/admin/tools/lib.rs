//! The command-line tools of `ottla`. They replace Kafka's scripts, and work with any Kafka cluster.
//!
//! The crate has three floors, and each imports only those before it: `frame` is what all commands share, `queries`
//! read a cluster, and `commands` has a module for each tool, such as `ottla topic`, with its arguments and one function
//! per command. The function calls brokers through a [`client::cluster::Cluster`], and returns a [`queries::Report`].
//! [`Tool::run`] prints the report or error as text, or as one JSON object with `--json`. Exit codes: 0 success,
//! 1 failure, 2 invalid arguments.
//!
//! [`queries`] exposes the data behind the commands, for other front ends such as the console.

#![warn(clippy::print_stderr, reason = "`eprintln!` panics if stderr cannot be written: use `report::note`")]

mod arguments;
mod commands;
mod frame;
#[cfg(test)]
mod json_schemas;
pub mod queries;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use commands::running::{Local, Single, WithOptions};
use commands::topic::copy;
use commands::{
    acl, apply, audit, broker, check_config, client, cluster, completion, config, consume, export, group, log, migrate,
    mirror, partition, produce, profile, quota, rule, schema, token, txn, user,
};

pub use arguments::with_options_after_tool;
pub use commands::check_config::{DirectoryCheck, StartupCheck};
pub use commands::completion::complete;
pub use commands::log::verify::MetadataCheck;
pub use commands::migrate::ReadConfig;
pub use frame::connect::{PROFILE_VARIABLE, RUN_VARIABLE, SERVERS_VARIABLE};
pub use frame::escapes::shell_word;
pub use frame::input::{server_properties, without_mark};
pub use frame::printable::{has_login, printable};
pub use frame::report::print_usage_error;
pub use frame::system_properties::SystemProperties;

/// The tools.
#[derive(Debug, clap::Subcommand)]
pub enum Tool {
    /// Lists, describes, creates, alters, copies, backs up, restores and deletes topics.
    Topic(WithOptions<copy::Command>),
    /// Lists, describes and deletes groups, and changes their committed offsets.
    Group(WithOptions<group::Command>),
    /// Writes lines to a topic, as records.
    Produce(Single<produce::ProduceArgs>),
    /// Prints the records of topics.
    Consume(Single<consume::ConsumeArgs>),
    /// Lists, registers, checks, compares, deletes and copies the schemas of a schema registry.
    Schema(Single<schema::SchemaArgs>),
    /// Creates and changes topics, configurations, ACLs, quotas and rules to match YAML files.
    Apply(Single<apply::ApplyArgs>),
    /// Prints the topics, configurations, ACLs, quotas and rules of a cluster, as a file for `apply`.
    Export(Single<export::ExportArgs>),
    /// Prints a shell completion script for commands, options, topic names and group names.
    Completion(completion::CompletionArgs),
    /// Lists the profiles, which are saved settings for connecting to clusters.
    Profile(WithOptions<profile::Command>),
    /// Lists and describes transactions, and aborts hanging ones.
    Txn(WithOptions<txn::Command>),
    /// Checks the health of a cluster, and manages its quorum, features and registered brokers.
    Cluster(WithOptions<cluster::Command>),
    /// Shows and changes the configurations of topics, brokers, groups and client metrics.
    Config(WithOptions<config::Command>),
    /// Lists partitions, reassigns and verifies their replicas, and elects leaders.
    Partition(WithOptions<partition::Command>),
    /// Lists brokers, checks whether they can stop, and drains them of replicas.
    Broker(WithOptions<broker::Command>),
    /// Lists the connected clients, and the bytes of each principal.
    Client(WithOptions<client::Command>),
    /// Lists, adds and removes SCRAM users.
    User(WithOptions<user::Command>),
    /// Lists, adds, removes and explains ACLs.
    Acl(WithOptions<acl::Command>),
    /// Lists, sets and removes client quotas.
    Quota(WithOptions<quota::Command>),
    /// Lists, sets and deletes rules: restrictions on topics that the cluster enforces for all clients.
    Rule(WithOptions<rule::Command>),
    /// Lists the recent changes to the cluster, and who has made them.
    Audit(Single<audit::AuditArgs>),
    /// Creates, lists, renews and expires delegation tokens.
    Token(WithOptions<token::Command>),
    /// Checks whether a Kafka cluster can move to Ottla.
    Migrate(WithOptions<migrate::Command>),
    /// Replicates topics from another cluster with the same offsets, for a migration or a failover.
    Mirror(WithOptions<mirror::Command>),
    /// Dumps and verifies log files, without a broker.
    Log(Local<log::LogArgs>),
    /// Finds settings in a `server.properties` that are unknown, invalid or deprecated, or have no effect.
    CheckConfig(Local<check_config::CheckConfigArgs>),
}

impl Tool {
    /// Runs the tool, prints its output, and returns the exit code.
    pub fn run(
        self,
        startup_check: StartupCheck,
        directory_check: DirectoryCheck,
        read_config: ReadConfig,
        metadata_check: MetadataCheck,
    ) -> ExitCode {
        match self {
            Self::Topic(topic) => topic.run(),
            Self::Group(group) => group.run(),
            Self::Produce(produce) => produce.run(),
            Self::Consume(consume) => consume.run(),
            Self::Schema(schema) => schema.run(),
            Self::Apply(apply) => apply.run(),
            Self::Export(export) => export.run(),
            Self::Completion(completion) => completion.run(),
            Self::Profile(profile) => profile.run(),
            Self::Txn(txn) => txn.run(),
            Self::Cluster(cluster) => cluster.run(),
            Self::Config(config) => config.run(),
            Self::Partition(partition) => partition.run(),
            Self::Broker(broker) => broker.run(),
            Self::Client(client) => client.run(),
            Self::User(user) => user.run(),
            Self::Acl(acl) => acl.run(),
            Self::Quota(quota) => quota.run(),
            Self::Audit(audit) => audit.run(),
            Self::Rule(rule) => rule.run(),
            Self::Token(token) => token.run(),
            Self::Migrate(migrate) => migrate.run_as(|command| migrate::Migrate(command, startup_check, read_config)),
            Self::Mirror(mirror) => mirror.run(),
            Self::Log(log) => log.run(|args, as_json| args.run(as_json, metadata_check)),
            Self::CheckConfig(check) => check.run(|args, _| args.run(startup_check, directory_check)),
        }
    }
}
