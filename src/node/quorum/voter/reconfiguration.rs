//! Prepares changes of the voter set on the leader. It checks the controllers that a change concerns, and then hands
//! the change to the event loop. The checks come first because a voter counts towards the majority as soon as its
//! record is appended, so a wrong voter could stop the quorum.

use std::sync::Arc;
use std::time::Duration;

use host::sync::Mutex;
use host::task::compiled_once;
use host::{clock, task};
use sorting::Order as _;
use tokio::sync::{mpsc, oneshot, watch};

use super::change::{self, ChangeRequest, VoterChange, VoterChangeError};
use super::handle::SubmitError;
use super::raft::{Introduction, Peers};
use crate::files::control::{Endpoint, Voter};
use crate::files::voter_set::ReplicaKey;
use crate::lasting_wait::LastingWait;
use crate::state::metadata_state_machine::MetadataStateMachine;
use crate::status::Status;

/// The time between two checks of the controllers that a change is waiting for.
const POLL: Duration = Duration::from_millis(20);

/// Changes the voters of a quorum (KIP-853). Every method fails unless this node is the active controller, and returns
/// once the change is committed.
#[derive(Clone)]
pub struct Reconfiguration {
    pub(super) peers: Arc<Peers>,
    pub(super) state_machine: Arc<Mutex<MetadataStateMachine>>,
    pub(super) status: watch::Receiver<Status>,
    pub(super) changes: mpsc::Sender<ChangeRequest>,
}

impl Reconfiguration {
    /// Makes a running controller a voter. Waits up to `timeout` for it to catch up.
    #[compiled_once]
    pub async fn add(
        &self,
        key: ReplicaKey,
        endpoints: Vec<Endpoint>,
        timeout: Duration,
    ) -> Result<(), VoterChangeError> {
        let deadline = clock::monotonic().plus(timeout);
        self.require_active()?;
        change::check_new(key, &self.peers.roster.voters())?;
        let voter = self.verify(key, endpoints).await?;
        let applied = self.state_machine.lock().mark().id;
        let has_caught_up = || self.peers.follower(key).is_some_and(|follower| follower.matched >= applied);
        while !(has_caught_up() && self.peers.is_in_contact(key)) {
            self.require_active()?;
            if clock::monotonic() >= deadline {
                let reason = format!("Aborted add voter operation for {key} since it is lagging behind");
                return Err(VoterChangeError::Unavailable(reason));
            }
            task::sleep(POLL).await;
        }
        self.submit(VoterChange::Add(voter)).await
    }

    /// Removes a voter. If that is this node, it hands over the leadership instead, and fails with
    /// [`SubmitError::NotController`]: the next leader must be asked.
    #[compiled_once]
    pub async fn remove(&self, key: ReplicaKey) -> Result<(), VoterChangeError> {
        self.require_active()?;
        // Wait for fresh responses: a voter that responded a moment ago may have been stopped since.
        let asked_at = clock::monotonic();
        let deadline = asked_at.plus_ms(self.peers.election.request_timeout_ms);
        loop {
            match self.submit(VoterChange::Remove(key, asked_at)).await {
                Err(VoterChangeError::Unavailable(_)) if clock::monotonic() < deadline => task::sleep(POLL).await,
                result => return result,
            }
        }
    }

    /// Records a voter's new endpoints. In a static quorum it only checks them: the upgrade to a dynamic quorum asks
    /// each voter for its endpoints anyway.
    #[compiled_once]
    pub async fn update(&self, key: ReplicaKey, endpoints: Vec<Endpoint>) -> Result<(), VoterChangeError> {
        self.require_active()?;
        let voters = self.peers.roster.voters();
        if voters.find(key).is_none() {
            return Err(VoterChangeError::NotFound("update", key, voters.keys.clone()));
        }
        let voter = self.verify(key, endpoints).await?;
        if voters.is_static() { Ok(()) } else { self.submit(VoterChange::Update(voter)).await }
    }

    /// Raises `kraft.version` to 1, which makes a static quorum dynamic. Every voter must respond, both at its
    /// configured address and at the one that it advertises.
    #[compiled_once]
    pub async fn upgrade(&self, validate_only: bool) -> Result<(), VoterChangeError> {
        self.require_active()?;
        if !self.peers.roster.voters().is_static() {
            return Ok(());
        }
        let mut voters = vec![self.peers.roster.own.clone()];
        for key in self.peers.others() {
            let theirs = self.peers.introduce_to(key).await.map_err(|error| {
                VoterChangeError::Unavailable(format!(
                    "Voter {} is not running, or runs a release without dynamic voters: {error}",
                    key.id
                ))
            })?;
            let directory = theirs.voter.directory_id;
            voters.push(self.verify(ReplicaKey { directory, ..key }, theirs.voter.endpoints).await?);
        }
        if let Some(voter) = voters.iter().find(|voter| voter.directory_id.is_zero()) {
            return Err(VoterChangeError::Invalid(format!(
                "Voter {} has no directory.id in meta.properties",
                voter.id
            )));
        }
        voters.order_by_key(|voter| voter.id);
        if validate_only { Ok(()) } else { self.submit(VoterChange::Upgrade(voters)).await }
    }

