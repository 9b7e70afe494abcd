//! What the archive holds since format 9: a node that keeps the offsets of idle groups beyond Kafka's seven days.
//!
//! Such offsets expire after a year. So the node's clock is set to fixed days, both to write them and to open them.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::contents::succeed;
use super::directories::{copy, log_dir};
use super::{Release, archive};
use crate::differential::group_requests::{self, TOPIC};
use crate::kit::broker::Node;
use crate::kit::segments::segments;
use crate::kit::{Cluster, Kind, Layout, metrics, stopwatch};
use crate::raw::{admin, record};
use crate::wait::eventually;

pub const FOLDER: &str = "kept-offsets";
/// Day 0 is 1 January 2026. In seconds since 1970.
const FIRST_DAY: i64 = 1_767_225_600;
/// This group commits on two days, so its last commit has the mark of lasting use.
const DAILY: &str = "daily";
/// This group commits once.
const ONCE: &str = "once";
/// This group commits a negative offset, which is never kept. Its expiry shows that the offsets have been checked.
const USELESS: &str = "useless";

/// Runs the release, and stores the node's directory in `stored`.
pub(super) fn write(release: &Release, dir: &Path, stored: &Path) -> Result<()> {
    let node = node(Some(release.program()?), dir)?;
    let cluster = start_on_day(&node, 0, dir)?;
    admin::create(&mut cluster.any()?, TOPIC, 1)?;
    commit(&cluster, &[(DAILY, 1), (ONCE, 5), (USELESS, -2)])?;
    admin::alter(&mut cluster.any()?, "__consumer_offsets", &[("min.cleanable.dirty.ratio", "0")])?;
    cluster.end(true)?;

    let cluster = start_on_day(&node, 1, dir)?;
    commit(&cluster, &[(DAILY, 7)])?;
    cluster.end(true)?;

    let cluster = start_on_day(&node, 30, dir)?;
    expect_kept_offsets(&cluster)?;
    commit(&cluster, &[(USELESS, -2)])?;
    // Without the first commit, only the mark shows that the group was in lasting use.
    eventually("compaction removes the first commit", || {
        let commits = count_commits(&log_dir(&node)?.join("__consumer_offsets-0"), DAILY)?;
        ensure!(commits == 1, "the log has {commits} commits of {DAILY}");
        Ok(())
    })?;
    cluster.end(true)?;
    copy(&log_dir(&node)?, stored)
}

/// Starts the build under test on a copy of the stored directory, a month after the release has stopped.
///
/// # Errors
/// A kept offset is gone, or the node does not know which group was in lasting use.
pub fn open(release: &Release, dir: &Path) -> Result<String> {
    let node = node(None, dir)?;
    copy(&archive::unpack(release, dir, FOLDER)?, &log_dir(&node)?)?;
    let cluster = start_on_day(&node, 60, dir)?;
    expect_kept_offsets(&cluster)?;
    let page = metrics::scrape(&metrics::address(&node.log(Kind::Ottla))?)?;
    let has_metrics = |group: &str| page.contains(&format!("kafka_consumergroup_lag{{consumergroup=\"{group}\""));
    ensure!(has_metrics(DAILY), "the group in lasting use has no metrics");
    ensure!(!has_metrics(ONCE), "the group that ran once has metrics");
    Ok("2 groups have their offsets".to_owned())
}

fn node(program: Option<PathBuf>, dir: &Path) -> Result<Node> {
    let layout = Layout { program, ..Layout::default() }
        .with("offsets.topic.num.partitions", "1")
        .with("offsets.retention.check.interval.ms", "100")
        .with("log.cleaner.backoff.ms", "100")
        .with("ottla.metrics.listener", "127.0.0.1:0");
    Node::new(&dir.join("node"), layout)
}

fn start_on_day(node: &Node, day: i64, dir: &Path) -> Result<Cluster> {
    let shift = FIRST_DAY + day * 24 * 60 * 60 - i64::try_from(stopwatch::now_ms())? / 1_000;
    let mut node = node.clone();
    node.set_variable("CLOCK_SHIFT", shift.to_string());
    let mut cluster = Cluster::of(Kind::Ottla, vec![node]);
    cluster.preload(dir, "later_clock")?;
    cluster.start_nodes(&cluster.ids())?;
    admin::wait_for_coordinator(&mut cluster.any()?, DAILY)?;
    Ok(cluster)
}

fn commit(cluster: &Cluster, offsets: &[(&str, i64)]) -> Result<()> {
    for (group, offset) in offsets {
        succeed(&mut cluster.any()?, 8, &group_requests::commit(group, "", -1, &[(0, *offset, "")]))?;
    }
    Ok(())
}

fn expect_kept_offsets(cluster: &Cluster) -> Result<()> {
    eventually("the useless offset expires", || {
        ensure!(offset_of(cluster, USELESS)?.is_none(), "the group still has it");
        Ok(())
    })?;
    let offsets = [offset_of(cluster, DAILY)?, offset_of(cluster, ONCE)?];
    ensure!(offsets == [Some(7), Some(5)], "the groups have the offsets {offsets:?}");
    Ok(())
}

fn offset_of(cluster: &Cluster, group: &str) -> Result<Option<i64>> {
    let response = succeed(&mut cluster.any()?, 8, &group_requests::fetch(group, None))?;
    let group = response.groups.first().context("the response has no group")?;
    Ok(group.topics.iter().flat_map(|topic| &topic.partitions).next().map(|it| it.committed_offset))
}

fn count_commits(partition: &Path, group: &str) -> Result<usize> {
    let mut commits = 0;
    for file in segments(partition)?.values() {
        for record in record::read(&std::fs::read(file)?)?.into_iter().flat_map(|batch| batch.records) {
            let key = String::from_utf8_lossy(record.key.as_deref().unwrap_or_default());
            commits += usize::from(key.contains(group) && key.contains(TOPIC));
        }
    }
    Ok(commits)
}
