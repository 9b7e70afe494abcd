//! An encrypted stream split into a read half and a write half, which separate tasks may use.

use std::io::{self, BufRead, ErrorKind, IoSlice, Write};
use std::sync::Arc;

use bytes::{Buf, BufMut, BytesMut};
use host::net::{Shutdown, Stream};
use host::task::{CpuQueue, cpu_bound_in};
use parking_lot::Mutex;
use rustls::Connection;
use rustls::pki_types::CertificateDer;

use crate::PeerWait;

/// The number of bytes read from the socket at once: two TLS records of the maximum size.
const READ: usize = 32 << 10;
/// The maximum number of bytes encrypted at once, so that one connection does not block a runtime thread for long.
const MAX_WRITE: usize = 256 << 10;

/// The `certificate_required` alert, as an unencrypted TLS 1.2 record.
const CERTIFICATE_REQUIRED: [u8; 7] = [21, 3, 3, 0, 2, 2, 116];
/// The `bad_certificate` alert, as an unencrypted TLS 1.2 record.
const BAD_CERTIFICATE: [u8; 7] = [21, 3, 3, 0, 2, 2, 42];

/// A stream whose handshake is complete.
#[derive(Debug)]
pub struct TlsStream {
    /// The receiving direction.
    pub read: ReadHalf,
    /// The sending direction.
    pub write: WriteHalf,
    /// The certificate of the peer in DER, if it presented one.
    pub certificate: Option<Vec<u8>>,
}

/// The receiving direction of an encrypted stream.
#[derive(Debug)]
pub struct ReadHalf {
    socket: host::net::ReadHalf,
    /// Received bytes that are not decrypted yet.
    received: BytesMut,
    /// Number of decrypted bytes that are not read yet.
    decrypted: usize,
    /// True once the peer has sent `close_notify`. The TCP connection may still be open, because the peer may be
    /// waiting for this node's `close_notify`.
    has_ended: bool,
    session: Arc<TlsSession>,
}

/// The sending direction of an encrypted stream.
#[derive(Debug)]
pub struct WriteHalf(Arc<TlsSession>);

/// The state that both directions share.
#[derive(Debug)]
struct TlsSession {
    tls: Mutex<Connection>,
    /// Held while bytes are encrypted and sent, because they must arrive in the order in which they were encrypted.
    sending: tokio::sync::Mutex<()>,
    socket: host::net::WriteHalf,
}

/// Performs the handshake. Has no timeout.
pub(crate) async fn handshake(stream: Stream, connection: Connection, wait: &PeerWait) -> io::Result<TlsStream> {
    let (read, write) = stream.split();
    let session = TlsSession { tls: Mutex::new(connection), sending: tokio::sync::Mutex::default(), socket: write };
    let session = Arc::new(session);
    let mut read =
        ReadHalf { socket: read, received: BytesMut::new(), decrypted: 0, has_ended: false, session: session.clone() };
    loop {
        wait.measure(session.send()).await?;
        if !session.tls.lock().is_handshaking() {
            break;
        }
        if wait.measure(read.receive()).await? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let processed = match session.handshake_queue() {
            Some(queue) => cpu_bound_in(queue, async { read.decrypt() }).await,
            None => read.decrypt(),
        };
        if let Err(error) = processed {
            // Send the alert, so that the peer learns why the handshake failed.
            let _ = session.send_alert().await;
            return Err(error);
        }
    }
    let certificate = session.tls.lock().peer_certificates().and_then(|chain| chain.first()).map(|it| it.to_vec());
    Ok(TlsStream { read, write: WriteHalf(session), certificate })
}

