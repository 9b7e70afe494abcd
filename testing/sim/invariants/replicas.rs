//! The invariants of partitions: one leader in an epoch, and committed records that every replica agrees on and keeps.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use model::NodeId;
use model::batch::Batch;
use parking_lot::Mutex;
use replicas::{Partition, ReplicaManager};

use super::commits::{Commits, Committed, Key};
use super::copies::Copies;
use super::records::{Deletion, Found, Reader};
use super::segments::{self, Content, Cursor};
use crate::cleanup::Cleanup;
use crate::journal::Journal;
use crate::node::Node;
use crate::plan::{TOPIC, UNSYNCED_TOPIC};
use crate::rare::Rare;
use crate::rot::Wound;

pub struct Replicas {
    journal: Arc<Journal>,
    commits: Arc<Mutex<Commits>>,
    copies: Copies,
    /// By node.
    seen: BTreeMap<i32, Vec<Seen>>,
    /// True if the checked topic has a retention time.
    expires: bool,
    /// The latest time that a wall clock has shown while its node led the partition, if the topic expires.
    leader_wall_ms: BTreeMap<Key, i64>,
    /// True once all replicas have been seen in full. What they lack from then on, they have removed themselves.
    is_rereading: bool,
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
    /// The holes that a start has found among unsynced batches. The comparison waits at them until they are filled.
    torn: Vec<Range<i64>>,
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
    pub fn new(journal: Arc<Journal>, commits: Arc<Mutex<Commits>>, cleanup: Cleanup) -> Self {
        let (copies, seen, expires) = (Copies::default(), BTreeMap::new(), cleanup.retention_ms.is_some());
        Self { journal, commits, copies, seen, expires, leader_wall_ms: BTreeMap::new(), is_rereading: false }
    }

    /// Makes the next check of each replica begin at the start of its log.
    pub fn forget(&mut self) {
        self.seen.clear();
        self.is_rereading = true;
    }

    /// Returns true if a damaged replica is gone or whole. It is then compared from its start again.
    pub fn has_healed(&mut self, node: &Node, key: Key, wound: &Wound) -> bool {
        let Some(replicas) = replicas_of(node).filter(|_| node.serves()) else { return false };
        let Some(partition) = replicas.partitions.get(key.0, key.1.into()) else {
            return !node.machine.inspect(|| wound.path.parent().is_some_and(host::fs::exists));
        };
        let (log, state) = (partition.log(), State::of(&partition));
        if log.repair().has_damage()
            || log.is_offline()
            || state.high_watermark < wound.offsets.end
            || wound.is_open(node)
        {
            return false;
        }
        // A repair shows its records before it has synced their names, so a power cut can still bring the hole back.
        if log.compaction().is_being_copied() {
            return false;
        }
        // Damage that the start has passed is gone only when no crash can take the start back.
        if log.stored_start_offset().0 < state.start.min(wound.offsets.end) {
            return false;
        }
        // Records that a file has lost unnoticed would pass for compacted ones.
        let files = node.machine.inspect(|| host::fs::list_dir(log.dir())).unwrap_or_default();
        if files.iter().filter(|it| it.name.ends_with(".log")).map(|it| it.len).sum::<u64>() != log.size() {
            return false;
        }
        let offsets = wound.offsets.start.max(state.local_start)..wound.offsets.end;
        let batches = segments::read(node, &partition, offsets.clone(), &mut None).unwrap_or_default();
        let found =
            batches.iter().flat_map(|(_, bytes)| Found::all_in(&Batch::first(bytes).expect("the batch is whole")));
        let mut commits = self.commits.lock();
        let committed = commits.of(key, &partition.id);
        let is_whole = committed.records.check(Reader::Replica, offsets, &Vec::from_iter(found)).is_ok()
            && self.copies.first_missing(key, committed.start..state.local_start).is_none();
        for seen in self.seen.entry(node.id).or_default().iter_mut().filter(|seen| is_whole && seen.key == key) {
            (seen.compared, seen.cursor) = (0, None);
        }
        is_whole
    }

    /// Returns the state of a replica, if its node runs.
    pub fn state(node: &Node, (topic, index): Key) -> Option<State> {
        replicas_of(node)?.partitions.get(topic, index.into()).map(|partition| State::of(&partition))
    }

    /// Returns the state in which a replica was last seen, even if its node is down.
    pub fn last_state(&self, node: i32, key: Key) -> State {
        let seen = self.seen.get(&node).into_iter().flatten().find(|seen| seen.key == key);
        seen.map(|seen| seen.state).unwrap_or_default()
    }

