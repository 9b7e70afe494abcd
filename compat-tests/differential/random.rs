//! Sends random request sequences, which are generated from a seed. If Ottla and Apache Kafka respond differently, the
//! sequence is shrunk to a shorter one that still shows a difference.
//!
//! The two brokers compress the same records to slightly different sizes, so no response may depend on the exact size
//! of a batch that a broker has compressed.
//!
//! `OTTLA_SEED` repeats a run, and `OTTLA_SEQUENCES` sets the number of sequences.

use anyhow::{Result, anyhow, bail};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{BrokerId, DeleteRecordsRequest, OffsetForLeaderEpochRequest};
use seed::Dice;

use super::batches::draft;
use super::client::{Client, Step};
use super::compare::difference;
use super::requests::{fetch, fetch_partition, list_offsets, name, produce, set, topic_with};
use crate::kit::Broker;
use crate::raw::batch::split_batches;

const SEQUENCES: u64 = 12;
const LENGTH: usize = 40;
/// Maximum number of attempts to shorten a sequence.
const MAX_TRIES: usize = 400;

#[derive(Clone, Debug)]
enum Action {
    /// Timestamps, codec, producer id, producer epoch, base sequence.
    Produce(Vec<i64>, i16, i64, i16, i32),
    DeleteRecords(i64),
    ListOffsets(i64),
    /// Fetch offset, `partition_max_bytes`, and current leader epoch (-1 for none).
    Fetch(i64, FetchLimit, i32),
    /// The next request of a fetch session, optionally with a new fetch offset.
    FetchInSession(Option<i64>),
    /// Current leader epoch, requested leader epoch.
    OffsetForLeaderEpoch(i32, i32),
    /// A topic configuration and its value.
    Config(&'static str, Option<&'static str>),
    DescribeProducers,
}

/// The `partition_max_bytes` of a Fetch request, relative to the sizes of the batches that a broker has stored.
#[derive(Clone, Copy, Debug)]
struct FetchLimit {
    /// The number of batches whose sizes are added up, starting at the fetch offset.
    batches: usize,
    /// The number of bytes to add to that sum; may be negative.
    extra_bytes: i32,
}

impl FetchLimit {
    /// Returns the limit in bytes for the broker of `client`. Fetches from `offset` to learn the sizes of its batches.
    fn bytes(self, client: &mut Client, topic: &str, offset: i64) -> Result<i32> {
        let response = client.call(11, &fetch(topic, vec![fetch_partition(0, offset)]))?;
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let batches = partitions.filter_map(|partition| partition.records.as_deref()).flat_map(split_batches);
        let size: usize = batches.take(self.batches).map(|batch| batch.bytes.len()).sum();
        Ok((i32::try_from(size)? + self.extra_bytes).max(0))
    }
}

/// Topic configurations that a sequence may set or delete. Their effects do not depend on time.
const CONFIGS: &[(&str, Option<&str>)] = &[
    // An uncompressed batch with one record fits (72 bytes). No compressed batch does, on either broker.
    ("max.message.bytes", Some("75")),
    ("max.message.bytes", None),
    ("compression.type", Some("gzip")),
    ("compression.type", Some("zstd")),
    ("compression.type", Some("uncompressed")),
    ("compression.type", None),
    ("segment.bytes", Some("1048576")),
];

/// Runs all sequences on a pair of brokers.
///
/// # Errors
/// The responses to a sequence differ; the error lists the shortened sequence.
pub fn run(expected: &Broker, actual: &Broker) -> Result<String> {
    let seed = seed::get();
    let sequences = std::env::var("OTTLA_SEQUENCES").map_or(Ok(SEQUENCES), |text| text.parse())?;
    let mut rng = Dice::new(seed);
    let mut sides = (Client::connect(expected)?, Client::connect(actual)?);
    let mut topics = 0;
    for sequence in 0..sequences {
        let compacted = rng.below(4) == 0;
        let mut actions: Vec<Action> = (0..LENGTH).map(|_| action(&mut rng)).collect();
        let mut differ = |actions: &[Action]| -> Result<Option<String>> {
            topics += 1;
            run_both(&mut sides, &format!("r-{topics}"), compacted, actions)
        };
        let Some(mut diff) = differ(&actions)? else { continue };
        // Shrink the sequence for as long as the responses still differ.
        let mut tries = 0;
        while let Some((candidate, candidate_diff)) = shrink(&actions, &mut tries, &mut differ)? {
            (actions, diff) = (candidate, candidate_diff);
        }
        let actions: Vec<String> = actions.iter().map(|action| format!("    {action:?}")).collect();
        bail!(
            "OTTLA_SEED={seed}, sequence {sequence}, compacted {compacted}, shortest after {tries} tries:\n{}\n{diff}",
            actions.join("\n")
        );
    }
    Ok(format!("compared {sequences} sequences of {LENGTH} requests with seed {seed}"))
}

