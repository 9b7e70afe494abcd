//! Follows `docs/migrate.md` under load: every node of a Kafka cluster becomes an Ottla node, and then goes back.

mod cluster;
mod mirror_maker;
pub mod traffic;

use anyhow::{Context, Result};
use checks::Need;

use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::Kind;
use crate::kit::jars::Release;
use cluster::{BROKERS, SecureCluster};
use traffic::Traffic;

pub fn entries() -> Vec<Entry> {
    let mut entries = Vec::new();
    for release in [Release::Judge, Release::Second] {
        for (name, is_combined) in [("cluster migration", false), ("cluster migration of combined nodes", true)] {
            let name = format!("{name}, {}", release.version());
            entries.push(Entry::isolated_with(name, (release, is_combined), there_and_back).needs(&[Need::Java]));
        }
    }
    entries.push(Entry::isolated("migration with MirrorMaker", mirror_maker::run));
    entries.into_iter().map(|it| it.tier(Tier::All)).collect()
}

/// Returns the nodes that each step stops together, and the program that it starts on them.
fn steps(cluster: &SecureCluster) -> Vec<(Vec<i32>, Kind)> {
    let controllers = |kind| (cluster.controllers(), kind);
    if cluster.controllers() == BROKERS {
        // The restart of one node shows the usual wait, and that the new controllers can move leaders.
        return [Kind::Ottla, Kind::Kafka].into_iter().flat_map(|kind| [controllers(kind), (vec![1], kind)]).collect();
    }
    let [there, back] = [Kind::Ottla, Kind::Kafka].map(|kind| BROKERS.map(|id| (vec![id], kind)));
    let mut steps = [there.as_slice(), &[controllers(Kind::Ottla)], &back].concat();
    // One broker goes back before the controllers, so that each program's brokers run under the other's controllers.
    steps.insert(BROKERS.len() + 2, controllers(Kind::Kafka));
    steps
}

/// Returns the longest wait of each kind of client in each step.
fn there_and_back(harness: &Harness, name: &str, (release, is_combined): (Release, bool)) -> Result<String> {
    let dir = harness.folder(name)?;
    let mut cluster = SecureCluster::start(release, is_combined, &dir)?;
    let mut traffic = Traffic::start(release, &cluster.client_file("admin"), &dir)?;
    cluster.settle()?;
    cluster.migrate_check()?;
    let mut lines = vec![format!("`ottla migrate check`: {}", traffic.end_step()?)];
    for (ids, kind) in steps(&cluster) {
        let step = format!("nodes {ids:?} to {}", kind.name());
        let mut run = || {
            let stop = cluster.switch(&ids, kind)?;
            cluster.settle()?;
            anyhow::Ok(format!("{step} ({stop}): {}", traffic.end_step()?))
        };
        let line = run().with_context(|| format!("{}\n{step}", lines.join("\n")))?;
        lines.push(line);
    }
    let summary = traffic.finish()?;
    cluster.settle()?;
    cluster.compare_replicas(&traffic::TOPICS, traffic::PARTITIONS)?;
    Ok(format!("{summary}; the longest waits:\n    {}", lines.join("\n    ")))
}