    pub fn check(&mut self, node: &Node, nodes: &[Node]) {
        let Some(replicas) = replicas_of(node) else { return };
        let wall_ms = self.expires.then(|| node.machine.inspect(host::clock::now).0);
        let (journal, seen) = (&*self.journal, self.seen.entry(node.id).or_default());
        let partitions = replicas.partitions.all();
        let checked = partitions.iter().filter(|partition| partition.id.topic.as_str() != UNSYNCED_TOPIC);
        for (place, partition) in checked.enumerate() {
            let (key, state) = ((partition.topic_id, partition.id.partition.0), State::of(partition));
            // An only replica applies retention also while the partition has no leader.
            if let Some(wall_ms) = wall_ms
                && (partition.isr_size() > 0 || !partition.log().config().is_replicated)
            {
                let latest = self.leader_wall_ms.entry(key).or_default();
                *latest = wall_ms.max(*latest);
            }
            // `seen` is kept in the order of the partitions, so that the usual step needs no search.
            if seen.get(place).is_none_or(|it| it.key != key) {
                let new = Seen {
                    key,
                    start: 0,
                    state,
                    compared: 0,
                    cursor: None,
                    dir: PathBuf::new(),
                    loaded_end: 0,
                    torn: Vec::new(),
                };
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
            // A follower that starts over takes its leader's start, which may be lower than an earlier leader's.
            let has_led = seen.start == node.starts && seen.state.isr_size > 0 && seen.state.epoch == state.epoch;
            if has_led && state.start < seen.state.start {
                let evidence = format!("{} on node {}: {:?}, then {state:?}", partition.id, node.id, seen.state);
                journal.violate("the log start offset goes back", evidence);
            }
            let has_restarted = seen.start != node.starts;
            if has_restarted {
                if state.end < seen.compared {
                    journal.count(Rare::ShorterAfterCrash);
                }
                (seen.start, seen.compared) = (node.starts, 0);
                let holes = partition.log().repair().holes().into_iter().map(|it| it.offsets.start.0..it.offsets.end.0);
                let synced = partition.log().recovery_point().0;
                seen.torn.extend(holes.filter(|hole| hole.start >= synced && !node.wounds.contains_key(&key)));
            }
            let role = if state.isr_size > 0 { "leads" } else { "follows" };
            journal.tell(node.machine.name(), format_args!("{role} {}: {state:?}", partition.id));
            let mut commits = self.commits.lock();
            let committed = commits.of(key, &partition.id);
            seen.state = state;
            let deleted = committed.start..state.start;
            committed.start = state.start.max(committed.start);
            let (local, found) = seen.compare(node, partition, committed, &mut self.copies, journal);
            committed.follow_origin();
            // Before the records are checked: the cleaner acts on the outcomes that this learns.
            seen.check_stable(node, partition, committed, journal);
            let deletions =
                committed.records.check(Reader::Replica, local, &found).unwrap_or_else(|(kind, evidence)| {
                    journal.violate(kind, format!("{} on node {}, {state:?}: {evidence}", partition.id, node.id));
                    Vec::new()
                });
            seen.check_deletions(node, partition, &deletions, self.is_rereading, journal);
            let leader_wall_ms = self.leader_wall_ms.get(&key).copied().unwrap_or(0);
            check_start(node, partition, committed, deleted, leader_wall_ms, journal);
            if partition.id.topic.as_str() == TOPIC
                && !node.wounds.contains_key(&key)
                && let Some(offset) = self.copies.first_missing(key, committed.start..state.local_start)
            {
                let evidence = format!("offset {offset} of {} on node {}: {state:?}", partition.id, node.id);
                journal.violate("a record leaves the disk before its copy is recorded", evidence);
            }
            check_synced(node, partition, state, has_committed, journal);
            if state.isr_size > 0 {
                let before = committed.leader();
                committed.led_by(node.id, state.epoch, state.high_watermark, state.end, journal);
                let mut others = nodes.iter().filter(|other| other.id != node.id);
                if before != committed.leader()
                    && others.any(|it| Self::state(it, key).is_some_and(|it| it.isr_size > 0))
                {
                    journal.count(Rare::TwoLeaders);
                }
                check_trimmed(node, partition, committed, journal);
                check_isr(&replicas, partition, committed.end_in(state.epoch), nodes, journal);
            }
        }
    }
}

impl Seen {
    /// Compares the batches that the high watermark has passed with those that are committed. Returns the
    /// offsets among them that should be on the disk, and the records that are.
    fn compare(
        &mut self,
        node: &Node,
        partition: &Partition,
        committed: &mut Committed,
        copies: &mut Copies,
        journal: &Journal,
    ) -> (Range<i64>, Vec<Found>) {
        let (name, state) = (&partition.id, self.state);
        // What a disk has damaged is compared once it has healed.
        let mut from = self.compared;
        if let Some(wound) = node.wounds.get(&self.key) {
            // Its hole may include a doubtful neighbour.
            let hole_ends = partition.log().repair().holes().into_iter().map(|hole| hole.offsets.end.0);
            from = hole_ends.fold(from.max(wound.offsets.end), i64::max);
        }
        // The read errors of a failing disk leave holes without a wound. They too are compared once they are filled.
        if !node.wounds.contains_key(&self.key) && !partition.log().repair().unreadable_files().is_empty() {
            let holes =
                partition.log().repair().holes().into_iter().map(|hole| hole.offsets.start.0..hole.offsets.end.0);
            let new = Vec::from_iter(holes.filter(|hole| !self.torn.contains(hole)));
            self.torn.extend(new);
        }
        if !self.torn.is_empty() {
            self.torn.retain(|torn| {
                partition.log().repair().holes().iter().any(|hole| torn.contains(&hole.offsets.start.0))
            });
            self.cursor = None;
        }
        let upto = self.torn.iter().map(|torn| torn.start).fold(state.high_watermark, i64::min);
        // A log start offset can take the high watermark into a batch, which is compared when it has been passed.
        let upto = committed.batch_start(upto);
        let offsets = from.min(upto)..upto;
        self.compared = offsets.end;
        if offsets.is_empty() {
            return (offsets, Vec::new());
        }
        let hole = |at: String| {
            let evidence = format!("{name} on node {} has no batch at {at}: {state:?}", node.id);
            journal.violate("a log has a hole below its high watermark", evidence);
        };
        let read = segments::read(node, partition, offsets.clone(), &mut self.cursor);
        let batches = read.inspect_err(|error| hole(format!("{} ({error})", offsets.start))).unwrap_or_default();
        let mut found = Vec::new();
        for (mut stored, bytes) in batches {
            let batch = Batch::first(&bytes).expect("the batch is whole");
            if name.topic.as_str() == tiering::METADATA_TOPIC {
                copies.add(&batch);
            }
            // The first replica to commit a batch has had no time to compact it.
            if committed.origin.is_none() && stored.first > committed.end().max(state.local_start) {
                hole(committed.end().to_string());
            }
            // The leader epoch cache begins at the log start offset, so nothing can mend the epoch of a deleted batch.
            if stored.last < state.start {
                stored.epoch = committed.epoch_at(stored.first).unwrap_or(stored.epoch);
            }
            let records = Found::all_in(&batch);
            if committed.origin.is_none() {
                committed.add(node.id, stored, &records, journal);
            } else if let Err((kind, evidence)) = committed.add_to_copy(node.id, stored, &records, journal) {
                journal.violate(kind, format!("{name} on node {} has {stored:?}: {evidence}", node.id));
            }
            if !committed.has_skipped(stored) {
                found.extend(records);
            }
        }
        if committed.end().max(state.local_start) < offsets.end {
            hole(committed.end().to_string());
        }
        (offsets.start.max(state.local_start)..offsets.end, found)
    }

