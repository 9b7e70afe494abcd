//! The table of outcomes. `differential` compares what Apache Kafka answers; this compares what comes of a load.
//!
//! A [row](table) is settings, a load and perhaps an accident. It runs unchanged on both brokers, and yields
//! [counts](counts::Count). Ottla's may be no worse than Kafka's in `recorded/outcomes.txt`, within each count's margin.

mod accidents;
mod backlog;
mod cleanup;
mod consumer;
mod counts;
mod full_disks;
mod lost_quorum;
mod no_settings;
mod producer;
mod real_clients;
mod recording;
mod row;
mod stage;
mod table;
mod together;
mod uploads;

use anyhow::{Context, Result, ensure};
use checks::Need;

use super::harness::Harness;
use super::{Entry, Tier};
use crate::kit::{Kind, paths};
use counts::Counts;
use row::{Load, Row};
use stage::Stage;

const CHECK: &str = "outcome of ";
const RECORDING: &str = "recording of the outcome of ";

pub fn entries() -> Vec<Entry> {
    let mut entries = Vec::new();
    for row in table::rows() {
        let needs: &[Need] = match row.load {
            Load::Java { .. } => &[Need::Java],
            Load::Librdkafka { .. } => &[Need::Kcat],
            Load::NearlyFull { .. } | Load::PowerCut => &[Need::FileSystems],
            _ => &[],
        };
        entries.push(Entry::isolated(format!("{CHECK}{}", row.name), with_recording).tier(row.tier).needs(needs));
        let mut recording = Entry::isolated(format!("{RECORDING}{}", row.name), is_current).tier(Tier::All);
        recording.needs.extend(needs.iter().filter(|need| **need == Need::FileSystems));
        entries.push(recording);
    }
    entries
}

fn row_of(check: &str, prefix: &str) -> Result<Row> {
    table::rows().into_iter().find(|row| check.strip_prefix(prefix) == Some(&row.name)).context("there is no such row")
}

fn with_recording(harness: &Harness, name: &str) -> Result<String> {
    let row = row_of(name, CHECK)?;
    let theirs = recording::read(&row)?;
    let ours = run(harness, name, &row, harness.options.against)?;
    let mut worse = ours.worse_than(&theirs);
    if let Some((count, words)) = row.difference
        && harness.judges_ottla()
    {
        let page = std::fs::read_to_string(paths::checkout()?.join("docs/reference/differences.md"))?;
        ensure!(page.contains(words), "docs/reference/differences.md does not list `{words}`");
        ensure!(worse.contains(&count), "the listed difference is gone: {ours}; Apache Kafka: {theirs}");
        worse.retain(|other| *other != count);
    }
    if row.has_no_settings && harness.judges_ottla() {
        ensure!(ours.are_all_zero(), "the defaults are not safe: {ours}");
    }
    ensure!(worse.is_empty(), "worse in {worse:?}: {ours}; Apache Kafka: {theirs}");
    Ok(format!("{ours}; Apache Kafka: {theirs}"))
}

/// Checks that a running Apache Kafka does no better than recorded. With `--record`, renews the recording instead.
fn is_current(harness: &Harness, name: &str) -> Result<String> {
    let row = row_of(name, RECORDING)?;
    let counts = run(harness, name, &row, Kind::Kafka)?;
    if harness.options.record {
        recording::write(&row, &counts)?;
    }
    let recorded = recording::read(&row)?;
    ensure!(recorded.worse_than(&counts).is_empty(), "Apache Kafka has {counts}, but {recorded} is recorded");
    Ok(counts.to_string())
}

fn run(harness: &Harness, name: &str, row: &Row, kind: Kind) -> Result<Counts> {
    let stage = &mut Stage::start(row, kind, &harness.folder(name)?)?;
    let counts = match row.load {
        Load::Backlog { kib } => backlog::write_and_read(stage, kib),
        Load::CatchUp { kib } => backlog::catch_up(stage, kib),
        Load::Aborts => backlog::with_aborts(stage),
        Load::Producers => together::producers(stage),
        Load::Commits => together::commits(stage),
        Load::TransactionalIds => together::transactional_ids(stage),
        Load::Compaction { keys, rounds } => cleanup::compaction(stage, keys, rounds),
        Load::Retention { kib } => cleanup::retention(stage, kib),
        Load::Stream(accident, _) => accidents::during_writes(stage, accident),
        Load::LostQuorum => lost_quorum::beside_a_degraded_partition(stage),
        Load::CutOffTogether => lost_quorum::cut_off_together(stage),
        Load::PauseWithoutQuorum => lost_quorum::with_a_paused_follower(stage),
        Load::StopWithoutQuorum => lost_quorum::with_a_stopping_follower(stage),
        Load::PowerCut => no_settings::power_cut(stage),
        Load::LostBroker => no_settings::lost_broker(stage),
        Load::RestingGroup => no_settings::resting_group(stage),
        Load::NearlyFull { rounds, .. } => full_disks::write_and_read(stage, rounds),
        Load::SlowUploads => uploads::beside_a_producer(stage),
        Load::Java { kib } => real_clients::java(stage, &harness.tools, kib),
        Load::Librdkafka { kib } => real_clients::librdkafka(stage, kib),
    }?;
    stage.nodes.check_health()?;
    row.producer.check_used()?;
    row.consumer.check_used()?;
    // How much Kafka's defaults lose depends on timing, so a recording holds only whether they lose anything.
    Ok(if row.has_no_settings { counts.whether_any() } else { counts })
}
