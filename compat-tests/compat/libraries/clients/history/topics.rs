//! The history of each topic of the old cluster.
//!
//! The hot keys are written again and again, so compaction empties most of their batches. Ottla keeps the header of
//! such a batch if it begins a leader epoch, or is one of the last five of an idempotent producer. Each history asserts
//! the patterns that it must have left in the segment files; `shape.rs` explains the letters.

use anyhow::{Context, Result};

use super::topic::Topic;
use crate::kit::{Cluster, Kind, Layout, topology};

const HOT: &[&str] = &["hot-1", "hot-2", "hot-3"];
const ALL_BROKERS: &[i32] = &[1, 2, 3];
const COMPACT: (&str, &str) = ("cleanup.policy", "compact");

/// The name of a topic, and the function that creates it and writes its history.
#[derive(Clone, Copy)]
pub struct Recipe {
    pub name: &'static str,
    pub write: fn(&Cluster, &str) -> Result<Topic>,
    /// True if `--against kafka` writes and reads the topic too.
    pub runs_on_kafka: bool,
    pub needs_tier: bool,
}

const fn recipe(name: &'static str, write: fn(&Cluster, &str) -> Result<Topic>) -> Recipe {
    Recipe { name, write, runs_on_kafka: true, needs_tier: false }
}

/// Kafka too keeps the last header of each producer. It serves these headers, and kafka-go panics at them.
pub const PRODUCERS: Recipe = Recipe { runs_on_kafka: false, ..recipe("producers", producers) };
const LEADERS: Recipe = recipe("leaders", leaders);
pub const TRIMMED: Recipe = recipe("trimmed", trimmed);
pub const MOVED: Recipe = recipe("moved", moved);
pub const HOLES: Recipe = Recipe { runs_on_kafka: false, ..recipe("holes", holes) };

/// The topics that the gate reads.
pub const COMPACTED: &[Recipe] = &[LEADERS, recipe("thinned", thinned), recipe("idempotent", idempotent), PRODUCERS];

pub const OTHERS: &[Recipe] = &[
    recipe("tombstones", tombstones),
    recipe("transactions", transactions),
    recipe("compacted-transactions", compacted_transactions),
    TRIMMED,
    MOVED,
    HOLES,
    Recipe { runs_on_kafka: false, ..recipe("mirrored", mirrored) },
    Recipe { runs_on_kafka: false, needs_tier: true, ..recipe("tiered", tiered) },
    Recipe { runs_on_kafka: false, needs_tier: true, ..recipe("compacted-then-tiered", compacted_then_tiered) },
];

/// Has each of several new leaders take one batch of the hot keys.
fn update_under_new_leaders(topic: &mut Topic, leaders: usize) -> Result<()> {
    for _ in 0..leaders {
        topic.change_leader()?;
        topic.write(HOT)?;
    }
    Ok(())
}

/// Supersedes all earlier updates of the hot keys, and compacts.
fn compact(topic: &mut Topic) -> Result<()> {
    topic.write(HOT)?;
    topic.compact()
}

/// Leaves the headers of leader epochs at the start of a segment, in its middle, at its end, and alone in it.
fn write_under_many_leaders(topic: &mut Topic) -> Result<()> {
    topic.write(&["gone", "cold-1"])?;
    topic.mark(topic.end());
    update_under_new_leaders(topic, 3)?;
    topic.next_segment()?;
    update_under_new_leaders(topic, 1)?;
    topic.next_segment()?;
    update_under_new_leaders(topic, 2)?;
    topic.write(&["cold-2", "hot-1", "hot-2"])?;
    update_under_new_leaders(topic, 1)?;
    topic.write(&["hot-3", "cold-3"])?;
    topic.mark(topic.end());
    update_under_new_leaders(topic, 1)?;
    topic.next_segment()?;
    topic.delete("gone")?;
    compact(topic)?;
    topic.must_have(&["[rhhh][h][hhthrh]"])
}

fn leaders(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, ALL_BROKERS, &[COMPACT])?;
    write_under_many_leaders(&mut topic)?;
    Ok(topic)
}

/// A batch that has lost its last records is the last one with records in its segment. A consumer that has read that
/// batch's records is sent the same batch again.
fn thinned(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, ALL_BROKERS, &[COMPACT])?;
    topic.write(&["cold-1", "hot-1", "hot-2"])?;
    topic.mark(topic.end() - 2);
    topic.next_segment()?;
    topic.write(&["cold-2", "hot-1", "hot-2"])?;
    update_under_new_leaders(&mut topic, 2)?;
    topic.next_segment()?;
    compact(&mut topic)?;
    topic.must_have(&["[t][thh]"])?;
    Ok(topic)
}

/// One idempotent producer updates the hot keys. The leader never changes.
fn idempotent(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, ALL_BROKERS, &[COMPACT])?;
    let mut producer = topic.new_producer()?;
    topic.write_as(&mut producer, &["hot-1", "cold-1"])?;
    for _ in 0..8 {
        topic.write_as(&mut producer, HOT)?;
    }
    topic.next_segment()?;
    topic.mark(topic.end());
    for _ in 0..3 {
        topic.write_as(&mut producer, HOT)?;
    }
    topic.compact()?;
    topic.must_have(&["[rpp][ppr"])?;
    Ok(topic)
}

