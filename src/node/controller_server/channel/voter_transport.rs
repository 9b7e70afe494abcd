//! Carries Raft messages between the voters of the quorum.
//!
//! A voter has two connections to the controller listener of each other voter: one for heartbeats and votes, and one
//! for entries and snapshots. A third connection carries *introductions*, the messages in which controllers tell each
//! other their ids and addresses.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{ChannelBuilder, RequestSender, ResponseReceiver};
use host::clock::Instant;
use model::NodeId;
use parking_lot::Mutex;
use quorum::{Address, Channel, ResponseFuture, Transport};
use sorting::Collect as _;
use tokio::sync::{mpsc, oneshot};
use wire::client::PeerVersions;

use super::Addresses;

/// The maximum number of messages that wait to be sent on one connection.
const MAX_QUEUED: usize = 64;
/// The correlation id of the ApiVersions request that opens each connection.
const NEGOTIATION_ID: i32 = 0;

/// Connections to the voters of `controller.quorum.voters`.
pub struct VoterTransport {
    voters: BTreeMap<NodeId, Route>,
    channel: ChannelBuilder,
    timeout: Duration,
}

/// The connections to one address.
struct Route {
    listener: Arc<Listener>,
    control: Arc<VoterChannel>,
    replication: Arc<VoterChannel>,
    introductions: Arc<VoterChannel>,
}

/// One of the channels to another voter.
struct VoterChannel {
    listener: Arc<Listener>,
    /// The send queue of the connection that new messages use.
    current: Mutex<Option<mpsc::Sender<PendingMessage>>>,
}

/// Another voter's address, connection settings and connect timeout.
struct Listener {
    host: String,
    port: u16,
    channel: ChannelBuilder,
    timeout: Duration,
}

/// A message to be sent, and the channel for its response.
struct PendingMessage {
    message: Bytes,
    response: oneshot::Sender<io::Result<Bytes>>,
}

impl VoterTransport {
    /// Creates the transport. Connections are opened on first use; `timeout` is the connect timeout.
    pub fn new(node_id: NodeId, addresses: &Addresses, timeout: Duration) -> Self {
        let channel = addresses.raft_channel();
        let others = addresses.voters().filter(|(id, _)| *id != node_id);
        let voters = others.map(|(id, address)| (id, Route::new(address, channel.clone(), timeout))).collect_map();
        Self { voters, channel, timeout }
    }
}

impl Transport for VoterTransport {
    fn call(&self, target: NodeId, channel: Channel, message: Bytes) -> ResponseFuture {
        let Some(route) = self.voters.get(&target) else {
            let error = io::Error::new(io::ErrorKind::NotFound, format!("the address of node {target} is not known"));
            return Box::pin(async move { Err(error) });
        };
        route.call(target, channel, message)
    }

    fn reconnect(&self, target: NodeId, channel: Channel) {
        if let Some(route) = self.voters.get(&target) {
            route.reconnect(target, channel);
        }
    }

    fn address(&self, target: NodeId) -> Option<Address> {
        self.voters.get(&target).map(|route| (route.listener.host.clone(), route.listener.port))
    }

    fn to(&self, address: &Address) -> Arc<dyn Transport> {
        Arc::new(Route::new(address.clone(), self.channel.clone(), self.timeout))
    }
}

impl Route {
    fn new((host, port): Address, channel: ChannelBuilder, timeout: Duration) -> Self {
        let listener = Arc::new(Listener { host, port, channel, timeout });
        let channel = || Arc::new(VoterChannel { listener: listener.clone(), current: Mutex::default() });
        Self { control: channel(), replication: channel(), introductions: channel(), listener }
    }

    fn channel(&self, channel: Channel) -> &Arc<VoterChannel> {
        match channel {
            Channel::Control => &self.control,
            Channel::Replication => &self.replication,
            Channel::Introductions => &self.introductions,
        }
    }
}

impl Transport for Route {
    fn call(&self, _: NodeId, channel: Channel, message: Bytes) -> ResponseFuture {
        let voter_channel = Arc::clone(self.channel(channel));
        let queued = voter_channel.enqueue(message);
        Box::pin(async move {
            let (connection, receiver) = queued?;
            // If the caller times out, this future is dropped and the guard retires the connection: later messages use
            // a new connection. Messages in flight stay on the old connection.
            let mut guard = RetireOnTimeout { voter_channel, connection: Some(connection) };
            let response = receiver.await;
            guard.connection = None;
            response.map_err(|_| io::Error::from(io::ErrorKind::ConnectionReset))?
        })
    }

    fn reconnect(&self, _: NodeId, channel: Channel) {
        *self.channel(channel).current.lock() = None;
    }
}

type SentMessage = (mpsc::Sender<PendingMessage>, oneshot::Receiver<io::Result<Bytes>>);

