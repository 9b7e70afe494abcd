//! Disks that flip bits, lose writes and files, and write to the wrong place. One good copy of each record is left.
//!
//! Only what a checkpoint covers is damaged. Above those, recovery cannot tell damage from a torn write.

pub mod sectors;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use host::fs::{self, File};
use model::batch::{Batch, Batches, HEADER_LENGTH, LEADER_EPOCH_AT};
use model::{NodeId, TopicPartition};
use seed::Dice;

use crate::cluster::Cluster;
use crate::dice::Draw;
use crate::faults::Victim;
use crate::invariants::Replicas;
use crate::node::Node;
use crate::plan::TOPIC;
use crate::rare::Rare;

/// No record is sent unchecked, and no election leaves out a replica that may have the last good copy.
pub const SETTINGS: [&str; 3] = [
    "ottla.scrub.interval.ms=20000",
    "ottla.read.check.max.bytes.per.second=-1",
    "ottla.leader.recovery.wait.ms=600000",
];

/// Damage to a `.log` file.
pub struct Wound {
    pub path: PathBuf,
    /// The offsets of the damaged batches and their neighbours.
    pub offsets: Range<i64>,
    /// The offset after the damaged batches.
    pub end: i64,
    harm: Harm,
}

enum Harm {
    /// The bytes from `at` on, before and after. They include whole batches.
    Overwritten {
        at: usize,
        good: Vec<u8>,
        bad: Vec<u8>,
        how: String,
    },
    CutAt(usize),
    Deleted,
    /// Reads of this byte fail.
    Unreadable(u64),
}

/// Damages a partition on node `first`, and perhaps on its other replicas.
pub fn strike(cluster: &mut Cluster, first: i32, victim: Victim, dice: &mut Dice) {
    let image = cluster.invariants.metadata.newest();
    let all =
        Vec::from_iter(image.topics().flat_map(|it| it.partitions.keys().map(|index| (it.name.as_str(), index.0))));
    let (name, index) = match victim {
        Victim::Leader(name, index) | Victim::Follower(name, index) => (name, index),
        _ if dice.one_in(2) || all.is_empty() => (TOPIC, 0),
        _ => dice.pick(&all),
    };
    let Some((topic, partition)) = image.topic(name).zip(image.partition(name, index.into())) else { return };
    let (id, key, is_everywhere) = (TopicPartition::new(name, index), (topic.id, index), dice.one_in(2));
    for victim in partition.replicas.iter().map(|id| id.0).filter(|id| *id == first || is_everywhere) {
        let node = &cluster.nodes[victim as usize - 1];
        let mut dirs = cluster.shape.log_dirs.iter().map(|dir| Path::new(dir).join(id.to_string()));
        let Some(dir) = node.machine.inspect(|| dirs.find(|dir| fs::exists(dir))) else { continue };
        if dice.one_in(4) {
            if let Ok(Some(path)) = node.machine.inspect(|| damage_derived_file(node, &dir, dice)) {
                cluster.journal.tell("fault", format_args!("{} on node {victim} is damaged", path.display()));
            }
            continue;
        }
        let draw = if dice.one_in(4) { sectors::draw } else { draw };
        let Ok(Some(wound)) = node.machine.inspect(|| draw(&dir, &id, dice)) else { continue };
        let has_good_copy = |other: &NodeId| {
            let node = &cluster.nodes[other.0 as usize - 1];
            let is_apart = |it: &Wound| it.offsets.end <= wound.offsets.start || wound.offsets.end <= it.offsets.start;
            other.0 != victim
                && !partition.removing_replicas.contains(other)
                && cluster.keeps_its_writes(other.0)
                && node.wounds.get(&key).is_none_or(is_apart)
                && Replicas::state(node, key).is_some_and(|state| state.high_watermark >= wound.offsets.end)
        };
        if node.wounds.contains_key(&key) || !partition.isr.iter().any(has_good_copy) {
            continue;
        }
        if node.machine.inspect(|| wound.inflict(node)).is_ok() {
            // A response that was checked before would be sent from the file as it is now.
            let others = cluster.nodes.iter().map(|it| &it.machine).chain(&cluster.client_machines);
            others.filter(|it| it.name() != node.machine.name()).for_each(|it| node.machine.reset_connections(it));
            cluster.journal.tell("fault", format_args!("{wound} on node {victim}"));
            cluster.journal.count(Rare::Rot);
            let index = txn_index_of(&wound.path);
            if !dice.one_in(3) && node.machine.inspect(|| damage_file(node, &index, dice)).is_ok() {
                cluster.journal.tell("fault", format_args!("{} on node {victim} is damaged", index.display()));
                cluster.journal.count(Rare::RotWithAborted);
            }
            cluster.node(victim).wounds.insert(key, wound);
        }
    }
    if cluster.nodes.iter().filter(|node| node.wounds.contains_key(&key)).count() >= 3 {
        cluster.journal.count(Rare::RotEverywhere);
    }
}

