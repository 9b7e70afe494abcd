//! The invariants of partitions: one leader in an epoch, and committed records that every replica agrees on and keeps.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use model::NodeId;
use model::batch::Batch;
use parking_lot::Mutex;
use replicas::{Partition, ReplicaManager};

use super::commits::{Commits, Committed, Key};
use super::copies::Copies;
use super::segments::{self, Content, Cursor, Stored};
use crate::journal::Journal;
use crate::node::Node;
use crate::plan::TOPIC;
use crate::rare::Rare;

pub struct Replicas {
    journal: Arc<Journal>,
    commits: Arc<Mutex<Commits>>,
    copies: Copies,
    /// By node.
    seen: BTreeMap<i32, Vec<Seen>>,
}

/// What is known of a replica in one process.
struct Seen {
    key: Key,
    /// The number of the node's start.
    start: u64,
    state: State,
    /// The batches below this offset have been compared with the committed ones.
    compared: i64,
    cursor: Cursor,
    dir: PathBuf,
    /// The end of the log when it was last opened, truncated or moved.
    loaded_end: i64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub epoch: i32,
    /// 0 on a follower.
    pub isr_size: usize,
    pub start: i64,
    pub local_start: i64,
    pub stable: i64,
    pub high_watermark: i64,
    pub end: i64,
}

impl State {
    pub fn of(partition: &Partition) -> Self {
        let log = partition.log();
        Self {
            epoch: partition.leader_epoch().0,
            isr_size: if partition.is_suspended() { 0 } else { partition.isr_size() },
            start: log.start_offset().0,
            local_start: log.local_start_offset().0,
            stable: log.last_stable_offset().0,
            high_watermark: log.high_watermark().0,
            end: log.end_offset().0,
        }
    }
}

fn replicas_of(node: &Node) -> Option<Arc<ReplicaManager>> {
    node.probe()?.replicas.upgrade()
}

impl Replicas {
    pub fn new(journal: Arc<Journal>, commits: Arc<Mutex<Commits>>) -> Self {
        Self { journal, commits, copies: Copies::default(), seen: BTreeMap::new() }
    }

    /// Makes the next check of each replica begin at the start of its log.
    pub fn forget(&mut self) {
        self.seen.clear();
    }

    /// Returns the state of a replica, if its node runs.
    pub fn state(node: &Node, (topic, index): Key) -> Option<State> {
        replicas_of(node)?.partitions.get(topic, index.into()).map(|partition| State::of(&partition))
    }

    pub fn check(&mut self, node: &Node, nodes: &[Node]) {
        let Some(replicas) = replicas_of(node) else { return };
        let (journal, seen) = (&*self.journal, self.seen.entry(node.id).or_default());
        for (place, partition) in replicas.partitions.all().iter().enumerate() {
            let (key, state) = ((partition.topic_id, partition.id.partition.0), State::of(partition));
            // `seen` is kept in the order of the partitions, so that the usual step needs no search.
            if seen.get(place).is_none_or(|it| it.key != key) {
                let new = Seen { key, start: 0, state, compared: 0, cursor: None, dir: PathBuf::new(), loaded_end: 0 };
                let known = seen.iter().position(|it| it.key == key).map_or(new, |at| seen.remove(at));
                seen.insert(place, known);
            }
            let seen = &mut seen[place];
            // A log can commit records in the step in which it fails.
            let has_committed = seen.start == node.starts && state.high_watermark > seen.state.high_watermark;
            if (seen.start == node.starts && seen.state == state) || (partition.log().is_offline() && !has_committed) {
                continue;
            }
            let dir = partition.log().dir();
            if seen.start != node.starts || seen.dir != dir || state.end < seen.state.end {
                (seen.dir, seen.loaded_end) = (dir, state.end);
            }
            if seen.start != node.starts {
                if state.end < seen.compared {
                    journal.count(Rare::ShorterAfterCrash);
                }
                (seen.start, seen.compared) = (node.starts, 0);
            }
            let role = if state.isr_size > 0 { "leads" } else { "follows" };
            journal.tell(node.machine.name(), format_args!("{role} {}: {state:?}", partition.id));
            let mut commits = self.commits.lock();
            let committed = commits.of(key, &partition.id);
            seen.state = state;
            committed.start = state.start.max(committed.start);
            seen.compare(node, partition, committed, &mut self.copies, journal);
            // The topic's retention never ends, so all that is not on the disk must be in the store.
            if partition.id.topic.as_str() == TOPIC
                && let Some(offset) = self.copies.first_missing(key, 0..state.local_start)
            {
                let witness = format!("offset {offset} of {} on node {}: {state:?}", partition.id, node.id);
                journal.violate("a record leaves the disk before its copy is recorded", witness);
            }
            seen.check_stable(node, partition, committed, journal);
            if state.isr_size > 0 {
                let before = committed.leader();
                committed.led_by(node.id, state.epoch, state.high_watermark, state.end, journal);
                let mut others = nodes.iter().filter(|other| other.id != node.id);
                if before != committed.leader()
                    && others.any(|it| Self::state(it, key).is_some_and(|it| it.isr_size > 0))
                {
                    journal.count(Rare::TwoLeaders);
                }
                check_isr(&replicas, partition, committed.end_in(state.epoch), nodes, journal);
            }
        }
    }
}

