//! Ports for tests whose nodes must know the addresses of the controllers in advance.

use std::net::{TcpListener, UdpSocket};

/// Returns a different free port on each call. The port is below the ephemeral range, so the OS cannot assign it to
/// another test's socket before the node binds it. The UDP port of the same number stays bound, which reserves the
/// port against tests in other processes.
pub fn free_port() -> u16 {
    let ports = (10_000..32_000).cycle().skip(std::process::id() as usize % 22_000);
    for port in ports.take(22_000) {
        if let Ok(reservation) = UdpSocket::bind(("127.0.0.1", port))
            && TcpListener::bind(("127.0.0.1", port)).is_ok()
        {
            std::mem::forget(reservation);
            return port;
        }
    }
    panic!("no port is free");
}