/// Flips a bit of an index or a producer snapshot, deletes one, or makes one unreadable.
fn damage_derived_file(node: &Node, dir: &Path, dice: &mut Dice) -> io::Result<Option<PathBuf>> {
    let mut files = fs::list_dir(dir)?;
    files.retain(|it| it.len > 0 && (it.name.ends_with("index") || it.name.ends_with(".snapshot")));
    // The oldest snapshot is all that a replica knows of the producers of deleted records.
    let oldest = files.iter().find(|it| it.name.ends_with(".snapshot")).map(|it| it.name.clone());
    files.retain(|it| Some(&it.name) != oldest.as_ref());
    let Some(file) = files.get(dice.below(files.len().max(1) as u64) as usize) else { return Ok(None) };
    damage_file(node, &file.path, dice)?;
    Ok(Some(file.path.clone()))
}

/// Damages an index or a producer snapshot. Fails if the file is missing or empty.
fn damage_file(node: &Node, path: &Path, dice: &mut Dice) -> io::Result<()> {
    let len = fs::metadata_len(path)?;
    if len == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    // A reader believes any well-formed entry of a `.txnindex` until its segment is checked.
    let is_believed = path.extension().is_some_and(|extension| extension == "txnindex");
    if dice.one_in(4) {
        node.machine.spoil(path, dice.below(len)).map(drop)
    } else if !is_believed && dice.one_in(4) {
        fs::remove_file(path)
    } else {
        let at = if is_believed { 0 } else { dice.below(len) };
        File::open_rw(path)?.write_all_at(&[fs::read(path)?[at as usize] ^ 1 << dice.below(8)], at)
    }
}

fn txn_index_of(segment: &Path) -> PathBuf {
    segment.with_extension("txnindex")
}

/// Returns a partition's offset in the checkpoint file `name` beside its directory, or 0.
pub fn checkpoint(dir: &Path, name: &str, id: &TopicPartition) -> i64 {
    let text = fs::read_to_string(dir.with_file_name(name)).unwrap_or_default();
    text.lines()
        .find_map(|line| line.strip_prefix(&format!("{} {} ", id.topic, id.partition))?.parse().ok())
        .unwrap_or(0)
}

