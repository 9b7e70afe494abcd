//! Many small groups whose members randomly join, commit, leave and lose their connections. Checks that no group gets
//! stuck, generations only grow, a partition has one owner per generation, and no committed offset goes back or is
//! lost.

mod history;
mod member;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use kafka_protocol::messages::{DescribeGroupsRequest, FindCoordinatorRequest, GroupId};
use kafka_protocol::protocol::StrBytes;
use seed::Dice;

use super::super::Entry;
use super::super::harness::Harness;
use super::offset_monitor::OffsetMonitor;
use super::until;
use crate::kit::{Layout, Stopwatch};
use crate::raw::{Connection, admin};
use history::GroupHistory;
use member::Member;

const TOPIC: &str = "random";
const PARTITIONS: u8 = 6;
const GROUPS: u64 = 16;
/// Members per group.
const MEMBERS: usize = 3;
const FAILURE_TIME: Duration = Duration::from_secs(8);

pub fn entries() -> Vec<Entry> {
    vec![Entry::shared("groups at random", run)]
}

fn run(harness: &Harness, _: &str) -> Result<String> {
    let layout = Layout::default().with("group.min.session.timeout.ms", "500");
    harness.with_broker("groups at random", layout, |target| {
        let seed = seed::get();
        let mut connection = Connection::open(&target.address)?;
        // Send FindCoordinator to make the broker create `__consumer_offsets`.
        connection.call(3, &FindCoordinatorRequest::default().with_key(StrBytes::from_static_str(TOPIC)))?;
        admin::create(&mut connection, TOPIC, i32::from(PARTITIONS))?;
        let summary = run_groups(&target.address, seed).with_context(|| format!("OTTLA_SEED={seed}"))?;
        target.ensure_running()?;
        Ok(summary)
    })
}

fn run_groups(address: &str, seed: u64) -> Result<String> {
    let names: Vec<String> = (0..GROUPS).map(|n| format!("random-{n}")).collect();
    let histories: Vec<GroupHistory> = names.iter().map(|_| GroupHistory::default()).collect();
    let (no_failures, over) = (AtomicBool::new(false), AtomicBool::new(false));
    let monitors = names.iter().map(|name| OffsetMonitor::start(address, name)).collect::<Result<Vec<_>>>()?;
    let since = Stopwatch::start();
    std::thread::scope(|scope| {
        let mut members = Vec::new();
        for (n, (group, history)) in (0..).zip(names.iter().zip(&histories)) {
            for index in 0..MEMBERS {
                // Make the first member of each group static by giving it an instance id.
                let instance = (index == 0).then(|| format!("{group}-static"));
                let rng = Dice::new(seed.wrapping_mul(1_000).wrapping_add(n * 10 + index as u64));
                let member = Member::new(address, group, instance, rng, history);
                let (no_failures, over) = (&no_failures, &over);
                members.push(scope.spawn(move || {
                    let result = member.run(no_failures, over);
                    // If this member returned an error, tell the other members to stop.
                    over.fetch_or(result.is_err(), Ordering::Relaxed);
                    result
                }));
            }
        }
        let settled = settle(address, &names, &histories, since, &no_failures, &over);
        over.store(true, Ordering::Relaxed);
        for member in members {
            member.join().map_err(|_| anyhow!("a member panicked"))??;
        }
        settled
    })?;
    let empty = |group: &str| Ok(describe(&mut Connection::open(address)?, group)? == ("Empty".to_owned(), 0));
    for group in &names {
        until(&format!("{group} is empty"), || empty(group), || "that it is not empty".to_owned())?;
    }
    for (monitor, history) in monitors.into_iter().zip(&histories) {
        ensure!(
            monitor.last() == history.committed(),
            "the offsets {:?} were acknowledged, but OffsetFetch returned {:?}",
            history.committed(),
            monitor.last()
        );
        monitor.finish()?;
    }
    let (mut generations, mut commits) = (0, 0);
    for history in &histories {
        generations += history.generations();
        commits += history.committed().values().sum::<i64>();
    }
    Ok(format!("{GROUPS} groups went through {generations} generations and made {commits} commits"))
}

/// Lets members simulate failures for `FAILURE_TIME`. Then waits until each group is stable with all its members.
fn settle(
    address: &str,
    names: &[String],
    histories: &[GroupHistory],
    since: Stopwatch,
    no_failures: &AtomicBool,
    over: &AtomicBool,
) -> Result<()> {
    crate::pause::until(since, FAILURE_TIME);
    no_failures.store(true, Ordering::Relaxed);
    let mut connection = Connection::open(address)?;
    for (group, history) in names.iter().zip(histories) {
        let stable = ("Stable".to_owned(), MEMBERS);
        let is_stable = || {
            ensure!(!over.load(Ordering::Relaxed), "a member stopped with an error");
            Ok(describe(&mut connection, group)? == stable && history.active_members() == MEMBERS)
        };
        until(&format!("{group} is stable"), is_stable, || {
            let described = Connection::open(address).and_then(|mut connection| describe(&mut connection, group));
            format!("{described:?}, {} with an assignment", history.active_members())
        })?;
    }
    Ok(())
}

/// Returns a group's state and its number of members.
fn describe(connection: &mut Connection, group: &str) -> Result<(String, usize)> {
    let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(StrBytes::from_string(group.to_owned()))]);
    let response = connection.call(5, &request)?;
    let group = response.groups.first().context("no group in the response")?;
    Ok((group.group_state.to_string(), group.members.len()))
}
