//! Encryption and authentication of connections to other nodes (`ChannelBuilder`).

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{BufMut, BytesMut};
use host::clock::Instant;
use host::net::Stream;
use telemetry::ChannelMetrics;
use tls::ClientTls;

use crate::{BrokerEpochs, Login, RequestSender, ResponseReceiver};

/// Sets up connections to other nodes according to their listener's security protocol. The default is PLAINTEXT.
#[derive(Clone, Debug, Default)]
pub struct ChannelBuilder {
    /// Encrypts the connections, for SSL and SASL_SSL.
    pub tls: Option<ClientTls>,
    /// Authenticates this node, for SASL_PLAINTEXT and SASL_SSL.
    pub login: Option<Login>,
    /// Counts the traffic on the connections.
    pub metrics: Option<Arc<ChannelMetrics>>,
    /// Diverts the connections to one advertised address.
    pub shortcut: Option<Shortcut>,
    /// The cluster that the peers must belong to, for [`crate::Connection::expect_node`].
    pub cluster_id: Option<String>,
    /// The epochs of the peers, if they are the brokers of this node's cluster. Empty for any other peers.
    pub broker_epochs: BrokerEpochs,
}

/// The address at which a node reaches its own listener. TLS still verifies the advertised host name.
#[derive(Clone, Debug)]
pub struct Shortcut {
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
    /// The address to connect to instead.
    pub bound: SocketAddr,
}

/// The receiving direction of a connection.
#[derive(Debug)]
pub(crate) enum ReadHalf {
    Plaintext(host::net::ReadHalf),
    Tls(tls::ReadHalf),
}

/// The sending direction of a connection.
#[derive(Debug)]
pub(crate) enum WriteHalf {
    Plaintext(host::net::WriteHalf),
    Tls(tls::WriteHalf),
}

impl ChannelBuilder {
    /// Performs the TLS handshake and SASL authentication on a new connection, if configured. Returns the two halves of
    /// the connection, and the time at which to re-authenticate, if any (KIP-368).
    pub(crate) async fn build(
        &self,
        stream: Stream,
        host: &str,
    ) -> io::Result<(RequestSender, ResponseReceiver, Option<Instant>)> {
        let peer = stream.peer_addr();
        let (read, write) = match &self.tls {
            None => {
                let (read, write) = stream.split();
                (ReadHalf::Plaintext(read), WriteHalf::Plaintext(write))
            }
            Some(tls) => {
                let stream = tls.connect(stream, host).await?;
                (ReadHalf::Tls(stream.read), WriteHalf::Tls(stream.write))
            }
        };
        let requests = RequestSender { write, metrics: self.metrics.clone() };
        let mut responses = ResponseReceiver {
            read,
            peer,
            response: BytesMut::new(),
            last_length: 0,
            buffers: None,
            metrics: self.metrics.clone(),
        };
        let reauthenticate_at = match &self.login {
            Some(login) => login.authenticate(host, &requests, &mut responses).await?,
            None => None,
        };
        Ok((requests, responses, reauthenticate_at))
    }
}

impl ReadHalf {
    /// Waits for bytes and reads as many as fit into the buffer's free space. Returns the number of bytes read, or 0 at
    /// the end of the stream. Cancel-safe.
    pub(crate) async fn read(&mut self, buffer: &mut (impl BufMut + Send)) -> io::Result<usize> {
        match self {
            Self::Plaintext(half) => half.read(buffer).await,
            Self::Tls(half) => half.read(buffer).await,
        }
    }

    /// Returns true if the connection is open and has no unread data. If the result is false, close the connection: the
    /// check may have consumed a byte.
    pub(crate) fn is_quiet(&self) -> bool {
        match self {
            Self::Plaintext(half) => {
                let mut byte = [0];
                let read = half.try_read(&mut &mut byte[..]);
                read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
            }
            Self::Tls(half) => half.is_quiet(),
        }
    }
}

impl WriteHalf {
    /// Writes some of the bytes and returns how many.
    pub(crate) async fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plaintext(half) => half.write_vectored(&[IoSlice::new(bytes)], false).await,
            Self::Tls(half) => half.write_vectored(&[IoSlice::new(bytes)]).await,
        }
    }
}