fn draw(dir: &Path, id: &TopicPartition, dice: &mut Dice) -> io::Result<Option<Wound>> {
    let committed = checkpoint(dir, "replication-offset-checkpoint", id);
    let synced = checkpoint(dir, "recovery-point-offset-checkpoint", id).min(committed);
    let files =
        fs::list_dir(dir)?.into_iter().filter_map(|it| Some((it.name.strip_suffix(".log")?.parse().ok()?, it.path)));
    let segments: Vec<(i64, PathBuf)> = files.collect();
    let mut numbers = Vec::from_iter(0..segments.partition_point(|(base, _)| *base < committed).max(1));
    // Prefer the segments with aborted transactions, so that a batch is often damaged together with their index.
    let has_aborted = |number: &usize| segments.get(*number).is_some_and(|(_, path)| fs::exists(txn_index_of(path)));
    if numbers.iter().any(has_aborted) && dice.one_in(2) {
        numbers.retain(has_aborted);
    }
    let number = numbers[dice.below(numbers.len() as u64) as usize];
    let Some((base, path)) = segments.get(number).cloned() else { return Ok(None) };
    let (good, mut batches, mut position) = (fs::read(&path)?, Vec::new(), 0);
    for batch in Batches::new(&good).map_while(Result::ok).take_while(|it| it.base_offset().0 < committed) {
        batches.push((position..position + batch.len(), batch.base_offset().0..batch.next_offset().0));
        position += batch.len();
    }
    let at = dice.below(batches.len().max(1) as u64) as usize;
    let Some((bytes, offsets)) = batches.get(at).cloned() else { return Ok(None) };
    let from = at.checked_sub(2).map_or(base, |before| batches[before].1.end);
    let next_base = segments.get(number + 1).map(|(next, _)| *next);
    if let Some(end) = next_base.filter(|end| *end <= synced && dice.one_in(3)) {
        let cut = Harm::CutAt(bytes.start + dice.pick(&[0, 5, HEADER_LENGTH - 1]));
        let (offsets, harm) = if dice.one_in(2) { (base..end, Harm::Deleted) } else { (from..end, cut) };
        return Ok(Some(Wound { path, offsets, end, harm }));
    }
    let (mut bad, last) = (good.clone(), (at + dice.below(3) as usize).min(batches.len() - 1));
    let is_stretch = batches[last].1.end <= synced && dice.one_in(2);
    let damaged_end = if is_stretch { batches[last].1.end } else { offsets.end };
    let how = if is_stretch {
        let start = bytes.start + dice.pick(&[0, LEADER_EPOCH_AT + 4, 30]);
        let stretch = start..dice.within(start as u64 + 25..=batches[last].0.end as u64) as usize;
        let (source, is_lost) = (dice.below((good.len() - stretch.len()) as u64 + 1) as usize, dice.one_in(2));
        if is_lost {
            bad[stretch.clone()].fill(0)
        } else {
            bad.copy_within(source..source + stretch.len(), start)
        }
        format!("bytes {stretch:?} {}", if is_lost { "zeroed" } else { "misdirected" })
    } else {
        // Nothing reveals an offset that moves within a gap, or an epoch that the cache may not have yet.
        let is_after_gap = at.checked_sub(1).map_or(base, |before| batches[before].1.end) < offsets.start;
        let is_enclosed = !is_after_gap && batches.get(at + 1).is_some_and(|(_, next)| next.start == offsets.end);
        let (offset_byte, anywhere) =
            (if is_enclosed { 7 } else { 5 }, dice.within(16..=bytes.len() as u64 - 1) as usize);
        let epoch_byte = if offsets.end <= synced { LEADER_EPOCH_AT + 3 } else { anywhere };
        let (byte, bit) = (dice.pick(&[0, offset_byte, 10, 11, epoch_byte, anywhere, anywhere]), dice.below(8));
        bad[bytes.start + byte] ^= 1 << bit;
        format!("bit {bit} of byte {byte} of batch {offsets:?} flipped")
    };
    let end = batches.get(last + 2).map_or(next_base.unwrap_or(committed).min(committed), |(_, after)| after.start);
    let changed = bytes.start..batches[last].0.end;
    if bad != good && leaves_no_trace(&good[changed.clone()], &bad[changed.clone()]) {
        return draw(dir, id, dice);
    }
    let harm =
        Harm::Overwritten { at: bytes.start, good: good[changed.clone()].to_vec(), bad: bad[changed].to_vec(), how };
    Ok((bad != good).then_some(Wound { path, offsets: from..end, end: damaged_end, harm }))
}

