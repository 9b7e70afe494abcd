//! A connection with one call in flight.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::clock::{Instant, monotonic};
use host::task::{BoxFuture, compiled_once};
use kafka_protocol::messages::FetchResponse;
use model::{ErrorCode, NodeId};
use wire::client::{self, AnyRequest, AnyResponse, ClientRequest, Identity, PeerVersions};

use crate::frames::{RequestSender, ResponseReceiver, open};
use crate::{ChannelBuilder, Login, ResponseBuffers};

/// If a peer has not confirmed its node id, a fetch error may mean that we have reached the wrong node. We then
/// reconnect if the connection is at least this old.
const UNCONFIRMED_MS: u64 = 10_000;
/// A call with several requests stops sending after this many bytes, and reads their responses. The sockets' buffers
/// must hold that much, because a peer may stop reading requests while its responses are unread.
const PIPELINE_BYTES: usize = 16 << 10;

/// A connection to another node. The connection must be replaced after an I/O error or an invalid response. If a call
/// is cancelled or reaches its deadline while waiting for the response, the connection stays usable: the next call
/// discards the late response.
#[derive(Debug)]
pub struct Connection {
    requests: RequestSender,
    responses: ResponseReceiver,
    /// The host of the other node.
    host: String,
    /// The credentials, and the time when the next re-authentication is due; `None` if the session never expires.
    reauthentication: Option<(Login, Instant)>,
    /// The `client.id` in the request headers.
    client_id: String,
    /// The correlation id of the last request.
    correlation_id: i32,
    /// The number of responses still expected, including responses to cancelled calls.
    expected: usize,
    /// True after an error or a partially written frame.
    is_broken: bool,
    /// The result of [`Connection::negotiate`]; `None` before the first call.
    peer_versions: Option<PeerVersions>,
    /// An API, and the version that is sent in place of the negotiated one.
    pinned: Option<(i16, i16)>,
    /// See [`ChannelBuilder::cluster_id`].
    cluster_id: Option<String>,
    /// When the connection was opened; `None` once the peer has confirmed that it is the expected node.
    unconfirmed_since: Option<Instant>,
}

/// The time limit of a call.
#[derive(Clone, Copy)]
enum Limit {
    /// The whole response must arrive by this time.
    Deadline(Instant),
    /// The time for sending the request, and the longest permitted pause between the bytes of the response.
    Idle(Duration),
}

impl Connection {
    /// Connects to a node, with the encryption and authentication of `channel`. If `receive_buffer_bytes` is -1, the
    /// operating system's default is used.
    ///
    /// # Errors
    /// The connection is refused, the TLS handshake or SASL authentication fails, or the deadline passes.
    #[compiled_once]
    pub async fn connect(
        host: &str,
        port: u16,
        channel: &ChannelBuilder,
        receive_buffer_bytes: i32,
        client_id: String,
        deadline: Instant,
    ) -> io::Result<Self> {
        let (requests, responses, reauthentication) = open(host, port, channel, receive_buffer_bytes, deadline).await?;
        Ok(Self {
            requests,
            responses,
            host: host.to_owned(),
            reauthentication: channel.login.clone().zip(reauthentication),
            client_id,
            correlation_id: 0,
            expected: 0,
            is_broken: false,
            peer_versions: None,
            pinned: None,
            cluster_id: channel.cluster_id.clone(),
            unconfirmed_since: Some(monotonic()),
        })
    }

    /// Asks the peer which API versions it supports (ApiVersions). The first [`Connection::call`] does this
    /// automatically. Use this method to learn earlier whether the peer is a Kafka node at all.
    ///
    /// # Errors
    /// The connection broke, the response is invalid, or it does not arrive before the deadline.
    #[compiled_once]
    pub async fn negotiate(&mut self, deadline: Instant) -> io::Result<()> {
        self.peer_versions(Limit::Deadline(deadline)).await.map(drop)
    }

    /// Negotiates the API versions, and checks that the peer is `node` of the expected cluster. With stale DNS, the
    /// peer could be another node that has taken over the address. The check is skipped if the [`ChannelBuilder`] had
    /// no cluster id, or if the peer does not support the check.
    ///
    /// # Errors
    /// The peer is another node, or as for [`Connection::negotiate`].
    #[compiled_once]
    pub async fn expect_node(&mut self, node: NodeId, deadline: Instant) -> io::Result<()> {
        if !Identity::can_be_asked(self.peer_versions(Limit::Deadline(deadline)).await?) {
            return Ok(());
        }
        let Some(cluster_id) = self.cluster_id.clone() else { return Ok(()) };
        match Identity::of(&self.call(&Identity::request(&cluster_id, node), deadline).await?) {
            Identity::Confirmed => self.unconfirmed_since = None,
            Identity::Unknown => {}
            Identity::Wrong => {
                self.is_broken = true;
                return Err(io::Error::other(format!(
                    "{} leads to {}, which is not node {node} of the cluster {cluster_id}: DNS may be stale",
                    self.host, self.responses.peer
                )));
            }
        }
        Ok(())
    }

