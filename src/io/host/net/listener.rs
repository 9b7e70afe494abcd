//! A socket that accepts connections.

use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd;

use socket2::{Domain, Protocol, Socket, Type};

use super::{SocketOptions, Stream};
use crate::limits::{self, Reserved};
#[cfg(feature = "simulation")]
use crate::simulation::Port;

/// A listening socket. Accepted streams have TCP_NODELAY, keepalive and the buffer sizes set.
#[derive(Debug)]
pub struct Listener {
    inner: Listening,
    options: SocketOptions,
}

#[derive(Debug)]
enum Listening {
    Real(tokio::net::TcpListener),
    #[cfg(feature = "simulation")]
    Simulated(Port),
}

/// A socket that has its port, but refuses connections until [`BoundSocket::listen`] is called.
#[derive(Debug)]
pub struct BoundSocket {
    socket: Bound,
    address: SocketAddr,
    options: SocketOptions,
}

#[derive(Debug)]
enum Bound {
    Real(Socket),
    #[cfg(feature = "simulation")]
    Simulated(Port),
}

impl BoundSocket {
    /// Binds the address. The IPv6 wildcard address accepts IPv4 connections too, as in Java. Error messages include
    /// the address.
    pub fn bind(address: SocketAddr, options: SocketOptions) -> io::Result<Self> {
        if_simulated!(process => {
            let port = Port::bind(process, address).map_err(|error| with_address(address, &error))?;
            Ok(Self { address: port.address, socket: Bound::Simulated(port), options })
        });
        let socket = Self::open(address, options).map_err(|error| with_address(address, &error))?;
        Ok(Self { address: socket.local_addr()?.as_socket().unwrap_or(address), socket: Bound::Real(socket), options })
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
        let options = self.options;
        let socket =
            real_or!(Bound, self.socket, port => Ok(Listener { inner: Listening::Simulated(port.listen()?), options }));
        socket.listen(options.listen_backlog.max(1)).map_err(|error| with_address(self.address, &error))?;
        Ok(Listener { inner: Listening::Real(tokio::net::TcpListener::from_std(socket.into())?), options })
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
        match self.accept_any().await? {
            (stream, Reserved::No) => Ok(stream),
            _ => Err(io::Error::other(format!("the limit of {} open files is nearly reached", limits::open_files()))),
        }
    }

    /// Like [`Listener::accept`], but also returns connections whose file descriptor is [`Reserved`]. The caller must
    /// close such a connection at once, unless it is of the kind for which the descriptor is reserved. Otherwise
    /// descriptors could run out, and a log that fails to open a file takes its log directory offline.
    pub async fn accept_any(&self) -> io::Result<(Stream, Reserved)> {
        let listener =
            real_or!(Listening, &self.inner, port => Ok((Stream::simulated(port.accept().await?), Reserved::No)));
        let (stream, peer) = listener.accept().await?;
        let reserved = Reserved::of(stream.as_raw_fd(), limits::open_files());
        // A dual-stack socket reports IPv4 clients as IPv4-mapped IPv6 addresses, so convert those back to IPv4.
        Ok((Stream::set_up(stream, canonical(peer), self.options)?, reserved))
    }

    /// Returns the bound address, with the real port if 0 was requested.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        real_or!(Listening, &self.inner, port => Ok(port.address)).local_addr()
    }
}

/// Converts an IPv4-mapped IPv6 address to IPv4. Returns any other address unchanged.
pub(super) fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}