impl TlsStream {
    /// Calls `read` with the certificates of the peer, if it presented any.
    pub(crate) fn with_peer_chain(&self, read: impl FnOnce(Option<&[CertificateDer<'_>]>)) {
        read(self.write.0.tls.lock().peer_certificates());
    }
}

impl TlsSession {
    /// Returns the processor queue for the next step of the handshake, which may spend milliseconds on signing or
    /// verifying. Outgoing connections use no queue: a node opens only a few, and they must not wait behind its
    /// clients' handshakes.
    fn handshake_queue(&self) -> Option<CpuQueue> {
        match &*self.tls.lock() {
            Connection::Client(_) => None,
            Connection::Server(server) if server.negotiated_cipher_suite().is_none() => Some(CpuQueue::ClientHello),
            Connection::Server(_) => Some(CpuQueue::Handshake),
        }
    }

    /// Flushes all pending TLS records, in order.
    async fn send(&self) -> io::Result<()> {
        let _sending = self.sending.lock().await;
        self.send_in_order().await
    }

    /// Flushes all pending TLS records. The caller holds `sending`.
    async fn send_in_order(&self) -> io::Result<()> {
        self.send_bytes(&self.take_encrypted()?).await
    }

    /// Sends the alert for a failed handshake. rustls reports a missing client certificate as `certificate_required`,
    /// which exists only in TLS 1.3. On TLS 1.2, this method sends `bad_certificate` instead, as a Java server does.
    async fn send_alert(&self) -> io::Result<()> {
        let mut alert = self.take_encrypted()?;
        if alert == CERTIFICATE_REQUIRED {
            alert = BAD_CERTIFICATE.to_vec();
        }
        self.send_bytes(&alert).await
    }

    async fn send_bytes(&self, mut rest: &[u8]) -> io::Result<()> {
        while !rest.is_empty() {
            rest.advance(self.socket.write_vectored(&[IoSlice::new(rest)], false).await?);
        }
        Ok(())
    }

    fn take_encrypted(&self) -> io::Result<Vec<u8>> {
        let mut tls = self.tls.lock();
        let mut encrypted = Vec::new();
        while tls.wants_write() {
            tls.write_tls(&mut encrypted)?;
        }
        Ok(encrypted)
    }
}

impl ReadHalf {
    /// Waits until the stream is readable. Call this before allocating a read buffer, so that an idle connection holds
    /// no buffer. May return spuriously; cancel-safe.
    pub async fn readable(&self) -> io::Result<()> {
        if self.decrypted == 0 && !self.has_ended { self.socket.readable().await } else { Ok(()) }
    }

    /// Waits until the peer has closed the connection or its sending half, even if unread bytes remain. Never completes
    /// on systems other than Linux. Cancel-safe.
    pub async fn closed(&self) {
        self.socket.closed().await;
    }

    /// Waits for bytes and reads as many as fit into the buffer's free space. Returns 0 at end of stream. Cancel-safe.
    pub async fn read(&mut self, buffer: &mut (impl BufMut + Send)) -> io::Result<usize> {
        while self.decrypted == 0 {
            // Let other tasks run. Otherwise a peer that keeps sending TLS records without application data could stop
            // this loop from ever yielding.
            host::task::consume_budget().await;
            if self.has_ended || self.received.is_empty() && self.receive().await? == 0 {
                return Ok(0);
            }
            self.decrypt()?;
            if self.decrypted == 0 && self.session.tls.lock().wants_write() && self.session.sending.try_lock().is_ok() {
                // A read occasionally requires a reply, such as the alert that rejects a renegotiation. Send the reply
                // from a separate task, so that cancelling this call cannot leave a TLS record half sent. If a write is
                // already in progress, let the next write send the reply instead. Otherwise the spawned tasks would
                // pile up if the peer stopped reading.
                let session = self.session.clone();
                host::task::spawn(async move { _ = session.send().await });
            }
        }
        let mut tls = self.session.tls.lock();
        let mut reader = tls.reader();
        let decrypted = reader.fill_buf()?;
        let len = decrypted.len().min(buffer.chunk_mut().len());
        buffer.put_slice(&decrypted[..len]);
        reader.consume(len);
        self.decrypted -= len;
        Ok(len)
    }

    /// Returns true if there is no unread data and the peer is not known to have closed the connection. If the result
    /// is false, close the connection: the check may have consumed a byte.
    pub fn is_quiet(&self) -> bool {
        let mut byte = [0];
        let read = self.socket.try_read(&mut &mut byte[..]);
        self.decrypted == 0 && !self.has_ended && read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    /// Reads from the socket, allocating a buffer only once data arrives. Returns 0 at end of stream. Cancel-safe.
    async fn receive(&mut self) -> io::Result<usize> {
        loop {
            self.socket.readable().await?;
            self.received.reserve(READ);
            match self.socket.try_read(&mut self.received) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.received = BytesMut::new(),
                result => return result,
            }
        }
    }

    /// Decrypts received bytes, until some plaintext is available or the input is used up.
    fn decrypt(&mut self) -> io::Result<()> {
        let mut tls = self.session.tls.lock();
        while self.decrypted == 0 && !self.received.is_empty() && !self.has_ended {
            let mut rest = &self.received[..];
            tls.read_tls(&mut rest)?;
            let used = self.received.len() - rest.len();
            if used == 0 {
                return Err(ErrorKind::InvalidData.into());
            }
            self.received.advance(used);
            let state = tls.process_new_packets().map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
            self.decrypted = state.plaintext_bytes_to_read();
            self.has_ended = state.peer_has_closed();
        }
        if self.received.is_empty() || self.has_ended {
            self.received = BytesMut::new();
        }
        Ok(())
    }
}

impl WriteHalf {
    /// Encrypts some of the bytes and writes them to the socket. Returns the number of plaintext bytes written. Not
    /// cancel-safe: close the connection after a cancelled call.
    pub async fn write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let _sending = self.0.sending.lock().await;
        let mut parts = Vec::with_capacity(slices.len());
        let mut room = MAX_WRITE;
        for slice in slices {
            let part = slice.get(..room).unwrap_or(slice);
            parts.push(IoSlice::new(part));
            room -= part.len();
        }
        let written = {
            let mut tls = self.0.tls.lock();
            tls.set_buffer_limit(None);
            // Pass all parts in one call, so that they share TLS records. That saves CPU, and matters for TLS 1.2, whose
            // connections rustls closes after 2^24 records.
            tls.writer().write_vectored(&parts)?
        };
        self.0.send_in_order().await?;
        Ok(written)
    }

    /// Shuts down one or both directions of the connection, without waiting for the peer.
    pub fn shutdown(&self, how: Shutdown) {
        if how != Shutdown::Read {
            self.close_notify();
        }
        self.0.socket.shutdown(how);
    }

    /// Sends the `close_notify` alert, which marks the end of the stream.
    pub(crate) fn close_notify(&self) {
        // Skip the alert if a write is in progress: the peer cannot parse an alert that follows a partial record.
        if let Ok(_sending) = self.0.sending.try_lock() {
            self.0.tls.lock().send_close_notify();
            // Try one non-blocking write and ignore any error: the connection is closing anyway.
            if let Ok(encrypted) = self.0.take_encrypted() {
                let _ = self.0.socket.try_write(&encrypted);
            }
        }
    }

    /// Sends bytes without encryption.
    #[cfg(test)]
    pub(crate) async fn send_raw(&self, bytes: &[u8]) {
        self.0.socket.write_vectored(&[IoSlice::new(bytes)], false).await.unwrap();
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::task::Poll;

    use super::*;
    use crate::tests::connected_pair;

    /// Polls a future once, and returns true if it has not completed.
    async fn is_pending(future: impl Future) -> bool {
        let mut future = pin!(future);
        poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx).is_pending())).await
    }

    #[tokio::test]
    async fn reads_start_no_tasks_while_a_write_is_blocked() {
        let (mut server, _client) = connected_pair().await;
        let session = &server.write.0;
        let _blocked_write = session.sending.lock().await;
        // Queue an alert, as a rejected renegotiation does.
        session.tls.lock().send_close_notify();
        // A spawned task would hold another reference to the session.
        let references = Arc::strong_count(session);
        // Deliver the beginning of a record, one byte at a time.
        for byte in [23, 3, 3, 1, 0, 0, 0] {
            server.read.received.put_u8(byte);
            assert!(is_pending(server.read.read(&mut BytesMut::new())).await);
        }
        assert_eq!(Arc::strong_count(session), references);
    }

    #[tokio::test]
    async fn small_slices_share_a_tls_record() {
        const HEADER: usize = 5;
        let (mut server, client) = connected_pair().await;
        let slices = [IoSlice::new(b"partition"); 1000];
        assert_eq!(client.write.write_vectored(&slices).await.unwrap(), 9000);
        while server.read.received.len() < HEADER {
            server.read.receive().await.unwrap();
        }
        let record_len = u16::from_be_bytes([server.read.received[3], server.read.received[4]]);
        assert!(record_len > 9000, "the first record has {record_len} bytes");
        let mut buffer = BytesMut::with_capacity(9000);
        server.read.read(&mut buffer).await.unwrap();
        assert_eq!(buffer, b"partition".repeat(1000));
    }

    #[tokio::test]
    async fn a_read_yields_when_the_task_has_used_up_its_budget() {
        let (mut server, client) = connected_pair().await;
        client.write.write_vectored(&[IoSlice::new(b"hello")]).await.unwrap();
        server.read.receive().await.unwrap();
        for _ in 0..1_000 {
            is_pending(host::task::consume_budget()).await;
        }
        let mut buffer = BytesMut::with_capacity(10);
        assert!(is_pending(server.read.read(&mut buffer)).await);
        server.read.readable().await.unwrap();
        assert_eq!(server.read.read(&mut buffer).await.unwrap(), 5);
    }
}
