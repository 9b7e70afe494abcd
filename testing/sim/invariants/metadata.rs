//! The invariants of the quorum: one leader in an epoch, and the same metadata at the same offset on all nodes. Also
//! checks the changes of each ISR.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::Probe;
use metadata::Image;
use model::{NodeId, TopicPartition};
use quorum::{AppliedImage, METADATA_DIR};

use super::commits::Committed;
use super::segments;
use crate::cleanup::Cleanup;
use crate::journal::Journal;
use crate::node::{Node, metadata_dir};
use crate::rare::Rare;

pub struct Metadata {
    journal: Arc<Journal>,
    /// The leader of each epoch.
    leaders: BTreeMap<i32, i32>,
    /// Every image that a node has published, and that node, by end offset.
    images: BTreeMap<i64, (AppliedImage, i32)>,
    /// The start of each node and the end of its image, at its last check.
    seen: BTreeMap<i32, (u64, i64)>,
    /// The end of the last image that each node had ahead of its disk.
    seen_ahead: BTreeMap<i32, i64>,
}

impl Metadata {
    pub fn new(journal: Arc<Journal>) -> Self {
        Self {
            journal,
            leaders: BTreeMap::new(),
            images: BTreeMap::new(),
            seen: BTreeMap::new(),
            seen_ahead: BTreeMap::new(),
        }
    }

    /// Returns the newest image that any node has had.
    pub fn newest(&self) -> Arc<Image> {
        self.images.last_key_value().map(|(_, (applied, _))| applied.image.clone()).unwrap_or_default()
    }

    pub fn end(&self) -> i64 {
        self.images.last_key_value().map_or(0, |(end, _)| *end)
    }

    /// Returns the leader of the newest epoch.
    pub fn leader(&self) -> Option<i32> {
        self.leaders.last_key_value().map(|(_, leader)| *leader)
    }

    pub fn check(&mut self, node: &Node, probe: &Probe) {
        let status = probe.status.borrow().clone();
        if let Some(leader) = status.leader {
            self.check_leader(status.epoch.0, leader.0);
        }
        let end = probe.images.borrow().end.0;
        match self.seen.insert(node.id, (node.starts, end)) {
            Some(before) if before == (node.starts, end) => {}
            Some((start, before)) if start == node.starts && before > end => {
                self.journal.violate("the metadata goes back", format!("on node {}, from {before} to {end}", node.id));
            }
            _ => self.check_image(node.id, probe.images.borrow().clone()),
        }
        let newest = probe.newest.borrow().end.0;
        if newest > end && self.seen_ahead.insert(node.id, newest) != Some(newest) {
            self.journal.count(Rare::MetadataAheadOfDisk);
            self.check_image(node.id, probe.newest.borrow().clone());
        }
    }

    fn check_leader(&mut self, epoch: i32, leader: i32) {
        let before = self.leader();
        match self.leaders.insert(epoch, leader) {
            Some(other) if other != leader => {
                let evidence = format!("nodes {other} and {leader} lead the quorum in epoch {epoch}");
                self.journal.violate("an epoch has two leaders", evidence);
            }
            None if before.is_some() && before != self.leader() => self.journal.count(Rare::ControllerChanged),
            _ => {}
        }
    }

    fn check_image(&mut self, node: i32, applied: AppliedImage) {
        let (end, epoch) = (applied.end.0, applied.epoch);
        if end == 0 {
            return;
        }
        let earlier = self.images.range(..=end).next_back().filter(|(at, (known, _))| {
            known.epoch > epoch || (**at == end && (known.epoch != epoch || known.image != applied.image))
        });
        let later = self.images.range(end..).next().filter(|(_, (known, _))| known.epoch < epoch);
        if let Some((at, (known, other))) = earlier.or(later) {
            let evidence =
                format!("node {node} at {end} in epoch {epoch}, node {other} at {at} in epoch {}", known.epoch);
            self.journal.violate("the metadata differs between nodes", evidence);
        }
        if end > self.end() {
            self.tell_changes(&self.newest(), &applied.image);
        }
        self.images.entry(end).or_insert((applied, node));
    }

    fn tell_changes(&self, before: &Image, after: &Image) {
        for topic in after.topics() {
            for (index, new) in &topic.partitions {
                let old = before.topic_by_id(topic.id).and_then(|topic| topic.partitions.get(index));
                if old == Some(new) {
                    continue;
                }
                let metadata::Partition { leader, leader_epoch, replicas, isr, elr, .. } = new;
                let [replicas, isr, elr] = [replicas, isr, elr].map(client::protocol::joined);
                let state =
                    format!("leader {leader} in epoch {leader_epoch}, replicas {replicas}, ISR {isr}, ELR {elr}");
                self.journal.tell("metadata", format_args!("{}-{index}: {state}", topic.name));
                if let Some(id) = old.and_then(|old| joined_offline((before, old), (after, new))) {
                    let evidence = format!("node {id} in {}-{index}: {state}", topic.name);
                    self.journal.violate("a replica in an offline directory joins the ISR", evidence);
                }
                if old.is_some_and(|old| old.isr.len() >= 2 && new.isr.len() < 2) {
                    self.journal.count(Rare::BelowMinIsr);
                }
                if old.is_some_and(|old| old.isr.is_empty() && old.elr.contains(leader)) {
                    self.journal.count(Rare::EligibleElected);
                }
            }
        }
    }

    /// Compares the files of the metadata log, as far as each node has published them.
    pub fn check_logs(&self, nodes: &[Node]) {
        let dir = metadata_dir();
        let mut committed = Committed::new(TopicPartition::new(METADATA_DIR, 0), Cleanup::default());
        for node in nodes {
            let end = self.seen.get(&node.id).map_or(0, |(_, end)| *end);
            match segments::read_dir(node, &dir, 0..end) {
                Ok(batches) => {
                    batches.into_iter().for_each(|(batch, _)| committed.add(node.id, batch, &[], &self.journal))
                }
                Err(error) => {
                    self.journal.violate("a metadata log cannot be read", format!("node {}: {error}", node.id))
                }
            }
        }
    }
}

/// Returns a replica that has joined the ISR from an offline directory. Several records may lie between the two images,
/// so the directory must be offline in both.
fn joined_offline(before: (&Image, &metadata::Partition), after: (&Image, &metadata::Partition)) -> Option<NodeId> {
    let is_offline = |(image, partition): (&Image, &metadata::Partition), id| {
        partition.directory(id).is_some_and(|directory| !image.has_online_dir(id, directory))
    };
    let mut joined = after.1.isr.iter().copied().filter(|id| !before.1.isr.contains(id));
    joined.find(|id| is_offline(before, *id) && is_offline(after, *id))
}
