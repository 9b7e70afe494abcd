//! Encoding of Raft entries, for the journal (openraft's log on disk) and for messages between voters.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use model::batch::Batches;
use model::{LeaderEpoch, Offset};
use openraft::entry::{RaftEntry, RaftPayload};
use openraft::vote::leader_id_std::CommittedLeaderId;
use openraft::{EntryPayload, StoredMembership};
use sorting::Collect as _;

use super::batches::{self, Damaged};
use super::codec::{Malformed, Reader, Writer};
use super::control::Control;
use super::voter_set::{self, Membership};

pub(crate) type LogId = openraft::LogId<CommittedLeaderId<u64>>;
pub(crate) type Members = StoredMembership<CommittedLeaderId<u64>, Membership>;

/// A Raft entry. Unlike openraft's own entry type, it can hold records and a membership at once. The entry that holds a
/// VotersRecord is thus also the entry that changes the voters, so no crash or truncation can separate the record from
/// the change.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) log_id: LogId,
    pub(crate) payload: EntryPayload<Proposal, Membership>,
}

impl RaftEntry for Entry {
    type CommittedLeaderId = CommittedLeaderId<u64>;
    type Payload = EntryPayload<Proposal, Membership>;

    fn new(log_id: LogId, payload: Self::Payload) -> Self {
        Self { log_id, payload }
    }

    fn log_id_parts(&self) -> (&Self::CommittedLeaderId, u64) {
        (&self.log_id.leader_id, self.log_id.index)
    }

    fn get_membership(&self) -> Option<Membership> {
        match &self.payload {
            // The metadata log skips records that were proposed in another term, so their voters do not count either.
            EntryPayload::Normal(proposal) if proposal.is_of(&self.log_id) => proposal.voters.as_deref().cloned(),
            other => other.get_membership(),
        }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {:?}", self.log_id, self.payload)
    }
}

/// Returns the term in which an entry was written, which is the leader epoch of its batches.
pub(crate) fn term(id: &LogId) -> u64 {
    id.leader_id.term
}

/// Returns true if `next` can come right after `previous` in a log.
pub(crate) fn follows(previous: &LogId, next: &LogId) -> bool {
    next.index == previous.index.saturating_add(1) && term(next) >= term(previous)
}

/// Returns the records that an entry adds to the metadata log. Returns `None` if the entry has no records. Also returns
/// `None` if the records' leader epoch differs from the entry's term, because such records are never appended.
pub(crate) fn records(entry: &Entry) -> Option<&Proposal> {
    match &entry.payload {
        EntryPayload::Normal(proposal) if proposal.is_of(&entry.log_id) => Some(proposal),
        _ => None,
    }
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term), index)
}

/// The records of an entry, as complete batches. Their offsets, epoch and timestamps are already assigned, so every
/// controller writes the same bytes when it applies them.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Proposal {
    /// The base offset of the first batch. The batches are applied only if the metadata log ends at this offset.
    pub(crate) base: Offset,
    /// The log end offset after the batches are applied.
    pub(crate) end: Offset,
    /// The leader epoch in which the batches were written.
    pub(crate) epoch: LeaderEpoch,
    /// The batches.
    pub(crate) bytes: Bytes,
    /// The voters of the last VotersRecord in the batches, if there is one.
    voters: Option<Arc<Membership>>,
}

impl Proposal {
    /// Creates a proposal from batches, which must be whole, contiguous and of one epoch.
    pub(crate) fn new(bytes: Bytes) -> Result<Self, Malformed> {
        let mut span: Option<(Offset, Offset, LeaderEpoch)> = None;
        let (mut length, mut voters) = (0, None);
        for batch in Batches::new(&bytes) {
            let batch = batch.map_err(|_| Malformed)?;
            batch.check_crc().map_err(|_| Malformed)?;
            length += batch.len();
            if batch.is_control() {
                let read = batches::for_each::<Damaged>(batch.bytes(), Offset(0), |_, _, record| {
                    if let batches::Entry::Control(Control::Voters(all)) = record {
                        voters = Some(Arc::new(voter_set::membership(&all)));
                    }
                    Ok(())
                });
                read.map_err(|_| Malformed)?;
            }
            let (base, next, epoch) = (batch.base_offset(), batch.next_offset(), batch.leader_epoch());
            span = match span {
                None if base.0 >= 0 && next > base && epoch.0 >= 0 => Some((base, next, epoch)),
                Some((first, end, span_epoch)) if base == end && next > base && epoch == span_epoch => {
                    Some((first, next, span_epoch))
                }
                _ => return Err(Malformed),
            };
        }
        match span {
            Some((base, end, epoch)) if length == bytes.len() => Ok(Self { base, end, epoch, bytes, voters }),
            _ => Err(Malformed),
        }
    }

