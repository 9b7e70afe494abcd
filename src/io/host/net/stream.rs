//! A connected socket and its two halves.

use std::io::{self, IoSlice};
use std::net::{Shutdown, SocketAddr};
use std::os::fd::AsRawFd;
use std::time::Duration;

use bytes::BufMut;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, Interest};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpSocket, TcpStream};

use super::SocketOptions;
use super::listener::canonical;
use crate::fs::File;
use crate::limits::{self, Reserved};
use crate::os;
#[cfg(feature = "simulation")]
use crate::simulation::{Io, Socket, Writer};
use crate::task::{Wait, may_wait_for};

/// Maximum bytes per `sendfile` call, so that one connection does not block a thread of the runtime for long.
const MAX_SENDFILE: u64 = 512 << 10;
/// The longest idle time before a keepalive probe. Firewalls silently forget idle connections: Azure's after 240 seconds,
/// and AWS's after 350. The kernel's default is two hours.
const MAX_KEEPALIVE_TIME: Duration = Duration::from_secs(60);

/// A connected socket.
#[derive(Debug)]
pub struct Stream {
    inner: Whole,
    peer: SocketAddr,
}

#[derive(Debug)]
enum Whole {
    Real(TcpStream),
    #[cfg(feature = "simulation")]
    Simulated(Socket),
}

impl Stream {
    /// Connects to `address`. This function sets no timeout of its own, so wrap the call in `task::timeout`. Otherwise
    /// only the operating system's timeout applies. Error messages include the address.
    pub async fn connect(address: SocketAddr, options: SocketOptions) -> io::Result<Self> {
        let with_address = |e: io::Error| io::Error::new(e.kind(), format!("{address}: {e}"));
        if_simulated!(process => Socket::connect(process, address).await.map(Self::simulated).map_err(with_address));
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }.map_err(with_address)?;
        // Set the receive buffer before the handshake, which negotiates the TCP window scale.
        if let Ok(size @ 1..) = u32::try_from(options.receive_buffer_bytes) {
            socket.set_recv_buffer_size(size).map_err(with_address)?;
        }
        let inner = socket.connect(address).await.map_err(with_address)?;
        Self::set_up(inner, address, options).map_err(with_address)
    }

    pub(super) fn set_up(inner: TcpStream, peer: SocketAddr, options: SocketOptions) -> io::Result<Self> {
        inner.set_nodelay(true)?;
        let socket = SockRef::from(&inner);
        let keepalive_time = socket.tcp_keepalive_time().ok().filter(|time| !time.is_zero());
        let keepalive_time = keepalive_time.unwrap_or(MAX_KEEPALIVE_TIME).min(MAX_KEEPALIVE_TIME);
        socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(keepalive_time))?;
        if let Ok(size @ 1..) = usize::try_from(options.send_buffer_bytes) {
            socket.set_send_buffer_size(size)?;
        }
        if let Some(bytes) = options.max_unsent_bytes {
            os::limit_unsent(&inner, bytes);
        }
        Ok(Self { inner: Whole::Real(inner), peer })
    }

    #[cfg(feature = "simulation")]
    pub(super) fn simulated(socket: Socket) -> Self {
        Self { peer: socket.peer, inner: Whole::Simulated(socket) }
    }

    /// Returns the address of the peer.
    pub fn peer_addr(&self) -> SocketAddr {
        self.peer
    }

    /// Returns the local address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        real_or!(Whole, &self.inner, socket => Ok(socket.local)).local_addr().map(canonical)
    }

    /// Makes writes wait while the kernel holds about `bytes` bytes that it has not sent yet. Even on a slow link, a
    /// completed write then shows that earlier bytes have really been sent. A small send buffer would have the same
    /// effect, but would also limit the throughput.
    pub fn limit_unsent(&self, bytes: u32) {
        match &self.inner {
            Whole::Real(socket) => os::limit_unsent(socket, bytes),
            #[cfg(feature = "simulation")]
            Whole::Simulated(_) => {}
        }
    }

    /// Moves the socket to the lowest free file descriptor, and returns whether that descriptor is [`Reserved`]. Call
    /// it after closing another connection, so that this connection takes over the freed descriptor.
    pub fn renumber(self) -> io::Result<(Self, Reserved)> {
        let peer = self.peer;
        let socket = real_or!(Whole, self.inner, socket => Ok((Self::simulated(socket), Reserved::No)));
        let moved = socket.into_std()?.try_clone()?;
        let reserved = Reserved::of(moved.as_raw_fd(), limits::open_files());
        Ok((Self { inner: Whole::Real(TcpStream::from_std(moved)?), peer }, reserved))
    }

    /// Waits for the peer's first byte, without reading it. Returns false if the connection ends first.
    pub async fn has_first_byte(&self) -> bool {
        let socket = real_or!(Whole, &self.inner, it => it.readable().await.is_ok() && it.has_unread_bytes());
        matches!(socket.peek(&mut [0]).await, Ok(1..))
    }

    /// Converts the stream to tokio's I/O traits, for use by a protocol library such as an HTTP server.
    pub fn into_io(self) -> impl AsyncRead + AsyncWrite + Send + Unpin + 'static {
        let socket = real_or!(Whole, self.inner, socket => Box::new(socket) as Box<dyn Io>);
        #[cfg(feature = "simulation")]
        let socket: Box<dyn Io> = Box::new(socket);
        socket
    }

    /// Splits the stream into a reading and a writing half, for use by separate tasks. The socket closes when both
    /// halves are dropped. Dropping only the writing half sends EOF to the peer.
    pub fn split(self) -> (ReadHalf, WriteHalf) {
        let socket = real_or!(Whole, self.inner, socket => {
            let socket = std::sync::Arc::new(socket);
            let read = ReadHalf { inner: Reading::Simulated(socket.clone()) };
            (read, WriteHalf { inner: Writing::Simulated(Writer(socket)) })
        });
        let (read, write) = socket.into_split();
        (ReadHalf { inner: Reading::Real(read) }, WriteHalf { inner: Writing::Real(write) })
    }
}

