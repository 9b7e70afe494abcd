//! The messages between voters, and their versioned encoding.

#[cfg(test)]
mod tests;

use bytes::Bytes;
use model::{ClusterId, DirectoryId, NodeId, Uuid};
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};

use super::history::{Account, Verdict};
use super::split::Legitimacy;
use super::{Introduction, Types, Vote, vote};
use crate::files::codec::{Malformed, Reader, Writer};
use crate::files::control::{Endpoint, Voter};
use crate::files::entry::{self, Entry, LogId};
use crate::files::journal::Point;
use crate::files::mark::RaftMark;
use crate::files::position::OffsetAndEpoch;
use crate::voter::transport::{Address, Channel};

/// The version of the message format. Messages of any other version are rejected.
const VERSION: u8 = 1;

/// The reason for rejecting another voter's message. The connection that carried the message must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// The message cannot be decoded.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The message has an unsupported version.
    #[error("the message has version {0}, and only {VERSION} is supported")]
    Version(u8),
    /// The sender belongs to another cluster.
    #[error("the message is from another cluster")]
    OtherCluster,
    /// The message is for another node.
    #[error("the message is for another node")]
    OtherNode,
    /// The sender is not a voter, and this request needs one. That applies to requests for votes, and in a static
    /// quorum to other requests too.
    #[error("the sender is not a voter")]
    NotAVoter,
    /// The message's term is implausibly high. Terms must fit in Kafka's 31-bit leader epochs, so accepting such a term
    /// could leave no terms for future elections.
    #[error("term {term} is too far ahead of the latest known term, {known}")]
    TermTooHigh {
        /// The term of the message.
        term: u64,
        /// The latest term known here.
        known: u64,
    },
    /// The sender may not lead this voter: it cannot be reached, or its log diverges.
    #[error("the sender cannot be reached, or its metadata log diverges")]
    Refused,
    /// Another voter leads the sender's term. Only a voter that has forgotten its vote can cause this.
    #[error("the sender's term has another leader")]
    SecondLeader,
    /// This voter has failed or is shutting down.
    #[error("this voter is not available")]
    Unavailable,
}

/// Sender and receiver of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Envelope {
    pub(crate) cluster: ClusterId,
    pub(crate) from: NodeId,
    /// The directory id of the sender's metadata log.
    pub(crate) directory: DirectoryId,
    pub(crate) to: NodeId,
}

/// A follower's response to the leader's entries.
#[derive(Debug)]
pub(crate) enum AppendResponse {
    /// The follower has all entries of the request on its disk.
    Success,
    /// The follower lacks the entry that precedes those of the request.
    Conflict,
    /// The follower knows a newer term or leader.
    HigherVote(Vote),
}

