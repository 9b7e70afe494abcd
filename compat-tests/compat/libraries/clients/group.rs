//! The group scenarios: two members share a topic under load, one leaves, and a third one continues from the committed
//! offsets. Assignments and commits are checked on the broker.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Buf;
use kafka_protocol::messages::consumer_protocol_assignment::ConsumerProtocolAssignment;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{ConsumerGroupDescribeRequest, DescribeGroupsRequest, GroupId, OffsetFetchRequest};
use kafka_protocol::protocol::{Decodable, StrBytes};

use super::PARTITIONS;
use super::program::{LIMIT, Program};
use crate::kit::Stopwatch;
use crate::kit::stopwatch::now_ms;
use crate::raw::{Connection, admin, batch, frames};
use crate::wait::{self, ready_if};

/// Interval at which the background producer (the load) writes a record to each partition.
const INTERVAL: Duration = Duration::from_millis(50);

/// Time limit for a member to leave. The limit is below the session timeout (30 s or more), so a member that exits
/// without leaving the group fails the check.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(15);

/// Partition and offset of a record.
type Position = (i32, i64);

/// Parameters of the scenario. The topic name is also used as the group id.
pub struct GroupScenario<'a> {
    pub address: &'a str,
    pub topic: &'a str,
    /// `group` for the classic protocol, or `group-848` for the consumer protocol (KIP-848).
    pub scenario: &'a str,
    pub folder: &'a std::path::Path,
    /// True if the background producer is paused while the first member leaves.
    pub without_load: bool,
}

