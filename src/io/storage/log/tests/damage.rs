//! A flipped bit leaves no hole in a copy of the log.

use host::fs::File;
use model::Offset;

use super::kit::*;
use crate::log::Log;
use crate::log::inspect::{Checkpointed, for_each_surviving};

const BATCHES: u64 = 8;

/// A log whose first segment has [`BATCHES`] batches of the same size.
struct Original {
    dir: tempfile::TempDir,
    log: Log,
    batch_len: u64,
}

impl Original {
    fn new(values: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let log = unclean(&dir, small());
        for _ in 0..BATCHES {
            append(&log, values);
        }
        Self { batch_len: log.size() / BATCHES, dir, log }
    }

    fn with_second_segment(values: &[&str]) -> Self {
        let original = Self::new(values);
        original.log.roll(NOW).unwrap();
        append(&original.log, &["later"; 40]);
        original
    }

    fn flip(&self, batch: u64, byte: u64, bit: u64) {
        let file = File::open_rw(self.dir.path().join("00000000000000000000.log")).unwrap();
        let (position, mut content) = (batch * self.batch_len + byte, [0]);
        file.read_exact_at(&mut content, position).unwrap();
        file.write_all_at(&[content[0] ^ 1 << bit], position).unwrap();
    }
}

/// Fetches until the first error, or the end of the leader's log.
fn follow(follower: &Log, leader: &Log, max_bytes: u64) {
    while let Ok(slice) = leader.read(follower.end_offset(), max_bytes as usize, leader.end_offset(), true)
        && slice.len > 0
        && follower.append_as_follower(&slice.read_all().unwrap(), EPOCH, NOW).is_ok()
    {}
}

#[test]
fn a_follower_stops_before_a_wrong_base_offset() {
    for values in [&["a"][..], &["a", "b", "c"]] {
        let leader = Original::with_second_segment(values);
        let all = records(&leader.log, Offset(0), 1000);
        for (batch, bit) in (0..BATCHES).flat_map(|batch| [0, 1, 2, 4, 7].map(|bit| (batch, bit))) {
            leader.flip(batch, 7, bit);
            for batches_in_fetch in [1, 2, 100] {
                let dir = tempfile::tempdir().unwrap();
                let follower = unclean(&dir, small());
                follow(&follower, &leader.log, batches_in_fetch * leader.batch_len);
                let (copied, case) = (records(&follower, Offset(0), 1000), (batch, bit, batches_in_fetch));
                assert!(all[..batch as usize * values.len()].starts_with(&copied), "{case:?}: {copied:?}");
            }
            leader.flip(batch, 7, bit);
        }
    }
}

#[test]
fn a_checked_read_does_not_take_the_end_of_a_damaged_batch_for_a_gap() {
    let original = Original::with_second_segment(&["a", "b", "c"]);
    // The last offset delta of the batch with the offsets 6 to 8 becomes 0.
    original.flip(2, 26, 1);
    for from in [7, 8] {
        original.log.read_checked(Offset(from)..original.log.end_offset(), 1000).unwrap_err();
    }
    assert_eq!(original.log.read_checked(Offset(9)..Offset(12), 1000).unwrap().next_offset, Offset(12));
}

#[test]
fn recovery_ends_the_log_before_a_raised_base_offset() {
    let original = Original::new(&["a", "b"]);
    original.flip(3, 7, 5);
    assert_eq!(unclean(&original.dir, small()).end_offset(), Offset(6));
}

#[test]
fn recovery_without_checkpoints_takes_no_leader_epoch_from_one_damaged_batch() {
    for batch in 0..BATCHES - 1 {
        let original = Original::new(&["a", "b"]);
        original.flip(batch, 15, 6);
        assert_eq!(unclean(&original.dir, small()).leader_epochs(), original.log.leader_epochs(), "batch {batch}");
    }
}

#[test]
fn a_salvage_reads_past_damage_that_is_no_torn_write() {
    for (byte, synced, expected) in [(9, 16, 16), (30, 16, 16), (30, 0, 6)] {
        let original = Original::new(&["a", "b"]);
        original.flip(3, byte, 2);
        let (path, mut end) = (original.dir.path().join("00000000000000000000.log"), Offset(0));
        let stored = Checkpointed { recovery_point: Offset(synced), high_watermark: Offset(0) };
        for_each_surviving((Offset(0), &path), Default::default(), stored, |batch| end = batch.next_offset()).unwrap();
        assert_eq!(end, Offset(expected), "byte {byte}");
    }
}

#[test]
fn a_follower_whose_last_batch_has_moved_fetches_it_again_after_its_truncation() {
    let leader = Original::new(&["a", "b"]);
    for open in [clean, unclean] {
        let damaged = Original::new(&["a", "b"]);
        damaged.log.close().unwrap();
        damaged.flip(BATCHES - 1, 6, 4);
        let follower = open(&damaged.dir, small());
        follower.truncate_to(leader.log.end_offset(), NOW).unwrap();
        follow(&follower, &leader.log, 1000);
        assert_eq!(records(&follower, Offset(0), 1000), records(&leader.log, Offset(0), 1000));
    }
}
