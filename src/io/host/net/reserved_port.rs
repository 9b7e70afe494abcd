//! A free port that is kept for another process.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use super::{BoundSocket, SocketOptions};

/// A port on 127.0.0.1 that is kept bound, so that the system does not assign it to anyone who asks for a free port.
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

    /// Lets a [`Listener`](super::Listener) of another process bind the port. On Linux, we keep our socket: another
    /// process may bind the port as long as our socket is not listening. So the port stays reserved even after that
    /// process exits. On other systems we must close our socket, which ends the reservation.
    pub fn hand_over(&mut self) {
        if crate::os::is_portable() {
            self.socket = None;
        }
    }
}