impl GroupScenario<'_> {
    /// Runs the scenario. `program` returns the command that starts one member.
    ///
    /// # Errors
    /// An assignment is wrong, a record is lost, the third member does not resume at the committed offsets, or a step
    /// times out.
    pub fn run(&self, program: impl Fn() -> Result<Command>) -> Result<String> {
        let member = |name| Program::start(program()?, &[self.address, self.topic, self.scenario], self.folder, name);
        let mut connection = Connection::open(self.address)?;
        let mut load = Load::new(self.address, self.topic);
        load.start()?;

        let mut first = member("first")?;
        self.wait_for_assignment(&mut connection, &[4], LIMIT)?;
        reads_past(&[&first], &[0; PARTITIONS as usize])?;
        let mut second = member("second")?;
        self.wait_for_assignment(&mut connection, &[2, 2], LIMIT)?;
        reads_past(&[&first, &second], &self.ends(&mut connection)?)?;
        if self.without_load {
            load.stop()?;
            let ends = self.ends(&mut connection)?;
            self.wait_for_commit(&mut connection, &ends)?;
        }
        first.resume()?;
        let read_by_first = positions(&first.end().context("the first member did not exit cleanly")?)?;
        self.wait_for_assignment(&mut connection, &[4], LEAVE_TIMEOUT)?;
        load.start()?;
        reads_past(&[&second], &self.ends(&mut connection)?)?;
        load.stop()?;

        let ends = self.ends(&mut connection)?;
        self.wait_for_commit(&mut connection, &ends)?;
        second.resume()?;
        let read_by_second = positions(&second.end().context("the second member did not exit cleanly")?)?;
        self.wait_for_assignment(&mut connection, &[], LEAVE_TIMEOUT)?;
        let read: BTreeSet<Position> = read_by_first.iter().chain(&read_by_second).copied().collect();
        let all: BTreeSet<Position> = (0..).zip(&ends).flat_map(|(p, end)| (0..*end).map(move |it| (p, it))).collect();
        let lost: Vec<&Position> = all.difference(&read).take(5).collect();
        ensure!(lost.is_empty(), "no member read {lost:?} (partition, offset)");

        send(&mut connection, self.topic)?;
        let mut third = member("third")?;
        self.wait_for_commit(&mut connection, &ends.iter().map(|end| end + 1).collect::<Vec<_>>())?;
        third.resume()?;
        let mut read_by_third = positions(&third.end().context("the third member did not exit cleanly")?)?;
        read_by_third.sort_unstable();
        let expected: Vec<Position> = (0..).zip(ends).collect();
        ensure!(read_by_third == expected, "the third member read {read_by_third:?}, not {expected:?}");
        let twice = read_by_first.len() + read_by_second.len() - all.len();
        Ok(format!("read {} records, {twice} of them twice", all.len()))
    }

    /// Waits until the group is stable and its members have the `expected` numbers of partitions, with no partition
    /// assigned twice. If `expected` is empty, waits for an empty group.
    fn wait_for_assignment(&self, connection: &mut Connection, expected: &[usize], limit: Duration) -> Result<()> {
        wait::until(limit, || {
            let (state, assignments) = if self.scenario == "group" {
                self.describe_classic(connection)?
            } else {
                self.describe_consumer(connection)?
            };
            let mut counts: Vec<usize> = assignments.iter().map(BTreeSet::len).collect();
            counts.sort_unstable();
            let distinct: BTreeSet<i32> = assignments.iter().flatten().copied().collect();
            let is_settled = if expected.is_empty() { state == "Empty" } else { state == "Stable" };
            ready_if!(
                is_settled && counts == expected && distinct.len() == expected.iter().sum::<usize>(),
                "the {state} group has assignments {assignments:?}; expected sizes {expected:?}"
            )
        })
    }

    fn describe_classic(&self, connection: &mut Connection) -> Result<(String, Vec<BTreeSet<i32>>)> {
        let group = GroupId(StrBytes::from_string(self.topic.to_owned()));
        let response = connection.call(5, &DescribeGroupsRequest::default().with_groups(vec![group]))?;
        let group = response.groups.into_iter().next().context("no group in the response")?;
        let mut assignments = Vec::new();
        for member in group.members {
            let mut bytes = member.member_assignment;
            // Skip members without an assignment, which is normal during a rebalance.
            let Some(version) = bytes.first_chunk().map(|bytes| i16::from_be_bytes(*bytes)) else { continue };
            bytes.advance(2);
            let assignment = ConsumerProtocolAssignment::decode(&mut bytes, version.clamp(0, 3))?;
            assignments.push(assignment.assigned_partitions.into_iter().flat_map(|it| it.partitions).collect());
        }
        Ok((group.group_state.to_string(), assignments))
    }

    fn describe_consumer(&self, connection: &mut Connection) -> Result<(String, Vec<BTreeSet<i32>>)> {
        let group = GroupId(StrBytes::from_string(self.topic.to_owned()));
        let response = connection.call(0, &ConsumerGroupDescribeRequest::default().with_group_ids(vec![group]))?;
        let group = response.groups.into_iter().next().context("no group in the response")?;
        let partitions = group
            .members
            .into_iter()
            .map(|member| member.assignment.topic_partitions.into_iter().flat_map(|topic| topic.partitions).collect());
        Ok((group.group_state.to_string(), partitions.collect()))
    }

    /// Waits until the group has committed these offsets.
    fn wait_for_commit(&self, connection: &mut Connection, expected: &[i64]) -> Result<()> {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(admin::name(self.topic))
            .with_partition_indexes((0..PARTITIONS).collect());
        let request = OffsetFetchRequest::default()
            .with_group_id(GroupId(StrBytes::from_string(self.topic.to_owned())))
            .with_topics(Some(vec![topic]));
        wait::until(LIMIT, || {
            let response = connection.call(7, &request)?;
            let parts = response.topics.into_iter().flat_map(|topic| topic.partitions);
            let found: BTreeMap<i32, i64> = parts.map(|it| (it.partition_index, it.committed_offset)).collect();
            ready_if!(found.values().eq(expected), "the group has committed {found:?}, not {expected:?}")
        })
    }

    fn ends(&self, connection: &mut Connection) -> Result<Vec<i64>> {
        let ends = admin::end_offsets(connection, self.topic, PARTITIONS)?;
        ends.into_iter().map(|end| end.context("a partition has no end offset")).collect()
    }
}

