//! The active controller of one leader epoch (`QuorumController`). It processes events against a metadata image that
//! already includes the records that it has proposed, even if they are not committed yet.
//!
//! A *proposal* holds the record batches of one Raft entry. [`ActiveController::decide`] returns proposals. The event
//! loop submits each to openraft, and passes the resulting future to [`ActiveController::proposed`].
//! [`ActiveController::next_commit`] waits for these futures in order, and sends the replies.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use controller::{Controller, Effect, Event, Reply, Request, Token};
use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use machine::Shard;
use metadata::{MetadataVersion, Record};
use model::{LeaderEpoch, Offset, Timestamp};
use openraft::raft::ClientWriteResult;
use telemetry::Histogram;
use tokio::sync::oneshot;

use super::change::ChangeReply;
use super::handle::SubmitError;
use super::raft::{PendingWrite, Types};
use crate::files::batches::{self, MAX_BATCH};
use crate::files::entry::Proposal;
use crate::files::position::ApplyResult;

/// A submitted event, and the channel for its reply.
pub(crate) struct Submission {
    pub(crate) event: Event,
    pub(crate) reply: oneshot::Sender<Result<Reply, SubmitError>>,
}

/// Once a proposal has reached this many bytes, the next event starts a new proposal. Several small proposals reach the
/// other voters sooner than one large proposal.
const PROPOSAL_BYTES: usize = 256 * 1024;
/// Maximum number of proposals in flight. Events that arrive while this many are in flight are batched into the next
/// proposal and share one flush.
const MAX_IN_FLIGHT: usize = 2;

/// The state of the active controller in one leader epoch.
pub(crate) struct ActiveController {
    epoch: LeaderEpoch,
    shard: Shard<Controller>,
    pending: BTreeMap<u64, oneshot::Sender<Result<Reply, SubmitError>>>,
    next_token: u64,
    /// The log end offset once all proposals are committed.
    proposed_end: Offset,
    /// The uncommitted proposals, each with its end offset and the time at which it was made.
    in_flight: VecDeque<(Offset, Instant, PendingWrite)>,
    /// Set while a change of the voters is in flight; no other proposal is made during that time. The inner option
    /// holds the channel for the change's result until the result has been sent.
    change: Option<Option<ChangeReply>>,
    commit_times: Arc<Mutex<Histogram>>,
}

impl ActiveController {
    /// Starts to process events. `image` and `end` (the log end offset) already include the activation records, which a
    /// new leader writes at the start of its epoch. The commit latency of each proposal is added to `commit_times`.
    pub(crate) fn begin(
        epoch: LeaderEpoch,
        controller: Controller,
        image: metadata::Image,
        end: Offset,
        commit_times: Arc<Mutex<Histogram>>,
    ) -> Self {
        let shard = Shard::resume(controller, image, end);
        Self {
            epoch,
            shard,
            pending: BTreeMap::new(),
            next_token: 0,
            proposed_end: end,
            in_flight: VecDeque::new(),
            change: None,
            commit_times,
        }
    }

    pub(crate) fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// Returns the log end offset once all proposals are committed.
    pub(crate) fn end(&self) -> Offset {
        self.proposed_end
    }

    /// Returns true if another proposal may be made now.
    pub(crate) fn has_capacity(&self) -> bool {
        self.in_flight.len() < MAX_IN_FLIGHT && self.change.is_none()
    }

    /// Returns true if any proposal is still uncommitted.
    pub(crate) fn has_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Processes submitted events. Returns their records as proposals; the records of one event stay in one proposal.
    /// Submit the proposals to openraft in order, and call [`ActiveController::proposed`] for each. An event gets its
    /// reply at once if it produces no records and the reply depends on nothing uncommitted.
    pub(crate) fn decide(&mut self, submissions: Vec<Submission>, now: Timestamp) -> Vec<Proposal> {
        let (mut proposals, mut bytes) = (Vec::new(), Vec::new());
        for Submission { event, reply } in submissions {
            let to = Token(self.next_token);
            self.next_token += 1;
            self.pending.insert(to.0, reply);
            // Read the metadata version first: the event may change the version, but the event's records are encoded at
            // the old version.
            let version = self.shard.latest().metadata_version().unwrap_or(MetadataVersion::LATEST);
            let step = self.shard.on_event(now, Request { to, event });
            self.respond(step.effects);
            let Some(append) = step.append else { continue };
            match encode(append.base, &append.records, append.atomic, self.epoch, version, now) {
                Ok(batches) => {
                    batches.iter().for_each(|batch| bytes.extend_from_slice(batch));
                    if bytes.len() >= PROPOSAL_BYTES {
                        proposals.extend(Proposal::new(std::mem::take(&mut bytes).into()));
                    }
                }
                Err(error) => {
                    match &error {
                        SubmitError::Failed(reason) => {
                            tracing::error!(%reason, "the metadata records of a controller event cannot be encoded")
                        }
                        _ => tracing::warn!(%error, "rejecting a controller event"),
                    }
                    let effects = self.shard.on_append_rejected(now, &append);
                    self.reject(effects, &error);
                }
            }
        }
        if !bytes.is_empty() {
            proposals.extend(Proposal::new(bytes.into()));
        }
        proposals
    }

