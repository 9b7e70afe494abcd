//! The channel to the active controller (`NodeToControllerChannelManager`, `ForwardingManager`). If this node is the
//! active controller, a request is a function call. Otherwise it is sent to the active controller's listener.
//!
//! - [`Controllers::call`] sends a request that originates on this node; [`Controllers::call_for`] does so on behalf
//!   of a client.
//! - [`Controllers::forward`] forwards a client's request in an Envelope (KIP-590) and returns the controller's
//!   response.
//! - [`Controllers::until_applied`] and [`Controllers::until_published`] wait for metadata on this node.

mod addresses;
mod audit;
mod metadata_fetcher;
mod voter_transport;

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use client::{Address, Pool};
use host::clock::Instant;
use host::task::{BoxFuture, compiled_once};
use kafka_protocol::messages::EnvelopeRequest;
use kafka_protocol::protocol::Request;
use metadata::Image;
use model::{ErrorCode, NodeId, Offset};
use quorum::{AppliedImage, Status};
use requests::FileSlice;
use requests::own_requests::{api_of, final_response};
use tokio::sync::{Semaphore, watch};
use wire::client::{ClientRequest, decode_forwarded_response, encode_forwarded_request};
use wire::{Chunk, Context, HandlerResponse, forwarded_throttle_time};

use crate::liveness::pings::Pinger;
use crate::server::{APPLIED, ControllerNode, HandleLocally};
pub use addresses::Addresses;
pub use metadata_fetcher::MetadataFetcher;
pub use voter_transport::VoterTransport;

/// Delay before a request is retried, unless another controller becomes active sooner.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The maximum number of forwarded client requests in flight.
const MAX_FORWARDED: usize = 64;
/// The longest time that a response to a metadata change waits for this broker to show the change to clients. The value
/// is half of the clients' default request timeout.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(15);

/// Finds the active controller and sends requests to it.
pub struct Controllers {
    local: Arc<ControllerNode>,
    node_id: NodeId,
    status: watch::Receiver<Status>,
    images: watch::Receiver<AppliedImage>,
    /// The offset after the last metadata record that this node's broker has published, that is, made visible to
    /// clients.
    published: watch::Sender<Offset>,
    pool: Pool,
    /// Each forwarded request holds a permit. Requests beyond `MAX_FORWARDED` wait for one.
    in_flight: Semaphore,
    /// `controller.socket.timeout.ms`.
    request_timeout: Duration,
}

/// The reason why a request to the controller got no response.
#[derive(Debug, thiserror::Error)]
pub enum ControllerError {
    /// No controller is known to be active, or another one became active during the request.
    #[error("no active controller is known")]
    Unknown,
    /// This node has not applied the controller's metadata since it started.
    #[error("this node has not caught up with the active controller's metadata log")]
    Behind,
    /// The active controller cannot be reached, or did not respond in time.
    #[error("the active controller does not respond: {0}")]
    Unreachable(#[from] io::Error),
}

/// Sends requests of one type to the active controller. Tasks that need nothing else from [`Controllers`] use this
/// trait.
pub trait ControllerChannel<R: ClientRequest>: Send + Sync {
    /// Sends a request to the active controller, without retries: see [`Controllers::call`].
    ///
    /// # Errors
    /// Those of [`Controllers::call`].
    fn call(&self, request: R) -> impl Future<Output = Result<R::Response, ControllerError>> + Send;

    /// Waits before a retry: see [`Controllers::pause`].
    fn pause(&self) -> impl Future<Output = ()> + Send;
}

impl<R> ControllerChannel<R> for Controllers
where
    R: ClientRequest,
    ControllerNode: HandleLocally<R>,
{
    async fn call(&self, request: R) -> Result<R::Response, ControllerError> {
        Controllers::call(self, request).await
    }

    async fn pause(&self) {
        Controllers::pause(self).await;
    }
}

/// The route to the active controller.
#[derive(Debug)]
enum Route {
    Local,
    Remote(Address),
    Unknown,
}

/// A function that wraps a request in an Envelope. The function is called only if the active controller is another
/// node.
type MakeEnvelope<'a> = &'a (dyn Fn() -> Result<EnvelopeRequest, String> + Sync);

/// Result of forwarding a client's request.
enum ForwardResult {
    /// This node's own controller must handle the request, with this context. Either this node is the active
    /// controller, or forwarding failed and the local controller builds the error response.
    Local(Context),
    /// The response, without its length field.
    Response(Bytes),
}

impl Controllers {
    /// Creates the channel. `local` is this node's own controller, `status` tracks the active controller, and `images`
    /// tracks the metadata applied on this node.
    pub fn new(
        node_id: NodeId,
        local: Arc<ControllerNode>,
        (images, status): (watch::Receiver<AppliedImage>, watch::Receiver<Status>),
        request_timeout: Duration,
    ) -> Self {
        let pool = Pool::new(format!("broker-{node_id}-to-controller"), local.channel());
        let (published, in_flight) = (watch::Sender::new(Offset(0)), Semaphore::new(MAX_FORWARDED));
        Self { local, node_id, status, images, published, pool, in_flight, request_timeout }
    }

