//! Three nodes of Ottla mirror a broker of Apache Kafka, and take its place.

mod company;
mod failover;
mod logs;
mod promotion;
mod source;
mod unusual;

use std::path::Path;

use anyhow::{Context, Result};

use super::entry::{Entry, Tier};
use crate::kit::jars::Release;
use crate::kit::{Cluster, Kind, Layout, programs};

pub fn entries() -> Vec<Entry> {
    let releases = [Release::Judge, Release::Second, Release::Oldest];
    let promotions =
        releases.map(|it| Entry::isolated_with(format!("mirror promotion, {}", it.version()), it, promotion::run));
    let failovers =
        releases.map(|it| Entry::isolated_with(format!("mirror failover, {}", it.version()), it, failover::run));
    let sources = [
        Entry::isolated("mirror source with tokens", unusual::with_tokens),
        Entry::isolated("mirror source without topic ids", unusual::without_ids),
        Entry::isolated("mirror source with a tier", unusual::from_tier),
    ];
    let company = Entry::isolated("mirror of a company, in two stages", company::run).needs(&[]);
    promotions.into_iter().chain(failovers).chain(sources).chain([company]).map(|entry| entry.tier(Tier::All)).collect()
}

/// Returns the settings of both sides: few internal partitions, and a cleaner that is soon at work.
fn layout() -> Layout {
    Layout::default()
        .with("auto.create.topics.enable", "false")
        .with("offsets.topic.num.partitions", "3")
        .with("transaction.state.log.num.partitions", "3")
        .with("log.roll.ms", "3000")
        .with("log.cleaner.backoff.ms", "500")
        .with("log.cleaner.min.cleanable.ratio", "0.01")
        .with("log.cleaner.dedupe.buffer.size", "4000000")
}

fn start_destination(dir: &Path) -> Result<Cluster> {
    let layout = Layout { cluster_id: "bWlycm9yLW9mLWEta2Fmaw".to_owned(), ..layout() };
    Cluster::start(Kind::Ottla, &dir.join("copy"), &layout.with("ottla.mirror.secret", &"0123456789".repeat(4)))
}

fn ottla(address: &str, command: &str) -> Result<String> {
    let args: Vec<&str> = command.split(' ').chain(["-b", address]).collect();
    programs::ottla(&args, b"")?.ok().with_context(|| format!("ottla {command}"))
}
