//! Clusters of three nodes with many partitions and replication factor 3: how long it takes to start, to fail over, and
//! to get a restarted node back in sync.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::ElectLeadersRequest;

use super::contender::Contender;
use super::rows::{NOT_MORE, Plan};
use super::sheet::{Aim, Sheet, Unit};
use super::three::{self, TIMEOUT, Three};
use crate::crash::node_failures::state::{self, Partitions};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, admin};

/// Number of partitions of each `wide-N` topic.
const EACH: i32 = 100;
/// The topic `large` has `LARGE` times as many partitions as all `wide-N` topics together.
const LARGE: i32 = 4;
const LED_AGAIN: Aim = Aim::NoMoreAndUnder(5000.0);
const DECIDES_AGAIN: Aim = Aim::NoMoreAndUnder(2000.0);
const IN_SYNC_AGAIN: Aim = Aim::NoMoreAndUnder(3000.0);

/// Measures a new cluster of each contender, and repeats this `plan.rounds` times.
///
/// # Errors
/// A node does not start, or a partition stays without a leader.
pub fn rounds(dir: &Path, plan: &Plan, contenders: &[Contender], sheet: &mut Sheet) -> Result<()> {
    three::rounds(dir, plan.rounds, contenders, |cluster| measure(cluster, plan.wide, sheet))
}

/// Topics to wait for.
#[derive(Clone, Copy)]
struct Topics {
    prefix: &'static str,
    partitions: i32,
    /// Number of partitions of each topic.
    each: i32,
}

fn measure(cluster: &mut Three, partitions: i32, sheet: &mut Sheet) -> Result<()> {
    let contender = cluster.name;
    let topics = Topics { prefix: "wide-", partitions, each: EACH };
    let title_prefix = format!("3 nodes, {partitions} partitions");
    let mut add = |title: &str, aim: Aim, took: Duration| {
        sheet.add(&format!("{title_prefix}: {title}"), Unit::Milliseconds, aim, contender, took.as_secs_f64() * 1000.0);
    };
    let watch = Stopwatch::start();
    for topic in 0..partitions / EACH {
        cluster.make(&format!("wide-{topic}"), EACH)?;
    }
    wait_led(cluster, topics)?;
    add("create topics, until all partitions have leaders", NOT_MORE, watch.elapsed());
    wait_in_sync(cluster, topics)?;

    cluster.kill_all();
    let watch = Stopwatch::start();
    cluster.start_all()?;
    wait_led(cluster, topics)?;
    add("restart after SIGKILL, until all partitions have leaders", LED_AGAIN, watch.elapsed());
    wait_in_sync(cluster, topics)?;
    add("restart after SIGKILL, until all replicas are in sync", NOT_MORE, watch.elapsed());

    lead_evenly(cluster, topics)?;
    let active = state::active_controller(&mut cluster.any()?)?;
    cluster.kill(active).context("cannot kill the active controller")?;
    let watch = Stopwatch::start();
    let (made, led) = std::thread::scope(|scope| {
        let making = scope.spawn(|| cluster.make("after", 1).map(|()| watch.elapsed()));
        let led = wait_led(cluster, topics).map(|()| watch.elapsed());
        (making.join().unwrap_or_else(|_| anyhow::bail!("a thread panicked")), led)
    });
    add("active controller killed, until all partitions have leaders", LED_AGAIN, led?);
    add("active controller killed, until a topic is created", DECIDES_AGAIN, made?);

    let watch = Stopwatch::start();
    cluster.start_all()?;
    wait_in_sync(cluster, topics)?;
    add("restart one node, until it is in every ISR", IN_SYNC_AGAIN, watch.elapsed());

    let resident = cluster.running().map(|(_, it)| Ok(it.process.resident_kib()?.0)).sum::<Result<u64>>()?;
    let mean = resident as f64 / 1024.0 / cluster.count() as f64;
    sheet.add(&format!("{title_prefix}: memory per node"), Unit::Mib, NOT_MORE, contender, mean);
    make_large(cluster, partitions * LARGE, sheet)
}

/// Creates one large topic, and measures the time until all its partitions are served. The latency of CreateTopics is
/// not measured, because it is not comparable: Apache Kafka responds before any partition exists, Ottla only once the
/// partitions have leaders.
fn make_large(cluster: &Three, partitions: i32, sheet: &mut Sheet) -> Result<()> {
    let title = format!("3 nodes, {partitions} partitions with 3 replicas in one topic: until all have leaders");
    let watch = Stopwatch::start();
    state::create(&mut cluster.any()?, "large", partitions)?;
    let large = Topics { prefix: "large", partitions, each: partitions };
    wait_led(cluster, large)?;
    sheet.add(&title, Unit::Milliseconds, NOT_MORE, cluster.name, watch.elapsed().as_secs_f64() * 1000.0);
    wait_in_sync(cluster, large)
}

/// Waits until every partition has a running leader that responds.
fn wait_led(cluster: &Three, topics: Topics) -> Result<()> {
    wait_until(cluster, topics, |found| {
        let running_ids: Vec<i32> = cluster.running().map(|(id, _)| id).collect();
        Ok(found.values().all(|it| running_ids.contains(&it.leader)) && all_respond(cluster, found, topics.each)?)
    })
}

/// Triggers preferred leader elections until every node leads at least half its fair share of the partitions. A
/// restarted node does not regain leadership without such an election.
fn lead_evenly(cluster: &Three, topics: Topics) -> Result<()> {
    let preferred = ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(30_000);
    wait_until(cluster, topics, |found| {
        let led_by = |id: i32| found.values().filter(|it| it.leader == id).count();
        let even = cluster.running().all(|(id, _)| led_by(id) * cluster.count() >= found.len() / 2);
        if !even {
            cluster.any()?.call(2, &preferred)?;
        }
        Ok(even)
    })?;
    wait_led(cluster, topics)
}

/// Waits until all replicas of every partition are in sync.
fn wait_in_sync(cluster: &Three, topics: Topics) -> Result<()> {
    wait_until(cluster, topics, |found| Ok(found.values().all(|it| it.in_sync.len() == cluster.count())))
}

fn wait_until(cluster: &Three, topics: Topics, is_ready: impl Fn(&Partitions) -> Result<bool>) -> Result<()> {
    let since = Stopwatch::start();
    loop {
        let found = cluster.any().and_then(|mut it| state::partitions(&mut it)).map(|mut found| {
            found.retain(|(topic, _), _| topic.starts_with(topics.prefix));
            found
        });
        if let Ok(found) = &found
            && found.len() == topics.partitions as usize
            && is_ready(found)?
        {
            return Ok(());
        }
        ensure!(
            since.left_of(TIMEOUT).is_some(),
            "timed out waiting for {} partitions to be ready; the metadata lists {:?}",
            topics.partitions,
            found.map(|it| it.len())
        );
        pause::short();
    }
}

/// Returns true if every leader answers ListOffsets for all the partitions that it leads.
fn all_respond(cluster: &Three, found: &Partitions, partitions_per_topic: i32) -> Result<bool> {
    let mut led: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    for ((topic, partition), placed) in found {
        led.entry(placed.leader).or_default().entry(topic).or_default().push(*partition);
    }
    let answers = cluster.each(&led, |address, topics| {
        let mut connection = Connection::open(address)?;
        for (topic, partitions) in topics {
            let ends = admin::end_offsets(&mut connection, topic, partitions_per_topic)?;
            if !partitions.iter().all(|it| ends.get(*it as usize).is_some_and(Option::is_some)) {
                return Ok(false);
            }
        }
        Ok(true)
    })?;
    Ok(answers.into_values().all(|it| it))
}