    /// Returns true if the batches were written in the term of the entry `id`.
    pub(crate) fn is_of(&self, id: &LogId) -> bool {
        u64::from(self.epoch.0.unsigned_abs()) == term(id)
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "records {}..{} of epoch {}", self.base, self.end, self.epoch)
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

const BLANK: u8 = 0;
const RECORDS: u8 = 1;
const MEMBERSHIP: u8 = 2;

/// Returns the approximate size of an entry in bytes, for enforcing size limits.
pub(crate) fn size(entry: &Entry) -> usize {
    const FRAME: usize = 32;
    match &entry.payload {
        EntryPayload::Normal(proposal) => FRAME + proposal.bytes.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => FRAME,
    }
}

pub(crate) fn encode(entry: &Entry, out: &mut Writer) {
    encode_id(&entry.log_id, out);
    match &entry.payload {
        EntryPayload::Blank => out.bytes(&[BLANK]),
        EntryPayload::Normal(proposal) => {
            out.bytes(&[RECORDS]);
            out.blob(&proposal.bytes);
        }
        EntryPayload::Membership(members) => {
            out.bytes(&[MEMBERSHIP]);
            encode_membership(members, out);
        }
    }
}

pub(crate) fn decode(from: &mut Reader<'_>) -> Result<Entry, Malformed> {
    let log_id = decode_id(from)?;
    let payload = match from.u8()? {
        BLANK => EntryPayload::Blank,
        RECORDS => EntryPayload::Normal(Proposal::new(Bytes::copy_from_slice(from.blob()?))?),
        MEMBERSHIP => EntryPayload::Membership(decode_membership(from)?),
        _ => return Err(Malformed),
    };
    Ok(Entry { log_id, payload })
}

pub(crate) fn encode_id(id: &LogId, out: &mut Writer) {
    out.u64(term(id));
    out.u64(id.index);
}

pub(crate) fn decode_id(from: &mut Reader<'_>) -> Result<LogId, Malformed> {
    Ok(log_id(from.u64()?, from.u64()?))
}

pub(crate) fn encode_optional_id(id: Option<&LogId>, out: &mut Writer) {
    out.bytes(&[id.is_some().into()]);
    if let Some(id) = id {
        encode_id(id, out);
    }
}

pub(crate) fn decode_optional_id(from: &mut Reader<'_>) -> Result<Option<LogId>, Malformed> {
    match from.u8()? {
        0 => Ok(None),
        1 => decode_id(from).map(Some),
        _ => Err(Malformed),
    }
}

pub(crate) fn encode_members(members: &Members, out: &mut Writer) {
    encode_optional_id(members.log_id().as_ref(), out);
    encode_membership(members.membership(), out);
}

pub(crate) fn decode_members(from: &mut Reader<'_>) -> Result<Members, Malformed> {
    Ok(Members::new(decode_optional_id(from)?, decode_membership(from)?))
}

/// Encodes only the node ids. The directories and endpoints of dynamic voters are in the VotersRecord.
fn encode_membership(members: &Membership, out: &mut Writer) {
    out.length(members.get_joint_config().len());
    for config in members.get_joint_config() {
        out.length(config.len());
        config.iter().for_each(|id| out.u64(*id));
    }
    let learners: Vec<u64> = members.non_write_voter_ids().collect();
    out.length(learners.len());
    learners.iter().for_each(|id| out.u64(*id));
}

fn decode_membership(from: &mut Reader<'_>) -> Result<Membership, Malformed> {
    let configs: Vec<BTreeSet<u64>> = from.array(|from| Ok(from.array(Reader::u64)?.collect_set()))?;
    let learners = from.array(Reader::u64)?;
    Ok(Membership::new_with_defaults(configs, learners))
}

#[cfg(test)]
mod tests {
    use model::Timestamp;

    use super::*;
    use crate::files::control::Voter;

    fn proposal() -> Proposal {
        let batch = |base| {
            batches::control_batch(Offset(base), LeaderEpoch(3), Timestamp(7), &[Control::KraftVersion(1)]).unwrap()
        };
        Proposal::new([batch(10), batch(11)].concat().into()).unwrap()
    }

    fn assert_round_trip(entry: &Entry) {
        let mut out = Writer::default();
        encode(entry, &mut out);
        let mut from = Reader(&out.0);
        assert_eq!(format!("{:?}", decode(&mut from).unwrap()), format!("{entry:?}"));
        assert!(from.0.is_empty());
        for cut in 0..out.0.len() {
            assert!(decode(&mut Reader(&out.0[..cut])).is_err(), "an entry cut to {cut} bytes should be rejected");
        }
    }

    #[test]
    fn entries_are_decoded_and_truncated_ones_rejected() {
        let proposal = proposal();
        assert_eq!((proposal.base, proposal.end, proposal.epoch), (Offset(10), Offset(12), LeaderEpoch(3)));
        let members = Membership::new_with_defaults(vec![BTreeSet::from([1, 2, 3])], [9]);
        for payload in [EntryPayload::Blank, EntryPayload::Normal(proposal), EntryPayload::Membership(members)] {
            assert_round_trip(&Entry { log_id: log_id(3, 77), payload });
        }
    }

    #[test]
    fn a_voters_record_is_a_membership_only_in_its_own_term() {
        let directory_id = model::Uuid::from_bytes([7; 16]);
        let voters = vec![Voter { id: model::NodeId(4), directory_id, endpoints: Vec::new(), kraft_versions: (0, 1) }];
        let batch = batches::control_batch(Offset(9), LeaderEpoch(3), Timestamp(7), &[Control::Voters(voters.clone())]);
        let change = Proposal::new(batch.unwrap()).unwrap();
        let membership_in = |term, proposal: &Proposal| {
            let mut out = Writer::default();
            encode(&Entry { log_id: log_id(term, 77), payload: EntryPayload::Normal(proposal.clone()) }, &mut out);
            decode(&mut Reader(&out.0)).unwrap().get_membership()
        };
        assert_eq!(membership_in(3, &change), Some(voter_set::membership(&voters)));
        assert_eq!((membership_in(4, &change), membership_in(3, &proposal())), (None, None));
    }

    #[test]
    fn a_proposal_has_whole_contiguous_batches() {
        let good = proposal().bytes;
        let half = good.len() / 2;
        assert!(Proposal::new(Bytes::new()).is_err());
        assert!(Proposal::new(good.slice(..good.len() - 1)).is_err());
        assert!(Proposal::new([&good[half..], &good[..half]].concat().into()).is_err(), "the order should be checked");
        let mut flipped = good.to_vec();
        flipped[half - 1] ^= 1;
        assert!(Proposal::new(flipped.into()).is_err(), "a bad checksum should be rejected");
    }
}