/// Waits until every partition has been read past its offset in `ends`. Each member must also do its share: with two
/// members, each must read that far in at least half of the partitions.
fn reads_past(members: &[&Program], ends: &[i64]) -> Result<()> {
    let share = ends.len() / members.len();
    wait::until(LIMIT, || {
        let mut seen = BTreeSet::new();
        let mut counts = Vec::new();
        for member in members {
            let lines = member.lines().context("cannot read a member's output")?;
            let positions = positions(&lines)?.into_iter();
            let past = |position: &Position| ends.iter().zip(0..).any(|(end, p)| p == position.0 && position.1 >= *end);
            let beyond: BTreeSet<i32> = positions.filter(past).map(|(partition, _)| partition).collect();
            counts.push(beyond.len());
            seen.extend(beyond);
        }
        ready_if!(
            seen.len() == ends.len() && counts.iter().all(|count| *count >= share),
            "only partitions {seen:?} were read past {ends:?}; partitions per member: {counts:?}"
        )
    })
}

/// Parses a member's output lines: partition, offset and value. Verifies that each value encodes the partition and
/// offset at which it was read.
fn positions(lines: &[String]) -> Result<Vec<Position>> {
    let position = |line: &String| {
        let mut words = line.split(' ');
        let mut number = || words.next()?.parse::<i64>().ok();
        let position = (i32::try_from(number()?).ok()?, number()?);
        (words.next()? == value(position)).then_some(position)
    };
    lines.iter().map(|line| position(line).with_context(|| format!("invalid member output `{line}`"))).collect()
}

fn value((partition, offset): Position) -> String {
    format!("p{partition}-{offset}")
}

/// Produces records to all partitions until it is stopped or dropped.
struct Load {
    address: String,
    topic: String,
    running: Option<(Arc<AtomicBool>, JoinHandle<Result<()>>)>,
}

impl Load {
    fn new(address: &str, topic: &str) -> Self {
        Self { address: address.to_owned(), topic: topic.to_owned(), running: None }
    }

    /// Starts the load, unless it is already running.
    fn start(&mut self) -> Result<()> {
        if self.running.is_some() {
            return Ok(());
        }
        let stopped = Arc::new(AtomicBool::new(false));
        let (mut connection, topic, stop) =
            (Connection::open(&self.address)?, self.topic.clone(), Arc::clone(&stopped));
        let thread = std::thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                let since = Stopwatch::start();
                send(&mut connection, &topic)?;
                crate::pause::until(since, INTERVAL);
            }
            Ok(())
        });
        self.running = Some((stopped, thread));
        Ok(())
    }

    fn stop(&mut self) -> Result<()> {
        let Some((stopped, thread)) = self.running.take() else { return Ok(()) };
        stopped.store(true, Ordering::Relaxed);
        thread.join().unwrap_or_else(|_| bail!("the thread panicked")).context("the background producer failed")
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        if let Some((stopped, _)) = &self.running {
            stopped.store(true, Ordering::Relaxed);
        }
    }
}

/// Produces one record to each partition.
fn send(connection: &mut Connection, topic: &str) -> Result<()> {
    let ends = admin::end_offsets(connection, topic, PARTITIONS)?;
    let mut batches = Vec::new();
    for (partition, end) in (0..PARTITIONS).zip(ends) {
        let text = value((partition, end.context("a partition has no end offset")?));
        batches.push((partition, batch([text.as_bytes()], None, i64::try_from(now_ms())?)?));
    }
    let batches: Vec<(i32, &[u8])> = batches.iter().map(|(partition, bytes)| (*partition, bytes.as_slice())).collect();
    let response = connection.exchange(frames::produce(topic, -1, &batches)?)?;
    for (partition, code, _) in frames::decode_produce(response)?.1 {
        ensure!(code == 0, "Produce returned error {code} for partition {partition}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_does_not_match_its_offset_is_rejected() {
        let lines = |text: &str| text.lines().map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(positions(&lines("3 17 p3-17\n0 0 p0-0")).unwrap(), [(3, 17), (0, 0)]);
        for wrong in ["3 17 p3-16", "3 17", "", "a b p3-17"] {
            assert!(positions(&[wrong.to_owned()]).is_err(), "{wrong}");
        }
    }
}