/// The reading half of a stream.
#[derive(Debug)]
pub struct ReadHalf {
    inner: Reading,
}

#[derive(Debug)]
enum Reading {
    Real(OwnedReadHalf),
    #[cfg(feature = "simulation")]
    Simulated(std::sync::Arc<Socket>),
}

impl ReadHalf {
    /// Waits for data or EOF without reading, so that an idle connection needs no buffer. May return
    /// spuriously; cancel-safe.
    pub async fn readable(&self) -> io::Result<()> {
        real_or!(Reading, &self.inner, socket => socket.readable().await).readable().await
    }

    /// Waits until the peer has closed the connection or its sending half, even if unread bytes remain. Cancel-safe.
    pub async fn closed(&self) {
        let half = real_or!(Reading, &self.inner, socket => socket.closed().await);
        os::closed_by_peer(half.as_ref()).await;
    }

    /// Waits for bytes and reads as many as fit into the buffer's free space (use `BufMut::limit` to read fewer).
    /// Returns 0 at EOF. Cancel-safe: no byte is lost.
    pub async fn read(&mut self, buffer: &mut (impl BufMut + Send)) -> io::Result<usize> {
        real_or!(Reading, &mut self.inner, socket => socket.read(buffer).await).read_buf(buffer).await
    }

    /// Reads the bytes that have arrived; `WouldBlock` if there are none. Returns 0 at EOF.
    pub fn try_read(&self, buffer: &mut impl BufMut) -> io::Result<usize> {
        real_or!(Reading, &self.inner, socket => socket.try_read(buffer)).try_read_buf(buffer)
    }
}

/// The writing half of a stream.
#[derive(Debug)]
pub struct WriteHalf {
    inner: Writing,
}

#[derive(Debug)]
enum Writing {
    Real(OwnedWriteHalf),
    #[cfg(feature = "simulation")]
    Simulated(Writer),
}

