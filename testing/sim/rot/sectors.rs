//! Sectors that cannot be read, for good or for a while. No node may exit because of them.

use std::io;
use std::path::{Path, PathBuf};

use host::fs;
use model::TopicPartition;
use seed::Dice;

use super::{Harm, Wound, checkpoint};
use crate::cluster::Cluster;
use crate::faults::{Repair, Victim};
use crate::node::{Node, metadata_dir};
use crate::plan::TOPIC;
use crate::rare::Rare;

/// Makes a segment unreadable on all replicas of a partition, until the fault ends. That may leave no other copy.
pub fn strike_for_a_while(cluster: &mut Cluster, victim: Victim, dice: &mut Dice) -> Option<Repair> {
    let (name, index) = match victim {
        Victim::Leader(name, index) | Victim::Follower(name, index) => (name, index),
        _ => (TOPIC, 0),
    };
    let key = (cluster.invariants.metadata.newest().topic(name)?.id, index);
    let id = TopicPartition::new(name, index);
    let choice = dice.next_u64();
    let mut lifts = Vec::new();
    for node in cluster.nodes.iter_mut().filter(|node| !node.wounds.contains_key(&key)) {
        let mut dirs = cluster.shape.log_dirs.iter().map(|dir| Path::new(dir).join(id.to_string()));
        let Some(dir) = node.machine.inspect(|| dirs.find(|dir| fs::exists(dir))) else { continue };
        let Ok(Some(wound)) = node.machine.inspect(|| draw(&dir, &id, &mut Dice::new(choice))) else { continue };
        let Harm::Unreadable(at) = wound.harm else { continue };
        lifts.extend(node.machine.spoil(&wound.path, at));
        cluster.journal.tell("fault", format_args!("{wound} on node {} for a while", node.id));
        node.wounds.insert(key, wound);
    }
    Some(Box::new(move |_| lifts.into_iter().for_each(|lift| lift())))
}

/// Draws a byte of a sealed and synced segment. Segments are small here, so its block may have all of their batches.
pub(super) fn draw(dir: &Path, id: &TopicPartition, dice: &mut Dice) -> io::Result<Option<Wound>> {
    let committed = checkpoint(dir, "replication-offset-checkpoint", id);
    let synced = checkpoint(dir, "recovery-point-offset-checkpoint", id).min(committed);
    let mut segments = Vec::new();
    for file in fs::list_dir(dir)? {
        if let Some(Ok(base)) = file.name.strip_suffix(".log").map(str::parse::<i64>) {
            segments.push((base, file));
        }
    }
    let sealed = Vec::from_iter(segments.windows(2).filter(|pair| pair[0].1.len > 0 && pair[1].0 <= synced));
    let Some([(base, file), (end, _)]) = sealed.get(dice.below(sealed.len().max(1) as u64) as usize) else {
        return Ok(None);
    };
    let harm = Harm::Unreadable(dice.below(file.len));
    Ok(Some(Wound { path: file.path.clone(), offsets: *base..*end, end: *end, harm }))
}

/// Makes a segment or a snapshot of a node's metadata unreadable, once in a run.
///
/// A start would need a quorum without this node, which other faults may take away. So the error ends with the process.
pub fn strike_metadata(cluster: &mut Cluster, id: i32, dice: &mut Dice) {
    let node = &mut cluster.nodes[id as usize - 1];
    if !node.serves() || node.spoiled_metadata.is_some() {
        return;
    }
    let mut files = node.machine.inspect(|| fs::list_dir(metadata_dir())).unwrap_or_default();
    files.retain(|file| file.len > 0 && (file.name.ends_with(".log") || file.name.ends_with(".checkpoint")));
    let Some(file) = files.get(dice.below(files.len().max(1) as u64) as usize) else { return };
    let lift = node.machine.spoil(&file.path, dice.below(file.len)).ok();
    node.spoiled_metadata = Some(SpoiledMetadata { path: file.path.clone(), lift });
    cluster.journal.tell("fault", format_args!("{} on node {id} is unreadable", file.path.display()));
    cluster.journal.count(Rare::MetadataUnreadable);
}

/// See [`strike_metadata`].
pub struct SpoiledMetadata {
    path: PathBuf,
    lift: Option<Box<dyn FnOnce() + Send>>,
}

impl SpoiledMetadata {
    pub fn lift(&mut self) {
        if let Some(lift) = self.lift.take() {
            lift();
        }
    }
}

/// Names a file of the node's metadata that is still unreadable.
pub fn unhealed_metadata(node: &Node) -> Option<String> {
    let path = &node.spoiled_metadata.as_ref()?.path;
    node.machine.is_spoiled(path).then(|| format!("{} on node {}", path.display(), node.id))
}
