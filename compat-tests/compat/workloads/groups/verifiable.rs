//! Runs a group of VerifiableConsumers while a VerifiableProducer writes. Members join, are killed, are replaced and
//! leave. Every record must be read, committed offsets must never decrease, and no partition may stay unassigned.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::super::Entry;
use super::super::harness::Harness;
use super::member::{Member, OwnedPartitions, ReadOffsets};
use super::offset_monitor::OffsetMonitor;
use super::{SESSION, TIMEOUT, layout, until, write_one_more};
use crate::kit::process::Process;
use crate::kit::{Stopwatch, jars};
use crate::raw::{Connection, admin};

const PARTITIONS: i32 = 6;

/// Each check's name, and the arguments that select its group protocol and assignor. The last check mixes protocols.
const KINDS: &[(&str, &[&str])] = &[
    ("classic range", &["classic", "--assignment-strategy", "org.apache.kafka.clients.consumer.RangeAssignor"]),
    (
        "classic cooperative",
        &["classic", "--assignment-strategy", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"],
    ),
    ("consumer uniform", &["consumer", "--group-remote-assignor", "uniform"]),
    ("consumer range", &["consumer", "--group-remote-assignor", "range"]),
    ("of both protocols", &["both"]),
];

pub fn entries() -> Vec<Entry> {
    KINDS
        .iter()
        .map(|kind| Entry::shared_with(format!("groups VerifiableConsumer {}", kind.0), *kind, run_group))
        .collect()
}

fn run_group(harness: &Harness, name: &str, (kind, args): (&str, &'static [&'static str])) -> Result<String> {
    let folder = harness.folder(name)?;
    harness.with_broker("groups", layout(), |target| {
        let topic = format!("live-{}", kind.replace(' ', "-"));
        let mut connection = Connection::open(&target.address)?;
        admin::create(&mut connection, &topic, PARTITIONS)?;
        let test = GroupTest { address: &target.address, folder: &folder, topic: &topic, args };
        let summary = test.run(&mut connection)?;
        target.ensure_running()?;
        Ok(summary)
    })
}

/// One check: its broker, folder and topic, and the arguments for the group's members.
struct GroupTest<'a> {
    address: &'a str,
    folder: &'a Path,
    topic: &'a str,
    args: &'a [&'a str],
}

impl GroupTest<'_> {
    fn member(&self, name: &'static str, instance: Option<&str>) -> Result<Member> {
        let args: &[&str] = match self.args {
            // In the mixed group, choose the protocols so that the killed member (`b`) is a classic one, and one member
            // of each protocol remains at the end.
            ["both"] if ["b", "static", "static-again"].contains(&name) => &["classic"],
            ["both"] => &["consumer"],
            args => args,
        };
        let is_classic = args.first() == Some(&"classic");
        let mut args = [&["--group-protocol"], args].concat();
        args.extend(instance.iter().flat_map(|instance| ["--group-instance-id", instance]));
        if is_classic {
            // Dynamic members get a short session, so that the killed one expires soon. A static member's session must
            // outlast the JVM startup of its successor.
            args.extend(["--session-timeout", if instance.is_none() { "6000" } else { "30000" }]);
        }
        Member::start(name, self.address, self.folder, self.topic, self.topic, &args)
    }

    fn run(&self, connection: &mut Connection) -> Result<String> {
        let load = Load::start(self)?;
        let monitor = OffsetMonitor::start(self.address, self.topic)?;
        let (a, b) = (self.member("a", None)?, self.member("b", None)?);
        let s = self.member("static", Some("instance"))?;
        wait_for_owners("three members share the partitions", &[&a, &b, &s])?;
        let c = self.member("c", None)?;
        wait_for_owners("a fourth member has its share", &[&a, &b, &s, &c])?;
        b.kill();
        wait_for_owners("the others own the partitions of a killed member", &[&a, &s, &c])?;

        // Replace the static member. Its successor joins before the session times out, so no other member should get a
        // new assignment.
        let before = [&a, &s, &c].map(Member::owned).into_iter().collect::<Result<Vec<OwnedPartitions>>>()?;
        s.stop()?;
        let since_stop = Stopwatch::start();
        let t = self.member("static-again", Some("instance"))?;
        wait_for_owners("the successor of the static member owns its partitions", &[&a, &t, &c])?;
        let after = [&a, &t, &c].map(Member::owned).into_iter().collect::<Result<Vec<OwnedPartitions>>>()?;
        let unaffected =
            |owned: &[OwnedPartitions]| [owned[0].clone(), owned[2].clone(), OwnedPartitions::only(&owned[1].now)];
        // Skip the comparison if the successor was late: on a busy machine, a JVM may not start in time.
        let in_time = since_stop.left_of(SESSION * 3 / 4).is_some();
        ensure!(
            !in_time || unaffected(&before) == unaffected(&after),
            "the return of a static member caused a rebalance: {before:?}, then {after:?}"
        );

        a.stop()?;
        wait_for_owners("the others own the partitions of a member that left", &[&t, &c])?;
        let acknowledged = load.finish()?;
        let ends = self.committed(connection, &monitor)?;
        t.stop()?;
        c.stop()?;
        let polls = monitor.finish()?;
        let mut read = Vec::new();
        for member in [&a, &b, &c, &s, &t] {
            read.extend(member.read()?);
        }
        let twice = check_all_read(read, &ends)?;
        let total: i64 = ends.values().sum();
        ensure!(
            acknowledged.iter().all(|(part, offset)| ends.get(part) > Some(offset)),
            "an acknowledged record is missing"
        );
        ensure!(i64::try_from(acknowledged.len())? <= total, "some of {} acked records are lost", acknowledged.len());
        let late = if in_time { "" } else { "; THE STATIC SUCCESSOR STARTED TOO LATE for its check" };
        Ok(format!("read {total} records ({twice} of them twice), polled the committed offsets {polls} times{late}"))
    }

    /// Waits until the group has committed the end offset of every partition, and returns those offsets.
    fn committed(&self, connection: &mut Connection, monitor: &OffsetMonitor) -> Result<BTreeMap<i32, i64>> {
        let mut ends = BTreeMap::new();
        let mut polls = 0;
        let all_committed = || {
            // A commit may have failed during a rebalance, and VerifiableConsumer commits again only after it reads
            // more records. So produce a few from time to time.
            if polls % 200 == 0 {
                write_one_more(connection, self.topic, PARTITIONS)?;
                let offsets = admin::end_offsets(connection, self.topic, PARTITIONS)?;
                ends = (0..).zip(offsets.into_iter().flatten()).collect();
            }
            polls += 1;
            Ok(monitor.last() == ends)
        };
        until("the end offsets are committed", all_committed, || format!("{:?}", monitor.last()))?;
        Ok(ends)
    }
}

