//! The controllers that this controller knows, and the addresses at which it reaches them.

use std::collections::BTreeMap;
use std::sync::Arc;

use host::clock::{self, Instant};
use host::sync::Mutex;
use tokio::sync::watch;

use super::introductions::Introduction;
use crate::files::control::{Endpoint, Voter};
use crate::files::voter_set::{ReplicaKey, VoterSet};
use crate::voter::transport::{Address, Transport};

/// A controller counts as running for this long after its latest introduction.
const PRESENT_MS: u64 = 10_000;
/// Maximum number of introductions that are kept; far above the number of controllers in any real cluster.
const MAX_INTRODUCED: usize = 100;

/// An address, and the connections to it.
type Route = (Address, Arc<dyn Transport>);

/// The voters, and the controllers that have introduced themselves.
pub(crate) struct Roster {
    /// This controller, with the directory id and endpoints that it wants a VotersRecord to have.
    pub(crate) own: Voter,
    /// The transport to the addresses in `controller.quorum.voters`.
    transport: Arc<dyn Transport>,
    /// A copy of openraft's membership. It may lag, so nothing that decides an election or a commit depends on it.
    voters: watch::Sender<Arc<VoterSet>>,
    introduced: watch::Sender<BTreeMap<ReplicaKey, (Introduction, Instant)>>,
    /// The address to try next for a controller, after another of its addresses has failed.
    preferred: Mutex<BTreeMap<ReplicaKey, Address>>,
    routes: Mutex<BTreeMap<ReplicaKey, Route>>,
}

impl Roster {
    pub(crate) fn new(own: Voter, transport: Arc<dyn Transport>) -> Self {
        let (voters, introduced, preferred, routes) = Default::default();
        Self { own, transport, voters, introduced, preferred, routes }
    }

    pub(crate) fn voters(&self) -> Arc<VoterSet> {
        self.voters.borrow().clone()
    }

    pub(crate) fn watch_voters(&self) -> watch::Receiver<Arc<VoterSet>> {
        self.voters.subscribe()
    }

    pub(super) fn set_voters(&self, voters: VoterSet) {
        let before = self.voters();
        self.preferred.lock().retain(|key, _| voters.recorded(*key) == before.recorded(*key));
        self.routes.lock().retain(|key, _| voters.keys.contains(key) || !before.keys.contains(key));
        self.voters.send_replace(Arc::new(voters));
    }

    /// Returns true if this controller is a voter, with its present directory.
    pub(crate) fn is_voter(&self) -> bool {
        self.voters().find(self.own.key()).is_some()
    }

    pub(crate) fn is_only_voter(&self) -> bool {
        self.voters().is_only(self.own.key())
    }

    /// Returns true if the voters are static, and no other controller has recently reported an upgrade.
    pub(super) fn is_static(&self) -> bool {
        let reports_upgrade = |(it, at): &(Introduction, Instant)| it.is_dynamic && at.elapsed_ms() < PRESENT_MS;
        self.voters().is_static() && !self.introduced.borrow().values().any(reports_upgrade)
    }

    /// Returns true if this controller processes requests from `replica`. In a dynamic quorum, it also accepts replicas
    /// that it does not know as voters. The leader or a candidate may have been added by an entry that this controller
    /// has not received yet.
    pub(super) fn accepts(&self, replica: ReplicaKey) -> bool {
        let voters = self.voters();
        let is_known = || !voters.is_static() || self.introduced.borrow().contains_key(&replica);
        voters.find(replica).is_some() || replica.id != self.own.id && is_known()
    }

    pub(super) fn note_introduction(&self, introduction: Introduction) {
        self.introduced.send_modify(|all| {
            all.insert(introduction.voter.key(), (introduction, clock::monotonic()));
            let oldest = all.iter().min_by_key(|(_, (_, at))| *at).map(|(key, _)| *key);
            if let Some(oldest) = oldest.filter(|_| all.len() > MAX_INTRODUCED) {
                all.remove(&oldest);
                self.routes.lock().remove(&oldest);
            }
        });
    }

    /// Returns a receiver that is woken by each introduction.
    pub(crate) fn watch_introductions(&self) -> watch::Receiver<impl Send + Sync + use<>> {
        self.introduced.subscribe()
    }

    /// Returns the recent introductions of other nodes.
    pub(crate) fn present(&self) -> Vec<Introduction> {
        let all = self.introduced.borrow();
        let recent = all.values().filter(|(it, at)| at.elapsed_ms() < PRESENT_MS && it.voter.id != self.own.id);
        recent.map(|(introduction, _)| introduction.clone()).collect()
    }

    /// Returns the running controllers that are not voters.
    pub(crate) fn observers(&self) -> Vec<ReplicaKey> {
        let voters = self.voters();
        self.present().iter().map(|it| it.voter.key()).filter(|key| voters.find(*key).is_none()).collect()
    }

    /// Returns the address, among `endpoints`, of the listener that controllers use among themselves. That is the
    /// listener of this node's first endpoint.
    pub(crate) fn address_among(&self, endpoints: &[Endpoint]) -> Option<Address> {
        let listener = &self.own.endpoints.first()?.listener;
        endpoints.iter().find(|endpoint| endpoint.listener == *listener).map(|it| (it.host.clone(), it.port))
    }

    /// Returns the addresses that a controller may have: from the VotersRecord, from the controller's own introduction,
    /// and from the configuration.
    fn addresses(&self, target: ReplicaKey) -> Vec<Address> {
        let (voters, configured) = (self.voters(), self.transport.address(target.id));
        if voters.is_static() && voters.keys.contains(&target) && configured.is_some() {
            return configured.into_iter().collect();
        }
        let recorded = voters.recorded(target).and_then(|voter| self.address_among(&voter.endpoints));
        let introduced = self.introduced.borrow();
        let latest = introduced.iter().filter(|(key, _)| target.covers(**key)).max_by_key(|(_, (_, at))| *at);
        let reported = latest.and_then(|(_, (it, _))| self.address_among(&it.voter.endpoints));
        let mut all = Vec::new();
        for address in [recorded, reported, configured].into_iter().flatten() {
            if !all.contains(&address) {
                all.push(address);
            }
        }
        all
    }

    /// Returns the address to which messages for a controller go.
    pub(crate) fn address(&self, target: ReplicaKey) -> Option<Address> {
        let all = self.addresses(target);
        let preferred = self.preferred.lock().get(&target).filter(|address| all.contains(address)).cloned();
        preferred.or_else(|| all.into_iter().next())
    }

    /// Turns to a controller's next address, because it does not respond at `failed`.
    pub(super) fn try_next_address(&self, target: ReplicaKey, failed: &Address) {
        let all = self.addresses(target);
        if let Some(next) = all.iter().skip_while(|address| *address != failed).nth(1).or(all.first()) {
            self.preferred.lock().insert(target, next.clone());
        }
    }

    /// Returns the transport that reaches a controller.
    pub(super) fn route(&self, target: ReplicaKey) -> Arc<dyn Transport> {
        let is_configured = |address: &Address| self.transport.address(target.id).as_ref() == Some(address);
        let Some(address) = self.address(target).filter(|address| !is_configured(address)) else {
            return self.transport.clone();
        };
        let mut routes = self.routes.lock();
        if let Some((_, transport)) = routes.get(&target).filter(|(used, _)| *used == address) {
            return transport.clone();
        }
        let transport = self.transport.to(&address);
        routes.insert(target, (address, transport.clone()));
        transport
    }

    /// Returns a transport to an address, whoever responds there.
    pub(super) fn route_to(&self, address: &Address) -> Arc<dyn Transport> {
        self.transport.to(address)
    }
}
