//! Controllers of a dynamic quorum tell each other who they are, where they listen, and where the leader is.
//!
//! Such a message is called an *introduction*.
//!
//! Introductions replace three of Kafka's mechanisms: an observer's Fetch to `controller.quorum.bootstrap.servers`, the
//! endpoints in BeginQuorumEpoch, and UpdateRaftVoter. The voters of a static quorum introduce themselves only when
//! `kraft.version` is upgraded.

use std::io;
use std::sync::Arc;

use host::task::{self, JoinSet};
use model::NodeId;
use sorting::Order as _;

use super::contact::Contact;
use super::{Message, Peers, Raft, serve};
use crate::files::control::Voter;
use crate::files::voter_set::ReplicaKey;
use crate::lasting_wait::LastingWait;
use crate::voter::transport::{Address, Transport};

/// Time between two rounds of introductions.
const INTERVAL_MS: u64 = 500;

/// What a controller says about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Introduction {
    pub(crate) voter: Voter,
    /// True if its log has a VotersRecord.
    pub(crate) is_dynamic: bool,
    /// `controller.quorum.auto.join.enable`.
    pub(crate) auto_join: bool,
    /// The address of the leader that it follows.
    pub(crate) leader: Option<Address>,
}

impl Peers {
    pub(super) fn introduction(&self) -> Introduction {
        Introduction {
            voter: self.roster.own.clone(),
            is_dynamic: !self.roster.voters().dynamic.is_empty(),
            auto_join: self.auto_join,
            leader: self.leader().and_then(|leader| self.roster.address(leader)),
        }
    }

    /// Records what another controller of this cluster has said.
    pub(super) fn on_introduction(&self, introduction: Introduction) {
        let key = introduction.voter.key();
        if key == self.roster.own.key() {
            return;
        }
        if self.roster.voters().find(key).is_none() {
            // The sender is not a known voter, but it may be the leader. This node refuses to follow a leader to which
            // its probes have failed, and they may have failed only because the sender's address was unknown until now.
            // Only known voters are probed regularly, so no later probe would correct that. Forget the failures.
            self.contact(key, Contact::forget_probes);
        }
        self.roster.note_introduction(introduction);
    }

    /// Exchanges introductions with a known controller, or with whichever controller now listens at its address.
    pub(crate) async fn introduce_to(&self, target: ReplicaKey) -> io::Result<Introduction> {
        self.introduce(&*self.roster.route(target), target.id).await
    }

    /// Exchanges introductions with whichever controller listens at an address.
    pub(crate) async fn introduce_at(&self, address: &Address) -> io::Result<Introduction> {
        self.introduce(&*self.roster.route_to(address), NodeId::NONE).await
    }

    async fn introduce(&self, route: &dyn Transport, to: NodeId) -> io::Result<Introduction> {
        let request = Message::Introduce(self.introduction());
        match self.call(route, to, &request, self.inquiry_ms()).await? {
            (_, Message::IntroduceResponse(theirs)) => {
                self.on_introduction(theirs.clone());
                Ok(theirs)
            }
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

/// Introduces this controller whenever another one may need that. Runs until the future is dropped.
pub(crate) async fn run(peers: &Arc<Peers>, raft: &Raft, bootstrap: &[Address]) {
    let mut wait = LastingWait::default();
    loop {
        let next = task::next_round(INTERVAL_MS);
        let leads = serve::is_leader(raft);
        let needs_introductions = !peers.roster.is_static() || !peers.roster.is_voter();
        let seeks = needs_introductions && !leads && !peers.hears_leader();
        let mut round = JoinSet::new();
        for target in if needs_introductions { audience(peers, leads) } else { Vec::new() } {
            let peers = peers.clone();
            round.spawn(async move { follow_hint(&peers, peers.introduce_to(target).await.ok()?).await });
        }
        for address in bootstrap.iter().filter(|_| seeks).cloned() {
            let peers = peers.clone();
            round.spawn(async move {
                match peers.introduce_at(&address).await {
                    Ok(theirs) => follow_hint(&peers, theirs).await,
                    Err(error) => Some(format!("{}:{}: {error}", address.0, address.1)),
                }
            });
        }
        let mut failures: Vec<String> = round.join_all().await.into_iter().flatten().collect();
        failures.order();
        let reason = if failures.is_empty() { "no leader sends it the log".to_owned() } else { failures.join("; ") };
        if !seeks || peers.roster.is_voter() {
            wait.end();
        } else if wait.should_report(&reason) {
            tracing::warn!(
                reason,
                "this controller is not a voter, and looks for the quorum; only a new cluster needs `ottla format` \
                 with --standalone or --initial-controllers"
            );
        }
        task::sleep_until(next).await;
    }
}

/// Returns the controllers that may not know this one.
fn audience(peers: &Peers, leads: bool) -> Vec<ReplicaKey> {
    if leads {
        // A voter that has missed changes cannot follow a leader whose address it does not know.
        return peers.others().filter(|voter| !peers.is_in_contact(*voter)).collect();
    }
    let own = &peers.roster.own;
    let leader = peers.leader();
    if leader.is_some() && peers.roster.voters().recorded(own.key()) == Some(own) {
        return Vec::new();
    }
    // Tell all voters, so that the next leader knows this controller too.
    peers.others().filter(|voter| Some(*voter) != leader).chain(leader).collect()
}

/// If this controller is not hearing from any leader, sends its own id and addresses to the leader that another
/// controller has named. Returns the reason if that fails.
async fn follow_hint(peers: &Peers, theirs: Introduction) -> Option<String> {
    let leader = theirs.leader.filter(|_| !peers.hears_leader())?;
    let error = peers.introduce_at(&leader).await.err()?;
    Some(format!("the leader at {}:{}: {error}", leader.0, leader.1))
}