/// A request or response between voters.
#[derive(Debug)]
pub(crate) enum Message {
    /// Asks whether the receiver would grant a vote, without starting a term (KIP-996).
    PreVote {
        term: u64,
        last: Option<LogId>,
    },
    /// Says whether the vote would be granted.
    PreVoteResponse {
        granted: bool,
    },
    Vote(VoteRequest<Types>),
    VoteResponse(VoteResponse<Types>),
    Append(AppendEntriesRequest<Types>),
    AppendResponse(AppendResponse),
    /// A chunk of a snapshot, from byte `at` on.
    Snapshot {
        vote: Vote,
        mark: RaftMark,
        at: u64,
        bytes: Bytes,
        done: bool,
    },
    /// The responder's latest vote (its term and leader), and the number of snapshot bytes received. The number is
    /// `u64::MAX` once the snapshot is installed.
    SnapshotResponse {
        vote: Vote,
        received: u64,
    },
    /// Announces that the leader resigns, and asks the receiver to start an election (Kafka's EndQuorumEpoch, Raft's
    /// TimeoutNow).
    EndQuorumEpoch {
        term: u64,
    },
    EndQuorumEpochResponse,
    /// Rejects an `Append`: the follower's log was written by Apache Kafka and diverges from the leader's log. The
    /// leader must send its whole log instead (see the `foreign_log` module).
    DivergingLog,
    /// One part of a message that is too large to send at once. `at` is the part's byte position, and `total` is the
    /// size of the message. All parts of a message have the same random `transfer` id. The last part is answered with
    /// the response to the whole message.
    Part {
        vote: Vote,
        transfer: u64,
        at: u64,
        total: u64,
        bytes: Bytes,
    },
    /// The responder's latest vote, and the number of message bytes that it has received.
    PartResponse {
        vote: Vote,
        received: u64,
    },
    /// Checks that the receiver can be reached; see [`super::probes`]. It is encoded as a pre-vote for term 0, which no
    /// candidate sends.
    Probe,
    /// Describes the responder's log.
    ProbeResponse {
        /// True if the responder counts the sender among the voters.
        is_voter: bool,
        has_records: bool,
        last: Option<LogId>,
    },
    /// Asks the receiver to compare the sender's log with its own.
    Compare(Account),
    CompareResponse(Verdict),
    /// Says who the sender is, and asks the same of the receiver, whichever node that is; see [`super::introductions`].
    Introduce(Introduction),
    IntroduceResponse(Introduction),
    /// Asks a controller whose log diverges about the state of its cluster; see [`super::split`].
    Legitimacy,
    LegitimacyResponse(Legitimacy),
}

impl Message {
    /// Returns the term of a request; `None` for responses.
    pub(crate) fn term(&self) -> Option<u64> {
        match self {
            Self::PreVote { term, .. } | Self::EndQuorumEpoch { term } => Some(*term),
            Self::Vote(request) => Some(request.vote.leader_id.term),
            Self::Append(request) => Some(request.vote.leader_id.term),
            Self::Part { vote, .. } | Self::Snapshot { vote, .. } => Some(vote.leader_id.term),
            _ => None,
        }
    }

    /// Returns the responder's vote, if the message is a response that has one.
    pub(crate) fn responder_vote(&mut self) -> Option<&mut Vote> {
        match self {
            Self::VoteResponse(VoteResponse { vote, .. })
            | Self::AppendResponse(AppendResponse::HigherVote(vote))
            | Self::SnapshotResponse { vote, .. }
            | Self::PartResponse { vote, .. } => Some(vote),
            _ => None,
        }
    }

    /// Returns the channel that the message is sent on.
    pub(crate) fn channel(&self) -> Channel {
        match self {
            Self::Append(request) if request.entries.is_empty() => Channel::Control,
            Self::Append(_) | Self::Part { .. } | Self::Snapshot { .. } => Channel::Replication,
            Self::Introduce(_) => Channel::Introductions,
            _ => Channel::Control,
        }
    }