/// Returns a shorter or simpler sequence whose responses still differ.
fn shrink(
    actions: &[Action],
    tries: &mut usize,
    differ: &mut impl FnMut(&[Action]) -> Result<Option<String>>,
) -> Result<Option<(Vec<Action>, String)>> {
    let len = actions.len();
    // Remove halves, then quarters, down to single actions. Start at the end, since the actions after the first
    // difference are not needed.
    let cuts = std::iter::successors(Some(len / 2), |size| Some(size / 2)).take_while(|size| *size > 0);
    let cuts = cuts.flat_map(|size| (0..=len - size).rev().step_by(size).map(move |at| (at, size)));
    let shorter = cuts.map(|(at, size)| [&actions[..at], &actions[at + size..]].concat());
    let simpler = SIMPLIFICATIONS.iter().flat_map(|change| {
        // First try simplifying all actions at once. Some differences appear only when two actions are identical.
        // Simplifying just one of the two would hide such a difference.
        let all = actions.iter().map(|action| change(action).unwrap_or_else(|| action.clone())).collect();
        let one = |at: usize| {
            let mut changed = actions.to_vec();
            changed[at] = change(&actions[at])?;
            Some(changed)
        };
        let ones: Vec<Vec<Action>> = (0..len).rev().filter_map(one).collect();
        if ones.is_empty() { Vec::new() } else { [vec![all], ones].concat() }
    });
    for candidate in shorter.chain(simpler) {
        *tries += 1;
        if *tries > MAX_TRIES {
            return Ok(None);
        }
        if let Some(candidate_diff) = differ(&candidate)? {
            return Ok(Some((candidate, candidate_diff)));
        }
    }
    Ok(None)
}

/// Simplifications of an action. Each returns `None` if it does not apply.
const SIMPLIFICATIONS: &[fn(&Action) -> Option<Action>] = &[
    // Remove the producer id.
    |action| match action {
        Action::Produce(times, codec, 0.., _, _) => Some(Action::Produce(times.clone(), *codec, -1, -1, -1)),
        _ => None,
    },
    // Turn off compression.
    |action| match action {
        Action::Produce(times, 1.., id, epoch, sequence) => {
            Some(Action::Produce(times.clone(), 0, *id, *epoch, *sequence))
        }
        _ => None,
    },
    // Drop the first record, unless it is the only one.
    |action| match action {
        Action::Produce(times, codec, id, epoch, sequence) => {
            let (_, rest) = times.split_first().filter(|(_, rest)| !rest.is_empty())?;
            Some(Action::Produce(rest.to_vec(), *codec, *id, *epoch, *sequence))
        }
        _ => None,
    },
];

fn action(rng: &mut Dice) -> Action {
    let small = |rng: &mut Dice, n: u64| i32::try_from(rng.below(n)).unwrap_or_default();
    match rng.below(16) {
        0..=5 => {
            let times = (0..=rng.below(4)).map(|_| i64::from(small(rng, 30)) * 10).collect();
            let codec = i16::try_from(rng.below(5)).unwrap_or_default();
            match rng.below(3) {
                0 => Action::Produce(times, codec, -1, -1, -1),
                _ => {
                    let epoch = i16::try_from(rng.below(8) / 6).unwrap_or_default();
                    Action::Produce(times, codec, i64::from(small(rng, 2)), epoch, small(rng, 9))
                }
            }
        }
        6 => Action::DeleteRecords(i64::from(small(rng, 25)) - 2),
        // Sometimes use a special timestamp: latest offset (-1), earliest offset (-2), and largest timestamp (-3).
        7 | 8 if rng.below(4) == 0 => Action::ListOffsets(-1 - i64::from(small(rng, 3))),
        7 | 8 => Action::ListOffsets(i64::from(small(rng, 32)) * 10),
        9 | 10 => {
            // Most limits are at the end of a batch, or one byte away from it.
            let extra_bytes = if rng.below(4) == 0 { small(rng, 60) } else { small(rng, 3) - 1 };
            let limit = FetchLimit { batches: rng.index(5), extra_bytes };
            // Prefer low offsets and accepted epochs: the limit matters only if the fetch finds several batches.
            let offset = if rng.below(3) == 0 { small(rng, 40) } else { small(rng, 6) };
            let epoch = if rng.below(8) == 0 { 1 } else { small(rng, 2) - 1 };
            Action::Fetch(i64::from(offset), limit, epoch)
        }
        11 | 12 => Action::FetchInSession((rng.below(2) == 0).then(|| i64::from(small(rng, 40)))),
        13 => Action::OffsetForLeaderEpoch(small(rng, 4) - 2, small(rng, 4) - 2),
        14 => {
            let (key, value) = CONFIGS.get(rng.index(CONFIGS.len())).copied().unwrap_or_default();
            Action::Config(key, value)
        }
        _ => Action::DescribeProducers,
    }
}

