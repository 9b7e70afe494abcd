//! The two halves of a connection, which send and receive length-prefixed frames.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use host::clock::{Instant, monotonic};
use host::net::{SocketOptions, Stream, names};
use host::task::compiled_once;
use telemetry::ChannelMetrics;

use crate::channel::{ReadHalf, WriteHalf};
use crate::{ChannelBuilder, ResponseBuffers};

/// Limits the memory that is reserved for a response before its bytes arrive, so that a wrong length prefix cannot
/// cause a huge allocation. The length of the previous response is added to this limit. The limit does not apply to a
/// reused buffer from [`ResponseBuffers`], which has its full size at once.
const INITIAL_BUFFER: usize = 64 << 10;
/// The least room for the first read of a response.
const MIN_READ: usize = 512;
/// The size of a response's length prefix, in bytes.
const PREFIX: usize = 4;

/// The cause of an error if a connection's deadline passes before its host name is resolved. It holds the address.
#[derive(Debug, thiserror::Error)]
#[error("{0}: the DNS lookup timed out")]
pub(crate) struct DnsTimeout(String);

/// The sending half of a connection.
#[derive(Debug)]
pub struct RequestSender {
    pub(crate) write: WriteHalf,
    pub(crate) metrics: Option<Arc<ChannelMetrics>>,
}

/// The receiving half of a connection: responses arrive in the order of the requests.
#[derive(Debug)]
pub struct ResponseReceiver {
    pub(crate) read: ReadHalf,
    pub(crate) peer: SocketAddr,
    /// The bytes that were received and not yet returned, length prefixes included.
    pub(crate) response: BytesMut,
    /// The length of the last response, from which that of the next is guessed.
    pub(crate) last_length: usize,
    pub(crate) buffers: Option<Arc<ResponseBuffers>>,
    pub(crate) metrics: Option<Arc<ChannelMetrics>>,
}

/// Tries the host's addresses in turn until one accepts the connection, then applies the encryption and authentication
/// of `channel`. If `receive_buffer_bytes` is -1, the operating system's default is used.
///
/// # Errors
/// Every address refused the connection, or none accepted it before the deadline; the message names the address. Also
/// fails if the node's certificate is not trusted, or the node rejects the login.
pub async fn connect(
    host: &str,
    port: u16,
    channel: &ChannelBuilder,
    receive_buffer_bytes: i32,
    deadline: Instant,
) -> io::Result<(RequestSender, ResponseReceiver)> {
    let (requests, responses, _) = open(host, port, channel, receive_buffer_bytes, deadline).await?;
    Ok((requests, responses))
}

/// Like [`connect`], but also returns the time at which to re-authenticate or replace the connection; `None` if the
/// session never expires (KIP-368).
///
/// # Errors
/// The same as for [`connect`].
#[compiled_once]
pub async fn open(
    host: &str,
    port: u16,
    channel: &ChannelBuilder,
    receive_buffer_bytes: i32,
    deadline: Instant,
) -> io::Result<(RequestSender, ResponseReceiver, Option<Instant>)> {
    let options = SocketOptions { receive_buffer_bytes, send_buffer_bytes: -1, ..SocketOptions::default() };
    let mut is_looking_up = false;
    let connect = async {
        if let Some(shortcut) = &channel.shortcut
            && shortcut.host == host
            && shortcut.port == port
        {
            return channel.build(Stream::connect(shortcut.bound, options).await?, host).await;
        }
        let stream = loop {
            is_looking_up = true;
            let addresses = names::look_up(host, port).await?;
            is_looking_up = false;
            let connecting = connect_to_any(addresses.clone(), deadline, move |to| Stream::connect(to, options));
            tokio::select! {
                biased;
                stream = connecting => break stream?,
                // The host has a new address, so start again. An attempt at the old address may never get an answer.
                () = names::until_moved(host, &addresses) => {}
            }
        };
        channel.build(stream, host).await
    };
    let connected = host::task::timeout_at(deadline, connect).await;
    match connected {
        Ok(result) => result,
        Err(_) if is_looking_up => Err(io::Error::new(io::ErrorKind::TimedOut, DnsTimeout(format!("{host}:{port}")))),
        Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, format!("{host}:{port}: connection timed out"))),
    }
}

/// Tries the addresses in turn. Each attempt but the last gets half of the time left until `deadline`, so that one
/// unresponsive address cannot use up all the time. The last attempt has no timeout: the caller must enforce the
/// deadline.
pub(crate) async fn connect_to_any<T, F: Future<Output = io::Result<T>>>(
    mut addresses: Vec<SocketAddr>,
    deadline: Instant,
    connect: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    let Some(last) = addresses.pop() else { return Err(io::ErrorKind::NotFound.into()) };
    for address in addresses {
        if let Ok(Ok(stream)) = host::task::timeout(deadline.duration_since(monotonic()) / 2, connect(address)).await {
            return Ok(stream);
        }
    }
    connect(last).await
}