impl Seen {
    /// Compares the batches that the high watermark has passed with those that are committed.
    fn compare(
        &mut self,
        node: &Node,
        partition: &Partition,
        committed: &mut Committed,
        copies: &mut Copies,
        journal: &Journal,
    ) {
        let (name, state) = (&partition.id, self.state);
        // Deleted records that return after a crash are not judged: a follower need not have truncated them.
        self.compared = self.compared.min(state.high_watermark).max(state.local_start).max(committed.start);
        let offsets = self.compared..state.high_watermark;
        if offsets.is_empty() {
            return;
        }
        let read = node.machine.inspect(|| segments::read(&self.dir, offsets.clone(), &mut self.cursor));
        let mut next = offsets.start;
        for (batch, bytes) in read.iter().flatten() {
            if name.topic.as_str() == tiering::METADATA_TOPIC {
                copies.add(&Batch::first(bytes).expect("the batch is whole"));
            }
            committed.add(node.id, *batch, journal);
            next = if batch.first <= next { batch.last + 1 } else { next };
        }
        // Compaction, which internal topics have, leaves gaps.
        if read.is_err() || (next < offsets.end && !name.topic.is_internal()) {
            let error = read.err().map(|error| format!(" ({error})")).unwrap_or_default();
            let witness = format!("{name} on node {} has no batch at {next}{error}: {state:?}", node.id);
            journal.violate("a log has a hole below its high watermark", witness);
        }
        self.compared = offsets.end;
    }

    /// Checks that the last stable offset waits for each transaction's marker to be committed. As in Kafka, a producer
    /// snapshot does not say which markers are: one that was loaded from the disk only has to be in the log.
    fn check_stable(&self, node: &Node, partition: &Partition, committed: &Committed, journal: &Journal) {
        let state = self.state;
        for (producer, first) in committed.open().filter(|(_, first)| state.stable > state.start.max(*first)) {
            let loaded =
                node.machine.inspect(|| segments::read(&self.dir, state.high_watermark..self.loaded_end, &mut None));
            let ends_it = |it: &Stored| it.producer == producer && matches!(it.content, Content::Marker { .. });
            if !loaded.iter().flatten().any(|(batch, _)| ends_it(batch)) {
                let witness = format!("{} on node {}: {state:?}, open since {first}", partition.id, node.id);
                journal.violate("the last stable offset passes an open transaction", witness);
            }
        }
    }
}

/// Checks that the followers in a leader's ISR have its committed records. A follower that has restarted or changed its
/// epoch without the leader's knowledge does not count.
fn check_isr(leader: &ReplicaManager, partition: &Partition, committed: i64, nodes: &[Node], journal: &Journal) {
    let (published, state) = (leader.metadata.published(), State::of(partition));
    for node in nodes.iter().filter(|node| partition.is_in_sync(NodeId(node.id))) {
        let Some(follower) = replicas_of(node) else { continue };
        let registered = published.image.brokers.get(&NodeId(node.id)).map(|broker| broker.broker_epoch);
        if registered == Some(follower.metadata.epoch())
            && let Some(replica) = follower.partitions.get(partition.topic_id, partition.id.partition)
            && let theirs = State::of(&replica)
            && theirs.epoch == state.epoch
            && theirs.end < committed
        {
            let witness = format!(
                "{} on node {} has {theirs:?}, its leader {state:?}; {committed} is committed",
                partition.id, node.id
            );
            journal.violate("a replica in the ISR lacks committed records", witness);
        }
    }
}