    pub(crate) fn encode(&self, envelope: &Envelope) -> Bytes {
        let mut out = Writer::default();
        out.bytes(&[VERSION, self.kind()]);
        out.string(&envelope.cluster.0);
        out.i32(envelope.from.0);
        out.bytes(envelope.directory.as_bytes());
        out.i32(envelope.to.0);
        self.encode_body(&mut out);
        out.0.into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<(Envelope, Self), MessageError> {
        let mut reader = Reader(bytes);
        match reader.u8()? {
            VERSION => {}
            other => return Err(MessageError::Version(other)),
        }
        let kind = reader.u8()?;
        let envelope = Envelope {
            cluster: ClusterId(reader.string()?),
            from: NodeId(reader.i32()?),
            directory: Uuid::from_bytes(reader.uuid()?),
            to: NodeId(reader.i32()?),
        };
        let message = Self::decode_body(kind, &mut reader)?;
        if reader.0.is_empty() { Ok((envelope, message)) } else { Err(Malformed.into()) }
    }

    fn kind(&self) -> u8 {
        match self {
            Self::PreVote { .. } | Self::Probe => 0,
            Self::PreVoteResponse { .. } => 1,
            Self::Vote(_) => 2,
            Self::VoteResponse(_) => 3,
            Self::Append(_) => 4,
            Self::AppendResponse(_) => 5,
            Self::Snapshot { .. } => 6,
            Self::SnapshotResponse { .. } => 7,
            Self::EndQuorumEpoch { .. } => 8,
            Self::EndQuorumEpochResponse => 9,
            Self::DivergingLog => 10,
            Self::Part { .. } => 11,
            Self::PartResponse { .. } => 12,
            Self::ProbeResponse { .. } => 13,
            Self::Compare(_) => 14,
            Self::CompareResponse(_) => 15,
            Self::Introduce(_) => 16,
            Self::IntroduceResponse(_) => 17,
            Self::Legitimacy => 18,
            Self::LegitimacyResponse(_) => 19,
        }
    }

    fn encode_body(&self, out: &mut Writer) {
        match self {
            Self::PreVote { term, last } => {
                out.u64(*term);
                entry::encode_optional_id(last.as_ref(), out);
            }
            Self::Probe => Self::PreVote { term: 0, last: None }.encode_body(out),
            Self::ProbeResponse { is_voter, has_records, last } => {
                out.bytes(&[(*is_voter).into(), (*has_records).into()]);
                entry::encode_optional_id(last.as_ref(), out);
            }
            Self::Compare(Account { term, committed, tail }) => {
                out.u64(*term);
                encode_points(committed.as_slice(), out);
                encode_points(tail, out);
            }
            Self::CompareResponse(Verdict { diverges, committed, led_term, is_established }) => {
                out.bytes(&[(*diverges).into(), (*is_established).into()]);
                out.u64(*led_term);
                encode_points(committed.as_slice(), out);
            }
            Self::Introduce(introduction) | Self::IntroduceResponse(introduction) => {
                encode_introduction(introduction, out);
            }
            Self::PreVoteResponse { granted } => out.bytes(&[(*granted).into()]),
            Self::Vote(VoteRequest { vote, last_log_id, .. }) => {
                encode_vote(vote, out);
                entry::encode_optional_id(last_log_id.as_ref(), out);
            }
            Self::VoteResponse(VoteResponse { vote, vote_granted, last_log_id }) => {
                encode_vote(vote, out);
                out.bytes(&[(*vote_granted).into()]);
                entry::encode_optional_id(last_log_id.as_ref(), out);
            }
            Self::Append(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit }) => {
                encode_vote(vote, out);
                entry::encode_optional_id(prev_log_id.as_ref(), out);
                entry::encode_optional_id(leader_commit.as_ref(), out);
                out.length(entries.len());
                entries.iter().for_each(|one| entry::encode(one, out));
            }
            Self::AppendResponse(response) => match response {
                AppendResponse::Success => out.bytes(&[0]),
                AppendResponse::Conflict => out.bytes(&[2]),
                AppendResponse::HigherVote(vote) => {
                    out.bytes(&[3]);
                    encode_vote(vote, out);
                }
            },
            Self::Snapshot { vote, mark, at, bytes, done } => {
                encode_vote(vote, out);
                encode_mark(mark, out);
                out.u64(*at);
                out.bytes(&[(*done).into()]);
                out.blob(bytes);
            }
            Self::SnapshotResponse { vote, received } => {
                encode_vote(vote, out);
                out.u64(*received);
            }
            Self::EndQuorumEpoch { term } => out.u64(*term),
            Self::EndQuorumEpochResponse | Self::DivergingLog | Self::Legitimacy => {}
            Self::LegitimacyResponse(Legitimacy { has_leader, knows_other, since }) => {
                out.bytes(&[(*has_leader).into(), (*knows_other).into()]);
                out.i64(since.0);
            }
            Self::Part { vote, transfer, at, total, bytes } => {
                encode_vote(vote, out);
                out.u64(*transfer);
                out.u64(*at);
                out.u64(*total);
                out.blob(bytes);
            }
            Self::PartResponse { vote, received } => {
                encode_vote(vote, out);
                out.u64(*received);
            }
        }
    }

