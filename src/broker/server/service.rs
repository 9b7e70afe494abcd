//! Handles requests on the broker's listeners.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use net::{Frame, PeerInfo};
use requests::Connection;
use telemetry::RequestMetrics;

use crate::apis::{APIS, dispatch};
use crate::client_quotas::RequestTimer;
use crate::node::Node;

/// The request handler for the broker's listeners.
pub struct Service(pub Arc<Node>);

impl net::Service for Service {
    type Connection = Connection;

    fn connected(&self, peer: PeerInfo) -> Connection {
        Connection::new(peer, &self.0.config(), &self.0.security.logins, || self.0.security.clone())
    }

    fn request_max_bytes(&self, connection: &Connection) -> Option<i32> {
        connection.request_max_bytes()
    }

    fn expects_throttle(&self, connection: &Connection) -> bool {
        connection.expects_throttle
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
        let limited = self.0.quotas.are_enabled().then(|| context.clone());
        let mut dispatched = pin!(dispatch(&self.0, context, bytes));
        let outcome = poll_fn(|cx| RequestTimer::poll(&mut timer, || dispatched.as_mut().poll(cx))).await;
        drop(permit);
        let outcome = connection.finish(RequestTimer::finish(timer, outcome));
        let is_pending = matches!(outcome, net::RequestOutcome::Later(_));
        connection.expects_throttle = is_pending && limited.is_some_and(|it| self.0.quotas.expects_throttle(&it));
        connection.writes.track(key, outcome)
    }
}