/// Waits until each partition has one owner, and each of these members owns some.
fn wait_for_owners(what: &str, members: &[&Member]) -> Result<()> {
    let all: Vec<i32> = (0..PARTITIONS).collect();
    let all_assigned = || -> Result<bool> {
        let mut owned = Vec::new();
        for member in members {
            let partitions = member.owned()?.now;
            if partitions.is_empty() {
                return Ok(false);
            }
            owned.extend(partitions);
        }
        owned.sort_unstable();
        Ok(owned == all)
    };
    let describe_owners = || {
        let owned = members.iter().map(|it| format!("{} {:?}", it.name, it.owned().map(|owned| owned.now)));
        owned.collect::<Vec<_>>().join(", ")
    };
    until(what, all_assigned, describe_owners)
}

/// Returns the number of records that were read more than once.
///
/// # Errors
/// A record was not read by any member.
pub fn check_all_read(mut read: Vec<ReadOffsets>, ends: &BTreeMap<i32, i64>) -> Result<i64> {
    read.sort_unstable();
    let mut next: BTreeMap<i32, i64> = ends.keys().map(|part| (*part, 0)).collect();
    let mut twice = 0;
    for (part, first, last) in read {
        let next = next.get_mut(&part).context("a member read from an unknown partition")?;
        ensure!(first <= *next, "no member read offsets {next} to {} of partition {part}", first - 1);
        twice += (*next).min(last + 1) - first;
        *next = (*next).max(last + 1);
    }
    ensure!(&next == ends, "the members read up to {next:?}, but the end offsets are {ends:?}");
    Ok(twice)
}

/// A running VerifiableProducer.
struct Load {
    process: Process,
    output: std::path::PathBuf,
}

impl Load {
    fn start(test: &GroupTest<'_>) -> Result<Self> {
        let mut java = jars::ensure()?.java(96, "ERROR");
        java.arg("org.apache.kafka.tools.VerifiableProducer").args([
            "--bootstrap-server",
            test.address,
            "--topic",
            test.topic,
            "--acks",
            "-1",
            "--throughput",
            "500",
        ]);
        let output = test.folder.join("producer.txt");
        Ok(Self { process: Process::start(java, &output)?, output })
    }

    /// Stops the producer, and returns the partition and offset of each acknowledged record.
    fn finish(self) -> Result<BTreeSet<(i32, i64)>> {
        self.process.terminate(TIMEOUT)?;
        let output = std::fs::read_to_string(&self.output)?;
        let mut acknowledged = BTreeSet::new();
        for line in output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            ensure!(line["name"] != "producer_send_error", "a record was rejected: {line}");
            if line["name"] == "producer_send_success" {
                let part = i32::try_from(line["partition"].as_i64().context("an ack has no partition")?)?;
                acknowledged.insert((part, line["offset"].as_i64().context("an ack has no offset")?));
            }
        }
        ensure!(!acknowledged.is_empty(), "nothing was acknowledged:\n{}", self.process.log_tail());
        Ok(acknowledged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_records_are_an_error_and_records_read_twice_are_counted() {
        let ends = BTreeMap::from([(0, 10), (1, 0)]);
        assert_eq!(check_all_read(vec![(0, 4, 9), (0, 0, 5)], &ends).unwrap(), 2);
        assert_eq!(check_all_read(vec![(0, 0, 9), (0, 2, 3)], &ends).unwrap(), 2);
        assert!(check_all_read(vec![(0, 0, 3), (0, 5, 9)], &ends).is_err());
        assert!(check_all_read(vec![(0, 0, 8)], &ends).is_err());
    }
}