    fn decode_body(kind: u8, from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match kind {
            0 => match (from.u64()?, entry::decode_optional_id(from)?) {
                (0, _) => Self::Probe,
                (term, last) => Self::PreVote { term, last },
            },
            1 => Self::PreVoteResponse { granted: boolean(from)? },
            2 => Self::Vote(VoteRequest::new(decode_vote(from)?, entry::decode_optional_id(from)?)),
            3 => Self::VoteResponse(VoteResponse {
                vote: decode_vote(from)?,
                vote_granted: boolean(from)?,
                last_log_id: entry::decode_optional_id(from)?,
            }),
            4 => {
                let vote = decode_vote(from)?;
                let (prev_log_id, leader_commit) = (entry::decode_optional_id(from)?, entry::decode_optional_id(from)?);
                let entries = from.array(entry::decode)?;
                check_sequence(prev_log_id.as_ref(), &entries)?;
                Self::Append(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
            }
            5 => Self::AppendResponse(match from.u8()? {
                0 => AppendResponse::Success,
                2 => AppendResponse::Conflict,
                3 => AppendResponse::HigherVote(decode_vote(from)?),
                _ => return Err(Malformed),
            }),
            6 => Self::Snapshot {
                vote: decode_vote(from)?,
                mark: decode_mark(from)?,
                at: from.u64()?,
                done: boolean(from)?,
                bytes: Bytes::copy_from_slice(from.blob()?),
            },
            7 => Self::SnapshotResponse { vote: decode_vote(from)?, received: from.u64()? },
            8 => Self::EndQuorumEpoch { term: from.u64()? },
            9 => Self::EndQuorumEpochResponse,
            10 => Self::DivergingLog,
            11 => Self::Part {
                vote: decode_vote(from)?,
                transfer: from.u64()?,
                at: from.u64()?,
                total: from.u64()?,
                bytes: Bytes::copy_from_slice(from.blob()?),
            },
            12 => Self::PartResponse { vote: decode_vote(from)?, received: from.u64()? },
            13 => Self::ProbeResponse {
                is_voter: boolean(from)?,
                has_records: boolean(from)?,
                last: entry::decode_optional_id(from)?,
            },
            14 => Self::Compare(Account {
                term: from.u64()?,
                committed: from.array(decode_point)?.pop(),
                tail: from.array(decode_point)?,
            }),
            15 => Self::CompareResponse(Verdict {
                diverges: boolean(from)?,
                is_established: boolean(from)?,
                led_term: from.u64()?,
                committed: from.array(decode_point)?.pop(),
            }),
            16 => Self::Introduce(decode_introduction(from)?),
            17 => Self::IntroduceResponse(decode_introduction(from)?),
            18 => Self::Legitimacy,
            19 => Self::LegitimacyResponse(Legitimacy {
                has_leader: boolean(from)?,
                knows_other: boolean(from)?,
                since: model::Timestamp(from.i64()?),
            }),
            _ => return Err(Malformed),
        })
    }
}

/// Checks that the entries are contiguous, and that their terms never decrease.
fn check_sequence(prev: Option<&LogId>, entries: &[Entry]) -> Result<(), Malformed> {
    let mut previous = prev.copied();
    for entry in entries {
        if !previous.map_or(entry.log_id.index == 0, |id| entry::follows(&id, &entry.log_id)) {
            return Err(Malformed);
        }
        previous = Some(entry.log_id);
    }
    Ok(())
}

fn boolean(from: &mut Reader<'_>) -> Result<bool, Malformed> {
    match from.u8()? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(Malformed),
    }
}

pub(super) fn encode_vote(vote: &Vote, out: &mut Writer) {
    out.u64(vote.leader_id.term);
    match vote.leader_id.voted_for {
        None => out.bytes(&[0]),
        Some(node) => {
            out.bytes(&[if vote.committed { 2 } else { 1 }]);
            out.u64(node);
        }
    }
}

