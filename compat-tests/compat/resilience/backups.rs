//! A compacted, transactional Avro topic is copied, backed up, deleted and restored, into a cluster whose registry uses
//! its ids for other schemas. `clients/python/backups.py` writes the topic, and judges the result with Confluent's
//! deserializer.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use checks::Need;

use super::harness::Harness;
use super::{Entry, Tier};
use crate::compat::libraries::clients::Installed;
use crate::kit::broker::Broker;
use crate::kit::cache::run;
use crate::kit::{Kind, Layout, paths, port};

pub fn entries() -> Vec<Entry> {
    let cases: [(&str, (Kind, Kind), &[Need]); 3] = [
        ("within Ottla", (Kind::Ottla, Kind::Ottla), &[Need::Python]),
        ("from Apache Kafka", (Kind::Kafka, Kind::Ottla), &[Need::Python, Need::Java]),
        ("into Apache Kafka", (Kind::Ottla, Kind::Kafka), &[Need::Python, Need::Java]),
    ];
    let entry = |(title, kinds, needs)| {
        Entry::isolated_with(format!("backup of a topic {title}"), kinds, check).tier(Tier::All).needs(needs)
    };
    cases.map(entry).into()
}

/// A broker with a schema registry. Apache Kafka has none, so a node of Ottla stands beside it.
struct Site {
    ottla: Broker,
    kafka: Option<Broker>,
    url: String,
}

impl Site {
    fn start(kind: Kind, dir: &Path, cluster_id: &str) -> Result<Self> {
        let layout = Layout { cluster_id: cluster_id.to_owned(), ..Layout::default() };
        let layout = layout.with("log.cleaner.backoff.ms", "100").with("auto.create.topics.enable", "false");
        let listener = format!("127.0.0.1:{}", port::free()?);
        let kafka = match kind {
            Kind::Kafka => Some(Broker::start(kind, &dir.join("kafka"), layout.clone())?),
            Kind::Ottla => None,
        };
        let ottla =
            Broker::start(Kind::Ottla, &dir.join("ottla"), layout.with("ottla.schema.registry.listener", &listener))?;
        Ok(Self { ottla, kafka, url: format!("http://{listener}") })
    }

    fn address(&self) -> String {
        self.kafka.as_ref().unwrap_or(&self.ottla).address()
    }

    /// Returns the option that names the registry, unless it is built in.
    fn registry(&self, option: &str) -> String {
        if self.kafka.is_some() { format!("{option} {}", self.url) } else { String::new() }
    }
}

fn check(harness: &Harness, name: &str, (from, to): (Kind, Kind)) -> Result<String> {
    let folder = harness.folder(name)?;
    let source = Site::start(from, &folder.join("source"), "c291cmNlLW9mLWJhY2t1cA")?;
    let target = Site::start(to, &folder.join("target"), "dGFyZ2V0LW9mLWJhY2t1cA")?;
    std::fs::create_dir(folder.join("ottla"))?;
    std::fs::write(folder.join("ottla/target.properties"), format!("bootstrap.servers={}\n", target.address()))?;
    let python = |site: &Site, step: &str, topic: &str| {
        let mut command = Installed::Python("backups").command()?;
        command.args([&site.address(), &site.url, step, topic]);
        run(command, &folder)
    };
    let ottla = |site: &Site, line: &str| {
        let mut command = Command::new(std::path::absolute(paths::ottla()?)?);
        command.args(line.split_whitespace()).args(["-b", &site.address()]);
        command.env("XDG_CONFIG_HOME", &folder).env_remove("OTTLA_PROFILE");
        run(command, &folder)
    };

    python(&source, "write", "orders")?;
    python(&target, "occupy", "orders")?;
    let registry = source.registry("--schema-registry");
    let to_registry = target.registry("--to-schema-registry");
    ottla(&source, &format!("topic copy orders copied --to-profile target --all-groups {registry} {to_registry}"))?;
    python(&target, "read", "copied")?;

    ottla(&source, &format!("topic backup orders --to backup {registry}"))?;
    ottla(&source, "topic delete orders")?;
    drop(source);
    let registry = target.registry("--schema-registry");
    ottla(&target, &format!("topic restore backup --group billing --group shipping {registry}"))?;
    python(&target, "read", "orders")?;
    Ok(String::new())
}
