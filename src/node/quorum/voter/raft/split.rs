//! Detects a second cluster with this cluster's id. Running `format --standalone` on a replaced disk founds such a
//! cluster. The node that has founded it is called a *stray*.
//!
//! Before a node that is the only voter writes its first record, it asks the other configured controllers whether they
//! already have a log. They may be down at that time, so each leader of a dynamic quorum also keeps comparing logs with
//! the controllers that do not follow it. If the logs diverge, both sides raise a health warning.
//!
//! A node never stops another node. It stops itself only if all evidence says that it is the stray: see
//! [`Legitimacy::yields_to`], and [`super::founder`] for a founder that has returned on an old disk.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use host::sync::Mutex;
use host::task::{self, JoinSet};
use host::troubles::Trouble;
use model::{NodeId, Offset, Timestamp};
use sorting::Collect as _;

use super::founder::Founder;
use super::{History, Message, MessageError, Peers, Probes, serve};
use crate::error::StartError;
use crate::files::format::METADATA_DIR;
use crate::files::voter_set::ReplicaKey;
use crate::settings::QuorumConfig;
use crate::state::metadata_state_machine::MetadataStateMachine;
use crate::voter::transport::{Address, Transport};

/// The file that a node writes when it finds that it has founded a second cluster with the same id. The file keeps the
/// node from starting again, even at a time when no other controller can be reached.
const MARKER: &str = "raft-split-off";
/// Time between two rounds of comparisons.
const INTERVAL: Duration = Duration::from_secs(1);

/// The reason, found at another controller, why this node must stop.
#[derive(Clone, Copy)]
enum Evidence {
    /// See [`Legitimacy::yields_to`].
    OlderCluster,
    /// See [`super::founder`].
    GrownQuorum,
}

/// The evidence that a controller's cluster is the real one, in a dispute with another controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Legitimacy {
    pub(crate) has_leader: bool,
    /// True if this cluster knows the other controller's node id, as a voter or as a registered controller or broker.
    pub(crate) knows_other: bool,
    /// A time at which the cluster already existed.
    pub(crate) since: Timestamp,
}

impl Legitimacy {
    /// Returns true if this node has founded a second cluster by mistake, and must stop. Four conditions must hold: the
    /// other cluster has a leader, it knows this node, it is the older cluster, and this node's cluster has never heard
    /// of the other node. No single condition is enough, because it could also result from a wrong clock, a restored
    /// disk or an abandoned node.
    fn yields_to(self, theirs: Self) -> bool {
        theirs.has_leader && theirs.knows_other && !self.knows_other && theirs.since < self.since
    }
}

/// Returns the evidence for this controller's cluster, in a dispute with the node `other`.
pub(super) async fn legitimacy(peers: &Peers, history: &History, other: NodeId) -> Result<Legitimacy, MessageError> {
    let (since, voters) = (history.oldest_timestamp().await?, peers.roster.voters());
    let leads = serve::is_leader(&history.raft) && peers.majority_within(host::clock::monotonic(), peers.majority_ms());
    let follows = peers.leader().is_some_and(|leader| leader.id != other);
    let image = history.state_machine.lock().image().clone();
    let is_registered = image.controllers.contains_key(&other) || image.brokers.contains_key(&other);
    Ok(Legitimacy { has_leader: leads || follows, knows_other: is_registered || voters.ids().contains(&other), since })
}

