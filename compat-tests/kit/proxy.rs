//! A TCP proxy in front of a listener, as a sidecar or a port mapping is.

use std::io;
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread::{self, JoinHandle};

use anyhow::Result;

/// Dropping it closes its connections, and its port then refuses new ones.
#[derive(Debug)]
pub struct Proxy {
    pub port: u16,
    pub target: u16,
    is_over: Arc<AtomicBool>,
    acceptor: Option<JoinHandle<()>>,
}

impl Proxy {
    /// Forwards the connections to `port` to the port `target`.
    ///
    /// # Errors
    /// The port is in use.
    pub fn start(port: u16, target: u16) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        let is_over = Arc::new(AtomicBool::new(false));
        let seen = is_over.clone();
        let acceptor = thread::spawn(move || accept_until(&seen, listener, target));
        Ok(Self { port, target, is_over, acceptor: Some(acceptor) })
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.is_over.store(true, SeqCst);
        // Wake the acceptor. If it has just ended, this is refused.
        let _ = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port));
        if let Some(acceptor) = self.acceptor.take() {
            let _ = acceptor.join();
        }
    }
}

fn accept_until(is_over: &AtomicBool, listener: TcpListener, target: u16) {
    let mut accepted = Vec::new();
    for caller in listener.incoming().flatten() {
        if is_over.load(SeqCst) {
            break;
        }
        if join(&caller, target).is_ok() {
            accepted.push(caller);
        }
    }
    drop(listener);
    for caller in accepted {
        let _ = caller.shutdown(Shutdown::Both);
    }
}

fn join(caller: &TcpStream, target: u16) -> io::Result<()> {
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, target))?;
    for (from, to) in [(caller, &server), (&server, caller)] {
        let mut from = from.try_clone()?;
        let mut to = to.try_clone()?;
        to.set_nodelay(true)?;
        thread::spawn(move || {
            // However one direction ends, the other ends with it.
            let _ = io::copy(&mut from, &mut to);
            let _ = to.shutdown(Shutdown::Both);
        });
    }
    Ok(())
}
