//! A pass whose map fills up checks the segments that it depends on, and no others. A partial one keeps all tombstones.

use std::sync::Arc;

use super::keyed::{
    SETTINGS, begin, compact, compacted, end, finish, fresh, in_transaction, one_line, put, put_as, table,
};
use super::kit::{NOW, unclean};
use crate::log::{CleanError, CleanStep, CleanerConfig, Log, LogConfig};

const SMALL_MAP: CleanerConfig = CleanerConfig { map_bytes: 240, ..SETTINGS };

fn put_keys(log: &Log, count: usize) {
    for key in 0..count {
        put(log, &[(&key.to_string(), "value")]);
    }
}

#[test]
fn a_pass_reads_no_more_of_a_longer_backlog() {
    let bytes_of_a_pass = |keys| {
        let dir = tempfile::tempdir().unwrap();
        let log = fresh(&dir);
        put_keys(&log, keys);
        let mut cleaning = begin(&log, SMALL_MAP, NOW).unwrap();
        let mut total = 0;
        while let CleanStep::More(bytes) = cleaning.step().unwrap() {
            total += bytes;
        }
        total
    };
    assert_eq!(bytes_of_a_pass(200), bytes_of_a_pass(600));
}

#[test]
fn a_pass_finds_a_wrong_index_of_aborts_far_behind_its_map() {
    // The last bytes of an entry's producer id, and of its first offset.
    for (commits, position) in [(false, 9), (true, 17)] {
        let dir = tempfile::tempdir().unwrap();
        let log = fresh(&dir);
        put(&log, &[("k", "first")]);
        put_as(&log, &[("k", "second")], in_transaction(7, 0));
        if commits {
            end(&log, 7, true);
        }
        put_keys(&log, 200);
        put_as(&log, &[("other", "aborted")], in_transaction(7, 1));
        end(&log, 7, false);
        log.roll(NOW).unwrap();

        let files = host::fs::list_dir(dir.path()).unwrap();
        let index = dir.path().join(&files.iter().find(|file| file.name.ends_with(".txnindex")).unwrap().name);
        let mut bytes = std::fs::read(&index).unwrap();
        bytes[position] = 0;
        std::fs::write(&index, bytes).unwrap();
        let outcome = finish(begin(&log, SMALL_MAP, NOW).unwrap());
        assert!(matches!(outcome, Err(CleanError::Uncleanable(_))), "{commits}: {outcome:?}");
        assert_eq!(log.compaction().checkpoint(), None);
    }
}

#[test]
fn an_early_compaction_leaves_out_what_frees_little_and_keeps_the_tombstones_for_it() {
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    let large = "v".repeat(800);
    put(&log, &[("deleted", "old"), ("a", &large), ("b", &large)]);
    log.roll(NOW).unwrap();
    put(&log, &[("deleted", ""), ("hot", &large), ("hot", &large)]);
    log.roll(NOW).unwrap();
    let before = log.size();
    for round in 0..2 {
        let mut cleaning = begin(&log, SETTINGS, NOW.plus_ms(5_000 * round)).unwrap();
        cleaning.set_early();
        finish(cleaning).unwrap();
    }
    assert!((800..850).contains(&(before - log.size())), "only the second segment should be copied");
    assert!(one_line(&log).starts_with("0:deleted=old"));
    assert!(!table(&log).contains_key("deleted"), "the tombstone should stay");
    assert_eq!(log.compaction().checkpoint(), None);
    assert!(compact(&log, NOW));
    assert!(one_line(&log).starts_with("1:a="));
}

#[test]
fn early_compactions_get_on_when_the_offset_map_is_full() {
    let dir = tempfile::tempdir().unwrap();
    let log = Arc::new(unclean(&dir, LogConfig { segment_bytes: 1 << 20, ..compacted() }));
    put_keys(&log, 200);
    log.roll(NOW).unwrap();
    assert!(compact(&log, NOW));
    let live_bytes = log.size();
    // The small map holds nine of these updates, which free a twentieth of the log.
    put_keys(&log, 80);
    log.roll(NOW).unwrap();
    for _ in 0..10 {
        let Some(mut cleaning) = begin(&log, SMALL_MAP, NOW) else { break };
        cleaning.set_early();
        finish(cleaning).unwrap();
    }
    assert!(log.size() < live_bytes * 11 / 10, "{} bytes are left, of which {live_bytes} are live", log.size());
    assert_eq!(table(&log).len(), 200);
}
