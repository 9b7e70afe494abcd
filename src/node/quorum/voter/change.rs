//! Changes of the voter set, and the rules that they must meet (`AddVoterHandler`, `RemoveVoterHandler`,
//! `UpdateVoterHandler`, KIP-853).
//!
//! Each change adds or removes at most one voter, so any majority before it overlaps any majority after it.

use host::clock::Instant;
use tokio::sync::oneshot;

use super::handle::SubmitError;
use crate::files::control::{Control, Voter};
use crate::files::voter_set::{ReplicaKey, VoterSet};

/// A change of the voter set.
#[derive(Clone, Debug)]
pub(crate) enum VoterChange {
    Add(Voter),
    /// Removes a voter, if a majority of the remaining ones has responded since the given time.
    Remove(ReplicaKey, Instant),
    /// Replaces a voter's endpoints and supported versions.
    Update(Voter),
    /// Raises `kraft.version` to 1, and records the static voters with their directories.
    Upgrade(Vec<Voter>),
}

/// A change for the event loop, and the channel for its result.
pub(crate) struct ChangeRequest {
    pub(crate) change: VoterChange,
    pub(crate) reply: ChangeReply,
}

pub(crate) type ChangeReply = oneshot::Sender<Result<(), VoterChangeError>>;

/// Failure to change the voter set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VoterChangeError {
    /// This node did not commit the change. The [`SubmitError`] tells whether the change may still be committed.
    #[error(transparent)]
    Submit(#[from] SubmitError),
    /// The voters are static.
    #[error("Cluster doesn't support {0} voter because the kraft.version feature is 0")]
    Static(&'static str),
    /// A voter has the node id already.
    #[error("The voter id for {0} is already part of the set of voters [{voters}].", voters = list(.1))]
    Duplicate(ReplicaKey, Vec<ReplicaKey>),
    /// There is no such voter, or it is the last one.
    #[error("Cannot {0} voter {1} from the set of voters [{voters}]", voters = list(.2))]
    NotFound(&'static str, ReplicaKey, Vec<ReplicaKey>),
    /// The request does not match the controller that it names, for example in its endpoints.
    #[error("{0}")]
    Invalid(String),
    /// A controller does not respond or lags behind, so the change would endanger the quorum. Nothing was written.
    #[error("{0}")]
    Unavailable(String),
    /// The change was not committed in time. It may still be committed later.
    #[error("Request timed out waiting for the voters to commit the voter change")]
    TimedOut,
}

fn list(keys: &[ReplicaKey]) -> String {
    keys.iter().map(ReplicaKey::to_string).collect::<Vec<_>>().join(", ")
}

impl VoterChange {
    /// Returns the control records that apply this change to `current`. Returns no records if `current` already has the
    /// change.
    pub(crate) fn records(&self, current: &VoterSet) -> Result<Vec<Control>, VoterChangeError> {
        let mut voters = current.dynamic.clone();
        match self {
            Self::Add(voter) => {
                check_new(voter.key(), current)?;
                voters.push(voter.clone());
            }
            Self::Remove(..) if current.is_static() => return Err(VoterChangeError::Static("removing")),
            Self::Remove(key, _) => {
                voters.retain(|voter| voter.key() != *key);
                if voters.is_empty() || voters.len() == current.dynamic.len() {
                    return Err(VoterChangeError::NotFound("remove", *key, current.keys.clone()));
                }
            }
            Self::Update(voter) => {
                let Some(recorded) = voters.iter_mut().find(|it| it.key().covers(voter.key())) else {
                    return Err(VoterChangeError::NotFound("update", voter.key(), current.keys.clone()));
                };
                *recorded = voter.clone();
            }
            Self::Upgrade(all) if current.is_static() => {
                debug_assert!(all.iter().map(|voter| voter.id).eq(current.ids()), "an upgrade should keep the voters");
                return Ok(vec![Control::KraftVersion(1), Control::Voters(all.clone())]);
            }
            Self::Upgrade(_) => {}
        }
        Ok(if voters == current.dynamic { Vec::new() } else { vec![Control::Voters(voters)] })
    }
}

/// Fails unless the voter set can take a voter with this key.
pub(crate) fn check_new(key: ReplicaKey, current: &VoterSet) -> Result<(), VoterChangeError> {
    if current.is_static() {
        return Err(VoterChangeError::Static("adding"));
    }
    if current.ids().contains(&key.id) {
        return Err(VoterChangeError::Duplicate(key, current.keys.clone()));
    }
    Ok(())
}
