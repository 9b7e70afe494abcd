//! Runs openraft's storage test suite, and tests how the journal (Raft's log) recovers from truncated and damaged
//! files. A journal file is a sequence of checksummed chunks, each recording an append or a truncation.

use std::sync::Arc;

use host::sync::Mutex;
use model::{LeaderEpoch, NodeId, Offset, Timestamp};
use openraft::storage::RaftLogStorage;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{EntryPayload, StorageError};
use tokio::sync::watch;

use super::*;
use crate::files::batches;
use crate::files::control::Control;
use crate::files::entry::{Entry, log_id, term};
use crate::files::journal::Journal;
use crate::files::log::MetadataLog;
use crate::files::mark::RaftMark;
use crate::files::position::OffsetAndEpoch;
use crate::files::quorum_state::QuorumState;
use crate::settings::MetadataLogConfig;
use crate::state::cleaner::Snapshots;
use crate::state::metadata_state_machine::{LoadedState, MetadataStateMachine};
use crate::state::publisher::ImagePublisher;
use crate::status::Status;

struct Fresh;

fn state_machine(dir: &std::path::Path) -> MetadataStateMachine {
    let config = MetadataLogConfig::default();
    let log = MetadataLog::open(dir, &config, Timestamp(0)).unwrap();
    let snapshots = Snapshots::new(dir, &config, vec![], host::clock::monotonic());
    let loaded = LoadedState {
        log,
        image: Default::default(),
        image_end: Offset(0),
        mark: RaftMark::default(),
        kraft_state: Default::default(),
        voters_offset: Offset(-1),
        bytes_since_snapshot: 0,
        last_timestamp: Timestamp(0),
        history: Default::default(),
        snapshots,
        unconfirmed: None,
    };
    MetadataStateMachine::new(dir, loaded)
}

impl StoreBuilder<Types, Store, StateMachineAdapter, tempfile::TempDir> for Fresh {
    async fn build(&self) -> Result<(tempfile::TempDir, Store, StateMachineAdapter), StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let state_machine = state_machine(dir.path());
        let applied = state_machine.applied();
        let status = Status {
            leader: None,
            epoch: applied.epoch,
            end: applied.end,
            active: false,
            majority: true,
            caught_up: true,
            failure: None,
        };
        let publisher = Arc::new(ImagePublisher::new(applied, Arc::new(watch::Sender::new(status))));
        let state_machine = Arc::new(Mutex::new(state_machine));
        let journal = Journal::open(dir.path(), (None, OffsetAndEpoch::default())).unwrap();
        let store = Store::new(dir.path(), NodeId(1), journal, state_machine.clone(), None).unwrap();
        Ok((dir, store, StateMachineAdapter::new(state_machine, publisher, Arc::default())))
    }
}

#[tokio::test]
async fn the_storage_passes_openrafts_test_suite() {
    Suite::test_all(Fresh).await.unwrap();
}

#[tokio::test]
async fn a_leader_is_never_stored_as_a_candidate_of_its_epoch() {
    let (dir, mut store, _) = Fresh.build().await.unwrap();
    let stored = || QuorumState::read(dir.path()).unwrap().map(|it| (it.epoch.0, it.leader.0, it.voted.0));
    let own = raft_id(NodeId(1));
    store.save_vote(&Vote::new(3, own)).await.unwrap();
    assert_eq!(stored(), Some((3, -1, 1)));
    store.save_vote(&Vote::new_committed(3, own)).await.unwrap();
    assert_eq!(stored(), Some((3, 1, -1)));

    drop(store);
    let state_machine = Arc::new(Mutex::new(state_machine(dir.path())));
    let mut store = Store::new(dir.path(), NodeId(1), open(dir.path()).unwrap(), state_machine, None).unwrap();
    store.write_leader().unwrap();
    assert_eq!(stored(), Some((3, 1, -1)), "a restart should keep the win");
    store.save_vote(&Vote::new(4, own)).await.unwrap();
    assert_eq!(stored(), Some((4, -1, 1)));
}

fn records(term: u64, index: u64, base: i64, records: i64) -> Entry {
    let control = vec![Control::KraftVersion(1); records as usize];
    let bytes = batches::control_batch(Offset(base), LeaderEpoch(term as i32), Timestamp(5), &control).unwrap();
    Entry { log_id: log_id(term, index), payload: EntryPayload::Normal(Proposal::new(bytes).unwrap()) }
}

fn blank(term: u64, index: u64) -> Entry {
    Entry { log_id: log_id(term, index), payload: EntryPayload::Blank }
}

fn open(dir: &std::path::Path) -> std::io::Result<Journal> {
    Journal::open(dir, (None, OffsetAndEpoch::default()))
}

fn indexes(journal: &Journal) -> Vec<(u64, u64)> {
    journal.read(.., usize::MAX).iter().map(|entry| (term(&entry.log_id), entry.log_id.index)).collect()
}

/// Returns the files of a journal with their content, in order.
fn files(dir: &std::path::Path) -> Vec<(String, Vec<u8>)> {
    let list = host::fs::list_dir(dir).unwrap();
    list.into_iter().map(|file| (file.name, host::fs::read(&file.path).unwrap())).collect()
}

