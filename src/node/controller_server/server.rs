//! The controller of a node (`ControllerServer`, `ControllerApis`). It handles the requests that arrive on the
//! controller's listeners, and the requests that the node's own broker sends.

mod apis;
mod audit;
mod handlers;
mod handovers;
mod observers;
mod partition_quota;
mod service;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Weak};

use channels::{JsonWebKeys, LoginSettings};
use config::NodeConfig;
use controller::{Event, Reply};
use metadata::Image;
use model::acl::AclOperation;
use model::{ClusterId, NodeId};
use parking_lot::Mutex;
use quorum::{AppliedImage, Quorum, Status, SubmitError};
use requests::own_requests::{api_of, final_response, own_session};
use requests::{Admission, Authorization, DelegationTokens, FileSlice, ScramLogins, authorizer};
use security::Authorizer;
use tokio::sync::watch;
use wire::client::ClientRequest;
use wire::{ApiKey, Context, ServeResult, Session, Work};

use crate::channel::Addresses;
use crate::liveness::ping_log::PingLog;
pub use apis::{HandleLocally, is_forwardable};
pub use handlers::{APPLIED, METADATA_TOPIC};
use observers::Observers;
pub use service::ControllerService;

/// This node's controller. Unless it is the active controller, it rejects metadata changes with NOT_CONTROLLER.
/// A broker-only node has a `ControllerNode` too, but that one is never active.
pub struct ControllerNode {
    me: Weak<Self>,
    /// `None` on a broker-only node, which never becomes the active controller.
    quorum: Option<Arc<Quorum>>,
    /// The metadata that this node has applied.
    images: watch::Receiver<AppliedImage>,
    status: watch::Receiver<Status>,
    pub(crate) config: Arc<NodeConfig>,
    pub(crate) addresses: Arc<Addresses>,
    pub(crate) cluster_id: ClusterId,
    observers: Mutex<Observers>,
    /// When a node of another cluster was last logged.
    other_cluster_logged: Mutex<Option<host::clock::Instant>>,
    pub(crate) ping_log: Arc<PingLog>,
    admission: Admission,
    /// `None` if no authorizer is configured: every request is allowed.
    authorizer: Option<Arc<Authorizer>>,
    logins: LoginSettings,
    tokens: DelegationTokens,
    scram_logins: Arc<ScramLogins>,
    json_web_keys: JsonWebKeys,
    /// The session used for requests from this node's own broker.
    own_session: Arc<Session>,
}

impl ControllerNode {
    /// Creates this node's controller. `quorum` is `None` on a broker-only node.
    pub fn new(
        quorum: Option<Arc<Quorum>>,
        (images, status): (watch::Receiver<AppliedImage>, watch::Receiver<Status>),
        config: Arc<NodeConfig>,
        addresses: Arc<Addresses>,
        cluster_id: ClusterId,
    ) -> Arc<Self> {
        let listener = config.listeners.controller_names.first().map_or("", String::as_str);
        let own_session = own_session(&config.listeners, listener);
        Arc::new_cyclic(|me| Self {
            me: me.clone(),
            quorum,
            images,
            status,
            // The authorizer config was validated at startup. If creating the authorizer still fails, deny everything.
            authorizer: authorizer(&config).unwrap_or_else(|_| Some(Arc::default())),
            logins: LoginSettings::default(),
            tokens: DelegationTokens::new(&config),
            scram_logins: ScramLogins::new(&config),
            json_web_keys: JsonWebKeys::new(&config, true),
            config,
            addresses,
            cluster_id,
            observers: Mutex::default(),
            other_cluster_logged: Mutex::default(),
            ping_log: Arc::default(),
            admission: Admission::default(),
            own_session,
        })
    }

    /// Submits an event to the controller's state machine, and returns its reply once the records are committed.
    pub async fn submit(&self, event: Event) -> Result<Reply, SubmitError> {
        match &self.quorum {
            Some(quorum) => quorum.submit(event).await,
            None => Err(SubmitError::NotController { leader: self.status.borrow().leader }),
        }
    }

    /// Handles a request from the node's own broker. Returns `None` if there is no response.
    pub async fn handle_own<R: ClientRequest>(&self, request: R) -> Option<R::Response>
    where
        Self: HandleLocally<R>,
    {
        let context = Context::own(api_of::<R>()?, self.own_session.clone());
        final_response(self.handle_locally(&context, request).await).await
    }