fn decode_vote(from: &mut Reader<'_>) -> Result<Vote, Malformed> {
    let term = from.u64()?;
    // Terms are used as Kafka leader epochs, so reject a term that does not fit in 31 bits.
    if i32::try_from(term).is_err() {
        return Err(Malformed);
    }
    Ok(match from.u8()? {
        0 => vote::undecided(term),
        // No election takes place in term 0.
        _ if term == 0 => return Err(Malformed),
        1 => Vote::new(term, from.u64()?),
        2 => Vote::new_committed(term, from.u64()?),
        _ => return Err(Malformed),
    })
}

fn encode_points(points: &[Point], out: &mut Writer) {
    out.length(points.len());
    for Point { id, position, timestamp } in points {
        entry::encode_id(id, out);
        out.i64(position.end.0);
        out.i32(position.epoch.0);
        out.i64(timestamp.0);
    }
}

fn decode_point(from: &mut Reader<'_>) -> Result<Point, Malformed> {
    let id = entry::decode_id(from)?;
    let position = OffsetAndEpoch { end: model::Offset(from.i64()?), epoch: model::LeaderEpoch(from.i32()?) };
    Ok(Point { id, position, timestamp: model::Timestamp(from.i64()?) })
}

fn encode_mark(mark: &RaftMark, out: &mut Writer) {
    entry::encode_optional_id(mark.id.as_ref(), out);
    out.i64(mark.position.end.0);
    out.i32(mark.position.epoch.0);
    entry::encode_members(&mark.members, out);
}

fn decode_mark(from: &mut Reader<'_>) -> Result<RaftMark, Malformed> {
    let id = entry::decode_optional_id(from)?;
    let position = OffsetAndEpoch { end: model::Offset(from.i64()?), epoch: model::LeaderEpoch(from.i32()?) };
    if position.end.0 < 0 || position.epoch.0 < 0 {
        return Err(Malformed);
    }
    Ok(RaftMark { id, position, members: entry::decode_members(from)? })
}

fn encode_introduction(Introduction { voter, is_dynamic, auto_join, leader }: &Introduction, out: &mut Writer) {
    out.i32(voter.id.0);
    out.bytes(voter.directory_id.as_bytes());
    out.length(voter.endpoints.len());
    for Endpoint { listener, host, port } in &voter.endpoints {
        out.string(listener);
        out.string(host);
        out.i32((*port).into());
    }
    out.i32(voter.kraft_versions.0.into());
    out.i32(voter.kraft_versions.1.into());
    out.bytes(&[(*is_dynamic).into(), (*auto_join).into(), leader.is_some().into()]);
    if let Some((host, port)) = leader {
        out.string(host);
        out.i32((*port).into());
    }
}

fn decode_introduction(from: &mut Reader<'_>) -> Result<Introduction, Malformed> {
    let voter = Voter {
        id: NodeId(narrow::<u32>(from)?.cast_signed()),
        directory_id: Uuid::from_bytes(from.uuid()?),
        endpoints: from.array(|from| {
            let (listener, (host, port)) = (from.string()?, decode_address(from)?);
            Ok(Endpoint { listener, host, port })
        })?,
        kraft_versions: (narrow(from)?, narrow(from)?),
    };
    let (is_dynamic, auto_join) = (boolean(from)?, boolean(from)?);
    let leader = if boolean(from)? { Some(decode_address(from)?) } else { None };
    Ok(Introduction { voter, is_dynamic, auto_join, leader })
}

fn decode_address(from: &mut Reader<'_>) -> Result<Address, Malformed> {
    Ok((from.string()?, narrow(from)?))
}

/// Reads an `i32` that must fit into another type.
fn narrow<T: TryFrom<i32>>(from: &mut Reader<'_>) -> Result<T, Malformed> {
    T::try_from(from.i32()?).map_err(|_| Malformed)
}
