//! A transport for tests that mimics encryption: every byte on the wire is changed, received bytes are
//! buffered, files cannot be sent directly, and a connection begins with a handshake that waits for the client.

use std::io::{self, ErrorKind, IoSlice};

use bytes::{Buf, BufMut, BytesMut};
use host::fs::File;
use host::net::Shutdown;

use super::ReadHalf as AnyReadHalf;
use super::WriteHalf as AnyWriteHalf;

/// The byte that a client must send first to complete the handshake.
pub(crate) const HELLO: u8 = b'!';
/// A client may send this byte before [`HELLO`], to begin the handshake without completing it.
pub(crate) const BEGIN: u8 = b'.';
/// A client may send this byte first, to make the handshake wait five seconds for a processor.
pub(crate) const COSTLY: u8 = b'$';
/// Every byte on the wire is XORed with this.
const KEY: u8 = 0x55;
/// Maximum number of bytes that are scrambled and sent at once, as in a TLS record.
const MAX_RECORD: usize = 16 << 10;

#[derive(Debug)]
pub(crate) struct ReadHalf {
    inner: host::net::ReadHalf,
    received: BytesMut,
}

#[derive(Debug)]
pub(crate) struct WriteHalf(host::net::WriteHalf);

pub(crate) fn scramble(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte ^= KEY);
}

/// Waits for the client's first byte. Fails unless that byte is [`HELLO`].
pub(super) async fn handshake(
    mut read: host::net::ReadHalf,
    write: host::net::WriteHalf,
    wait: &tls::PeerWait,
) -> io::Result<(AnyReadHalf, AnyWriteHalf)> {
    let mut received = BytesMut::new();
    wait.measure(read.read(&mut received)).await?;
    if received.first() == Some(&COSTLY) {
        received.advance(1);
        host::task::sleep(std::time::Duration::from_secs(5)).await;
    }
    while received.first() == Some(&BEGIN) {
        received.advance(1);
        if received.is_empty() {
            wait.measure(read.read(&mut received)).await?;
        }
    }
    if received.is_empty() || received.get_u8() != HELLO {
        return Err(ErrorKind::InvalidData.into());
    }
    scramble(&mut received);
    let read = ReadHalf { inner: read, received };
    Ok((AnyReadHalf::Scrambled(read), AnyWriteHalf::Scrambled(WriteHalf(write))))
}

impl ReadHalf {
    pub(super) async fn readable(&self) -> io::Result<()> {
        if self.received.is_empty() { self.inner.readable().await } else { Ok(()) }
    }

    pub(super) async fn closed(&self) {
        self.inner.closed().await;
    }

    pub(super) async fn read(&mut self, buffer: &mut (impl BufMut + Send)) -> io::Result<usize> {
        if self.received.is_empty() {
            self.received.reserve(MAX_RECORD);
            self.inner.read(&mut self.received).await?;
            scramble(&mut self.received);
        }
        let len = self.received.len().min(buffer.chunk_mut().len());
        buffer.put(self.received.split_to(len));
        Ok(len)
    }
}

impl WriteHalf {
    pub(super) async fn write_vectored(&self, slices: &[IoSlice<'_>], more: bool) -> io::Result<usize> {
        let mut record: Vec<u8> = slices.iter().flat_map(|slice| slice.iter().copied()).take(MAX_RECORD).collect();
        scramble(&mut record);
        let mut rest = &record[..];
        while !rest.is_empty() {
            rest = &rest[self.0.write_vectored(&[IoSlice::new(rest)], more).await?..];
        }
        Ok(record.len())
    }

    pub(super) async fn send_file(&self, _: &File, _: u64, _: u64) -> io::Result<Option<u64>> {
        Ok(None)
    }

    pub(super) fn shutdown(&self, how: Shutdown) {
        self.0.shutdown(how);
    }
}
