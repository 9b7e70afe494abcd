//! Reads the directories of a stopped node, and puts rebuilt metadata into them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use model::{DirectoryId, NodeId, Offset, Timestamp};
use storage::dirs::DirLock;
use storage::meta_properties::MetaProperties;
use storage::remains::{self, Remains};

use super::Outcome;
use super::archive::{Archive, ControllerListener, EpochStart, SalvagedLog, SalvagedNode};
use super::copy::MetadataCopy;
use crate::files::control::Endpoint;
use crate::files::format::{self, METADATA_DIR};
use crate::files::quorum_state::QuorumState;
use crate::files::snapshot::SnapshotId;

/// The configuration of a node that does not run.
#[derive(Clone, Debug)]
pub struct StoppedNode {
    /// `node.id`.
    pub id: NodeId,
    /// `metadata.log.dir`, or else the first of `log.dirs`.
    pub metadata_log_dir: PathBuf,
    /// `log.dirs`.
    pub log_dirs: Vec<PathBuf>,
    /// The endpoints of its controller listeners; none unless it is a controller.
    pub endpoints: Vec<Endpoint>,
}

/// The directories of a node, each with its id.
type Locked<'a> = BTreeMap<&'a Path, (DirectoryId, DirLock)>;

/// Reads a node's copy of the metadata, and what its partitions' logs reveal. Changes neither. Blocks on the disk.
pub fn salvage(node: &StoppedNode, now: Timestamp) -> anyhow::Result<Outcome> {
    let (meta, mut notes) = (meta_properties(&node.metadata_log_dir)?, Vec::new());
    let (copy, salvaged) = node.read(&node.lock(&meta)?, &mut notes)?;
    notes.push(format!("node {} has {} logs, and {}", node.id, salvaged.logs.len(), copy.describe(now)));
    Ok(Outcome { archive: Archive { nodes: vec![salvaged], ..copy.to_archive(&meta.cluster_id)? }, notes })
}

/// Replaces a node's metadata log with rebuilt metadata. Returns the path to which the former log was moved, if there
/// was a log. The call can be repeated until the node starts. Blocks on the disk.
pub fn restore(node: &StoppedNode, rebuilt: &Archive) -> anyhow::Result<Option<PathBuf>> {
    ensure!(
        rebuilt.is_rebuilt,
        "this copy may be older than the partitions' logs: give it to `ottla metadata rebuild`, and restore the result"
    );
    let (id, parent) = (node.id, &node.metadata_log_dir);
    let meta = meta_properties(parent)?;
    ensure!(
        meta.cluster_id.0 == rebuilt.cluster_id,
        "the file belongs to cluster {}, not to {}",
        rebuilt.cluster_id,
        meta.cluster_id
    );
    MetadataCopy::of(rebuilt)?;
    let locked = node.lock(&meta)?;
    let salvaged = rebuilt.nodes.iter().find(|salvaged| salvaged.id == id);
    let salvaged = salvaged.with_context(|| format!("the metadata was rebuilt without node {id}"))?;
    let (_, found) = node.read(&locked, &mut Vec::new())?;
    ensure!(
        found.epoch <= rebuilt.epoch
            && [salvaged.end, Offset(0), rebuilt.end].contains(&found.end)
            && (found.directory, &found.logs) == (salvaged.directory, &salvaged.logs),
        "node {id} has changed since it was salvaged: stop all nodes, and salvage and rebuild again"
    );
    let (dir, new) = (parent.join(METADATA_DIR), ignored_path(parent));
    host::fs::create_dir_all_durably(&new)?;
    let snapshot = SnapshotId { epoch: rebuilt.epoch, end: rebuilt.end };
    host::fs::write_atomically(new.join(snapshot.file_name()), &rebuilt.snapshot)?;
    let former = host::fs::exists(&dir).then(|| ignored_path(parent));
    if let Some(former) = &former {
        host::fs::rename(&dir, former)?;
    }
    host::fs::rename(&new, &dir)?;
    host::fs::sync_dir(parent)?;
    Ok(former)
}

