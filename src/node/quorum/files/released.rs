//! Tests that the bytes of a voter's own files do not change, so that upgrades and downgrades can read them.

use std::collections::BTreeSet;

use model::{LeaderEpoch, NodeId, Offset};
use openraft::{EntryPayload, Membership};

use super::entry::{Entry, Members, Proposal, log_id};
use super::journal::Journal;
use super::mark::{RaftMark, RaftMarks, ReplacedLog, ReplacementStage};
use super::position::OffsetAndEpoch;
use crate::tests::hex;
use crate::voter::raft::members;

/// A batch of one record, at offset 0 and in epoch 1.
const BATCH: &str = "0000000000000000 00000039 00000001 02 ef6e0246 0000 00000000 0000000000000005 0000000000000005 \
     ffffffffffffffff ffff ffffffff 00000001 0e00000001027800";

/// The chunks of a journal: an append of three entries, a truncation of the last one, and an append of a membership.
const JOURNAL: [&str; 3] = [
    "0000007b 0ddbbf83 01 04 0000000000000001 0000000000000000 00 0000000000000001 0000000000000001 01 46 \
     0000000000000000 00000039 00000001 02 ef6e0246 0000 00000000 0000000000000005 0000000000000005 \
     ffffffffffffffff ffff ffffffff 00000001 0e00000001027800 0000000000000001 0000000000000002 00",
    "00000009 b74fc235 02 0000000000000002",
    "0000002e 63e8990d 01 02 0000000000000002 0000000000000002 02 02 03 0000000000000001 0000000000000002 02 \
     0000000000000009",
];

/// A `raft-mark` file with all of its optional parts.
const MARKS: &str = "01 05 01 0000000000000002 0000000000000005 0000000000000009 00000002 00 02 03 0000000000000001 \
     0000000000000002 01 01 0000000000000003 0000000000000008 0000000000000009 00000002 01 0000000000000001 \
     0000000000000002 02 03 0000000000000001 0000000000000002 01 0000000000000004 00000001 2adb3ffd";

#[test]
fn a_journal_has_the_bytes_of_released_versions() {
    let entry = |term, index, payload| Entry { log_id: log_id(term, index), payload };
    let records = EntryPayload::Normal(Proposal::new(hex(BATCH).into()).unwrap());
    let membership = EntryPayload::Membership(Membership::new_with_defaults(vec![BTreeSet::from([1, 2])], [9]));
    let kept = [entry(1, 0, EntryPayload::Blank), entry(1, 1, records), entry(2, 2, membership)];
    let dir = tempfile::tempdir().unwrap();
    let open = || Journal::open(dir.path(), (None, OffsetAndEpoch::default())).unwrap();
    let journal = open();
    journal.append([&kept[..2], &[entry(1, 2, EntryPayload::Blank)]].concat()).unwrap();
    journal.truncate(2).unwrap();
    journal.append(kept[2..].to_vec()).unwrap();
    let written = host::fs::read(dir.path().join("raft-entries-00000000000000000000")).unwrap();
    assert_eq!(written, JOURNAL.map(hex).concat());
    assert_eq!(open().read(.., usize::MAX), kept);
}

#[test]
fn marks_have_the_bytes_of_released_versions() {
    let position = |end, epoch| OffsetAndEpoch { end: Offset(end), epoch: LeaderEpoch(epoch) };
    let voters = members(&[NodeId(1), NodeId(2)]);
    let changed = Members::new(Some(log_id(1, 2)), voters.membership().clone());
    let marks = RaftMarks {
        base: RaftMark { id: Some(log_id(2, 5)), position: position(9, 2), members: voters },
        incoming: Some(RaftMark { id: Some(log_id(3, 8)), position: position(9, 2), members: changed }),
        replaces: Some(ReplacedLog { position: position(4, 1), stage: ReplacementStage::Pending }),
    };
    let dir = tempfile::tempdir().unwrap();
    marks.write(dir.path()).unwrap();
    assert_eq!(host::fs::read(dir.path().join("raft-mark")).unwrap(), hex(MARKS));
    assert_eq!(RaftMarks::read(dir.path()).unwrap(), Some(marks));
}
