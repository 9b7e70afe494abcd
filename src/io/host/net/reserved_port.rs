//! A free port that is kept for another process.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use super::{BoundSocket, SocketOptions};

/// A port on 127.0.0.1 that the system gives to nobody who asks for a free one.
#[derive(Debug)]
pub struct ReservedPort {
    address: SocketAddr,
    socket: Option<BoundSocket>,
}

impl ReservedPort {
    /// Reserves a free port.
    pub fn new() -> io::Result<Self> {
        let socket = BoundSocket::bind((Ipv4Addr::LOCALHOST, 0).into(), SocketOptions::default())?;
        Ok(Self { address: socket.local_addr(), socket: Some(socket) })
    }

    /// Returns the address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Lets a [`Listener`](super::Listener) of another process take the port. Linux permits that beside a socket that
    /// does not listen, so the reservation outlasts that process. On other systems it ends here.
    pub fn hand_over(&mut self) {
        if crate::os::is_portable() {
            self.socket = None;
        }
    }
}