    /// Returns a channel that shares no connection with this one, for the control plane.
    pub fn with_own_connections(&self) -> Self {
        let watches = (self.images.clone(), self.status.clone());
        Self {
            published: self.published.clone(),
            ..Self::new(self.node_id, self.local.clone(), watches, self.request_timeout)
        }
    }

    /// Pings all controllers for this incarnation of the broker, until the future is dropped.
    #[compiled_once]
    pub async fn ping(&self, sender: Arc<dyn crate::PingSender>) {
        Pinger::new(self.local.clone()).run(sender).await;
    }

    /// Sends a request to the active controller, without retries.
    ///
    /// # Errors
    /// No active controller is known or reachable, or it resigned during the request. The request may still have been
    /// executed.
    pub async fn call<R: ClientRequest>(&self, request: R) -> Result<R::Response, ControllerError>
    where
        ControllerNode: HandleLocally<R>,
    {
        match self.route() {
            Route::Local => self.local.handle_own(request).await.ok_or(ControllerError::Unknown),
            Route::Remote(address) => tokio::select! {
                biased;
                response = self.pool.call(&address, &request, self.request_timeout) => {
                    Ok(response.inspect_err(|_| self.leave(&address))?)
                }
                () = self.resigned(&address) => Err(ControllerError::Unknown),
                () = self.answers_elsewhere(&address) => Err(ControllerError::Unknown),
            },
            Route::Unknown => Err(ControllerError::Unknown),
        }
    }

    /// As [`Controllers::call`], but the ACLs and quotas of `client` apply. Returns `None` if there is no response.
    pub async fn call_for<R: ClientRequest>(&self, client: &Context, request: R) -> Option<R::Response>
    where
        ControllerNode: HandleLocally<R>,
    {
        let context = client.with_api(api_of::<R>()?);
        let forwarded = match self.route() {
            Route::Local => return final_response(self.local.handle_locally(&context, request).await).await,
            Route::Remote(address) => self.send_envelope(&context, envelope(&context, &request), &address).await,
            Route::Unknown => return None,
        };
        let Ok(Some(ForwardResult::Response(response))) = forwarded else { return None };
        decode_forwarded_response::<R>(&context, response).ok()
    }

    /// Waits until the metadata applied on this node satisfies a condition.
    pub async fn until_applied(&self, mut condition: impl FnMut(&Image) -> bool) -> AppliedImage {
        let mut images = self.images.clone();
        match images.wait_for(|applied| condition(&applied.image)).await.map(|applied| applied.clone()) {
            Ok(applied) => applied,
            // The quorum has shut down, so the condition can no longer become true: wait forever.
            Err(_) => std::future::pending().await,
        }
    }

    /// Returns the metadata applied on this node, which includes every change made before the node started.
    ///
    /// # Errors
    /// The node has not caught up with the quorum yet.
    pub fn current_image(&self) -> Result<Arc<Image>, ControllerError> {
        let Status { caught_up, leader, .. } = *self.status.borrow();
        match (caught_up, leader) {
            (true, _) => Ok(self.images.borrow().image.clone()),
            (false, Some(_)) => Err(ControllerError::Behind),
            (false, None) => Err(ControllerError::Unknown),
        }
    }

    /// Returns the level of `kraft.version` in the metadata applied on this node.
    pub fn kraft_version(&self) -> i16 {
        self.images.borrow().kraft_version
    }

    /// Records that this broker has published the metadata below `end`.
    pub fn set_published(&self, end: Offset) {
        self.published.send_if_modified(|before| std::mem::replace(before, end) != end);
    }

    /// Waits up to 15 s for `condition` to hold. `condition` is called with the published end offset: first
    /// immediately, then each time this broker publishes metadata.
    pub async fn until_published(&self, mut condition: impl FnMut(Offset) -> bool) {
        let mut published = self.published.subscribe();
        let _ = host::task::timeout(PUBLISH_TIMEOUT, published.wait_for(|end| condition(*end))).await;
    }