/// Idempotent producers come and go, and others supersede all that they wrote.
fn producers(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, ALL_BROKERS, &[COMPACT])?;
    for (cold, producers) in [("cold-1", 3), ("cold-2", 1)] {
        topic.write(&[cold])?;
        for _ in 0..producers {
            let mut producer = topic.new_producer()?;
            topic.write_as(&mut producer, HOT)?;
        }
        topic.next_segment()?;
    }
    compact(&mut topic)?;
    topic.must_have(&["[rppp][rp]"])?;
    Ok(topic)
}

/// Tombstones begin leader epochs, and then expire.
fn tombstones(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, ALL_BROKERS, &[COMPACT, ("delete.retention.ms", "0")])?;
    topic.write(&["gone-1", "gone-2", "cold-1"])?;
    topic.mark(topic.end());
    for key in ["gone-1", "gone-2"] {
        topic.change_leader()?;
        topic.delete(key)?;
    }
    topic.write(&["cold-2"])?;
    topic.expire_tombstones()?;
    topic.must_have(&["rhhr"])?;
    Ok(topic)
}

/// Commits and aborts transactions under three leaders. The second segment ends with an aborted transaction.
fn write_transactions(topic: &mut Topic) -> Result<()> {
    topic.transact(&["hot-1", "cold-1"], true)?;
    topic.mark(topic.end() + 1);
    topic.transact(&["cold-1", "aborted-1"], false)?;
    topic.change_leader()?;
    topic.transact(HOT, true)?;
    topic.next_segment()?;
    topic.transact(&["cold-2"], true)?;
    topic.change_leader()?;
    topic.transact(&["cold-2", "aborted-2"], false)?;
    topic.next_segment()?;
    topic.transact(HOT, true)
}

fn transactions(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, ALL_BROKERS, &[])?;
    write_transactions(&mut topic)?;
    topic.write(&["last"])?;
    topic.must_have(&["[rrmrmrm][rrmrm]"])?;
    Ok(topic)
}

fn compacted_transactions(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, ALL_BROKERS, &[COMPACT])?;
    write_transactions(&mut topic)?;
    topic.compact()?;
    topic.must_have(&["[rmpmpm][rmpm]"])?;
    Ok(topic)
}

/// The log starts in the middle of a batch, before two headers.
fn trimmed(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, ALL_BROKERS, &[("cleanup.policy", "compact,delete")])?;
    topic.write(&["cold-1"])?;
    topic.next_segment()?;
    topic.write(&["cold-2", "cold-3", "cold-4"])?;
    let start = topic.end() - 1;
    update_under_new_leaders(&mut topic, 2)?;
    compact(&mut topic)?;
    topic.must_have(&["[rhhr"])?;
    topic.trim(start)?;
    Ok(topic)
}

/// The leader has copied a compacted log, so the headers are in its active segment.
fn moved(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, &[1, 2], &[COMPACT])?;
    write_under_many_leaders(&mut topic)?;
    topic.move_to_new_replica(3)?;
    topic.must_have(&["[rhhhhhhthrhrrrr]"])?;
    Ok(topic)
}

/// The only replica loses a batch in the middle of a segment, and the last batch of another segment.
fn holes(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, &[1], &[])?;
    let in_the_middle = topic.end();
    topic.write(HOT)?;
    topic.write(HOT)?;
    topic.next_segment()?;
    let at_the_end = topic.end();
    topic.write(HOT)?;
    topic.next_segment()?;
    topic.write(HOT)?;
    topic.lose_batch(in_the_middle)?;
    topic.lose_batch(at_the_end)?;
    topic.mark(in_the_middle + 1);
    topic.must_have(&["[r][h][r][r][h][rr]"])?;
    Ok(topic)
}

/// A compacted topic comes from another cluster, and headers follow the stop record of its mirror.
fn mirrored(cluster: &Cluster, name: &str) -> Result<Topic> {
    let dir = cluster.server(1)?.node.properties().parent().context("no folder")?.with_file_name("source");
    let layout = Layout { cluster_id: "c291cmNlLW9mLW1pcnJvcg".to_owned(), ..Layout::default() };
    let mut source = topology::alone(Kind::Ottla, &dir, layout)?;
    source.start_nodes(&[1])?;
    let mut topic = Topic::create(&source, name, &[1], &[COMPACT])?;
    topic.write(HOT)?;
    topic.write(&["cold-1"])?;
    topic.mark(topic.end());
    topic.mirror_to(cluster)?;
    update_under_new_leaders(&mut topic, 2)?;
    topic.next_segment()?;
    compact(&mut topic)?;
    topic.must_have(&["rshh"])?;
    Ok(topic)
}

fn tiered(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = Topic::create(cluster, name, ALL_BROKERS, &[])?;
    for _ in 0..2 {
        update_under_new_leaders(&mut topic, 2)?;
        topic.next_segment()?;
    }
    topic.must_have(&["[rrr][rrr][r]"])?;
    topic.move_to_tier()?;
    Ok(topic)
}

/// A tiered topic cannot be compacted, but it may have been compacted before.
fn compacted_then_tiered(cluster: &Cluster, name: &str) -> Result<Topic> {
    let mut topic = leaders(cluster, name)?;
    topic.move_to_tier()?;
    Ok(topic)
}
