//! Handles requests on the broker's listeners.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use controller_server::LIVENESS_CLIENT_ID;
use net::{Caller, Callers, Frame, PeerInfo};
use requests::Connection;
use requests::client_ids::{broker_named_in, client_id};
use telemetry::{ClientIdentity, RequestMetrics};
use wire::{Context, RemovedVersion, Rewritten};

use crate::apis::{APIS, dispatch};
use crate::client_quotas::RequestTimer;
use crate::metrics::connected::Listed;
use crate::metrics::connections::Counted;
use crate::node::Node;
use crate::storms::{Created, Storms};

/// The request handler for the broker's listeners.
pub struct Service(pub Arc<Node>);

/// A connection to the broker. To detect clients that open too many connections, each connection is counted for its
/// client. That happens at the first request after the login, because only then do we know who the client is.
pub struct Served {
    connection: Connection,
    counted: Counted,
    /// Where to count the connection; `None` once it has been counted.
    uncounted: Option<Arc<Storms>>,
    /// The entry in the list of connected clients; `None` until the connection is counted.
    listed: Option<Listed>,
}

impl Service {
    /// Returns true for a `client.id` that the nodes of this cluster use. Any client can send such an id.
    fn names_a_node(&self, client_id: &str) -> bool {
        let is_registered = |id| self.0.metadata.with_image(|image| image.brokers.contains_key(&id));
        client_id == LIVENESS_CLIENT_ID || broker_named_in(client_id).is_some_and(is_registered)
    }

    /// Returns true if a request comes from a node of this cluster. A client id alone does not prove that.
    fn is_from_node(&self, context: &Context) -> bool {
        self.names_a_node(context.client_id())
            && *context.session().listener == *self.0.config().listeners.inter_broker
            && self.0.security.may_replicate(context)
    }
}

impl Drop for Served {
    /// Counts a connection that has failed to log in, or has sent nothing.
    fn drop(&mut self) {
        let Some(storms) = &self.uncounted else { return };
        let session = self.connection.session();
        let client = ClientIdentity { client_id: "", address: session.peer, principal: &session.principal };
        storms.counts(Created::Connections).add(client, 1, host::clock::uptime());
    }
}

impl net::Service for Service {
    type Connection = Served;

    fn connected(&self, peer: PeerInfo) -> Served {
        let connection = Connection::new(peer, &self.0.config(), &self.0.security.logins, || self.0.security.clone());
        let counted = self.0.metrics.connections.open(&connection.peer.listener);
        Served { connection, counted, uncounted: Some(self.0.storms.clone()), listed: None }
    }

    fn request_max_bytes(&self, Served { connection, .. }: &Served) -> Option<i32> {
        connection.request_max_bytes()
    }

    fn callers(&self, listener: &str) -> Callers {
        if listener == self.0.config().listeners.inter_broker { Callers::Mixed } else { Callers::Clients }
    }

    /// Tells from the client id whether a connection comes from another node, a tool or an ordinary client. Only nodes
    /// and tools may keep one of the reserved file descriptors. A client can forge its id, but all it would gain is
    /// such a descriptor.
    fn caller(&self, request: &[u8]) -> Caller {
        let client_id = client_id(request).unwrap_or_default();
        if self.names_a_node(client_id) {
            Caller::Peer
        } else if client_id.starts_with("ottla") {
            Caller::Tool
        } else {
            Caller::Client
        }
    }

    fn note_invalid_size(&self, served: &Served, received: &[u8], max_bytes: i32) {
        requests::refusals::of_size(&served.connection, received, max_bytes);
    }

    fn may_abandon(&self, request: &[u8]) -> bool {
        requests::admission::may_abandon(request)
    }

    fn expects_throttle(&self, Served { connection, .. }: &Served) -> bool {
        connection.expects_throttle
    }

    fn memory_awaiting_sync(&self, Served { connection, .. }: &mut Served) -> Option<usize> {
        connection.session().sync_waits.take_memory()
    }

    fn measures_requests(&self) -> bool {
        self.0.metrics.are_served()
    }

    fn request_metrics(&self) -> Option<Arc<RequestMetrics>> {
        Some(self.0.metrics.requests.clone())
    }

    fn metrics_slot(&self, Served { connection, .. }: &Served) -> Option<usize> {
        connection.metrics_slot
    }

    async fn request(&self, served: &mut Served, frame: Frame) -> net::RequestOutcome {
        let Served { connection, counted, uncounted, listed } = served;
        connection.metrics_slot = None;
        let Frame { mut bytes, permit } = frame;
        if let Some(outcome) = connection.authenticate(&bytes).await {
            counted.update(connection.session(), || connection.request_max_bytes().is_none());
            return outcome;
        }
        let removed = RemovedVersion::of(&bytes);
        match removed.map(|removed| removed.rewrite_request(&bytes)) {
            None => {}
            Some(Ok(Rewritten::Request(request))) => bytes = request,
            Some(Ok(Rewritten::Response(response))) => {
                return connection.finish(Ok(wire::EncodedResponse::Ready(vec![wire::Chunk::Bytes(response)])));
            }
            Some(Err(malformed)) => return connection.finish(Err(malformed.into())),
        }
        let Some(context) = connection.decode_header(APIS, &mut bytes) else { return net::RequestOutcome::Close };
        if let Some(storms) = uncounted.take_if(|_| connection.request_max_bytes().is_none()) {
            storms.count(Created::Connections, &context, 1);
            *listed = Some(self.0.metrics.connected.add(connection, context.client_id(), self.is_from_node(&context)));
        }
        connection.metrics_slot = crate::metrics::request_slot(&context);
        let key = context.key();
        let layout = if self.0.metrics.are_served() { wire::ResponseLayout::of(&context) } else { None };
        connection.writes.wait_for_turn(key).await;
        let mut timer = RequestTimer::start(&self.0.quotas, &context);
        let limited = self.0.quotas.are_enabled().then(|| context.clone());
        let mut dispatched = pin!(dispatch(&self.0, context, bytes));
        let outcome = poll_fn(|cx| RequestTimer::poll(&mut timer, || dispatched.as_mut().poll(cx))).await;
        drop(permit);
        counted.update(connection.session(), || connection.request_max_bytes().is_none());
        let outcome = match layout {
            Some(layout) => outcome.map(|response| self.0.metrics.errors.count(layout, response)),
            None => outcome,
        };
        let outcome = match removed {
            Some(removed) => outcome.map(|response| removed.rewrite_response(response)),
            None => outcome,
        };
        let outcome = connection.finish(RequestTimer::finish(timer, outcome));
        let is_pending = matches!(outcome, net::RequestOutcome::Later(_));
        connection.expects_throttle = is_pending && limited.is_some_and(|it| self.0.quotas.expects_throttle(&it));
        connection.writes.track(key, outcome)
    }
}
