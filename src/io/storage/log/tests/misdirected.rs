//! Batches of a segment are written over others of it. Their checksums are right, and they may look like a gap.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use host::fs;
use host::simulation::World;
use model::batch::{BatchSettings, Batches, patch_base_offset_and_epoch};
use model::{LeaderEpoch, Offset};

use super::kit::*;
use crate::log::{Check, CheckStep, Log, LogConfig, Mending, MendingStep, OpenOptions, Source};

const FILE: &str = "/log/00000000000000000000.log";
/// The values of each batch. Some batches have the same size, with or without the same number of offsets.
const VALUES: [&[&str]; 10] =
    [&["a"], &["b"], &["123456789"], &["c", "d"], &["e"], &["f"], &["g", "h"], &["i"], &["j"], &["k", "l", "m"]];

struct Stored {
    bytes: Bytes,
    position: usize,
    offsets: Range<Offset>,
}

/// Returns a log with one sealed segment, which has a gap before each of the batches `after_gaps`.
fn filled(after_gaps: &[usize], is_replicated: bool) -> (Arc<Log>, Vec<Stored>) {
    let config = LogConfig { is_replicated, compact: !after_gaps.is_empty(), ..LogConfig::default() };
    let log = Log::open(OpenOptions::new("/log", config), NOW).unwrap();
    let (mut stored, mut position) = (Vec::new(), 0);
    for (index, values) in VALUES.into_iter().enumerate() {
        let base = log.end_offset().plus(if after_gaps.contains(&index) { 5 } else { 0 });
        let mut bytes = batch(values, NOW, BatchSettings::default()).to_vec();
        patch_base_offset_and_epoch(&mut bytes, base, LeaderEpoch(0));
        log.append_as_follower(&bytes, LeaderEpoch(0), NOW).unwrap();
        let len = bytes.len();
        stored.push(Stored { bytes: bytes.into(), position, offsets: base..log.end_offset() });
        position += len;
    }
    log.roll(NOW).unwrap();
    log.set_high_watermark(log.end_offset());
    log.flush(log.end_offset()).unwrap();
    (Arc::new(log), stored)
}

/// Returns false if a checked read gives anything but the batches that were stored from its offset on.
fn reads_are_right(log: &Log, stored: &[Stored]) -> bool {
    (0..log.end_offset().0).map(Offset).all(|from| {
        let Ok(slice) = log.read_checked(from..log.end_offset(), 1 << 20) else { return true };
        let (read, mut due) = (slice.read_all().unwrap(), stored.iter().filter(|it| it.offsets.end > from));
        Batches::new(&read).all(|batch| due.next().is_some_and(|it| it.bytes == batch.unwrap().bytes()))
    })
}

/// Returns the indexes of the batches that lie in holes after a check and a mending.
fn mend(log: &Arc<Log>, stored: &[Stored]) -> Vec<usize> {
    let mut check = Check::begin(log, Offset(0), Source::Disk).unwrap();
    while let CheckStep::More(_) = check.step(|_| {}).unwrap() {}
    while let Some(mut mending) = Mending::begin(log, NOW).unwrap() {
        while let MendingStep::More(_) = mending.step().unwrap() {}
    }
    let holes = log.repair().holes();
    (0..stored.len()).filter(|at| holes.iter().any(|hole| hole.offsets.contains(&stored[*at].offsets.start))).collect()
}

/// Copies `count` batches and `more` bytes from batch `from` to batch `to`, without the first `skipped` bytes.
/// Returns what has gone wrong.
fn misdirect(after_gaps: &[usize], [from, to, skipped, count, more]: [usize; 5]) -> Option<String> {
    let (log, stored) = filled(after_gaps, true);
    let (file, start) = (fs::read(FILE).unwrap(), stored[to].position + skipped);
    let source = stored[from].position + skipped..stored.get(from + count)?.position + more;
    if source.start.abs_diff(start) < source.len() || start + source.len() > file.len() {
        return None;
    }
    fs::File::open_rw(FILE).unwrap().write_all_at(&file[source.clone()], start as u64).unwrap();
    if !reads_are_right(&log, &stored) {
        return Some("a read is wrong".into());
    }
    let missing = mend(&log, &stored);
    let hit = to..stored.partition_point(|it| it.position < start + source.len());
    let is_near = |at: &usize| {
        hit.contains(at) || (from.saturating_sub(1)..=from + count).contains(at) || at + 1 == to || *at == hit.end
    };
    let is_right = reads_are_right(&log, &stored) && missing.contains(&to) && missing.iter().all(is_near);
    (!is_right).then(|| format!("the holes have the batches {missing:?}"))
}

fn assert_becomes_holes(after_gaps: &[usize]) {
    let places = (0..VALUES.len()).flat_map(|from| (0..VALUES.len()).map(move |to| (from, to)));
    let lengths = [
        (0, 1, 0),
        (0, 1, 13),
        (0, 1, 40),
        (0, 2, 0),
        (0, 2, 13),
        (0, 2, 40),
        (0, 3, 0),
        (30, 3, 0),
        (16, 1, 40),
        (16, 2, 40),
    ];
    let writes = places.flat_map(|(from, to)| lengths.map(|(skipped, count, more)| [from, to, skipped, count, more]));
    let faults = Vec::from_iter(writes.filter_map(|write| {
        let world = World::new(seed::get());
        world.add_machine("node").inspect(|| misdirect(after_gaps, write)).map(|fault| format!("{write:?}: {fault}"))
    }));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn overwritten_batches_become_a_hole() {
    assert_becomes_holes(&[]);
}

#[test]
fn overwritten_batches_of_a_compacted_log_become_a_hole() {
    assert_becomes_holes(&[2, 5, 6, 8]);
}

#[test]
fn the_only_replica_keeps_batches_that_it_has_twice() {
    let world = World::new(seed::get());
    world.add_machine("node").inspect(|| {
        let (log, stored) = filled(&[4], false);
        let copy = [&*stored[4].bytes, &stored[5].bytes].concat();
        fs::File::open_rw(FILE).unwrap().write_all_at(&copy, stored[6].position as u64).unwrap();
        assert_eq!(mend(&log, &stored), [6, 7]);
    });
}
