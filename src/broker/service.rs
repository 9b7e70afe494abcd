//! Handles requests on the broker's listeners.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use channels::JsonWebKeys;
use metadata::Image;
use net::{Frame, PeerInfo};
use requests::Connection;
use requests::CredentialStore;
use requests::DelegationTokens;
use telemetry::RequestMetrics;

use crate::apis::{APIS, dispatch};
use crate::client_quotas::RequestTimer;
use crate::node::Node;

/// The request handler for the broker's listeners.
pub struct Service(pub Arc<Node>);

impl net::Service for Service {
    type Connection = Connection;

    fn connected(&self, peer: PeerInfo) -> Connection {
        Connection::new(peer, &self.0.config(), &self.0.logins, || self.0.clone())
    }

    fn request_max_bytes(&self, connection: &Connection) -> Option<i32> {
        connection.request_max_bytes()
    }

    fn measures_requests(&self) -> bool {
        self.0.metrics.are_served()
    }

    fn request_metrics(&self) -> Option<Arc<RequestMetrics>> {
        Some(self.0.metrics.requests.clone())
    }

    fn metrics_slot(&self, connection: &Connection) -> Option<usize> {
        connection.metrics_slot
    }

    async fn request(&self, connection: &mut Connection, frame: Frame) -> net::RequestOutcome {
        connection.metrics_slot = None;
        let Frame { mut bytes, permit } = frame;
        if let Some(outcome) = connection.authenticate(&bytes).await {
            return outcome;
        }
        let Some(context) = connection.decode_header(APIS, &mut bytes) else { return net::RequestOutcome::Close };
        connection.metrics_slot = crate::metrics::request_slot(&context);
        let key = context.key();
        connection.writes.wait_for_turn(key).await;
        let mut timer = RequestTimer::start(&self.0.quotas, &context);
        let mut dispatched = pin!(dispatch(&self.0, context, bytes));
        let outcome = poll_fn(|cx| RequestTimer::poll(&mut timer, || dispatched.as_mut().poll(cx))).await;
        drop(permit);
        let outcome = connection.finish(RequestTimer::finish(timer, outcome));
        connection.writes.track(key, outcome)
    }
}

impl CredentialStore for Node {
    fn metadata(&self) -> Image {
        self.published().image.clone()
    }

    fn delegation_tokens(&self) -> &DelegationTokens {
        &self.tokens
    }

    fn json_web_keys(&self) -> &JsonWebKeys {
        &self.json_web_keys
    }
}