#[test]
fn an_entry_with_the_wrong_base_offset_or_epoch_is_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let journal = open(dir.path()).unwrap();
    let all = vec![
        blank(1, 0),
        records(1, 1, 0, 2),
        records(1, 2, 2, 1),
        // The next two entries are skipped: one has a stale leader epoch, the other does not start at the log end.
        Entry { log_id: log_id(2, 3), ..records(1, 3, 3, 1) },
        records(2, 4, 2, 1),
        records(2, 5, 3, 4),
    ];
    journal.append(all.clone()).unwrap();
    let ends: Vec<i64> = journal.entries().iter().map(|stored| stored.after.end.0).collect();
    assert_eq!(ends, [0, 2, 3, 3, 3, 7]);
    let log_dir = tempfile::tempdir().unwrap();
    let mut state_machine = state_machine(log_dir.path());
    let appended: Vec<bool> =
        all.iter().map(|entry| state_machine.apply(entry).unwrap() != ApplyResult::Skipped).collect();
    assert_eq!(appended, [false, true, true, false, false, true]);
    assert_eq!((state_machine.log().end(), state_machine.mark().position), (Offset(7), journal.end()));
    assert_eq!(journal.position_of(log_id(1, 2)), Some(OffsetAndEpoch { end: Offset(3), epoch: LeaderEpoch(1) }));
}

#[test]
fn cutting_a_journal_at_any_byte_keeps_every_complete_chunk() {
    let dir = tempfile::tempdir().unwrap();
    let journal = open(dir.path()).unwrap();
    // The file length after each step, and the entries that a file of that length holds.
    let mut steps = vec![(0, vec![])];
    let mut note = |journal: &Journal| steps.push((files(dir.path())[0].1.len(), indexes(journal)));
    journal.append(vec![blank(1, 0), records(1, 1, 0, 3)]).unwrap();
    note(&journal);
    journal.append(vec![records(1, 2, 3, 1), records(1, 3, 4, 1)]).unwrap();
    note(&journal);
    journal.truncate(3).unwrap();
    note(&journal);
    journal.append(vec![blank(2, 3)]).unwrap();
    note(&journal);
    drop(journal);
    let (name, whole) = files(dir.path()).remove(0);
    for cut in 0..=whole.len() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(&name);
        host::fs::write_atomically(&path, &whole[..cut]).unwrap();
        let expected = &steps.iter().rfind(|(len, _)| *len <= cut).unwrap().1;
        let journal = open(dir.path()).unwrap();
        assert_eq!(&indexes(&journal), expected, "cut at {cut}");
        // Check that an entry appended after the recovery is still there when the journal is reopened.
        let next = journal.last().map_or(0, |id| id.index + 1);
        journal.append(vec![blank(9, next)]).unwrap();
        assert_eq!(open(dir.path()).unwrap().last(), Some(log_id(9, next)), "cut at {cut}");
    }
}

#[test]
fn damage_before_the_last_chunk_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let journal = open(dir.path()).unwrap();
    journal.append(vec![blank(1, 0)]).unwrap();
    let first_chunk_end = files(dir.path())[0].1.len();
    journal.append(vec![blank(1, 1)]).unwrap();
    let (name, whole) = files(dir.path()).remove(0);
    for at in 0..first_chunk_end {
        let mut bytes = whole.clone();
        bytes[at] ^= 0x10;
        host::fs::write_atomically(dir.path().join(&name), &bytes).unwrap();
        let error = open(dir.path()).err().unwrap_or_else(|| panic!("damage at byte {at} was not detected"));
        assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
    }
}

/// Earlier versions of Ottla named a journal file after the index of its first entry, plus a counter to keep the names
/// unique.
#[test]
fn a_journal_with_legacy_file_names_can_be_read_and_appended_to() {
    let dir = tempfile::tempdir().unwrap();
    let journal = open(dir.path()).unwrap();
    journal.append(vec![records(1, 0, 0, 60_000)]).unwrap();
    journal.append(vec![blank(1, 1), records(1, 2, 60_000, 60_000)]).unwrap();
    journal.truncate(1).unwrap();
    drop(journal);
    let names = ["raft-entries-00000000000000000000-0", "raft-entries-00000000000000000001-0"];
    let last = "raft-entries-00000000000000000001-1";
    for ((current, _), legacy) in files(dir.path()).into_iter().zip(names.into_iter().chain([last])) {
        host::fs::rename(dir.path().join(current), dir.path().join(legacy)).unwrap();
    }
    let journal = open(dir.path()).unwrap();
    assert_eq!(indexes(&journal), [(1, 0)]);
    for index in 1..4 {
        journal.append(vec![records(2, index, 60_000 * index as i64, 60_000)]).unwrap();
    }
    drop(journal);
    assert_eq!(files(dir.path()).len(), 5, "the last file should be appended to, and then rolled");
    assert_eq!(indexes(&open(dir.path()).unwrap()), [(1, 0), (2, 1), (2, 2), (2, 3)]);
}

#[test]
fn purged_entries_are_deleted_from_disk() {
    let dir = tempfile::tempdir().unwrap();
    let journal = open(dir.path()).unwrap();
    // Each entry is larger than the file size limit, so each gets its own file.
    let mut base = 0;
    for index in 0..4 {
        journal.append(vec![records(1, index, base, 60_000)]).unwrap();
        base += 60_000;
    }
    assert_eq!(files(dir.path()).len(), 4);
    assert_eq!(journal.purgeable(2, usize::MAX), Some(1));
    let position = journal.position_of(log_id(1, 2)).unwrap();
    journal.purge_upto((log_id(1, 2), position)).unwrap();
    assert_eq!((files(dir.path()).len(), indexes(&journal)), (1, vec![(1, 3)]));
    drop(journal);
    let journal = Journal::open(dir.path(), (Some(log_id(1, 2)), position)).unwrap();
    assert_eq!((indexes(&journal), journal.end().end), (vec![(1, 3)], Offset(240_000)));
    journal.restart((Some(log_id(3, 99)), position)).unwrap();
    assert!(files(dir.path()).is_empty());
    journal.append(vec![blank(3, 100)]).unwrap();
    assert_eq!(journal.last(), Some(log_id(3, 100)));
}
