//! The event loop's part of a change of the voter set.
//!
//! Raft allows a change of one voter under two conditions, and both hold here. First, the leader must have committed an
//! entry of its own term, which the active controller always has. Second, no other change may be uncommitted. A change
//! therefore waits until all earlier proposals are committed.

use host::clock::{self, Instant};

use super::Driver;
use crate::error::StartError;
use crate::files::batches;
use crate::files::control::Control;
use crate::files::entry::Proposal;
use crate::files::voter_set::{ReplicaKey, VoterSet};
use crate::voter::active_controller::ActiveController;
use crate::voter::change::{ChangeRequest, VoterChange, VoterChangeError};
use crate::voter::failure::VoterFailure;
use crate::voter::handle::SubmitError;
use crate::voter::raft;

impl Driver {
    /// Proposes or rejects the pending change. Does nothing yet if earlier proposals have to be committed first.
    pub(super) async fn change_voters(&mut self) -> Result<(), VoterFailure> {
        let is_busy = self.active_controller.as_ref().is_some_and(ActiveController::has_in_flight);
        let must_wait = is_busy && self.status.borrow().majority;
        let Some(ChangeRequest { change, reply }) = self.change.take_if(|_| !must_wait) else { return Ok(()) };
        if reply.is_closed() {
            return Ok(());
        }
        let records = match self.check(&change) {
            Ok(records) if !records.is_empty() => records,
            done => {
                let _ = reply.send(done.map(drop));
                return Ok(());
            }
        };
        if matches!(change, VoterChange::Remove(key, _) if key.id == self.config.node_id) {
            // A leader does not remove itself; it hands over the leadership instead. Suppose that it proposed its own
            // removal, and restarted before that was committed. It could not be a candidate, because its log says that
            // it is no voter. It would not vote for another candidate either, because its log is longer. In a quorum of
            // two, nobody could be elected any more.
            self.transfer_leadership().await;
            self.heartbeats.resume();
            let _ = reply.send(Err(SubmitError::NotController { leader: None }.into()));
            return Ok(());
        }
        let Some(active_controller) = &mut self.active_controller else { return Ok(()) };
        let (base, epoch) = (active_controller.end(), active_controller.epoch());
        let batch = batches::control_batch(base, epoch, clock::now(), &records).map_err(StartError::from)?;
        let proposal = Proposal::new(batch).map_err(|error| StartError::Encode(error.to_string()))?;
        tracing::info!(?change, "changing the voters");
        let offsets = base..proposal.end;
        active_controller.proposed_change(offsets, raft::propose(&self.raft, proposal).await?, reply);
        Ok(())
    }

    /// Checks that a change may be made, and returns its records.
    fn check(&self, change: &VoterChange) -> Result<Vec<Control>, VoterChangeError> {
        if !self.status.borrow().majority {
            return Err(SubmitError::NoMajority.into());
        }
        // Require that the active controller's end offset and epoch match those of the Raft journal. Otherwise the new
        // VotersRecord would not continue the metadata log, and would be skipped. openraft would still adopt the voters
        // in that entry, and so disagree with the log.
        let end = self.store.journal().end();
        if self.active_controller.as_ref().is_none_or(|active| (active.end(), active.epoch()) != (end.end, end.epoch)) {
            return Err(SubmitError::NotController { leader: self.leader() }.into());
        }
        let current = VoterSet::of(self.state_machine.lock().mark().members.membership());
        let records = change.records(&current)?;
        if let VoterChange::Remove(removed, since) = change {
            self.check_majority_without(*removed, *since, &current)?;
        }
        Ok(records)
    }

    /// Fails unless a majority of the remaining voters has responded after `since`. Without that majority the removal
    /// could neither be committed nor be taken back.
    fn check_majority_without(
        &self,
        removed: ReplicaKey,
        since: Instant,
        current: &VoterSet,
    ) -> Result<(), VoterChangeError> {
        let responds = |key| self.peers.follower(key).is_some_and(|follower| follower.at > since);
        let remaining = current.keys.iter().filter(|key| **key != removed);
        let (running, absent): (Vec<ReplicaKey>, _) =
            remaining.partition(|key| key.id == self.config.node_id || responds(**key));
        if running.len() > absent.len() {
            return Ok(());
        }
        let absent: Vec<i32> = absent.iter().map(|key| key.id.0).collect();
        Err(VoterChangeError::Unavailable(format!(
            "Removing voter {} would leave no majority, because the voters {absent:?} do not respond",
            removed.id
        )))
    }
}
