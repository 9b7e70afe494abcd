//! Ports for tests whose nodes must know the addresses of the controllers in advance.

use std::net::TcpListener;
use std::sync::atomic::{AtomicU32, Ordering};

/// Returns a different free port on each call. The port is below the ephemeral range, so the OS cannot assign it to
/// another test's socket before the node binds it.
pub fn free_port() -> u16 {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    loop {
        let number = std::process::id().wrapping_mul(100).wrapping_add(CALLS.fetch_add(1, Ordering::Relaxed));
        let port = 10_000 + (number % 22_000) as u16;
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
}
