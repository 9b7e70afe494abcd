//! The calls of [`crate::net`] for a simulated process.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::{Shutdown, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BufMut};
use parking_lot::MutexGuard;
use rustix::io::Errno;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Process;
use super::network::{End, EndId, Network, State};
use crate::fs::File;
use crate::task;

/// How long Linux tries to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(127);

fn network(process: &Process) -> io::Result<MutexGuard<'_, Network>> {
    process.check_alive()?;
    Ok(process.core().network.lock())
}

/// A bound socket.
#[derive(Debug)]
pub(crate) struct Port {
    process: Arc<Process>,
    pub(crate) address: SocketAddr,
}

impl Port {
    pub(crate) fn bind(process: Arc<Process>, address: SocketAddr) -> io::Result<Self> {
        let address = network(&process)?.bind(process.machine.index(), address)?;
        Ok(Self { process, address })
    }

    pub(crate) fn listen(self) -> io::Result<Self> {
        network(&self.process)?.port(self.process.machine.index(), self.address.port())?.is_listening = true;
        Ok(self)
    }

    pub(crate) async fn accept(&self) -> io::Result<Socket> {
        poll_fn(|cx| self.poll_accept(cx)).await
    }

    fn poll_accept(&self, cx: &Context<'_>) -> Poll<io::Result<Socket>> {
        let mut network = network(&self.process)?;
        let port = network.port(self.process.machine.index(), self.address.port())?;
        let Some(id) = port.backlog.pop_front() else {
            port.acceptors.add(cx.waker());
            return Poll::Pending;
        };
        Poll::Ready(Ok(Socket::new(self.process.clone(), id, &network)))
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        if let Ok(mut network) = network(&self.process) {
            network.unbind(self.process.machine.index(), self.address.port());
        }
    }
}

/// A connected socket.
#[derive(Debug)]
pub(crate) struct Socket {
    process: Arc<Process>,
    id: EndId,
    pub(crate) local: SocketAddr,
    pub(crate) peer: SocketAddr,
}

fn has_ended(end: &End) -> bool {
    end.has_eof || end.error.is_some()
}

fn is_readable(end: &End) -> bool {
    !end.received.is_empty() || has_ended(end)
}

impl Socket {
    fn new(process: Arc<Process>, id: EndId, network: &Network) -> Self {
        let (local, peer) = network.addresses(id);
        Self { process, id, local, peer }
    }

    pub(crate) async fn connect(process: Arc<Process>, address: SocketAddr) -> io::Result<Self> {
        let socket = {
            let mut network = network(&process)?;
            let id = network.connect(process.machine.index(), address)?;
            Self::new(process.clone(), id, &network)
        };
        let answered = poll_fn(|cx| socket.poll_until(cx, |end| end.state == State::Open || end.error.is_some()));
        task::timeout(CONNECT_TIMEOUT, answered).await.map_err(|_| Errno::TIMEDOUT)??;
        let error = network(&process)?.end(socket.id)?.error;
        error.map_or(Ok(socket), |error| Err(error.into()))
    }

    fn poll_until(&self, cx: &Context<'_>, condition: fn(&End) -> bool) -> Poll<io::Result<()>> {
        let mut network = network(&self.process)?;
        let end = network.end(self.id)?;
        if condition(end) {
            return Poll::Ready(Ok(()));
        }
        end.readers.add(cx.waker());
        Poll::Pending
    }

    pub(crate) fn has_unread_bytes(&self) -> bool {
        network(&self.process).is_ok_and(|mut network| network.end(self.id).is_ok_and(|end| !end.received.is_empty()))
    }

    pub(crate) async fn readable(&self) -> io::Result<()> {
        poll_fn(|cx| self.poll_until(cx, is_readable)).await
    }

    pub(crate) async fn closed(&self) {
        // An error means that the socket is gone.
        let _ = poll_fn(|cx| self.poll_until(cx, has_ended)).await;
    }

    pub(crate) async fn read(&self, buffer: &mut impl BufMut) -> io::Result<usize> {
        if !buffer.has_remaining_mut() {
            return Ok(0);
        }
        self.readable().await?;
        self.try_read(buffer)
    }

    pub(crate) fn try_read(&self, buffer: &mut impl BufMut) -> io::Result<usize> {
        let mut network = network(&self.process)?;
        let end = network.end(self.id)?;
        if end.received.is_empty() {
            return if end.has_eof { Ok(0) } else { Err(end.error.unwrap_or(Errno::AGAIN).into()) };
        }
        let len = end.received.len().min(buffer.chunk_mut().len());
        buffer.put_slice(&end.received[..len]);
        end.received.advance(len);
        network.open_window(self.id);
        Ok(len)
    }

    fn poll_room(&self, cx: &Context<'_>) -> Poll<io::Result<usize>> {
        let mut network = network(&self.process)?;
        let room = network.room(self.id)?;
        if room > 0 {
            return Poll::Ready(Ok(room));
        }
        network.end(self.id)?.writers.add(cx.waker());
        Poll::Pending
    }

    pub(crate) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut network = network(&self.process)?;
        let len = match network.room(self.id)? {
            _ if bytes.is_empty() => return Ok(0),
            0 => return Err(Errno::AGAIN.into()),
            room => network.write(self.id, &bytes[..room.min(bytes.len())])?,
        };
        self.process.machine.note("send", self.id, &bytes[..len]);
        Ok(len)
    }

    pub(crate) async fn write_vectored(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let room = poll_fn(|cx| self.poll_room(cx)).await?;
        let mut bytes = Vec::new();
        for slice in slices {
            bytes.extend_from_slice(&slice[..slice.len().min(room - bytes.len())]);
        }
        self.try_write(&bytes)
    }

    pub(crate) async fn send_file(&self, file: &File, offset: u64, len: u64) -> io::Result<u64> {
        let room = poll_fn(|cx| self.poll_room(cx)).await?;
        let mut bytes = vec![0; len.min(room as u64) as usize];
        let read = file.read_at(&mut bytes, offset)?;
        Ok(self.try_write(&bytes[..read])? as u64)
    }

    pub(crate) fn shutdown(&self, how: Shutdown) {
        let Ok(mut network) = network(&self.process) else { return };
        if how != Shutdown::Read {
            network.shut_write(self.id);
        }
        if how != Shutdown::Write
            && let Ok(end) = network.end(self.id)
        {
            end.has_eof = true;
            end.readers.wake();
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let Ok(mut network) = network(&self.process) {
            network.close(self.id);
        }
    }
}

/// The writing half of a socket. Dropping it sends EOF.
#[derive(Debug)]
pub(crate) struct Writer(pub(crate) Arc<Socket>);

impl Drop for Writer {
    fn drop(&mut self) {
        self.0.shutdown(Shutdown::Write);
    }
}

/// A real or a simulated socket, for a protocol library.
pub(crate) trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_until(cx, is_readable))?;
        let mut room = buffer.initialize_unfilled();
        let len = self.try_read(&mut room)?;
        buffer.advance(len);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_room(cx))?;
        Poll::Ready(self.try_write(bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Socket::shutdown(&self, Shutdown::Write);
        Poll::Ready(Ok(()))
    }
}