impl WriteHalf {
    /// Writes as many bytes as the socket accepts at once, and returns the number written. Pass at most 1,024 slices.
    /// Set `more` if another write follows immediately (`MSG_MORE`), so that a small write is not sent as a packet of
    /// its own. Cancel-safe: a cancelled call has written nothing.
    pub async fn write_vectored(&self, slices: &[IoSlice<'_>], more: bool) -> io::Result<usize> {
        let half = real_or!(Writing, &self.inner, Writer(socket) => socket.write_vectored(slices).await);
        let socket: &TcpStream = half.as_ref();
        socket.async_io(Interest::WRITABLE, || os::send(socket, slices, more)).await
    }

    /// Sends up to `len` bytes of a file from `offset`, without a copy in user space. Returns the number of bytes sent,
    /// which is 0 only if the file ends at `offset` or `len` is 0. Returns `None` if `sendfile` does not support the
    /// file: the caller must then fall back to reading and writing. Cancel-safe.
    pub async fn send_file(&self, file: &File, offset: u64, len: u64) -> io::Result<Option<u64>> {
        if len == 0 {
            return Ok(Some(0));
        }
        let half = real_or!(Writing, &self.inner, Writer(it) => it.send_file(file, offset, len).await.map(Some));
        let socket: &TcpStream = half.as_ref();
        let Some(real) = file.real() else { return Ok(None) };
        let send = || may_wait_for(Wait::Read, || os::send_file(socket, real, offset, len.min(MAX_SENDFILE) as usize));
        let sent = socket.async_io(Interest::WRITABLE, send).await.map_err(|error| file.read_failed(offset, error))?;
        Ok(sent.map(|sent| sent as u64))
    }

    /// Writes as many bytes as the socket accepts without waiting; `WouldBlock` if it accepts none.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        real_or!(Writing, &self.inner, Writer(socket) => socket.try_write(bytes)).try_write(bytes)
    }

    /// Shuts down one or both directions: `Shutdown::Write` sends EOF to the peer, and `Shutdown::Read` makes local
    /// reads return EOF. An already closed connection is not an error.
    pub fn shutdown(&self, how: Shutdown) {
        let socket: &TcpStream = real_or!(Writing, &self.inner, Writer(socket) => socket.shutdown(how)).as_ref();
        let _ = SockRef::from(socket).shutdown(how);
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};

    use super::super::Listener;
    use super::*;

