//! The transport of a connection (Kafka's `TransportLayer`): carries bytes between the socket and the connection's
//! tasks. The listener's security protocol determines whether the bytes are encrypted.
//!
//! TLS behaves differently from a plain socket: it buffers received bytes, may have to write in order to read, and
//! cannot send files with zero-copy. The connection's reader and writer tasks therefore rely only on the documented
//! behaviour of [`ReadHalf`] and [`WriteHalf`].

#[cfg(test)]
pub(crate) mod scrambled;

use std::io::{self, IoSlice};
use std::net::SocketAddr;

use bytes::BufMut;
use host::fs::File;
use host::net::{Shutdown, Stream};
use tls::{PeerWait, ServerTls};

/// Creates the transports of a listener's connections (Kafka's `ChannelBuilder`).
#[derive(Clone, Debug)]
pub(crate) enum ChannelBuilder {
    /// Bytes are sent as they are (`PlaintextTransportLayer`).
    Plaintext,
    /// Bytes are encrypted (`SslTransportLayer`).
    Tls(ServerTls),
    #[cfg(test)]
    Scrambled,
}

/// An accepted connection whose handshake is complete.
#[derive(Debug)]
pub(crate) struct Transport {
    pub(crate) peer: SocketAddr,
    pub(crate) local: SocketAddr,
    /// The client's certificate in DER, if it presented one.
    pub(crate) certificate: Option<Vec<u8>>,
    pub(crate) read: ReadHalf,
    pub(crate) write: WriteHalf,
}

/// The receiving direction of a connection.
#[derive(Debug)]
pub(crate) enum ReadHalf {
    Plaintext(host::net::ReadHalf),
    Tls(tls::ReadHalf),
    #[cfg(test)]
    Scrambled(scrambled::ReadHalf),
}

/// The sending direction of a connection.
#[derive(Debug)]
pub(crate) enum WriteHalf {
    Plaintext(host::net::WriteHalf),
    Tls(tls::WriteHalf),
    #[cfg(test)]
    Scrambled(scrambled::WriteHalf),
}

/// Evaluates an expression on the read or write half of whichever transport is in use.
macro_rules! with_half {
    ($halves:expr, $half:ident => $call:expr) => {
        match $halves {
            Self::Plaintext($half) => $call,
            Self::Tls($half) => $call,
            #[cfg(test)]
            Self::Scrambled($half) => $call,
        }
    };
}

impl ChannelBuilder {
    /// Returns whether [`Self::handshake`] has to wait for the client. If not, it completes at once.
    pub(crate) fn has_handshake(&self) -> bool {
        !matches!(self, Self::Plaintext)
    }

    /// Performs the handshake with a client. Has no timeout.
    ///
    /// # Errors
    /// The handshake failed, or the client has disconnected.
    pub(crate) async fn handshake(self, stream: Stream, wait: &PeerWait) -> io::Result<Transport> {
        let (peer, local) = (stream.peer_addr(), stream.local_addr()?);
        let (read, write, certificate) = match self {
            Self::Plaintext => {
                let (read, write) = stream.split();
                (ReadHalf::Plaintext(read), WriteHalf::Plaintext(write), None)
            }
            Self::Tls(tls) => {
                let stream = tls.accept(stream, wait).await?;
                (ReadHalf::Tls(stream.read), WriteHalf::Tls(stream.write), stream.certificate)
            }
            #[cfg(test)]
            Self::Scrambled => {
                let (read, write) = stream.split();
                let (read, write) = scrambled::handshake(read, write, wait).await?;
                (read, write, None)
            }
        };
        Ok(Transport { peer, local, certificate, read, write })
    }
}

impl ReadHalf {
    /// Waits until the connection is readable. Unlike a read, this needs no buffer, so an idle connection does not have
    /// to hold one. May return spuriously. Cancel-safe.
    pub(crate) async fn readable(&self) -> io::Result<()> {
        with_half!(self, half => half.readable().await)
    }

    /// Waits until the client has closed the connection or shut down its sending half, even if bytes are still unread.
    /// Never completes on systems other than Linux. Cancel-safe.
    pub(crate) async fn closed(&self) {
        with_half!(self, half => half.closed().await)
    }

    /// Waits for bytes and reads as many as fit into the buffer's free space. Returns 0 at the end of the stream.
    /// Cancel-safe: no byte is lost.
    pub(crate) async fn read(&mut self, buffer: &mut (impl BufMut + Send)) -> io::Result<usize> {
        with_half!(self, half => half.read(buffer).await)
    }
}

impl WriteHalf {
    /// Writes `slices` and returns the number of bytes written. The write may be partial. The written bytes have
    /// reached the socket: the transport buffers nothing.
    ///
    /// Set `more` if another write follows immediately. After a cancelled call the connection must be closed.
    pub(crate) async fn write_vectored(&self, slices: &[IoSlice<'_>], more: bool) -> io::Result<usize> {
        match self {
            Self::Plaintext(half) => half.write_vectored(slices, more).await,
            Self::Tls(half) => half.write_vectored(slices).await,
            #[cfg(test)]
            Self::Scrambled(half) => half.write_vectored(slices, more).await,
        }
    }

    /// Sends up to `len` bytes of a file from `offset`, without a copy in user space. Returns the number sent, which is
    /// 0 only if the file ends at `offset`. Returns `None` if the transport needs the bytes in memory, or the system
    /// does not support zero-copy for this file. In that case, read the bytes and call [`Self::write_vectored`].
    pub(crate) async fn send_file(&self, file: &File, offset: u64, len: u64) -> io::Result<Option<u64>> {
        match self {
            Self::Plaintext(half) => half.send_file(file, offset, len).await,
            Self::Tls(_) => Ok(None),
            #[cfg(test)]
            Self::Scrambled(half) => half.send_file(file, offset, len).await,
        }
    }

    /// Shuts down one or both directions of the connection, without waiting for the client.
    pub(crate) fn shutdown(&self, how: Shutdown) {
        with_half!(self, half => half.shutdown(how));
    }
}