    /// Tracks a proposal that was submitted to openraft. `offsets` are those of its records.
    pub(crate) fn proposed(&mut self, offsets: Range<Offset>, write: PendingWrite) {
        debug_assert_eq!(offsets.start, self.proposed_end, "a proposal should start where the previous one ends");
        self.proposed_end = offsets.end;
        self.in_flight.push_back((offsets.end, monotonic(), write));
    }

    /// Tracks a change of the voters that was submitted to openraft.
    pub(crate) fn proposed_change(&mut self, offsets: Range<Offset>, write: PendingWrite, reply: ChangeReply) {
        debug_assert!(self.in_flight.is_empty(), "a change of the voters should wait for all earlier proposals");
        self.proposed(offsets, write);
        self.change = Some(Some(reply));
    }

    /// Waits for the oldest proposal to be committed. Never returns if there is none. Returns false if the proposal was
    /// not applied, which means that this node is no longer the active controller.
    pub(crate) async fn next_commit(&mut self) -> bool {
        let Some((end, proposed_at, write)) = self.in_flight.front_mut() else { return std::future::pending().await };
        let result: Option<ClientWriteResult<Types>> = write.await.ok();
        let end = *end;
        self.commit_times.lock().record(monotonic().duration_since(*proposed_at));
        self.in_flight.pop_front();
        match result {
            Some(Ok(response)) if response.data == ApplyResult::Appended(end) => {
                if let Some(reply) = self.change.take() {
                    // The committed proposal was a change of the voters. Its control records occupy offsets, but do not
                    // change the image. So move the controller's state (the shard) to the new end offset, with the same
                    // image.
                    self.shard.restore(self.shard.latest().clone(), end);
                    let _ = reply.map(|reply| reply.send(Ok(())));
                }
                let effects = self.shard.on_committed(end);
                self.respond(effects);
                true
            }
            _ => false,
        }
    }

    /// Fails all pending events; their records may or may not be committed.
    pub(crate) fn fail_pending(&mut self, error: &SubmitError) {
        if let Some(reply) = self.change.as_mut().and_then(Option::take) {
            let _ = reply.send(Err(error.clone().into()));
        }
        for (_, reply) in std::mem::take(&mut self.pending) {
            let _ = reply.send(Err(error.clone()));
        }
    }

    fn respond(&mut self, effects: Vec<Effect>) {
        for Effect::Reply { to, body } in effects {
            if let Some(reply) = self.pending.remove(&to.0) {
                // Ignore a send error: the caller has stopped waiting, but the event still takes effect.
                let _ = reply.send(Ok(body));
            }
        }
    }

    fn reject(&mut self, effects: Vec<Effect>, error: &SubmitError) {
        for Effect::Reply { to, .. } in effects {
            if let Some(reply) = self.pending.remove(&to.0) {
                let _ = reply.send(Err(error.clone()));
            }
        }
    }
}

/// Encodes the records of one event. They are split into as many batches as needed, unless they are `atomic`: atomic
/// records that do not fit into one batch are rejected. Decisions that must not fail, such as fencing a broker, are
/// therefore never atomic.
fn encode(
    base: Offset,
    records: &[Record],
    atomic: bool,
    epoch: LeaderEpoch,
    version: MetadataVersion,
    now: Timestamp,
) -> Result<Vec<Bytes>, SubmitError> {
    let failed = |reason: String| SubmitError::Failed(reason.into());
    let encoded = records.iter().map(|record| record.encode(version).map_err(|e| failed(e.to_string())));
    let encoded: Vec<Bytes> = encoded.collect::<Result<_, _>>()?;
    let batches =
        batches::record_batches(base, epoch, now, encoded, (MAX_BATCH, i32::MAX)).map_err(|e| failed(e.to_string()))?;
    if (atomic && batches.len() > 1) || batches.iter().any(|batch| batch.len() > MAX_BATCH) {
        return Err(SubmitError::TooLarge);
    }
    Ok(batches)
}
