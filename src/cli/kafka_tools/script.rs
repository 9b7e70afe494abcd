//! `ottla kafka-script NAME ...`: parses a command line that was written for one of Kafka's scripts.

use anyhow::{Result, anyhow};
use clap::{CommandFactory as _, Parser as _};

use super::{acls, api_versions, cluster, configs, consumer, groups, producer, topics, wait_for};
use crate::Failure;
use crate::args::{Bootstrap, Topics};

/// Kafka's scripts, each with the command of `ottla` that does its job.
const COUNTERPARTS: &[(&str, &str)] = &[
    ("cub", "cluster health"),
    ("kafka-acls", "acl"),
    ("kafka-broker-api-versions", "broker list"),
    ("kafka-client-metrics", "config"),
    ("kafka-cluster", "cluster"),
    ("kafka-configs", "config"),
    ("kafka-console-consumer", "consume"),
    ("kafka-console-producer", "produce"),
    ("kafka-console-share-consumer", "consume"),
    ("kafka-consumer-groups", "group"),
    ("kafka-delegation-tokens", "token"),
    ("kafka-delete-records", "topic trim"),
    ("kafka-dump-log", "log dump"),
    ("kafka-features", "cluster features"),
    ("kafka-get-offsets", "topic describe"),
    ("kafka-groups", "group list"),
    ("kafka-leader-election", "partition elect"),
    ("kafka-log-dirs", "partition list"),
    ("kafka-metadata-quorum", "cluster quorum"),
    ("kafka-metadata-shell", "log dump"),
    ("kafka-reassign-partitions", "partition move"),
    ("kafka-replica-verification", "partition verify"),
    ("kafka-share-groups", "group"),
    ("kafka-storage", "format"),
    ("kafka-streams-groups", "group"),
    ("kafka-topics", "topic"),
    ("kafka-transactions", "txn"),
];

/// The scripts that are served. As in Kafka, an option may be abbreviated.
#[derive(Debug, clap::Parser)]
#[command(multicall = true, infer_long_args = true)]
enum Script {
    #[command(subcommand)]
    Cub(cluster::Cub),
    KafkaAcls(Lenient<acls::Acls>),
    KafkaBrokerApiVersions(Lenient<Bootstrap>),
    #[command(subcommand)]
    KafkaCluster(cluster::ClusterTool),
    KafkaConfigs(Lenient<configs::Configs>),
    KafkaConsoleConsumer(Lenient<consumer::Consumer>),
    KafkaConsoleProducer(Lenient<producer::Producer>),
    KafkaConsumerGroups(Lenient<groups::Groups>),
    KafkaMetadataQuorum(cluster::MetadataQuorum),
    KafkaTopics(Lenient<Topics>),
}

// Most of Kafka's tools ignore words that belong to no option, and health checks rely on that.
#[derive(Debug, clap::Args)]
struct Lenient<T: clap::Args> {
    #[command(flatten)]
    options: T,
    #[arg(hide = true)]
    stray: Vec<String>,
}

impl<T: clap::Args> Lenient<T> {
    fn options(self) -> T {
        if !self.stray.is_empty() {
            tracing::warn!("these arguments have no effect: {}", self.stray.join(" "));
        }
        self.options
    }
}

/// Runs a script. `words` starts with its name.
pub fn script(words: &[String]) -> Result<(), Failure> {
    let name = words.first().map_or("", String::as_str);
    if words.iter().any(|word| word == "--version") {
        return super::run(async { Ok(format!("{} (Ottla)\n", env!("CARGO_PKG_VERSION"))) });
    }
    let scripts = Script::command();
    let Some(command) = scripts.find_subcommand(name) else { return Err(refusal(name, "not supported in this image")) };
    match Script::try_parse_from(words.iter().map(|word| with_two_dashes(command, word))) {
        Ok(script) => super::run(script.run()),
        Err(help) if !help.use_stderr() => help.exit(),
        Err(error) => {
            let text = error.to_string();
            let cause = text.split("\n\n").next().unwrap_or_default().trim_start_matches("error: ");
            Err(refusal(name, &cause.split_whitespace().collect::<Vec<_>>().join(" ")))
        }
    }
}

/// Kafka's tools also take `-list` for `--list`.
fn with_two_dashes(command: &clap::Command, word: &str) -> String {
    let name = word.strip_prefix('-').and_then(|rest| rest.split('=').next());
    let is_option = name.is_some() && command.get_arguments().any(|option| option.get_long() == name);
    if is_option { format!("-{word}") } else { word.to_owned() }
}

fn refusal(name: &str, cause: &str) -> Failure {
    Failure::InvalidUsage(match COUNTERPARTS.iter().find(|(script, _)| *script == name) {
        Some((_, command)) => anyhow!("{name}: {cause}; see `ottla {command} --help`"),
        None => anyhow!("{name}: {cause}; run it from one of Kafka's images, or see `ottla --help`"),
    })
}

impl Script {
    async fn run(self) -> Result<String> {
        match self {
            Self::Cub(args) => args.run().await,
            Self::KafkaAcls(args) => args.options().run().await,
            Self::KafkaBrokerApiVersions(args) => api_versions::run(&args.options()).await,
            Self::KafkaCluster(args) => args.run().await,
            Self::KafkaConfigs(args) => args.options().run().await,
            Self::KafkaConsoleConsumer(args) => args.options().run().await,
            Self::KafkaConsoleProducer(args) => args.options().run().await,
            Self::KafkaConsumerGroups(args) => args.options().run().await,
            Self::KafkaMetadataQuorum(args) => args.run().await,
            Self::KafkaTopics(args) => {
                let args = args.options();
                topics::run(wait_for(&args.bootstrap.options()).await?, &args).await
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_script_is_in_the_image_and_its_counterpart_exists() {
        Script::command().debug_assert();
        let ottla = crate::args::Args::command();
        for (script, command) in COUNTERPARTS {
            assert!(
                command.split(' ').try_fold(&ottla, |outer, word| outer.find_subcommand(word)).is_some(),
                "{command}"
            );
            assert!(include_str!("../../../docker/kafka/tools.txt").lines().any(|name| name == *script), "{script}");
        }
    }
}
