use std::path::PathBuf;

use host::fs::File;
use model::batch::{BatchBuilder, BatchSettings};
use model::{LeaderEpoch, Offset, Timestamp, TopicPartition};
use replication::validate::{Rules, validate};

use super::*;
use crate::log::{Log, LogConfig, OpenOptions};

const NOW: Timestamp = Timestamp(1_700_000_000_000);

/// Writes a log of three segments, and returns its directory.
fn write(dir: &tempfile::TempDir) -> PathBuf {
    let path = dir.path().join("orders-0");
    let config = LogConfig { segment_bytes: 2000, index_interval_bytes: 150, ..LogConfig::default() };
    let log = Log::open(OpenOptions::new(&path, config), NOW).unwrap();
    for _ in 0..50 {
        let mut batch = BatchBuilder::new(BatchSettings::default());
        batch.append(None, Some(&[7; 30]), &[], NOW);
        let validated = validate(&batch.build().unwrap(), &Rules::default(), NOW).unwrap();
        log.append_as_leader(&validated, LeaderEpoch(3), NOW).unwrap();
    }
    log.close().unwrap();
    path
}

/// Returns the problems, with file names instead of paths.
fn problems(path: &Path) -> Vec<String> {
    let (check, mut problems) = LogDirCheck::open(path).unwrap();
    problems.extend(check.check(path).unwrap().problems);
    let text = |it: Problem| format!("{}: {}", it.path.file_name().unwrap().to_str().unwrap(), it.message);
    problems.into_iter().map(text).collect()
}

#[test]
fn a_closed_log_has_no_problems() {
    let dir = tempfile::tempdir().unwrap();
    let path = write(&dir);
    assert_eq!(problems(&path), Vec::<String>::new());
}

#[test]
fn damaged_files_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let path = write(&dir);
    let log = File::open_rw(path.join("00000000000000000000.log")).unwrap();
    log.write_all_at(b"x", 80).unwrap();
    let index = File::open_rw(path.join("00000000000000000000.index")).unwrap();
    index.write_all_at(&1_i32.to_be_bytes(), 4).unwrap();
    let found = problems(&path);
    assert_eq!(found.len(), 2, "{found:?}");
    assert!(found[0].starts_with("00000000000000000000.log: the batch at offset 0, position 0: the checksum"));
    assert!(found[1].starts_with("00000000000000000000.index: the entry for offset"), "{found:?}");
    assert!(found[1].ends_with("points to position 1, but its batch is not there"));
}

#[test]
fn checkpoints_beyond_the_log_end_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let path = write(&dir);
    let offsets = Offsets::from([(TopicPartition::new("orders", 0), Offset(51))]);
    checkpoints::write(dir.path(), checkpoints::HIGH_WATERMARK, &offsets).unwrap();
    let (check, found) = LogDirCheck::open(dir.path()).unwrap();
    assert_eq!(found.len(), 1, "only the missing meta.properties should be reported: {found:?}");
    let found = check.check(&path).unwrap().problems;
    assert_eq!(found, [problem(&path, "replication-offset-checkpoint has the offset 51, but the log ends at 50")]);
}

/// Makes `dir` the log directory of a broker that has shut down cleanly.
fn stop_broker(dir: &Path) {
    let meta =
        MetaProperties { cluster_id: model::ClusterId("a".into()), node_id: model::NodeId(1), directory_id: None };
    meta.write(dir, NOW).unwrap();
    checkpoint(dir, checkpoints::RECOVERY_POINT, 50);
    crate::dirs::mark_clean_shutdown(dir, model::BrokerEpoch(1)).unwrap();
}

fn checkpoint(dir: &Path, name: &str, offset: i64) {
    checkpoints::write(dir, name, &Offsets::from([(TopicPartition::new("orders", 0), Offset(offset))])).unwrap();
}

#[test]
fn a_missing_segment_is_reported_unless_the_tier_or_compaction_explains_it() {
    for (base, expected, explanation) in [
        (0, "no segment has the offsets 0 to 19", Some((checkpoints::LOG_START, 0))),
        (20, "no segment has the offsets 20 to 39", Some((checkpoints::CLEANED, 40))),
        (40, "recovery-point-offset-checkpoint has the offset 50, but the log ends at 40", None),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let path = write(&dir);
        stop_broker(dir.path());
        host::fs::remove_file(path.join(format!("{base:020}.log"))).unwrap();
        assert_eq!(problems(&path), [format!("orders-0: {expected}")]);
        if let Some((name, offset)) = explanation {
            checkpoint(dir.path(), name, offset);
            assert_eq!(problems(&path), Vec::<String>::new());
        }
    }
}

#[test]
fn well_formed_derived_files_that_contradict_the_batches_are_reported() {
    let time_entry = [&(NOW.0 + 1).to_be_bytes()[..], &[0; 4]].concat();
    for (name, content) in [
        ("00000000000000000000.timeindex", &time_entry[..]),
        ("00000000000000000000.txnindex", &[0; 34]),
        ("leader-epoch-checkpoint", b"0\n2\n3 0\n4 45\n"),
        ("ottla-gaps.deleted", b"1\nempty 20 40\n"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let path = write(&dir);
        host::fs::write_atomically(path.join(name), content).unwrap();
        let found = problems(&path);
        assert!(found.len() == 1 && found[0].starts_with(name), "{name}: {found:?}");
    }
}