    /// Checks that the replica has nothing that needs one of the tombstones and markers that it lacks.
    fn check_deletions(
        &self,
        node: &Node,
        partition: &Partition,
        deletions: &[Deletion],
        has_had_them: bool,
        journal: &Journal,
    ) {
        if deletions.is_empty() {
            return;
        }
        let read = segments::read(node, partition, 0..self.state.high_watermark, &mut None);
        for (stored, bytes) in read.iter().flatten() {
            let batch = Batch::first(bytes).expect("the batch is whole");
            let Some(deletion) = deletions.iter().find(|it| it.is_needed_by(&batch)) else { continue };
            let evidence = format!("{} on node {} has {stored:?}, and lacks {deletion:?}", partition.id, node.id);
            match deletion {
                _ if has_had_them => journal.violate("compaction removes a tombstone or marker too soon", evidence),
                Deletion::Key { .. } => journal.violate("a replica misses a tombstone", evidence),
                Deletion::Transaction { .. } => journal.violate("a replica misses a marker", evidence),
            }
        }
    }

    /// Returns true if `offsets` are on the disk, without a batch of the producer. A leader that has loaded the marker may
    /// have compacted them before they were copied; `Records::check` judges whether they may be gone.
    fn is_compacted_away(&self, node: &Node, partition: &Partition, producer: i64, offsets: Range<i64>) -> bool {
        let is_local = offsets.start >= self.state.local_start;
        let read = segments::read(node, partition, offsets, &mut None);
        is_local && read.is_ok_and(|batches| batches.iter().all(|(batch, _)| batch.producer != producer))
    }