/// Returns true if `bad` has valid batches with the same offsets, lengths and leader epochs as `good`.
///
/// That happens if a misdirected write replaces a batch's checksum and records with those of another batch of the same
/// shape. For example, all markers have the same length, so an abort marker can become a commit marker. No replica can
/// tell that by itself.
fn leaves_no_trace(good: &[u8], bad: &[u8]) -> bool {
    let shape = |batch: &Batch<'_>| (batch.base_offset(), batch.last_offset(), batch.len(), batch.leader_epoch());
    let valid = Batches::new(bad).map_while(Result::ok).take_while(|batch| batch.check_crc().is_ok());
    valid.map(|batch| shape(&batch)).eq(Batches::new(good).map_while(Result::ok).map(|batch| shape(&batch)))
}

impl Wound {
    fn inflict(&self, node: &Node) -> io::Result<()> {
        let file = File::open_rw(&self.path)?;
        match &self.harm {
            Harm::Overwritten { at, bad, .. } => file.write_all_at(bad, *at as u64)?,
            Harm::CutAt(at) => file.set_len(*at as u64)?,
            Harm::Deleted => fs::remove_file(&self.path)?,
            Harm::Unreadable(at) => drop(node.machine.spoil(&self.path, *at)?),
        }
        file.sync_all()
    }

    /// Returns true if the file still has the wrong or unreadable bytes.
    pub fn is_open(&self, node: &Node) -> bool {
        let Harm::Overwritten { at, bad, .. } = &self.harm else { return node.machine.is_spoiled(&self.path) };
        node.machine.inspect(|| fs::read(&self.path)).is_ok_and(|now| now.get(*at..at + bad.len()) == Some(bad))
    }

    /// Restores `bytes`, which were read from `position` of the file.
    pub fn undo(&self, bytes: &mut [u8], position: u64) {
        if let Harm::Overwritten { at, good, bad, .. } = &self.harm
            && let Some(at) = at.checked_sub(position as usize)
            && let Some(part) = bytes.get_mut(at..at + bad.len()).filter(|part| part == bad)
        {
            part.copy_from_slice(good);
        }
    }
}

impl fmt::Display for Wound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} around {:?} ", self.path.display(), self.offsets)?;
        match &self.harm {
            Harm::Overwritten { how, .. } => write!(f, "with {how}"),
            Harm::CutAt(at) => write!(f, "cut at {at}"),
            Harm::Deleted => write!(f, "deleted"),
            Harm::Unreadable(at) => write!(f, "unreadable at {at}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use model::batch::{EndTransactionMarker, patch_base_offset_and_epoch};
    use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

    use super::*;

    fn marker(offset: i64, commit: bool) -> Vec<u8> {
        let marker = EndTransactionMarker { commit, coordinator_epoch: 0, timestamp: Timestamp(offset) };
        let mut bytes = marker.batch(ProducerId(1000), ProducerEpoch(0)).unwrap().to_vec();
        patch_base_offset_and_epoch(&mut bytes, Offset(offset), LeaderEpoch(0));
        bytes
    }

    #[test]
    fn only_a_valid_batch_of_the_same_shape_leaves_no_trace() {
        let abort = marker(46, false);
        let commit = marker(50, true);
        let overwritten = |stretch: Range<usize>| {
            let mut bad = abort.clone();
            bad[stretch.clone()].copy_from_slice(&commit[stretch]);
            bad
        };
        assert!(leaves_no_trace(&abort, &overwritten(16..72)));
        assert!(!leaves_no_trace(&abort, &overwritten(0..72)), "the base offset is wrong");
        assert!(!leaves_no_trace(&abort, &overwritten(16..60)), "the checksum is wrong");
        for bit in 0..8 * abort.len() {
            let mut bad = abort.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(!leaves_no_trace(&abort, &bad), "bit {bit}");
        }
    }
}