    /// Waits until this broker has published all metadata that the local controller has applied, so that a client can
    /// read its own change.
    #[compiled_once]
    async fn until_caught_up(&self) {
        let applied_end = self.images.borrow().end;
        self.until_published(|end| end >= applied_end).await;
    }

    /// Backs off before a retry: waits 50 ms, or until the quorum's status changes.
    pub async fn pause(&self) {
        let mut status = self.status.clone();
        status.borrow_and_update();
        let _ = host::task::timeout(RETRY_DELAY, status.changed()).await;
    }

    /// Waits until a different node becomes the active controller.
    pub async fn new_leader(&self) {
        let mut status = self.status.clone();
        let before = status.borrow().leader;
        let is_new_leader = |status: &Status| status.leader.is_some() && status.leader != before;
        if status.wait_for(is_new_leader).await.is_err() {
            std::future::pending().await
        }
    }

    /// Passes a client's request to the active controller, and returns the controller's response.
    pub async fn forward<R: Request + Sync>(
        &self,
        context: &Context,
        request: R,
    ) -> HandlerResponse<R::Response, FileSlice>
    where
        ControllerNode: HandleLocally<R>,
    {
        let forwarded = self.forward_to_remote(context, &|| envelope(context, &request)).await;
        match forwarded {
            ForwardResult::Local(context) => {
                let response = self.local.handle_locally(&context, request).await;
                self.until_caught_up().await;
                response
            }
            ForwardResult::Response(response) => {
                let throttle_time = forwarded_throttle_time(context, &response);
                let mut frame = BytesMut::with_capacity(response.len() + 4);
                frame.put_i32(response.len() as i32);
                frame.put_slice(&response);
                HandlerResponse::throttled(HandlerResponse::Chunks(vec![Chunk::Bytes(frame.freeze())]), throttle_time)
            }
        }
    }

    /// As [`Controllers::forward`], with the response decoded; `None` if there is no response or it cannot be decoded.
    pub async fn forward_typed<R: ClientRequest>(&self, context: &Context, request: R) -> Option<R::Response>
    where
        ControllerNode: HandleLocally<R>,
    {
        let forwarded = self.forward_to_remote(context, &|| envelope(context, &request)).await;
        match forwarded {
            ForwardResult::Local(context) => match self.local.handle_locally(&context, request).await {
                HandlerResponse::Now(response) => {
                    self.until_caught_up().await;
                    Some(response)
                }
                _ => None,
            },
            ForwardResult::Response(response) => match decode_forwarded_response::<R>(context, response) {
                Ok(response) => Some(response),
                Err(error) => {
                    tracing::warn!(%error, "the controller's response to a forwarded request cannot be decoded");
                    None
                }
            },
        }
    }

