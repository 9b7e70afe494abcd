//! Replicas that diverge where compaction has left a gap.

use std::sync::Arc;

use model::batch::BatchSettings;
use model::{LeaderEpoch, Offset};

use super::keyed::*;
use super::kit::*;
use crate::log::{CopyStep, Log};

/// Appends a batch for each key, in its leader epoch.
fn written(dir: &tempfile::TempDir, keys: &[(&str, i32)]) -> Arc<Log> {
    let log = fresh(dir);
    for (key, epoch) in keys {
        let batch = check(keyed(&[(key, &epoch.to_string())], BatchSettings::default()));
        log.append_as_leader(&batch, LeaderEpoch(*epoch), NOW).unwrap();
        log.roll(NOW).unwrap();
    }
    log
}

fn catch_up(future: &Log, current: &Log) {
    assert!((0..100).any(|_| future.copy_from(current, 1 << 20, NOW).unwrap() == CopyStep::CaughtUp));
}

/// Returns a log that was copied after compaction.
fn compacted_copy(dir: &tempfile::TempDir, keys: &[(&str, i32)]) -> Arc<Log> {
    let other = tempfile::tempdir().unwrap();
    let (original, copy) = (written(&other, keys), fresh(dir));
    original.set_high_watermark(original.end_offset());
    assert!(compact(&original, NOW));
    catch_up(&copy, &original);
    copy
}

#[test]
fn a_tail_is_unproven_only_in_a_gap_at_the_end_of_its_epoch() {
    let dir = tempfile::tempdir().unwrap();
    let log = compacted_copy(&dir, &[("a", 1), ("a", 1), ("b", 1), ("c", 2), ("c", 2), ("c", 2), ("d", 3)]);
    assert_eq!(one_line(&log), "1:a=1 2:b=1 5:c=2 6:d=3");
    let tail = |epoch, end| log.unproven_tail(LeaderEpoch(epoch), Offset(end)).unwrap().map(|offset| offset.0);
    assert_eq!([0, 1, 2, 3, 4, 5].map(|end| tail(1, end)), [None, None, None, None, Some(3), Some(3)]);
    assert_eq!([tail(2, 4), tail(2, 6), tail(3, 7)], [None; 3]);
}

#[test]
fn a_future_log_drops_uncommitted_records_in_a_gap_of_the_current_log() {
    let cases: [(&[_], &[_], _); 2] = [
        (&[("a", 1), ("b", 2), ("b", 2), ("b", 2)], &[("a", 1), ("lost", 1)], "0:a=1 3:b=2"),
        (&[("b", 2), ("b", 2), ("b", 2)], &[("lost", 1)], "2:b=2"),
    ];
    for (committed, diverging, expected) in cases {
        let (current_dir, future_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (current, future) = (compacted_copy(&current_dir, committed), written(&future_dir, diverging));
        catch_up(&future, &current);
        assert_eq!(one_line(&future), expected);
    }
}

#[test]
fn a_future_log_drops_uncommitted_records_below_the_start_of_the_current_log() {
    for diverging in [&[("a", 1), ("lost", 1)][..], &[("a", 1), ("lost", 1), ("lost", 1)]] {
        let (current_dir, future_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (current, future) =
            (written(&current_dir, &[("a", 1), ("b", 2), ("c", 2)]), written(&future_dir, diverging));
        current.set_high_watermark(Offset(3));
        current.increment_log_start_offset(Offset(2)).unwrap();
        catch_up(&future, &current);
        assert_eq!((future.first_segment_base(), one_line(&future).as_str()), (Offset(2), "2:c=2"));
    }
}

#[test]
fn a_future_log_follows_the_replacement_of_a_mirrored_tail() {
    let keys = [("a", 1), ("b", 1), ("b", 1), ("c", 1), ("c", 1)];
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let (leader, current, future) = (compacted_copy(&dirs[0], &keys), written(&dirs[1], &keys), fresh(&dirs[2]));
    current.set_mirrored_tail(true).unwrap();
    catch_up(&future, &current);
    let bytes = leader.read_checked(Offset(0)..Offset(5), 1 << 20).unwrap().read_all().unwrap();
    let (from, rest) = current.skip_equal(Offset(0), &bytes).unwrap();
    assert_eq!(from, Offset(1));
    current.replace_tail(from, rest, LeaderEpoch(1), NOW).unwrap();
    current.set_high_watermark(Offset(5));
    current.set_mirrored_tail(false).unwrap();
    catch_up(&future, &current);
    assert_eq!([one_line(&current), one_line(&future)], ["0:a=1 2:b=1 4:c=1"; 2]);
    assert!(!future.repair().has_mirrored_tail());
}

#[test]
fn a_log_that_has_started_over_has_no_gap() {
    let dir = tempfile::tempdir().unwrap();
    let log = written(&dir, &[("a", 1), ("b", 1)]);
    log.begin_epoch(LeaderEpoch(2)).unwrap();
    log.reset(crate::log::Beginning::at(Offset(9)), NOW).unwrap();
    assert_eq!(log.unproven_tail(LeaderEpoch(1), Offset(2)).unwrap(), None);
}