/// Compares two metadata logs of one node. Returns true if the log in `dir` can replace the log in `other`. Blocks on
/// the disk.
pub fn is_newer_copy(dir: &Path, other: &Path) -> anyhow::Result<bool> {
    let read = |dir| MetadataCopy::read(dir, &mut Vec::new());
    Ok(read(dir)?.supersedes(&read(other)?))
}

/// Returns a new path in a log directory that Ottla and Apache Kafka neither load nor delete.
pub fn ignored_path(log_dir: &Path) -> PathBuf {
    log_dir.join(format!("{METADATA_DIR}.{}-stray", host::random::uuid().0.simple()))
}

fn meta_properties(dir: &Path) -> anyhow::Result<MetaProperties> {
    MetaProperties::read(dir)?.with_context(|| {
        format!("{} is not formatted: mount its disk, or run `ottla format` if the disk is new", dir.display())
    })
}

impl StoppedNode {
    fn lock(&self, meta: &MetaProperties) -> anyhow::Result<Locked<'_>> {
        let mut locked = Locked::new();
        for dir in self.log_dirs.iter().filter(|dir| **dir != self.metadata_log_dir).chain([&self.metadata_log_dir]) {
            let found = meta_properties(dir)?;
            format::check(dir, &found, &meta.cluster_id, self.id)?;
            let lock = DirLock::acquire(dir).context("the node must be stopped")?;
            locked.insert(dir, (found.directory_id.unwrap_or(DirectoryId::ZERO), lock));
        }
        Ok(locked)
    }

    fn read(&self, dirs: &Locked<'_>, notes: &mut Vec<String>) -> anyhow::Result<(MetadataCopy, SalvagedNode)> {
        let mut metadata_dir = self.metadata_log_dir.join(METADATA_DIR);
        let mut copy = MetadataCopy::read(&metadata_dir, notes)?;
        // A change of the configuration may have left the log behind in another directory.
        for dir in self.log_dirs.iter().filter(|dir| **dir != self.metadata_log_dir) {
            let other_dir = dir.join(METADATA_DIR);
            let other = MetadataCopy::read(&other_dir, notes)?;
            if !copy.supersedes(&other) {
                notes.push(format!(
                    "the newest metadata is in {}, not where the configuration expects it: a start says how to move \
                     it, which may make a rebuild unnecessary",
                    other_dir.display()
                ));
                (copy, metadata_dir) = (other, other_dir);
            }
        }
        let (end, epoch) = (copy.applied.end, copy.applied.epoch);
        let mut node = SalvagedNode { id: self.id, end, epoch, ..SalvagedNode::default() };
        if let Ok(Some(state)) = QuorumState::read(&metadata_dir) {
            node.epoch = epoch.max(state.epoch);
        }
        for Endpoint { listener: name, host, port } in self.endpoints.iter().cloned() {
            node.listeners.push(ControllerListener { name, host, port, ..ControllerListener::default() });
        }
        for (dir, (id, _)) in dirs {
            if *dir == self.metadata_log_dir {
                node.directory = *id;
            }
            for remains in remains::read(dir)? {
                match salvaged_log(&remains, *id) {
                    Some(log) => node.logs.push(log),
                    None => notes.push(format!("left out: {}, whose partition.metadata cannot be read", remains.at)),
                }
            }
        }
        Ok((copy, node))
    }
}

fn salvaged_log(remains: &Remains, directory: DirectoryId) -> Option<SalvagedLog> {
    let Remains { at, summary, .. } = remains;
    let epochs = summary.epochs.iter().map(|&(epoch, offset)| EpochStart { epoch, offset, ..EpochStart::default() });
    Some(SalvagedLog {
        topic: at.topic.clone(),
        topic_id: remains.topic_id?,
        partition: at.partition,
        directory,
        start: summary.start,
        high_watermark: summary.high_watermark,
        end: summary.end,
        epochs: epochs.collect(),
        leader_epoch: remains.leader_epoch,
        producer_id: remains.producer_id,
        ..SalvagedLog::default()
    })
}
