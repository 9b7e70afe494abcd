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