    /// Makes the changes that controllers ask for in their introductions. Runs until the future is dropped.
    pub(super) async fn run(&self) {
        let mut introductions = self.peers.roster.watch_introductions();
        let mut wait = LastingWait::default();
        while introductions.changed().await.is_ok() {
            let mut has_failed = false;
            for introduction in self.peers.roster.present() {
                let controller = introduction.voter.id.0;
                let Err(error) = self.grant(introduction).await else { continue };
                has_failed = true;
                let reason = error.to_string();
                if wait.should_report(&reason) {
                    tracing::warn!(controller, reason, "a controller cannot be recorded as a voter");
                }
            }
            if has_failed {
                // Pause before trying again. This loop wakes whenever a controller announces its id and addresses, and
                // each attempt makes the controller do so again. Without the pause, the loop would spin.
                task::sleep(Duration::from_millis(self.peers.election.leader_timeout_ms(0))).await;
            } else {
                wait.end();
            }
        }
    }

    /// Acts on a controller's announcement of its id and addresses. If it is a voter that has moved, records its new
    /// endpoints. If it asks to join the quorum automatically, adds it as a voter.
    async fn grant(&self, Introduction { voter, auto_join, .. }: Introduction) -> Result<(), VoterChangeError> {
        let (voters, key) = (self.peers.roster.voters(), voter.key());
        if self.require_active().is_err() || voters.is_static() {
            return Ok(());
        }
        if let Some(recorded) = voters.recorded(key) {
            return if *recorded == voter { Ok(()) } else { self.update(key, voter.endpoints).await };
        }
        // An introduction is kept even after its sender has stopped, so make sure that the controller still runs.
        if !auto_join || !self.peers.is_in_contact(key) {
            return Ok(());
        }
        if let Some(former) = voters.keys.iter().copied().find(|former| former.id == key.id) {
            if self.peers.is_in_contact(former) {
                return Err(VoterChangeError::Duplicate(key, voters.keys.clone()));
            }
            self.remove(former).await?;
        }
        self.add(key, voter.endpoints, Duration::from_millis(self.peers.election.request_timeout_ms)).await
    }

    /// Checks that the controller `key` responds at these endpoints, and returns its entry for the VotersRecord.
    async fn verify(&self, key: ReplicaKey, endpoints: Vec<Endpoint>) -> Result<Voter, VoterChangeError> {
        let Some(address) = self.peers.roster.address_among(&endpoints) else {
            let listener = self.peers.roster.own.endpoints.first().map_or("", |own| &own.listener);
            let reason = format!("The endpoints of {key} do not include the default listener {listener}");
            return Err(VoterChangeError::Invalid(reason));
        };
        let at = format!("{}:{}", address.0, address.1);
        let found = self.peers.introduce_at(&address).await.map_err(|error| {
            VoterChangeError::Unavailable(format!("No Ottla controller responds for {key} at {at}: {error}"))
        })?;
        if found.voter.key() != key {
            let reason = format!("The controller at {at} is {}, not {key}", found.voter.key());
            return Err(VoterChangeError::Invalid(reason));
        }
        Ok(Voter { endpoints, ..found.voter })
    }

    fn require_active(&self) -> Result<(), SubmitError> {
        let status = self.status.borrow();
        if status.active { Ok(()) } else { Err(SubmitError::NotController { leader: status.leader }) }
    }

    async fn submit(&self, change: VoterChange) -> Result<(), VoterChangeError> {
        let (reply, response) = oneshot::channel();
        let committed = async {
            self.changes.send(ChangeRequest { change, reply }).await.ok()?;
            response.await.ok()
        };
        // Leave time for a transfer of the leadership, and for the changes that wait before this one.
        let timeout = Duration::from_millis(self.peers.election.longest_election_ms().saturating_mul(4));
        let result = task::timeout(timeout, committed).await.map_err(|_| VoterChangeError::TimedOut)?;
        result.unwrap_or(Err(SubmitError::ShutDown.into()))
    }
}
