//! Loads that show what a cluster's defaults lose: a power cut, a lost broker, and a group that rests.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;

use super::accidents::{batch_of, count_lost, is_served_without};
use super::counts::{Count, Counts};
use super::stage::{LEADER, Stage, TOPIC};
use crate::bench::commits::{check_committed, commit};
use crate::differential::group_requests;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::admin;
use crate::raw::leader::{Leader, produce};
use crate::wait::eventually;

const RECORDS: usize = 100;
/// A topic whose creator names no number of replicas.
const NEW_TOPIC: &str = "new";
/// A group that has read the first ten records, and one whose offset lies below the log's start.
const RESTING: &str = "resting";
const OVERTAKEN: &str = "overtaken";
const READ: usize = 10;
/// Several checks for expired offsets, so that each coordinator has had one.
const EXPIRY_WAIT: Duration = Duration::from_secs(3);

pub fn power_cut(stage: &mut Stage<'_>) -> Result<Counts> {
    let leader = &mut Leader::create(&[stage.address()?], TOPIC, &[LEADER], &[])?;
    let written = write(leader)?;
    stage.cut_power()?;
    stage.nodes.start_nodes(&[LEADER])?;
    Ok(Counts::default().with(Count::Lost, count_lost(leader, &written)?))
}

pub fn lost_broker(stage: &mut Stage<'_>) -> Result<Counts> {
    let topic = CreatableTopic::default().with_name(admin::name(NEW_TOPIC));
    let topic = topic.with_num_partitions(-1).with_replication_factor(-1);
    let created = stage.connect()?.call(4, &CreateTopicsRequest::default().with_topics(vec![topic]))?.topics;
    ensure!(created.iter().all(|topic| topic.error_code == 0), "{created:?}");
    let leader = &mut Leader::create(&stage.nodes.address_list(), NEW_TOPIC, &[LEADER], &[])?;
    let written = write(leader)?;
    let lost = leader.id().context("no broker has taken the records")?;
    stage.nodes.kill(lost)?;
    let node = &stage.nodes.server(lost)?.node;
    std::fs::remove_dir_all(node.log_dirs()[0].join(format!("{NEW_TOPIC}-0")))?;
    let is_served = is_served_without(stage, leader, lost)?;
    let counts = Counts::default().with(Count::Lost, count_lost(leader, &written)?);
    Ok(counts.with(Count::ExpiredWaits, u64::from(!is_served)))
}

/// Counts as lost the backlog of a group whose offset has expired.
pub fn resting_group(stage: &mut Stage<'_>) -> Result<Counts> {
    write(&mut Leader::create(&[stage.address()?], TOPIC, &[LEADER], &[])?)?;
    let connection = &mut stage.connect()?;
    for (group, offset) in [(RESTING, READ), (OVERTAKEN, 1)] {
        admin::wait_for_coordinator(connection, group)?;
        check_committed(connection.exchange(commit(group, TOPIC, 0..1, i64::try_from(offset)?)?)?)?;
    }
    admin::delete_records(connection, TOPIC, 0, 5)?;
    stage.nodes.stop(LEADER)?;
    stage.preload("later_clock")?;
    stage.nodes.start_nodes(&[LEADER])?;
    eventually("the offset below the log's start expires", || {
        ensure!(!has_offset(stage, OVERTAKEN)?, "the group still has it");
        Ok(())
    })?;
    pause::until(Stopwatch::start(), EXPIRY_WAIT);
    let is_kept = eventually("the coordinator answers", || has_offset(stage, RESTING))?;
    let skipped = if is_kept { 0 } else { RECORDS - READ };
    Ok(Counts::default().with(Count::Lost, skipped as u64))
}

fn has_offset(stage: &Stage<'_>, group: &str) -> Result<bool> {
    let response = stage.connect()?.call(8, &group_requests::fetch(group, None))?;
    let group = response.groups.first().context("the response has no group")?;
    ensure!(group.error_code == 0, "error {}", group.error_code);
    Ok(!group.topics.is_empty())
}

/// Writes single records with acks=all, and returns their numbers.
fn write(leader: &mut Leader) -> Result<Vec<usize>> {
    for number in 0..RECORDS {
        leader.call("a record is written", |connection, topic| produce(connection, topic, &batch_of(number)?))?;
    }
    Ok(Vec::from_iter(0..RECORDS))
}