fn run_both(sides: &mut (Client, Client), topic: &str, compacted: bool, actions: &[Action]) -> Result<Option<String>> {
    let (expected, actual) = std::thread::scope(|scope| {
        let expected = scope.spawn(|| run_actions(&mut sides.0, topic, compacted, actions));
        let actual = run_actions(&mut sides.1, topic, compacted, actions);
        (expected.join(), actual)
    });
    let (expected, actual) = (expected.map_err(|_| anyhow!("a sequence panicked"))??, actual?);
    for (expected, actual) in expected.iter().zip(&actual) {
        let mut lines = difference(&expected.lines, &actual.lines);
        // Ignore a known difference (see `differences.rs`): Ottla's Fetch responses never end with an incomplete batch.
        lines.retain(|line| !line.ends_with("bytes of an incomplete one"));
        if !lines.is_empty() {
            return Ok(Some(format!("`{}`\n    {}", actual.label, lines.join("\n    "))));
        }
    }
    Ok(None)
}

fn run_actions(client: &mut Client, topic: &str, compacted: bool, actions: &[Action]) -> Result<Vec<Step>> {
    let policy = if compacted { "compact" } else { "delete" };
    client.create(&[topic_with(topic, 1, &[("cleanup.policy", policy)])])?;
    let mut session = (0, 0);
    for action in actions {
        let label = format!("{action:?}");
        match action {
            Action::Produce(times, codec, id, epoch, sequence) => {
                let batch = draft(times).compressed(*codec).producer(*id, *epoch, *sequence).bytes()?;
                client.send(&label, 9, &produce(topic, 0, batch)).map(drop)?;
            }
            Action::DeleteRecords(offset) => {
                let part = DeleteRecordsPartition::default().with_partition_index(0).with_offset(*offset);
                let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![part]);
                client
                    .send(&label, 2, &DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(5000))
                    .map(drop)?;
            }
            Action::ListOffsets(time) => client.send(&label, 7, &list_offsets(topic, &[(0, *time)])).map(drop)?,
            Action::Fetch(offset, limit, epoch) => {
                let max_bytes = limit.bytes(client, topic, *offset)?;
                let part =
                    fetch_partition(0, *offset).with_partition_max_bytes(max_bytes).with_current_leader_epoch(*epoch);
                client.fetch(&label, 11, &fetch(topic, vec![part])).map(drop)?;
            }
            Action::FetchInSession(offset) => {
                let mut request = fetch(topic, offset.iter().map(|offset| fetch_partition(0, *offset)).collect());
                if offset.is_none() {
                    request.topics.clear();
                }
                let request = request.with_session_id(session.0).with_session_epoch(session.1);
                let response = client.fetch(&label, 12, &request)?;
                session = match response {
                    Some(response) if response.session_id != 0 => (response.session_id, session.1 + 1),
                    _ => (0, 0),
                };
            }
            Action::OffsetForLeaderEpoch(current, epoch) => {
                let requested =
                    OffsetForLeaderPartition::default().with_current_leader_epoch(*current).with_leader_epoch(*epoch);
                let topic = OffsetForLeaderTopic::default().with_topic(name(topic)).with_partitions(vec![requested]);
                let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
                client.send(&label, 4, &request.with_replica_id(BrokerId(-1))).map(drop)?;
            }
            Action::Config(key, value) => {
                let operation = i8::from(value.is_none());
                client.send(&label, 1, &set(2, topic, &[(key, operation, *value)])).map(drop)?;
                client.settle()?;
            }
            Action::DescribeProducers => super::descriptions::producers(client, topic, &[0])?,
        }
    }
    Ok(client.take_steps())
}
