use super::*;
use crate::{ErrorKind, IndexKind, keys};

const COMPRESSED: &str = "rsm.config.compression.enabled=true rsm.config.chunk.size=300000";

fn open_in(dir: &Path, more: &str) -> RemoteStore {
    let url = format!("ottla.remote.storage.url=file://{}/store", dir.display());
    open(&format!("{url} ottla.remote.storage.timeout.ms=600000 {more}"))
}

#[tokio::test]
async fn a_copied_segment_reads_back_and_is_deleted_without_a_trace() {
    for (settings, size) in [("", 9 * MIB + 5), ("", 8 * MIB), (COMPRESSED, 9 * MIB), (COMPRESSED, 100)] {
        let dir = tempfile::tempdir().unwrap();
        let (store, (data, bytes), segment) = (open_in(dir.path(), settings), data(dir.path(), size), segment(1));
        let data = SegmentData { transaction_index: (size > 100).then(|| "aborted".into()), ..data };
        assert_eq!(store.copy(&segment, data.clone()).await, Ok(None));
        for range in [0..size, 3..50, MIB - 1..MIB + 1, 10..MIB, size - 1..size + 9, size..size + 1] {
            let expected = bytes.slice(range.start.min(size) as usize..range.end.min(size) as usize);
            assert!(store.read(&segment, range.clone()).await.unwrap() == expected, "{settings} {range:?}");
        }
        for (kind, expected) in [
            (IndexKind::Offset, data.offset_index),
            (IndexKind::Time, data.time_index),
            (IndexKind::ProducerSnapshot, data.producer_snapshot),
            (IndexKind::LeaderEpoch, data.leader_epoch_checkpoint),
            (IndexKind::Transaction, data.transaction_index.unwrap_or_default()),
        ] {
            assert_eq!(store.index(&segment, kind).await, Ok(expected));
        }
        for _ in 0..2 {
            store.delete(&segment).await.unwrap();
        }
        assert_eq!(host::fs::list_dir(dir.path().join("store")).unwrap(), []);
        assert_eq!(store.read(&segment, 0..1).await.unwrap_err().kind, ErrorKind::Missing);
    }
}

#[tokio::test]
async fn damage_costs_only_the_reads_that_need_it() {
    for settings in ["", COMPRESSED] {
        let dir = tempfile::tempdir().unwrap();
        let (store, segment) = (open_in(dir.path(), settings), segment(1));
        store.copy(&segment, data(dir.path(), 2 * MIB).0).await.unwrap();
        let path = dir.path().join("store").join(store.key(&segment, keys::LOG).unwrap());
        let mut object = std::fs::read(&path).unwrap();
        object.pop();
        std::fs::write(&path, &object).unwrap();
        store.read(&segment, 0..9).await.unwrap();
        assert_eq!(store.read(&segment, 2 * MIB - 1..2 * MIB).await.unwrap_err().kind, ErrorKind::Corrupt);
        if !settings.is_empty() {
            object[500] ^= 1;
            std::fs::write(&path, &object).unwrap();
            store.forget(&segment);
            assert_eq!(store.read(&segment, 0..9).await.unwrap_err().kind, ErrorKind::Corrupt);
        }
    }
}

#[tokio::test]
async fn a_folder_that_is_gone_neither_takes_copies_nor_confirms_deletions() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_in(dir.path(), "");
    std::fs::remove_dir(dir.path().join("store")).unwrap();
    assert_eq!(store.copy(&segment(1), data(dir.path(), 9).0).await.unwrap_err().kind, ErrorKind::Unavailable);
    assert_eq!(store.delete(&segment(1)).await.unwrap_err().kind, ErrorKind::Unavailable);
}

#[tokio::test]
async fn brokers_that_write_the_counter_at_once_leave_one_of_their_values() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_in(dir.path(), "");
    assert_eq!(store.counter("id").await, Ok(None));
    let written = tokio::join!(store.set_counter("id", 7, NodeId(1)), store.set_counter("id", 8, NodeId(2)));
    assert_eq!(written, (Ok(()), Ok(())));
    assert!(matches!(store.counter("id").await, Ok(Some(7 | 8))));
}

#[tokio::test]
async fn an_empty_counter_counts_as_missing_and_other_text_as_corrupt() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_in(dir.path(), "");
    std::fs::write(dir.path().join("store/ottla-counter-id"), "").unwrap();
    assert_eq!(store.counter("id").await, Ok(None));
    std::fs::write(dir.path().join("store/ottla-counter-id"), "seven").unwrap();
    assert_eq!(store.counter("id").await.unwrap_err().kind, ErrorKind::Corrupt);
}

#[tokio::test]
async fn a_folder_that_hangs_times_out() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_in(dir.path(), "ottla.remote.storage.timeout.ms=200");
    // Opening a named pipe waits for its other end.
    let pipe = dir.path().join("store").join(store.key(&segment(1), keys::MANIFEST).unwrap());
    std::fs::create_dir_all(pipe.parent().unwrap()).unwrap();
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let read = store.read(&segment(1), 0..1).await;
    drop(std::fs::File::options().write(true).open(&pipe).unwrap());
    assert_eq!(read.unwrap_err().kind, ErrorKind::Timeout);
}

#[test]
fn the_folder_must_be_outside_the_log_directories() {
    let error = RemoteStore::check(&node("log.dirs=/data ottla.remote.storage.url=file:///data/tier")).unwrap_err();
    assert!(error.to_string().contains("outside the log directory /data"), "{error}");
}

#[tokio::test]
async fn a_segment_that_compaction_has_emptied_is_copied() {
    for settings in ["", COMPRESSED] {
        let dir = tempfile::tempdir().unwrap();
        let store = open_in(dir.path(), settings);
        store.copy(&segment(1), data(dir.path(), 0).0).await.unwrap();
        assert_eq!(store.index(&segment(1), IndexKind::LeaderEpoch).await, Ok("epochs".into()));
    }
}

#[tokio::test]
async fn a_segment_with_a_lost_or_short_object_is_not_in_the_store() {
    for suffix in [keys::LOG, keys::INDEXES] {
        let dir = tempfile::tempdir().unwrap();
        let store = open_in(dir.path(), COMPRESSED);
        store.copy(&segment(1), data(dir.path(), MIB).0).await.unwrap();
        assert_eq!(store.has(&segment(1)).await, Ok(true));
        let path = dir.path().join("store").join(store.key(&segment(1), suffix).unwrap());
        host::fs::replace(&path, b"x").unwrap();
        assert_ne!(store.has(&segment(1)).await, Ok(true));
        host::fs::remove_file(&path).unwrap();
        assert_eq!(store.has(&segment(1)).await, Ok(false));
    }
}

#[test]
fn the_memory_for_uploads_decides_how_many_run_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let uploads = |settings: &str| {
        let store = open_in(dir.path(), settings);
        [1, 16, 128].map(|mib| store.uploads_within(mib << 20))
    };
    assert_eq!(uploads(""), [1, 1, 8]);
    assert_eq!(uploads("rsm.config.compression.enabled=true"), [1, 1, 4]);
}