impl VoterChannel {
    /// Queues a message on the current connection, or on a new one.
    fn enqueue(&self, message: Bytes) -> io::Result<SentMessage> {
        let (response, receiver) = oneshot::channel();
        let mut current = self.current.lock();
        let connection = match current.take().filter(|connection| !connection.is_closed()) {
            Some(connection) => connection,
            None => {
                let (connection, messages) = mpsc::channel(MAX_QUEUED);
                host::task::spawn(run_connection(self.listener.clone(), messages));
                connection
            }
        };
        *current = Some(connection.clone());
        match connection.try_send(PendingMessage { message, response }) {
            Ok(()) => Ok((connection, receiver)),
            Err(_) => Err(io::Error::new(io::ErrorKind::WouldBlock, "the queue to the voter is full or closed")),
        }
    }

    /// Stops using this connection for new messages.
    fn retire(&self, connection: &mpsc::Sender<PendingMessage>) {
        self.current.lock().take_if(|current| current.same_channel(connection));
    }
}

/// A guard that retires the connection when it is dropped, as happens if the caller times out. Setting `connection` to
/// `None` disarms the guard.
struct RetireOnTimeout {
    voter_channel: Arc<VoterChannel>,
    connection: Option<mpsc::Sender<PendingMessage>>,
}

impl Drop for RetireOnTimeout {
    fn drop(&mut self) {
        if let Some(connection) = &self.connection {
            self.voter_channel.retire(connection);
        }
    }
}

/// Runs one connection. `messages` is its send queue, which closes after [`VoterChannel::retire`].
async fn run_connection(listener: Arc<Listener>, mut messages: mpsc::Receiver<PendingMessage>) {
    let in_flight = Mutex::new(VecDeque::new());
    let deadline = host::clock::monotonic().plus(listener.timeout);
    let ended = match client::open(&listener.host, listener.port, &listener.channel, -1, deadline).await {
        Ok((requests, responses, session_end)) => tokio::select! {
            biased;
            ended = receive_responses(responses, &in_flight) => ended,
            ended = send_messages(&requests, (&mut messages, session_end), &in_flight, listener.timeout) => ended,
        },
        Err(error) => Err(error),
    };
    messages.close();
    let Err(error) = ended else { return };
    let mut failed: Vec<_> = in_flight.into_inner().into_iter().map(|(_, response)| response).collect();
    while let Ok(pending) = messages.try_recv() {
        failed.push(pending.response);
    }
    for response in failed {
        // Ignore a failed send: the caller may have timed out and dropped the receiver.
        let _ = response.send(Err(io::Error::new(error.kind(), error.to_string())));
    }
}

/// Correlation ids of the messages in flight, and the senders that deliver their responses to the callers.
type InFlight = Mutex<VecDeque<(i32, oneshot::Sender<io::Result<Bytes>>)>>;

/// Sends queued messages. When the SASL session expires, closes the queue, so that later messages use a new connection.
/// Once the queue is closed and drained, sleeps for `timeout` if responses are outstanding, so that they can arrive.
async fn send_messages(
    requests: &RequestSender,
    (messages, mut session_end): (&mut mpsc::Receiver<PendingMessage>, Option<Instant>),
    in_flight: &InFlight,
    timeout: Duration,
) -> io::Result<()> {
    // The first message does not wait for the response to ApiVersions, so negotiating does not delay an election.
    requests.send(&PeerVersions::request(NEGOTIATION_ID, "raft-voter").map_err(io::Error::other)?).await?;
    let mut correlation_id = NEGOTIATION_ID;
    loop {
        let next = match session_end {
            Some(end) => host::task::timeout_at(end, messages.recv()).await,
            None => Ok(messages.recv().await),
        };
        let Ok(next) = next else {
            messages.close();
            session_end = None;
            continue;
        };
        let Some(PendingMessage { message, response }) = next else { break };
        correlation_id = correlation_id.wrapping_add(1) & i32::MAX;
        in_flight.lock().push_back((correlation_id, response));
        requests.send(&wire::voter_rpc::encode_request(correlation_id, &message)).await?;
    }
    if !in_flight.lock().is_empty() {
        host::task::sleep(timeout).await;
    }
    Ok(())
}

/// Checks the response to ApiVersions, then hands each response to its caller.
async fn receive_responses(mut responses: ResponseReceiver, in_flight: &InFlight) -> io::Result<()> {
    let versions = PeerVersions::decode(responses.next().await?, NEGOTIATION_ID);
    versions.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    loop {
        let frame = responses.next().await?;
        let sent = in_flight.lock().pop_front();
        let Some((correlation_id, response)) = sent else { return Err(io::ErrorKind::InvalidData.into()) };
        let result = wire::voter_rpc::decode_response(frame, correlation_id);
        let _ = response.send(Ok(result.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?));
    }
}