    /// Checks that the last stable offset waits for each transaction's marker to be committed. As in Kafka, a producer
    /// snapshot does not say which markers are: one that was loaded from the disk only has to be in the log.
    fn check_stable(&self, node: &Node, partition: &Partition, committed: &mut Committed, journal: &Journal) {
        let state = self.state;
        for (producer, first) in committed.records.open_within(state.start..state.stable) {
            let loaded = segments::read(node, partition, state.high_watermark..self.loaded_end, &mut None);
            let outcome = loaded.iter().flatten().find_map(|(batch, _)| match batch.content {
                Content::Marker { commits, .. } if batch.producer == producer => Some(commits),
                _ => None,
            });
            if let Some(commits) = outcome {
                journal.count(Rare::StableBeforeMarker);
                committed.records.decide(producer, commits);
            } else if !self.is_compacted_away(node, partition, producer, first.max(state.start)..state.stable) {
                let evidence = format!("{} on node {}: {state:?}, producer {producer}", partition.id, node.id);
                journal.violate("the last stable offset passes an open transaction", evidence);
            }
        }
    }
}

/// Checks that the newest leader has none of the records whose deletion is confirmed.
fn check_trimmed(node: &Node, partition: &Partition, committed: &Committed, journal: &Journal) {
    let (state, confirmed) = (State::of(partition), committed.trim_confirmed);
    if state.start >= confirmed || committed.leader() != Some((state.epoch, node.id)) {
        return;
    }
    let evidence = format!("{} on node {} was trimmed to {confirmed}: {state:?}", partition.id, node.id);
    journal.violate("records return after DeleteRecords", evidence);
}

/// Checks that the records which a higher log start offset has `deleted` were trimmed, or had expired on a leader.
fn check_start(
    node: &Node,
    partition: &Partition,
    committed: &Committed,
    deleted: Range<i64>,
    wall_ms: i64,
    journal: &Journal,
) {
    // The share coordinators trim their topic themselves.
    if partition.id.topic.as_str() == "__share_group_state" {
        return;
    }
    let untrimmed = deleted.start.max(committed.trim_asked)..deleted.end;
    if let Some(offset) = committed.records.first_unexpired(untrimmed, wall_ms) {
        let evidence =
            format!("offset {offset} of {} on node {}, which starts at {}", partition.id, node.id, deleted.end);
        journal.violate("a record is deleted before its time", evidence);
    }
}

/// Checks that a leader which syncs every batch takes none for committed before its sync has ended. The only replica of
/// an internal topic is such a leader too, because all its writes have acks=all. It is checked only when it
/// `has_committed` more, because a start takes the recovery point from a checkpoint that may be old.
fn check_synced(node: &Node, partition: &Partition, state: State, has_committed: bool, journal: &Journal) {
    let log = partition.log();
    let synced = log.recovery_point().0.max(state.local_start);
    let config = log.config();
    let is_lone_coordinator = partition.id.topic.is_internal() && !config.is_replicated && config.syncs_alone;
    // A copy gets its source's `flush.messages` when the mirror stops, and by then has committed unsynced records.
    let may_be_set_late = partition.id.topic.as_str() == TOPIC && !node.syncs_by_default();
    let has_setting = config.flush_messages == 1 && !may_be_set_late;
    let syncs_each_batch = has_setting || (is_lone_coordinator && has_committed);
    if state.isr_size > 0 && syncs_each_batch && state.high_watermark > synced {
        let evidence = format!("{} on node {} is synced up to {synced}: {state:?}", partition.id, node.id);
        journal.violate("a record is committed before its sync", evidence);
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
            let evidence = format!(
                "{} on node {} has {theirs:?}, its leader {state:?}; {committed} is committed",
                partition.id, node.id
            );
            journal.violate("a replica in the ISR lacks committed records", evidence);
        }
    }
}
