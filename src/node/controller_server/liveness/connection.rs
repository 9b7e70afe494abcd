//! A connection that the controller opens to a broker to learn whether the broker is alive. The controller may connect
//! to any of the broker's endpoints.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::RequestSender;
use host::net::{ReadHalf, SocketOptions, Stream, names};
use host::task::timeout;
use metadata::records::BrokerEndpoint;
use model::{ClusterId, NodeId, SecurityProtocol};
use wire::client::Identity;

use super::LIVENESS_CLIENT_ID;

/// Timeout for resolving a host name, and for connecting to one address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of bytes to read from one connection. An ApiVersions response is smaller than a kilobyte.
const MAX_BYTES: usize = 16 << 10;
/// Security protocols whose listeners respond to ApiVersions without a TLS handshake: PLAINTEXT and SASL_PLAINTEXT.
const UNENCRYPTED: [i16; 2] = [SecurityProtocol::Plaintext.id(), SecurityProtocol::SaslPlaintext.id()];

/// Result of an attempt to connect.
pub enum ConnectResult {
    /// An endpoint accepted the connection.
    Connection(Connection),
    /// Every address refused the connection.
    Refused,
    /// Any other result: no evidence that the broker is dead or alive.
    Inconclusive,
}

/// The way a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionEnd {
    /// The broker's side closed it: end of stream, or reset.
    ClosedByBroker,
    /// The network failed, or the peer does not behave like a broker.
    Lost,
    /// The connection may not lead to the broker: the peer says that it is another node, or the broker's host name now
    /// resolves to other addresses. So if this connection closed, that would not show that the broker has died.
    WrongPeer,
}

/// An established connection.
pub struct Connection {
    read: ReadHalf,
    requests: RequestSender,
    is_unencrypted: bool,
    host: String,
    address: SocketAddr,
}

/// Tries all addresses in turn until one accepts the connection.
pub async fn connect(end_points: &[BrokerEndpoint]) -> ConnectResult {
    let (mut any_refused, mut all_refused) = (false, true);
    for end_point in end_points {
        let Some(addresses) = addresses(end_point).await else {
            all_refused = false;
            continue;
        };
        for address in addresses {
            match timeout(CONNECT_TIMEOUT, Stream::connect(address, options())).await {
                Ok(Ok(stream)) if is_self_connection(&stream) => any_refused = true,
                Ok(Ok(stream)) => {
                    let is_unencrypted = UNENCRYPTED.contains(&end_point.security_protocol);
                    let (read, write) = stream.split();
                    let requests = RequestSender::new(write);
                    let host = end_point.host.clone();
                    return ConnectResult::Connection(Connection { read, requests, is_unencrypted, host, address });
                }
                Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => any_refused = true,
                Ok(Err(_)) | Err(_) => all_refused = false,
            }
        }
    }
    if any_refused && all_refused { ConnectResult::Refused } else { ConnectResult::Inconclusive }
}

/// Resolves an endpoint. Returns `None` if the host cannot be resolved or is a wildcard address. Connecting to a
/// wildcard address would reach this machine instead of the broker's.
async fn addresses(end_point: &BrokerEndpoint) -> Option<Vec<SocketAddr>> {
    if end_point.host.is_empty() || end_point.port == 0 {
        return None;
    }
    let resolved = timeout(CONNECT_TIMEOUT, names::look_up(&end_point.host, end_point.port)).await.ok()?.ok()?;
    let is_wildcard = |address: &SocketAddr| address.ip().to_canonical().is_unspecified();
    (!resolved.iter().any(is_wildcard)).then_some(resolved)
}

/// Returns true if the socket is connected to itself, which can happen when connecting to a local port that has no
/// listener (TCP simultaneous open).
fn is_self_connection(stream: &Stream) -> bool {
    stream.local_addr().is_ok_and(|own| own == stream.peer_addr())
}

fn options() -> SocketOptions {
    SocketOptions { send_buffer_bytes: -1, receive_buffer_bytes: -1, ..SocketOptions::default() }
}

impl Connection {
    /// Returns true if [`Self::until_end`] sends ApiVersions on this connection, that is, if the listener has no TLS.
    pub fn sends_request(&self) -> bool {
        self.is_unencrypted
    }

    /// Sends one ApiVersions request, like any new client, then reads until the connection ends. Sets `responded` when
    /// any bytes arrive. Sends nothing to TLS listeners.
    pub async fn until_end(self, cluster: &ClusterId, broker: NodeId, responded: &AtomicBool) -> ConnectionEnd {
        let ended = tokio::select! {
            biased;
            ended = self.read_until_end(cluster, broker, responded) => ended,
            // Also stop if the broker's host name moves to another address. That is the only way to notice a wrong peer
            // on a listener that needs a TLS handshake or a login, because such a peer does not tell us its node id.
            () = names::until_moved(&self.host, std::slice::from_ref(&self.address)) => Ok(ConnectionEnd::WrongPeer),
        };
        match ended {
            Ok(end) => end,
            Err(error) => match error.kind() {
                ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => ConnectionEnd::ClosedByBroker,
                _ => ConnectionEnd::Lost,
            },
        }
    }

    async fn read_until_end(
        &self,
        cluster: &ClusterId,
        broker: NodeId,
        responded: &AtomicBool,
    ) -> io::Result<ConnectionEnd> {
        if self.is_unencrypted {
            let request = Identity::first_frame(&cluster.0, broker, LIVENESS_CLIENT_ID).map_err(io::Error::other)?;
            self.requests.send(&request).await?;
        }
        let mut received = Vec::new();
        // `readable` may wake spuriously, so ignore `WouldBlock`. The loop does not spin: after that error, `readable`
        // waits again.
        loop {
            self.read.readable().await?;
            let mut buffer = [0; 1024];
            match self.read.try_read(&mut &mut buffer[..]) {
                Ok(0) => return Ok(ConnectionEnd::ClosedByBroker),
                Ok(read) => {
                    received.extend_from_slice(&buffer[..read]);
                    responded.store(true, Ordering::Relaxed);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
            if Identity::is_denied_in(&received) {
                return Ok(ConnectionEnd::WrongPeer);
            }
            if received.len() > MAX_BYTES {
                return Ok(ConnectionEnd::Lost);
            }
        }
    }
}
