//! What this voter knows about another voter: whether that voter can be reached, and whether their logs agree.

use std::io;

use host::clock::Instant;

use crate::files::entry::LogId;
use crate::files::position::synthetic_position;

/// The results of the latest probes of another voter; see [`super::probes`].
#[derive(Debug, Default)]
pub(crate) struct Contact {
    /// The outcome of the latest probe; `None` before the first has ended.
    probed: Option<Result<Peer, ProbeError>>,
    /// The arrival times of the first and the latest Raft request that the other voter has sent since it last
    /// responded.
    heard: Option<(Instant, Instant)>,
    /// True if the other voter's requests arrive, while this voter's requests to it get no response.
    is_one_way: bool,
    /// True if the voter had metadata records at its latest response to a probe.
    has_records: bool,
    /// True if the latest comparison showed that the logs diverge.
    pub(crate) diverges: bool,
    /// True if the latest response came from another directory of the same node.
    pub(crate) is_replaced: bool,
    /// The last entry of the voter's journal, if it had any, at its latest response to a probe. The outer `None` means
    /// that the voter has not described its journal yet.
    pub(crate) reported_last: Option<Option<LogId>>,
    /// The last time that the other voter introduced itself without being asked; see [`super::unelectable`].
    pub(crate) introduced_at: Option<Instant>,
}

/// A voter that responds to probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Peer {
    /// It counts this node among the voters, and so compares logs with it.
    Voter,
    /// It does not count this node, or this directory, among the voters.
    Stranger,
}

/// A failed probe, described for the operator.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProbeError {
    #[error("it does not respond")]
    TimedOut,
    #[error(
        "it closes the connection ({0}): its listener may expect another security protocol, or this node's principal \
         may lack CLUSTER_ACTION"
    )]
    Closed(io::Error),
    #[error(transparent)]
    Other(io::Error),
}

impl From<io::Error> for ProbeError {
    fn from(error: io::Error) -> Self {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, TimedOut, UnexpectedEof};
        match error.kind() {
            TimedOut => Self::TimedOut,
            UnexpectedEof | ConnectionReset | BrokenPipe => Self::Closed(error),
            _ => Self::Other(error),
        }
    }
}

impl Contact {
    /// Records a request for a vote, or a leader's request.
    pub(crate) fn on_request(&mut self, now: Instant) {
        self.heard = Some((self.heard.map_or(now, |(first, _)| first), now));
    }

    /// Records a response to any request.
    pub(crate) fn on_response(&mut self) {
        (self.heard, self.is_one_way) = (None, false);
    }

    pub(crate) fn on_probe(&mut self, peer: Peer, has_records: bool) {
        (self.probed, self.has_records) = (Some(Ok(peer)), has_records);
        self.diverges &= peer == Peer::Voter;
    }

    /// Records a failed probe. The link is one-way if the voter's requests have kept arriving for `patience_ms`.
    pub(crate) fn on_failed_probe(&mut self, reason: ProbeError, patience_ms: u64) {
        self.is_one_way |= self.heard.is_some_and(|(first, latest)| latest.ms_since(first) >= patience_ms);
        (self.probed, self.diverges) = (Some(Err(reason)), false);
    }

    /// Forgets whether the controller can be reached.
    pub(crate) fn forget_probes(&mut self) {
        *self = Self { diverges: self.diverges, ..Self::default() };
    }

    /// Returns true if the voter is known to compare logs.
    pub(crate) fn compares_logs(&self) -> bool {
        matches!(self.probed, Some(Ok(Peer::Voter)))
    }

    /// Returns true if the voter's journal ended with a synthetic entry at the latest probe; see [`super::ranking`].
    pub(crate) fn has_restarted_journal(&self) -> bool {
        self.reported_last.flatten().and_then(synthetic_position).is_some()
    }

    /// Returns true if this voter must neither follow nor elect the other voter.
    pub(crate) fn is_refused(&self) -> bool {
        self.is_one_way || self.diverges
    }

    /// Returns true if the voter may have the log of an existing cluster. This stays true while the voter is down.
    pub(crate) fn may_have_records(&self) -> bool {
        self.probed.is_none() || self.has_records
    }

    /// Describes what keeps the local voter from working with the remote voter that this `Contact` is about, if
    /// anything. `is_new` means that the local voter has neither a log nor a leader.
    pub(crate) fn obstacle(&self, is_new: bool) -> Option<String> {
        let link = match &self.probed {
            Some(Err(reason)) if self.is_one_way => {
                Some(format!("its requests arrive, but it cannot be reached, so it may not lead: {reason}"))
            }
            Some(Err(reason)) => Some(reason.to_string()),
            Some(Ok(Peer::Stranger)) => Some(
                "this node is not in its controller.quorum.voters, or its dynamic quorum lacks this directory"
                    .to_owned(),
            ),
            _ if self.diverges => Some("its metadata log diverges from this voter's".to_owned()),
            _ => None,
        };
        let wait = "it has a metadata log and this voter has none, so this voter does not found a new cluster";
        let reasons: Vec<String> = link.into_iter().chain((is_new && self.has_records).then(|| wait.into())).collect();
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }
}