    /// Returns true if this node has the controller role: it is a voter, or can become one.
    pub fn is_voter(&self) -> bool {
        self.quorum.is_some()
    }

    /// Returns true if this node is the active controller.
    pub fn is_active(&self) -> bool {
        self.status.borrow().active
    }

    /// The newest applied metadata.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.images.borrow().image.clone()
    }

    /// Returns true if this node has caught up with the quorum since it started.
    fn is_caught_up(&self) -> bool {
        self.status.borrow().caught_up
    }

    /// Returns the metadata whose ACLs and credentials are in force. The image is empty until this node has caught up,
    /// because the ACLs and credentials on its disk may have been revoked while the node was down. Only super users
    /// have rights until then (KIP-801).
    fn trusted_image(&self) -> Arc<Image> {
        if self.is_caught_up() { self.image() } else { Arc::default() }
    }

    /// Returns the permissions of the client that sent a request.
    fn authorization(&self, context: &Context) -> Authorization {
        Authorization::new(self.authorizer.as_ref(), &self.trusted_image(), context)
    }

    /// Returns true if the session's client is authorized to send Raft messages. The stored ACLs count even before this
    /// node has caught up: it catches up through these messages.
    fn is_voter_session(&self, session: &Session) -> bool {
        let permissions = Authorization::of_session(self.authorizer.as_ref(), &self.image(), session, ApiKey::Vote);
        permissions.cluster(AclOperation::ClusterAction)
    }

    /// `node.id`.
    pub(crate) fn id(&self) -> NodeId {
        self.config.node_id
    }

    /// Returns the node ids of the voters, as far as this node knows them.
    pub(crate) fn voter_ids(&self) -> Vec<NodeId> {
        match &self.quorum {
            Some(quorum) => quorum.voter_ids(),
            None => self.addresses.voter_ids(),
        }
    }

    /// Returns the builder of connections to the controllers of this cluster.
    pub(crate) fn channel(&self) -> client::ChannelBuilder {
        client::ChannelBuilder { cluster_id: Some(self.cluster_id.0.clone()), ..self.addresses.channel().clone() }
    }

    /// Returns the address at which this node reaches a controller. The first choice is the address that this node's
    /// Raft quorum uses, the second is the one that [`Addresses`] has selected, and the last is the one in the
    /// metadata.
    pub fn address_of(&self, controller: NodeId) -> Option<(String, u16)> {
        let in_use = self.quorum.as_ref().and_then(|quorum| quorum.address_of(controller));
        in_use
            .or_else(|| self.addresses.of(controller))
            .or_else(|| self.advertised_address(&self.own_session.listener, controller))
    }

    /// Returns a controller's address for another node, whose request arrived on `listener`. That node speaks the
    /// protocol of `listener`, so it gets the controller's address on the same listener. If the controller has no such
    /// listener, returns the address that this node uses.
    pub(crate) fn address_on(&self, listener: &str, controller: NodeId) -> Option<(String, u16)> {
        if listener == &*self.own_session.listener {
            return self.address_of(controller);
        }
        self.advertised_address(listener, controller).or_else(|| self.address_of(controller))
    }

    /// Returns a controller's address on a listener, from the VotersRecord or else from its registration.
    fn advertised_address(&self, listener: &str, controller: NodeId) -> Option<(String, u16)> {
        let recorded = self.quorum.iter().flat_map(|quorum| quorum.dynamic_voters());
        let mut recorded = recorded.filter(|voter| voter.id == controller).flat_map(|voter| voter.endpoints);
        if let Some(endpoint) = recorded.find(|endpoint| endpoint.listener == listener) {
            return Some((endpoint.host, endpoint.port));
        }
        let image = self.image();
        let registered = &image.controllers.get(&controller)?.end_points;
        let endpoint = registered.iter().find(|endpoint| endpoint.name == listener)?;
        Some((endpoint.host.clone(), endpoint.port))
    }
}

impl wire::ApiRequestHandler for ControllerNode {
    type Slice = FileSlice;

    async fn run(&self, api: ApiKey, entries: usize, work: Work<'_, FileSlice>) -> ServeResult<FileSlice> {
        self.admission.run(api, entries, work).await
    }
}