impl RequestSender {
    /// Creates a sender for an unencrypted stream.
    pub fn new(write: host::net::WriteHalf) -> Self {
        Self { write: WriteHalf::Plaintext(write), metrics: None }
    }

    /// Sends a frame. Has no timeout. A cancelled call may have sent part of the frame.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn send(&self, frame: &[u8]) -> io::Result<()> {
        let mut rest = frame;
        while !rest.is_empty() {
            let written = self.write.write(rest).await?;
            rest = rest.get(written..).unwrap_or_default();
        }
        if let Some(metrics) = &self.metrics {
            metrics.requests.increment();
            metrics.outgoing_bytes.add(frame.len() as u64);
        }
        Ok(())
    }
}

impl ResponseReceiver {
    /// Returns the next response without its length prefix. Has no timeout. Cancel-safe: a partly received response is
    /// kept for the next call.
    ///
    /// # Errors
    /// The connection broke, or the length prefix is negative.
    pub async fn next(&mut self) -> io::Result<Bytes> {
        self.read(None).await
    }

    /// Returns the next response, like [`ResponseReceiver::next`], but fails when no byte arrives for `idle_timeout`.
    pub(crate) async fn read(&mut self, idle_timeout: Option<Duration>) -> io::Result<Bytes> {
        self.fill(PREFIX, idle_timeout).await?;
        let length = self.response.first_chunk().map_or(0, |length| i32::from_be_bytes(*length));
        let length = usize::try_from(length).map_err(|_| {
            io::Error::new(io::ErrorKind::InvalidData, format!("a response has a negative length prefix: {length}"))
        })?;
        let buffers = self.buffers_for(length).cloned();
        // After a cancelled call, the response has its buffer already.
        if let Some(buffers) = &buffers
            && self.response.capacity() < PREFIX + length
        {
            let start = std::mem::replace(&mut self.response, buffers.take(PREFIX + length));
            self.response.extend_from_slice(&start);
        }
        self.fill(PREFIX + length, idle_timeout).await?;
        let rest = BytesMut::from(self.response.get(PREFIX + length..).unwrap_or_default());
        let mut response = std::mem::replace(&mut self.response, rest);
        response.truncate(PREFIX + length);
        self.last_length = length;
        if let Some(metrics) = &self.metrics {
            metrics.responses.increment();
            metrics.incoming_bytes.add(response.len() as u64);
        }
        let mut response = match buffers {
            Some(buffers) => buffers.freeze(response),
            None => response.freeze(),
        };
        response.advance(PREFIX);
        Ok(response)
    }

    /// Returns the shared buffers if a response of this length is read into one of them.
    fn buffers_for(&self, length: usize) -> Option<&Arc<ResponseBuffers>> {
        self.buffers.as_ref().filter(|buffers| buffers.is_reused(PREFIX + length))
    }

    /// Returns the room for the first read of a response.
    fn first_read(&self) -> usize {
        if self.buffers_for(self.last_length).is_some() {
            // These bytes will probably be copied to a shared buffer.
            return MIN_READ;
        }
        (2 * self.last_length).clamp(MIN_READ, INITIAL_BUFFER)
    }

    /// Returns false if the peer has closed the connection, or sent anything since the last response.
    pub(crate) fn is_quiet(&self) -> bool {
        self.response.is_empty() && self.read.is_quiet()
    }

    /// Reads until the buffer holds `length` bytes. The buffer gets spare room, so that a short response takes only one
    /// system call. A read that leaves room shows that the socket is empty, so no second read is needed to find that
    /// out.
    async fn fill(&mut self, length: usize, idle_timeout: Option<Duration>) -> io::Result<()> {
        while self.response.len() < length {
            let received = self.response.len();
            if received == 0 {
                self.response.reserve(self.first_read());
            } else if received == self.response.capacity() {
                let trusted = received.max(self.last_length + INITIAL_BUFFER);
                self.response.reserve(trusted.min(length - received + 1));
            }
            let read = self.read.read(&mut self.response);
            let bytes_read = match idle_timeout {
                None => read.await?,
                Some(idle_timeout) => {
                    host::task::timeout(idle_timeout, read).await.map_err(|_| io::ErrorKind::TimedOut)??
                }
            };
            if bytes_read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }
}