    /// Returns true if this response suggests that we have reached the wrong broker. The caller should then reconnect,
    /// which resolves the host name again. Two conditions must hold. First, an error shows that the peer does not know
    /// itself as the leader of a requested partition. Second, either the peer has not confirmed its node id within
    /// `UNCONFIRMED_MS`, or its host name has a new address.
    pub fn may_be_wrong_node_after(&self, response: &FetchResponse) -> bool {
        use ErrorCode::{NotLeaderOrFollower, UnknownLeaderEpoch, UnknownTopicId, UnknownTopicOrPartition};
        let not_led = [NotLeaderOrFollower, UnknownTopicId, UnknownTopicOrPartition].map(ErrorCode::code);
        let (mut denies_leading, mut lacks_metadata) = (false, false);
        for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
            denies_leading |= not_led.contains(&partition.error_code);
            lacks_metadata |= partition.error_code == UnknownLeaderEpoch.code();
        }
        let is_unconfirmed = self.unconfirmed_since.is_some_and(|since| since.elapsed_ms() >= UNCONFIRMED_MS);
        if denies_leading && is_unconfirmed {
            return true;
        }
        // Even a peer that has confirmed its node id can be the wrong one. After a broker has moved, stale DNS may have
        // led us to its old process. If that process is cut off from the controllers, it does not learn that it was
        // replaced, and keeps confirming the id.
        (denies_leading || lacks_metadata) && self.name_leads_elsewhere()
    }

    fn name_leads_elsewhere(&self) -> bool {
        host::net::names::has_moved(&self.host, self.responses.peer.ip())
    }

    /// Returns true if the peer has not confirmed which node it is, and its host name now resolves to another address.
    pub(crate) fn has_moved(&self) -> bool {
        self.unconfirmed_since.is_some() && self.name_leads_elsewhere()
    }

    /// Sends a request and returns its response.
    ///
    /// # Errors
    /// The connection broke, the response is invalid, or it does not arrive before the deadline. Also fails if the peer
    /// supports no version of the request.
    pub async fn call<R: ClientRequest>(&mut self, request: &R, deadline: Instant) -> io::Result<R::Response> {
        self.call_within(request, Limit::Deadline(deadline)).await.map(AnyResponse::into_typed::<R>)
    }

    /// As [`Connection::call`], for code that is compiled once for all APIs.
    pub(crate) async fn call_any(&mut self, request: &dyn AnyRequest, deadline: Instant) -> io::Result<AnyResponse> {
        self.call_within(request, Limit::Deadline(deadline)).await
    }

    /// Sends requests without waiting for each response before the next request, and returns the responses in order.
    /// Each response has `timeout`, counted from the one before it.
    #[compiled_once]
    pub(crate) async fn call_all(
        &mut self,
        requests: &[&dyn AnyRequest],
        timeout: Duration,
    ) -> io::Result<Vec<AnyResponse>> {
        let mut responses = Vec::with_capacity(requests.len());
        while responses.len() < requests.len() {
            let mut deadline = monotonic().plus(timeout);
            let mut frames = Vec::new();
            let mut sent = Vec::new();
            while frames.len() < PIPELINE_BYTES
                && let Some(request) = requests.get(responses.len() + sent.len())
            {
                let (frame, version, id) = self.frame(*request, Limit::Deadline(deadline)).await?;
                frames.extend_from_slice(&frame);
                sent.push((*request, version, id));
            }
            let mut unread = sent.len();
            let sending = host::task::timeout_at(deadline, self.send(&frames, unread));
            sending.await.map_err(|_| io::ErrorKind::TimedOut)??;
            for (request, version, id) in sent {
                unread -= 1;
                let receiving = host::task::timeout_at(deadline, self.receive(unread, None));
                let response = receiving.await.map_err(|_| io::ErrorKind::TimedOut)??;
                let response = request.read_response(response, version, id);
                responses.push(response.map_err(|error| self.invalid_response(error))?);
                deadline = monotonic().plus(timeout);
            }
        }
        Ok(responses)
    }

    /// Sends a request and returns its response, like [`Connection::call`], but fails when no byte arrives for
    /// `idle_timeout`. A large response on a slow link may take arbitrarily long, provided that bytes keep arriving.
    ///
    /// # Errors
    /// The connection broke, the response is invalid, or no byte arrived for `idle_timeout`.
    pub async fn call_with_idle_timeout<R: ClientRequest>(
        &mut self,
        request: &R,
        idle_timeout: Duration,
    ) -> io::Result<R::Response> {
        self.call_within(request, Limit::Idle(idle_timeout)).await.map(AnyResponse::into_typed::<R>)
    }

    /// Returns true if the peer is known to serve this version of an API.
    pub fn serves(&self, key: i16, version: i16) -> bool {
        self.peer_versions.as_ref().is_some_and(|versions| versions.serves(key, version))
    }

    /// Sends this version of an API from now on, if the peer serves it.
    pub fn pin_version(&mut self, key: i16, version: i16) {
        self.pinned = self.serves(key, version).then_some((key, version));
    }

    /// Reads large responses into these buffers from now on.
    pub fn reuse_buffers(&mut self, buffers: Arc<ResponseBuffers>) {
        self.responses.buffers = Some(buffers);
    }

    /// Returns true if the connection cannot be used any more.
    pub fn is_broken(&self) -> bool {
        self.is_broken
    }

    /// Returns true if the beginning of a response has arrived, and its call was cancelled before the end.
    pub fn has_partial_response(&self) -> bool {
        !self.responses.response.is_empty()
    }

    /// Returns true if the next request can be sent at once: no response is pending, and the peer has not closed the
    /// connection as far as this node knows.
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_broken && self.expected == 0 && self.responses.is_quiet()
    }

    #[compiled_once]
    async fn call_within(&mut self, request: &dyn AnyRequest, limit: Limit) -> io::Result<AnyResponse> {
        let (frame, version, id) = self.frame(request, limit).await?;
        let response = self.exchange_within(&frame, limit).await?;
        request.read_response(response, version, id).map_err(|error| self.invalid_response(error))
    }

    /// Encodes the next request. Returns its frame, its version and its correlation id.
    async fn frame(&mut self, request: &dyn AnyRequest, limit: Limit) -> io::Result<(Bytes, i16, i32)> {
        let version = self.peer_versions(limit).await?.choose(request);
        let version = version.map_err(|error| io::Error::new(io::ErrorKind::Unsupported, error))?;
        let version = self.pinned.filter(|(key, _)| *key == request.api_key()).map_or(version, |(_, pinned)| pinned);
        let id = self.next_correlation_id();
        let frame = request.frame(version, id, &self.client_id).map_err(|error| {
            if version < *request.versions().end() { too_old(version, &error) } else { invalid_request(error) }
        })?;
        Ok((frame, version, id))
    }

    /// Returns the API versions that the peer supports. The first call asks the peer for them.
    async fn peer_versions(&mut self, limit: Limit) -> io::Result<&PeerVersions> {
        let versions = match self.peer_versions.take() {
            Some(versions) => versions,
            None => {
                let id = self.next_correlation_id();
                let frame = PeerVersions::request(id, &self.client_id).map_err(invalid_request)?;
                let response = self.exchange_within(&frame, limit).await?;
                PeerVersions::decode(response, id).map_err(|error| self.invalid_response(error))?
            }
        };
        Ok(self.peer_versions.insert(versions))
    }

    /// Sends a frame and returns the response, with the length prefix removed.
    fn exchange_within<'a>(&'a mut self, frame: &'a [u8], limit: Limit) -> BoxFuture<'a, io::Result<Bytes>> {
        match limit {
            Limit::Idle(timeout) => Box::pin(async move {
                host::task::timeout(timeout, self.send(frame, 1)).await.map_err(|_| io::ErrorKind::TimedOut)??;
                self.receive(0, Some(timeout)).await
            }),
            Limit::Deadline(deadline) => Box::pin(async move {
                let exchange = async {
                    self.send(frame, 1).await?;
                    self.receive(0, None).await
                };
                host::task::timeout_at(deadline, exchange).await.map_err(|_| io::ErrorKind::TimedOut)?
            }),
        }
    }

    /// Sends the frames of `count` requests.
    async fn send(&mut self, frames: &[u8], count: usize) -> io::Result<()> {
        if self.is_broken {
            return Err(io::Error::new(io::ErrorKind::BrokenPipe, "an earlier request has failed"));
        }
        // Mark the connection as broken until all frames are written, in case the caller cancels partway.
        self.is_broken = true;
        if let Some((login, at)) = self.reauthentication.as_mut().filter(|(_, at)| monotonic() >= *at)
            && self.expected == 0
        {
            let next = login.authenticate(&self.host, &self.requests, &mut self.responses).await?;
            // Schedule the next re-authentication, unless the new session never expires.
            match next {
                Some(next) => *at = next,
                None => self.reauthentication = None,
            }
        }
        self.requests.send(frames).await?;
        self.is_broken = false;
        self.expected += count;
        Ok(())
    }

    /// Returns the response after which `later` more are expected. Discards the responses before it.
    async fn receive(&mut self, later: usize, idle_timeout: Option<Duration>) -> io::Result<Bytes> {
        loop {
            let response = self.responses.read(idle_timeout).await.inspect_err(|_| self.is_broken = true)?;
            self.expected -= 1;
            if self.expected == later {
                return Ok(response);
            }
        }
    }

    fn next_correlation_id(&mut self) -> i32 {
        self.correlation_id = self.correlation_id.wrapping_add(1) & i32::MAX;
        self.correlation_id
    }

    fn invalid_response(&mut self, error: client::InvalidResponse) -> io::Error {
        self.is_broken = true;
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

fn invalid_request(error: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, error)
}

fn too_old(version: i16, error: &str) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, format!("the peer supports only version {version}: {error}"))
}
