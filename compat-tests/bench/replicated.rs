//! Large batches at full speed to three nodes: what three replicas cost, compared with one.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::{BrokerId, CreateTopicsRequest};

use super::contender::{self, Contender};
use super::load::PARTITIONS;
use super::plan::Plan;
use super::settling::{self, Meter, Usage};
use super::sheet::{Aim, GIB, Sheet, Unit};
use super::three::{Led, Three};
use super::throughput;
use crate::kit::{Layout, Stopwatch};
use crate::raw::admin;

/// # Errors
/// A node fails.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    // A follower that leaves the ISR must fail the writes, not speed them up. The minimum is capped by a topic's replicas.
    let layout = Layout::default().with("min.insync.replicas", "3").with("log.segment.delete.delay.ms", "0");
    for contender in contenders {
        eprintln!("  {}", contender.text());
        let dir = dir.join(contender.text());
        let cluster = Three::start(*contender, &dir, layout.clone()).with_context(|| contender.text())?;
        let mut number = 0;
        let measured = settling::measure(plan, plan.window, *contender, sheet, |sheet| {
            number += 1;
            round(&cluster, plan, number, sheet)
        });
        measured.with_context(|| contender.text())?;
        drop(cluster);
        std::fs::remove_dir_all(&dir)?;
    }
    Ok(())
}

fn round(cluster: &Three, plan: &Plan, number: u32, sheet: &mut Sheet) -> Result<Usage> {
    let topic = format!("three-{number}");
    let led = cluster.create(&topic, PARTITIONS)?;
    let (speed, three) = fill_and_delete(cluster, plan, &topic, &led)?;

    let topic = format!("one-{number}");
    create_without_followers(cluster, &topic, &led)?;
    let (_, one) = fill_and_delete(cluster, plan, &topic, &led)?;

    let mut add = |title, unit, aim, sample| sheet.add(title, unit, aim, cluster.name, sample);
    add("three replicas", Unit::MegabytesPerSecond, Aim::AtLeast(1.8), speed);
    add("three replicas, CPU", Unit::CpuSecondsPerGib, Aim::AtMost(0.3), three.cost());
    add("three replicas, CPU relative to one", Unit::Times, Aim::Under(4.5), three.cost() / one.cost());
    Ok(three)
}

/// Creates a topic on these leaders. The controller would spread single replicas unevenly over the racks.
fn create_without_followers(cluster: &Three, topic: &str, led: &Led) -> Result<()> {
    let mut new =
        CreatableTopic::default().with_name(admin::name(topic)).with_num_partitions(-1).with_replication_factor(-1);
    for (leader, partitions) in led {
        let on_leader = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(*leader)]);
        new.assignments.extend(partitions.iter().map(|partition| on_leader.clone().with_partition_index(*partition)));
    }
    let request = CreateTopicsRequest::default().with_topics(vec![new]).with_timeout_ms(30_000);
    let created = cluster.nodes.any()?.call(5, &request)?.topics;
    ensure!(created.iter().all(|topic| topic.error_code == 0), "{topic} is refused: {created:?}");
    cluster.wait_until_ready(topic, PARTITIONS, 1).map(drop)
}

/// Writes to all leaders at once. Returns the MB/s, and what the nodes have used.
fn fill_and_delete(cluster: &Three, plan: &Plan, topic: &str, led: &Led) -> Result<(f64, Usage)> {
    let bytes_each = plan.bytes / 2 / led.len() as u64;
    rustix::fs::sync();
    let meter = Meter::start(cluster.processes())?;
    let watch = Stopwatch::start();
    let sent =
        cluster.each(led, |address, partitions| throughput::produce_into(address, topic, partitions, bytes_each))?;
    let bytes = sent.values().map(|(_, bytes)| bytes).sum::<u64>() as f64;
    let speed = bytes / 1e6 / watch.elapsed().as_secs_f64();
    rustix::fs::sync();
    let usage = meter.read(bytes / GIB)?;
    admin::delete(&mut cluster.nodes.any()?, topic)?;
    for log_dir in cluster.nodes.nodes().iter().flat_map(|node| node.log_dirs()) {
        contender::wait_until_deleted(&log_dir, topic)?;
    }
    Ok((speed, usage))
}