    async fn pair() -> (Stream, Stream) {
        let options = SocketOptions::default();
        let listener = Listener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), options).unwrap();
        let address = listener.local_addr().unwrap();
        let (ours, theirs) = tokio::join!(Stream::connect(address, options), listener.accept());
        (ours.unwrap(), theirs.unwrap())
    }

    #[tokio::test]
    async fn an_outgoing_connection_has_the_requested_receive_buffer() {
        let options = SocketOptions { receive_buffer_bytes: 10_000, ..SocketOptions::default() };
        let listener = Listener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), options).unwrap();
        let stream = Stream::connect(listener.local_addr().unwrap(), options).await.unwrap();
        let size = || Some(SockRef::from(real_or!(Whole, &stream.inner, _ => None)).recv_buffer_size().unwrap());
        let size = size().unwrap();
        // Linux doubles the requested size, so accept up to twice as much.
        assert!((10_000..=20_000).contains(&size), "{size}");
    }

    #[tokio::test]
    async fn a_peer_that_does_not_read_leaves_few_bytes_in_the_send_buffer() {
        if os::is_portable() {
            return;
        }
        let options = SocketOptions { send_buffer_bytes: -1, max_unsent_bytes: Some(64 << 10), ..Default::default() };
        let listener = Listener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), options).unwrap();
        let _client = Stream::connect(listener.local_addr().unwrap(), SocketOptions::default()).await.unwrap();
        let (_from_client, to_client) = listener.accept().await.unwrap().split();
        let piece = [0; 16 << 10];
        let mut written = to_client.write_vectored(&[IoSlice::new(&piece)], false).await.unwrap();
        while let Ok(bytes) = to_client.try_write(&piece) {
            written += bytes;
        }
        // The client's receive buffer takes up to 200 KiB.
        assert!(written < 512 << 10, "the socket has taken {written} bytes");
    }

    #[tokio::test]
    async fn both_ends_probe_an_idle_connection_before_a_firewall_forgets_it() {
        for stream in <[Stream; 2]>::from(pair().await) {
            let socket = || Some(SockRef::from(real_or!(Whole, &stream.inner, _ => None)));
            let socket = socket().unwrap();
            assert!(socket.keepalive().unwrap());
            assert!(socket.tcp_keepalive_time().unwrap() <= Duration::from_secs(60));
        }
    }

    #[tokio::test]
    async fn a_file_arrives_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let content: Vec<u8> = (0..3_000_000u32).map(|i| (i / 7) as u8).collect();
        let path = dir.path().join("log");
        File::open_append_rw(&path).unwrap().write_all_at(&content, 0).unwrap();
        let (client, server) = pair().await;
        let (mut from_server, _to_server) = client.split();
        let (_from_client, to_client) = server.split();
        let file = File::open_read(&path).unwrap();
        if os::is_portable() {
            return assert_eq!(to_client.send_file(&file, 0, 10).await.unwrap(), None);
        }
        let sending = crate::task::spawn(async move {
            let mut at = 10;
            loop {
                match to_client.send_file(&file, at, 4_000_000).await.unwrap().unwrap() {
                    0 => return at,
                    sent => at += sent,
                }
            }
        });
        let mut got = bytes::BytesMut::new();
        while from_server.read(&mut got).await.unwrap() > 0 {}
        assert_eq!(sending.await.unwrap(), 3_000_000, "`send_file` should return 0 only at the end of the file");
        assert!(got[..] == content[10..]);
    }

    #[tokio::test]
    async fn a_write_to_a_closed_connection_fails_without_a_signal() {
        let (client, server) = pair().await;
        drop(client);
        let (_from_client, to_client) = server.split();
        let mut errors = Vec::new();
        while !errors.contains(&io::ErrorKind::BrokenPipe) {
            errors.extend(to_client.write_vectored(&[IoSlice::new(b"abc")], false).await.err().map(|it| it.kind()));
            assert!(errors.len() < 100, "{errors:?}");
        }
    }

    #[tokio::test]
    async fn an_ipv4_client_of_a_dual_stack_socket_has_an_ipv4_address() {
        let options = SocketOptions::default();
        // Skip the test if the machine has no IPv6.
        let Ok(listener) = Listener::bind("[::]:0".parse().unwrap(), options) else { return };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, listener.local_addr().unwrap().port()));
        let (client, server) = tokio::join!(Stream::connect(address, options), listener.accept());
        let (client, server) = (client.unwrap(), server.unwrap());
        assert_eq!(server.peer_addr(), client.local_addr().unwrap());
        assert_eq!(server.local_addr().unwrap(), address);
    }

    #[tokio::test]
    async fn a_read_respects_the_limit_of_its_buffer() {
        let (client, server) = pair().await;
        let (_from_server, to_server) = client.split();
        let (mut from_client, _to_client) = server.split();
        let slices = [IoSlice::new(b"abc"), IoSlice::new(b"defg")];
        assert_eq!(to_server.write_vectored(&slices, true).await.unwrap(), 7);
        let mut got = bytes::BytesMut::with_capacity(100);
        from_client.readable().await.unwrap();
        assert_eq!(from_client.read(&mut (&mut got).limit(5)).await.unwrap(), 5);
        assert_eq!(&got[..], b"abcde");
        to_server.shutdown(Shutdown::Write);
        while from_client.read(&mut got).await.unwrap() > 0 {}
        assert_eq!(&got[..], b"abcdefg");
    }
}