/// Fails if an earlier run has found that the metadata log in `dir` is that of a stray.
pub(crate) fn refuse_if_marked(dir: &Path) -> Result<(), StartError> {
    let marker = dir.join(MARKER);
    match host::fs::read_to_string(&marker) {
        Ok(evidence) => Err(StartError::SplitOff { evidence, marker }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Fails if another controller has records of the cluster that this node is about to found.
pub(crate) async fn refuse_second_founding(peers: &Arc<Peers>, config: &QuorumConfig) -> Result<(), StartError> {
    let mut probes = JoinSet::new();
    for address in configured(config) {
        let peers = peers.clone();
        probes.spawn(async move { Some((with_records(&peers, &*peers.roster.route_to(&address)).await?, address)) });
    }
    while let Some(probed) = probes.join_next().await {
        if let Some((other, address)) = probed.map_err(io::Error::other)? {
            return Err(mark(config, Evidence::OlderCluster, other.id, &address).await);
        }
    }
    Ok(())
}

/// Fails if this node's disk says that it is the only voter, while another controller shows that the quorum has since
/// grown. The check comes before this node elects itself, so that its broker cannot acknowledge any record.
pub(crate) async fn refuse_outgrown_founder(
    peers: &Arc<Peers>,
    state_machine: &Arc<Mutex<MetadataStateMachine>>,
    config: &QuorumConfig,
) -> Result<(), StartError> {
    let founder = Arc::new(Founder::new(peers.clone(), state_machine.clone()));
    // A node without records has just asked the same controllers, in `refuse_second_founding`.
    let is_new = state_machine.lock().log().end() == Offset(0);
    if is_new || !founder.may_be_outgrown() {
        return Ok(());
    }
    let mut probes = JoinSet::new();
    for address in configured(config) {
        let (peers, founder) = (peers.clone(), founder.clone());
        probes.spawn(async move {
            let route = peers.roster.route_to(&address);
            let other = with_records(&peers, &*route).await?.id;
            founder.is_outgrown_by(&*route, other).await.then_some((other, address))
        });
    }
    while let Some(probed) = probes.join_next().await {
        if let Some((other, address)) = probed.map_err(io::Error::other)? {
            return Err(mark(config, Evidence::GrownQuorum, other, &address).await);
        }
    }
    Ok(())
}

/// Handles a probe from a controller that this node does not know as a voter. The probe shows that the sender counts
/// this node among its own voters. If this node believes that it is the only voter, there are two clusters, so this
/// raises a health warning.
pub(super) fn on_probe_of_stranger(peers: &Peers, sender: NodeId) {
    if peers.roster.is_only_voter() {
        let cause = "it counts this node among its voters, but this node's controller.quorum.voters names no other";
        Trouble::Split.recurs(format_args!("controller {sender}"), cause, INTERVAL);
    }
}

/// Looks for a second cluster while this voter leads. Returns once this node must stop.
pub(crate) async fn watch(peers: &Arc<Peers>, probes: &Arc<Probes>, config: &QuorumConfig) -> StartError {
    let (mut routes, mut logged) = (BTreeMap::new(), BTreeSet::new());
    let founder = Arc::new(Founder::new(peers.clone(), probes.history.state_machine.clone()));
    loop {
        let looks = serve::is_leader(&probes.history.raft) && !peers.roster.is_static();
        let suspects = if looks { suspects(peers, config) } else { BTreeSet::new() };
        routes.retain(|address, _| suspects.contains(address));
        logged.retain(|address| suspects.contains(address));
        let mut round = JoinSet::new();
        for address in suspects {
            let route = routes.entry(address.clone()).or_insert_with(|| peers.roster.route_to(&address)).clone();
            let (peers, probes, founder) = (peers.clone(), probes.clone(), founder.clone());
            round.spawn(async move {
                let other = diverging(&peers, &probes.history, &*route).await?;
                let evidence = if must_yield(&peers, &probes.history, &*route, other).await {
                    Some(Evidence::OlderCluster)
                } else if founder.is_outgrown_by(&*route, other).await {
                    Some(Evidence::GrownQuorum)
                } else {
                    None
                };
                Some((other, address, evidence))
            });
        }
        for (other, address, evidence) in round.join_all().await.into_iter().flatten() {
            if let Some(evidence) = evidence {
                return mark(config, evidence, other, &address).await;
            }
            let at = format!("{}:{}", address.0, address.1);
            let cause = format!("the metadata log of controller {other} diverges from this quorum's");
            Trouble::Split.recurs(&at, &cause, INTERVAL + Duration::from_millis(peers.inquiry_ms()));
            if logged.insert(address) {
                tracing::error!(address = at, cause, "a second cluster has this cluster's id");
            }
        }
        task::sleep_about(INTERVAL).await;
    }
}

/// Returns the configured addresses of other controllers.
fn configured(config: &QuorumConfig) -> BTreeSet<Address> {
    let mut all = config.bootstrap_servers.iter().filter(|_| config.has_company).cloned().collect_set();
    for own in &config.endpoints {
        all.remove(&(own.host.clone(), own.port));
    }
    all
}

/// Returns the addresses of controllers that do not follow this leader.
fn suspects(peers: &Peers, config: &QuorumConfig) -> BTreeSet<Address> {
    let (mut all, mut following) = (configured(config), BTreeSet::new());
    for key in peers.others().chain(peers.roster.observers()) {
        let set = if peers.is_in_contact(key) { &mut following } else { &mut all };
        set.extend(peers.roster.address(key));
    }
    &all - &following
}

/// Sends a request to the controller that `route` leads to. Returns that controller and its response.
pub(super) async fn ask(
    peers: &Peers,
    route: &dyn Transport,
    to: NodeId,
    request: Message,
) -> Option<(ReplicaKey, Message)> {
    let (envelope, response) = peers.call(route, to, &request, peers.inquiry_ms()).await.ok()?;
    Some((ReplicaKey { id: envelope.from, directory: envelope.directory }, response))
}

/// Returns the other controller that `route` leads to, if it has this cluster's id and a metadata log.
async fn with_records(peers: &Peers, route: &dyn Transport) -> Option<ReplicaKey> {
    match ask(peers, route, NodeId::NONE, Message::Probe).await? {
        (other, Message::ProbeResponse { has_records: true, .. }) if other != peers.roster.own.key() => Some(other),
        _ => None,
    }
}

/// Returns the controller that `route` leads to, if its log and the local log cannot have a common history.
async fn diverging(peers: &Peers, history: &History, route: &dyn Transport) -> Option<NodeId> {
    let other = with_records(peers, route).await.filter(|other| !peers.is_in_contact(*other))?.id;
    let request = Message::Compare(history.account().await.ok()?);
    let (_, Message::CompareResponse(verdict)) = ask(peers, route, other, request).await? else { return None };
    history.diverges(&verdict, peers.roster.is_only_voter()).await.ok()?.then_some(other)
}

async fn must_yield(peers: &Peers, history: &History, route: &dyn Transport, other: NodeId) -> bool {
    // Only a log that starts at offset 0 shows when its cluster was founded.
    let is_whole = history.state_machine.lock().log().start() == Offset(0);
    if !is_whole || !peers.roster.is_only_voter() || peers.roster.voters().is_static() {
        return false;
    }
    let Some((_, Message::LegitimacyResponse(theirs))) = ask(peers, route, other, Message::Legitimacy).await else {
        return false;
    };
    legitimacy(peers, history, other).await.is_ok_and(|own| own.yields_to(theirs))
}

/// Records that this node is a stray, and returns the reason for its stop.
async fn mark(config: &QuorumConfig, evidence: Evidence, other: NodeId, (host, port): &Address) -> StartError {
    let finding = match evidence {
        Evidence::OlderCluster => "belongs to an older cluster with the same id",
        Evidence::GrownQuorum => {
            "leads a larger quorum with this node as a voter, so this disk is from before the quorum has grown"
        }
    };
    let evidence = format!("controller {other} at {host}:{port} {finding}");
    let marker = config.dir.join(METADATA_DIR).join(MARKER);
    let (path, text) = (marker.clone(), evidence.clone());
    if let Ok(Err(error)) = task::blocking(move || host::fs::write_atomically(path, text.as_bytes())).await {
        tracing::error!(%error, "the split cannot be recorded for the next start");
    }
    StartError::SplitOff { evidence, marker }
}