    /// Forwards a request, with retries, if another node is the active controller. On a timeout or a permanent error,
    /// returns [`ForwardResult::Local`] so that this node's own controller builds the error response.
    fn forward_to_remote<'a>(
        &'a self,
        context: &'a Context,
        envelope: MakeEnvelope<'a>,
    ) -> BoxFuture<'a, ForwardResult> {
        Box::pin(self.forward_with_retries(context, envelope))
    }

    async fn forward_with_retries(&self, context: &Context, envelope: MakeEnvelope<'_>) -> ForwardResult {
        let deadline = host::clock::monotonic().plus(self.request_timeout);
        loop {
            match self.route() {
                Route::Local => return ForwardResult::Local(context.clone()),
                Route::Unknown => {}
                Route::Remote(address) => match self.send_envelope(context, envelope(), &address).await {
                    Ok(Some(result)) => return result,
                    Ok(None) => {}
                    Err(error) => {
                        tracing::debug!(controller = %address.node, %error, "forwarding failed; it is retried")
                    }
                },
            }
            if host::clock::monotonic() >= deadline {
                tracing::warn!("rejecting a request: no controller responded in time");
                return ForwardResult::Local(context.with_forwarding_error(ErrorCode::RequestTimedOut));
            }
            self.pause_until(deadline).await;
        }
    }

    /// Sends a request in an Envelope, and waits until this broker has published the resulting metadata change. Returns
    /// `None` if the node at `address` is not the active controller, and [`ForwardResult::Local`] after a permanent
    /// error.
    #[compiled_once]
    async fn send_envelope(
        &self,
        context: &Context,
        envelope: Result<EnvelopeRequest, String>,
        address: &Address,
    ) -> io::Result<Option<ForwardResult>> {
        let mut envelope = match envelope {
            Ok(envelope) => envelope,
            Err(error) => {
                tracing::warn!(%error, "a request cannot be encoded for forwarding");
                return Ok(Some(ForwardResult::Local(context.with_forwarding_error(ErrorCode::UnknownServerError))));
            }
        };
        let is_bound = security::denial_of_groups(&self.local.image().acls, &context.session().groups).is_some();
        if is_bound {
            envelope.request_principal = envelope.request_principal.as_deref().map(wire::insist_on_groups);
        }
        let call = async {
            let permit = self.in_flight.acquire().await.map_err(io::Error::other)?;
            let response = self.pool.call(address, &envelope, self.request_timeout).await;
            io::Result::Ok((permit, response.inspect_err(|_| self.leave(address))?))
        };
        // Stop waiting if the controller resigns, so that the request can be sent to its successor. But if the response
        // has arrived too, take the response: a request that has succeeded must not be sent again.
        let (_permit, response) = tokio::select! {
            biased;
            called = call => called?,
            () = self.resigned(address) => return Ok(None),
        };
        match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::None) => {}
            Some(ErrorCode::NotController) => return Ok(None),
            Some(ErrorCode::PrincipalDeserializationFailure) if is_bound => {
                return Ok(Some(ForwardResult::Local(
                    context.with_forwarding_error(ErrorCode::ClusterAuthorizationFailed),
                )));
            }
            code => {
                let error = code.map_or("an unknown error", ErrorCode::name);
                tracing::warn!(controller = %address.node, error, "the controller rejected a forwarded request");
                // Pass on only UNSUPPORTED_VERSION, which concerns the client's request. Other errors, such as a failed
                // authorization, concern this broker and would mislead the client.
                let code = code.filter(|it| *it == ErrorCode::UnsupportedVersion);
                let context = context.with_forwarding_error(code.unwrap_or(ErrorCode::UnknownServerError));
                return Ok(Some(ForwardResult::Local(context)));
            }
        }
        let applied = response.unknown_tagged_fields.get(&APPLIED).and_then(|bytes| bytes.first_chunk());
        if let Some(offset) = applied.map(|bytes| Offset(i64::from_be_bytes(*bytes))) {
            self.until_published(|end| end > offset).await;
        }
        Ok(response.response_data.map(ForwardResult::Response))
    }

    fn route(&self) -> Route {
        let (leader, active) = {
            let status = self.status.borrow();
            (status.leader, status.active)
        };
        match leader {
            _ if active => Route::Local,
            Some(node) if node != self.node_id || !self.local.is_voter() => match self.local.address_of(node) {
                Some((host, port)) => Route::Remote(Address { node, host, port }),
                None => Route::Unknown,
            },
            _ => Route::Unknown,
        }
    }

    /// Waits until the node at `address` is no longer the active controller.
    #[compiled_once]
    async fn resigned(&self, address: &Address) {
        let mut status = self.status.clone();
        if status.wait_for(|status| status.leader != Some(address.node)).await.is_err() {
            std::future::pending().await
        }
    }

    /// Records that a request to `address` has failed, so that the next request goes to the controller's next address.
    fn leave(&self, address: &Address) {
        self.local.addresses.on_failure(address.node, &(address.host.clone(), address.port));
    }

    /// Waits until the controller is known to answer at an address other than `address`, so that the caller can give up
    /// on its request. Otherwise, if `address` drops all packets, a heartbeat could wait there until the broker's
    /// session has expired.
    #[compiled_once]
    async fn answers_elsewhere(&self, address: &Address) {
        if self.local.is_voter() {
            // On a node with the controller role, the quorum chooses the addresses of the other controllers.
            return std::future::pending().await;
        }
        self.local.addresses.until_answers_elsewhere(address.node, &(address.host.clone(), address.port)).await;
    }

    async fn pause_until(&self, deadline: Instant) {
        tokio::select! {
            biased;
            () = self.pause() => {}
            () = host::task::sleep_until(deadline) => {}
        }
    }
}

/// Wraps a client's request in an Envelope, with the client's principal and address.
pub fn envelope<R: Request>(context: &Context, request: &R) -> Result<EnvelopeRequest, String> {
    envelope_around(context, encode_forwarded_request(context, request)?)
}

fn envelope_around(context: &Context, request: Bytes) -> Result<EnvelopeRequest, String> {
    let session = context.session();
    let peer = match session.peer {
        IpAddr::V4(ip) => Bytes::copy_from_slice(&ip.octets()),
        IpAddr::V6(ip) => Bytes::copy_from_slice(&ip.octets()),
    };
    Ok(EnvelopeRequest::default()
        .with_request_data(request)
        .with_request_principal(Some(wire::encode_principal(session)?))
        .with_client_host_address(peer))
}
