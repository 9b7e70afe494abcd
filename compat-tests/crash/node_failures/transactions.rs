//! Runs transactions while nodes fail. Producers commit, abort, crash and get fenced, and consumers read at both
//! isolation levels. Afterwards the [`History`] (everything that the clients wrote and read) is verified.

mod client;
mod consumer;
mod late_markers;
mod producer;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use history::{History, Outcome, View};
use kafka_protocol::messages::ListOffsetsRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use seed::Dice;

use super::metadata_client::MetadataClient;
use super::test_run::TestRun;
use super::{UnderLoad, state};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, admin};
use crate::wait::{self, ready_if};
pub use late_markers::run as run_late_markers;
use producer::Producer;

const TOPIC: &str = "transactional";
const PARTITIONS: i32 = 4;
/// Topic that the producers pretend to consume: they commit offsets for it in their transactions, but never read it.
const INPUT: &str = super::TOPIC;
const PRODUCERS: usize = 6;
/// Time limit for a request, and for all open transactions to end.
const LIMIT: Duration = Duration::from_secs(60);
/// Topics whose replicas are compared on all nodes at the end.
const TOPICS: &[(&str, i32)] = &[(TOPIC, PARTITIONS), ("__transaction_state", 50)];

/// Runs transactions while `inject` injects failures, and verifies their history. Returns a summary.
///
/// # Errors
/// `inject` fails, or a transaction is lost, partly visible, duplicated, visible after its abort, or does not end.
pub fn run(cluster: &mut UnderLoad<'_>, inject: impl FnOnce(&mut UnderLoad<'_>) -> Result<()>) -> Result<String> {
    let run = TestRun::new(cluster.run.addresses.clone());
    state::create(&mut cluster.connect_except(0)?, TOPIC, PARTITIONS)?;
    MetadataClient::new(&run, 0).wait_served(TOPIC, PARTITIONS)?;
    cluster.topics.extend(TOPICS);
    let commits = AtomicU64::new(0);
    let mut producers: Vec<Producer<'_>> =
        (0..PRODUCERS).map(|n| Producer::new(&run, &commits, n, Dice::new(cluster.rng.next_u64()))).collect();
    let mut history = History::default();
    std::thread::scope(|scope| {
        let run = &run;
        let consumers: Vec<_> =
            views("a running consumer").map(|view| scope.spawn(|| consumer::run(run, view))).collect();
        let running: Vec<_> = producers
            .iter_mut()
            .map(|producer| {
                scope.spawn(|| {
                    if let Err(error) = producer.run(run) {
                        run.fault(format!("{error:#}"));
                    }
                })
            })
            .collect();
        let injected = wait_for_commits(run, &commits)
            .and_then(|()| inject(cluster))
            .and_then(|()| wait_for_commits(run, &commits).context("after the last round"));
        run.no_more_records();
        for thread in running {
            if thread.join().is_err() {
                run.fault("a producer panicked".to_owned());
            }
        }
        let ended = injected.and_then(|()| run.no_fault()).and_then(|()| wait_for_ends(run, &mut history));
        run.end();
        for thread in consumers {
            history.views.push(thread.join().unwrap_or_else(|_| View::new("a consumer that panicked", -1, true)));
        }
        ended
    })?;
    // Read every partition again with new consumers. `run` has ended, so they stop at the end of the log.
    history.views.extend(views("a new consumer").map(|view| consumer::run(&run, view)));
    run.no_fault()?;
    for mut producer in producers {
        history.committed_offsets.extend(producer.committed_offset()?);
        history.transactions.append(&mut producer.transactions);
    }
    let faults = history.faults();
    ensure!(
        faults.is_empty(),
        "found {} faults in the history:\n{}",
        faults.len(),
        faults.get(..20).unwrap_or(&faults).join("\n")
    );
    let count = |outcome| history.transactions.iter().filter(|it| it.outcome == outcome).count();
    Ok(format!(
        "{} transactions committed, {} aborted, {} with an unknown outcome; none lost, torn or duplicated",
        count(Outcome::Committed),
        count(Outcome::Aborted),
        count(Outcome::Unknown)
    ))
}

/// Waits until `PRODUCERS` more transactions have been committed, by any of the producers.
fn wait_for_commits(run: &TestRun, commits: &AtomicU64) -> Result<()> {
    let goal = commits.load(Ordering::Acquire) + PRODUCERS as u64;
    wait::until(LIMIT, || {
        run.no_fault()?;
        ready_if!(commits.load(Ordering::Acquire) >= goal, "too few transactions were committed")
    })
}

fn views(consumer: &'static str) -> impl Iterator<Item = View> {
    (0..PARTITIONS).flat_map(move |partition| [true, false].map(|committed| View::new(consumer, partition, committed)))
}

/// Waits until the last stable offset of each partition reaches its high watermark, or the time is up. Records both
/// offsets in `history`.
fn wait_for_ends(run: &TestRun, history: &mut History) -> Result<()> {
    let (since, mut metadata_client) = (Stopwatch::start(), MetadataClient::new(run, 0));
    for partition in 0..PARTITIONS {
        loop {
            let ends = metadata_client.leader(TOPIC, partition).and_then(|leader| {
                let mut connection = Connection::open_with_timeout(&leader, Duration::from_secs(3))?;
                Ok((end(&mut connection, partition, true)?, end(&mut connection, partition, false)?))
            });
            let has_time = since.left_of(LIMIT).is_some();
            match ends {
                Ok(ends) if ends.0 == ends.1 || !has_time => {
                    history.ends.insert(partition, ends);
                    break;
                }
                ends => ensure!(has_time, "cannot get the end offsets of {TOPIC}-{partition}: {ends:?}"),
            }
            pause::short();
        }
    }
    Ok(())
}

/// Returns a partition's last stable offset if `is_stable`, otherwise its high watermark.
fn end(connection: &mut Connection, partition: i32, is_stable: bool) -> Result<i64> {
    let part = ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(-1);
    let topic = ListOffsetsTopic::default().with_name(admin::name(TOPIC)).with_partitions(vec![part]);
    let request = ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_isolation_level(i8::from(is_stable))
        .with_topics(vec![topic]);
    let response = connection.call(6, &request)?;
    let part = response.topics.iter().flat_map(|topic| &topic.partitions).next().context("no partition")?;
    ensure!(part.error_code == 0, "ListOffsets returned error {}", part.error_code);
    Ok(part.offset)
}
