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

    /// Lets a [`Listener`](super::Listener) of another process bind the port. Linux allows that while our socket is
    /// bound but not listening, so the reservation stays even after that process ends. On other systems, this call ends
    /// the reservation.
    pub fn hand_over(&mut self) {
        if crate::os::is_portable() {
            self.socket = None;
        }
    }
}
