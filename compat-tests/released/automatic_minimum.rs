//! What the archive holds since format 9: a new cluster of three nodes without settings, whose controller has chosen the
//! minimum ISR, and the backup of a topic that the cluster no longer has.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use super::directories::{copy, folder_name, log_dir};
use super::schemas_and_mirrors::run;
use super::{Release, archive};
use crate::kit::broker::Node;
use crate::kit::cluster::IDS;
use crate::kit::{Cluster, Kind, Layout, programs, topology};
use crate::raw::admin;
use crate::raw::leader::Leader;
use crate::wait::eventually;

pub const FOLDER: &str = "automatic-minimum";
const BACKUP: &str = "backup";
/// The topics, with their replicas. The second broker has a replica of each topic that has more than one.
const TOPICS: [(&str, &[i32]); 3] = [("one", &[IDS[0]]), ("two", &[IDS[0], IDS[1]]), ("three", &IDS)];
const RECORDS: &str = "a\nb\nc\n";

/// Runs the release, and stores the nodes' directories and the backup in `stored`.
pub(super) fn write(release: &Release, dir: &Path, stored: &Path) -> Result<()> {
    let program = release.program()?;
    let cluster = Cluster::start_on(Kind::Ottla, nodes(Some(program.clone()), dir)?)?;
    let addresses = cluster.addresses();
    for (topic, replicas) in TOPICS.into_iter().chain([("saved", TOPICS[1].1)]) {
        Leader::create(&cluster.address_list(), topic, replicas, &[("retention.ms", "-1")])?;
        run(&addresses, &format!("produce {topic}"), RECORDS)?;
    }
    expect_minimums(&cluster, &[("two", "1"), ("three", "2")])?;

    run(&addresses, "group seek billing saved --to-offset 2", "")?;
    std::fs::create_dir_all(stored)?;
    let mut backup = Command::new(program);
    backup.args(["topic", "backup", "saved", "-b", &addresses, "--to"]).arg(stored.join(BACKUP));
    checks::shell::output(backup)?;
    admin::delete(&mut cluster.any()?, "saved")?;

    for node in cluster.end(true)? {
        copy(&log_dir(&node)?, &stored.join(folder_name(&node)))?;
    }
    Ok(())
}

/// Starts the build under test on a copy of the stored directories. The minimum ISR must still be automatic.
///
/// # Errors
/// A topic has another minimum or refuses a write, or the backup is not restored.
pub fn open(release: &Release, dir: &Path) -> Result<String> {
    let stored = archive::unpack(release, dir, FOLDER)?;
    let nodes = nodes(None, dir)?;
    for node in &nodes {
        copy(&stored.join(folder_name(node)), &log_dir(node)?)?;
    }
    let mut cluster = Cluster::start_on(Kind::Ottla, nodes)?;
    let addresses = cluster.addresses();
    expect_minimums(&cluster, &[("two", "1"), ("three", "2")])?;
    restore(&addresses, &stored.join(BACKUP))?;

    run(&addresses, "topic create new -p 1 -r 2", "")?;
    expect_minimums(&cluster, &[("new", "1")])?;

    eventually("the second broker can stop", || run(&addresses, &format!("broker can-stop {}", IDS[1]), ""))?;
    cluster.stop(IDS[1])?;
    for (topic, _) in TOPICS {
        run(&addresses, &format!("produce {topic}"), RECORDS)?;
        expect_records(&addresses, topic, &RECORDS.repeat(2))?;
    }

    // The topic loses its minimum of 1 only if the controller knows that no client has set it.
    cluster.start_again(IDS[1])?;
    eventually("the topic gets a replica", || {
        run(&addresses, "partition move --topic two --replication-factor 3", "")
    })?;
    expect_minimums(&cluster, &[("two", "2")])?;
    Ok(format!("{} topics and a backup", TOPICS.len()))
}

fn nodes(program: Option<PathBuf>, dir: &Path) -> Result<Vec<Node>> {
    const PARTITIONS: &str = "offsets.topic.num.partitions";
    let layout = Layout { program, only: Some(vec![PARTITIONS.to_owned()]), ..Layout::default() };
    topology::three(dir, &layout.with(PARTITIONS, "1"))
}

fn restore(addresses: &str, backup: &Path) -> Result<()> {
    let backup = backup.to_string_lossy();
    programs::ottla(&["topic", "restore", &backup, "--all-groups", "-b", addresses], b"")?.ok()?;
    expect_records(addresses, "saved", RECORDS)?;
    let group = run(addresses, "group describe billing", "")?;
    ensure!(group.contains("total lag: 1\n"), "the group should have one record left:\n{group}");
    Ok(())
}

fn expect_records(addresses: &str, topic: &str, expected: &str) -> Result<()> {
    let records = run(addresses, &format!("consume {topic} --from earliest --until latest"), "")?;
    ensure!(records == expected, "{topic} has {records:?}");
    Ok(())
}

fn expect_minimums(cluster: &Cluster, minimums: &[(&str, &str)]) -> Result<()> {
    for (topic, expected) in minimums {
        eventually(&format!("{topic} has min.insync.replicas={expected}"), || {
            let minimum = admin::config(&mut cluster.any()?, topic, "min.insync.replicas")?;
            ensure!(minimum == *expected, "it has {minimum}");
            Ok(())
        })?;
    }
    Ok(())
}
