//! A socket that accepts connections.

use std::io;
use std::net::{Ipv6Addr, SocketAddr};

use socket2::{Domain, Protocol, Socket, Type};

use super::{SocketOptions, Stream};

/// A listening socket. Accepted streams have TCP_NODELAY, keepalive and the buffer sizes set.
#[derive(Debug)]
pub struct Listener {
    inner: tokio::net::TcpListener,
    options: SocketOptions,
}

/// A socket that has its port, but refuses connections until [`BoundSocket::listen`] is called.
#[derive(Debug)]
pub struct BoundSocket {
    socket: Socket,
    address: SocketAddr,
    options: SocketOptions,
}

impl BoundSocket {
    /// Binds the address. The IPv6 wildcard address accepts IPv4 connections too, as in Java. Error messages include
    /// the address.
    pub fn bind(address: SocketAddr, options: SocketOptions) -> io::Result<Self> {
        let socket = Self::open(address, options).map_err(|error| with_address(address, &error))?;
        Ok(Self { address: socket.local_addr()?.as_socket().unwrap_or(address), socket, options })
    }

    fn open(address: SocketAddr, options: SocketOptions) -> io::Result<Socket> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        if address.ip() == Ipv6Addr::UNSPECIFIED {
            socket.set_only_v6(false)?;
        }
        // Set SO_REUSEADDR, so that a restarted node can bind while its old connections are in TIME_WAIT.
        socket.set_reuse_address(true)?;
        // Accepted sockets inherit the listener's receive buffer size. Setting it after accept would be too late: the
        // size determines the TCP window scale, which is negotiated in the handshake.
        if let Ok(size @ 1..) = usize::try_from(options.receive_buffer_bytes) {
            socket.set_recv_buffer_size(size)?;
        }
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        Ok(socket)
    }

    /// Returns the bound address, with the real port if 0 was requested.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Lets clients connect. Must be called inside the Tokio runtime. Fails if another socket listens on the address.
    pub fn listen(self) -> io::Result<Listener> {
        self.socket.listen(self.options.listen_backlog.max(1)).map_err(|error| with_address(self.address, &error))?;
        Ok(Listener { inner: tokio::net::TcpListener::from_std(self.socket.into())?, options: self.options })
    }
}

fn with_address(address: SocketAddr, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{address}: {error}"))
}

impl Listener {
    /// Binds and listens: see [`BoundSocket`].
    pub fn bind(address: SocketAddr, options: SocketOptions) -> io::Result<Self> {
        BoundSocket::bind(address, options)?.listen()
    }

    /// Waits for the next connection. An error means that one connection failed or that file descriptors ran out. The
    /// listener is still usable, so back off and retry.
    pub async fn accept(&self) -> io::Result<Stream> {
        let (stream, peer) = self.inner.accept().await?;
        // A dual-stack socket reports IPv4 clients as IPv4-mapped IPv6 addresses, so convert those back to IPv4.
        Stream::set_up(stream, canonical(peer), self.options)
    }

    /// Returns the bound address, with the real port if 0 was requested.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }
}

/// Converts an IPv4-mapped IPv6 address to IPv4. Returns any other address unchanged.
pub(super) fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}
