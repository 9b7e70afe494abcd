//! TCP proxies between the nodes, used to simulate network partitions ("cuts").
//!
//! A cut is silent: connections stay open and new ones are accepted, but no bytes get through. The proxy holds the
//! bytes back until the network is restored.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use anyhow::{Context, Result};

use super::link::Links;

/// Pairs of nodes that cannot reach each other, and the process id of each node.
#[derive(Debug, Default)]
pub struct Network {
    cut: Mutex<BTreeSet<(i32, i32)>>,
    healed: Condvar,
    processes: Mutex<BTreeMap<i32, u32>>,
    /// Slow links, which simulate nodes that are far apart. If this is set, a cut blocks only new connections.
    links: Option<Links>,
}

impl Network {
    /// Creates a network with slow links.
    pub fn of(links: Links) -> Self {
        Self { links: Some(links), ..Self::default() }
    }

    /// Opens a port that forwards connections to `port` on `node`. The new port stays open until the test process
    /// exits.
    ///
    /// # Errors
    /// No port is free.
    pub fn proxy_port(self: &Arc<Self>, node: i32, port: u16) -> Result<u16> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let proxy_port = listener.local_addr()?.port();
        let network = Arc::clone(self);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let network = Arc::clone(&network);
                // Ignore the thread's result: an error only closes this one connection.
                thread::spawn(move || network.join(stream, proxy_port, node, port));
            }
        });
        Ok(proxy_port)
    }

    /// Records the process id of a node, so that the proxy can find out which node opened a connection.
    pub fn register_process(&self, node: i32, process: u32) {
        lock(&self.processes).insert(node, process);
    }

    /// Cuts the network between two nodes.
    pub fn cut(&self, one: i32, other: i32) {
        lock(&self.cut).insert(pair(one, other));
    }

    /// Restores the network between all nodes.
    pub fn heal(&self) {
        lock(&self.cut).clear();
        self.healed.notify_all();
    }

    fn join(self: Arc<Self>, from: TcpStream, proxy_port: u16, node: i32, port: u16) -> Result<()> {
        let caller = self.caller(from.peer_addr()?.port(), proxy_port)?;
        let between = pair(caller, node);
        self.wait(between);
        if let Some(links) = &self.links {
            links.delay_handshake();
        }
        let to = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        from.set_nodelay(true)?;
        to.set_nodelay(true)?;
        let (back_from, back_to) = (to.try_clone()?, from.try_clone()?);
        let network = Arc::clone(&self);
        thread::spawn(move || network.forward(back_from, back_to, (node, caller)));
        self.forward(from, to, (caller, node));
        Ok(())
    }

    /// Forwards bytes until one side closes the connection, and closes the other side too.
    fn forward(&self, mut from: TcpStream, mut to: TcpStream, direction: (i32, i32)) {
        if let Some(links) = &self.links {
            return links.forward(direction, &from, &to);
        }
        let between = pair(direction.0, direction.1);
        let mut buffer = vec![0; 64 << 10];
        loop {
            let read = from.read(&mut buffer).unwrap_or_default();
            self.wait(between);
            let Some(bytes) = buffer.get(..read).filter(|bytes| !bytes.is_empty()) else { break };
            if to.write_all(bytes).is_err() {
                break;
            }
        }
        // Ignore errors: the connections may be closed already.
        let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
    }

    fn wait(&self, between: (i32, i32)) {
        let waited = self.healed.wait_while(lock(&self.cut), |cut| cut.contains(&between));
        drop(waited.unwrap_or_else(PoisonError::into_inner));
    }

    /// Returns the node whose process has connected from `port` to `proxy_port`.
    fn caller(&self, port: u16, proxy_port: u16) -> Result<i32> {
        let ends = format!("0100007F:{port:04X} 0100007F:{proxy_port:04X}");
        let table = fs::read_to_string("/proc/net/tcp")?;
        let row = table.lines().find(|line| line.contains(&ends)).context("the connection has ended")?;
        let socket = format!("socket:[{}]", row.split_whitespace().nth(9).context("the socket has no inode")?);
        let processes = lock(&self.processes).clone();
        let owns_socket = |process: &u32| {
            let mut open = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
            open.any(|it| fs::read_link(it.path()).is_ok_and(|to| to.as_os_str() == socket.as_str()))
        };
        let found = processes.iter().find(|(_, process)| owns_socket(process));
        Ok(*found.context("the connection is not from a node")?.0)
    }
}

fn pair(one: i32, other: i32) -> (i32, i32) {
    (one.min(other), one.max(other))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_sent_during_a_cut_arrive_after_it() {
        let network = Arc::new(Network::default());
        network.register_process(1, std::process::id());
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let proxy_port = network.proxy_port(2, listener.local_addr().unwrap().port()).unwrap();
        let mut from = TcpStream::connect((Ipv4Addr::LOCALHOST, proxy_port)).unwrap();
        let (mut to, _) = listener.accept().unwrap();
        let mut byte = [0];
        from.write_all(&[1]).unwrap();
        to.read_exact(&mut byte).unwrap();
        network.cut(2, 1);
        from.write_all(&[2]).unwrap();
        to.set_read_timeout(Some(std::time::Duration::from_millis(50))).unwrap();
        assert!(to.read_exact(&mut byte).is_err(), "nothing should arrive during the cut");
        network.heal();
        to.set_read_timeout(None).unwrap();
        to.read_exact(&mut byte).unwrap();
        assert_eq!(byte, [2]);
        drop(from);
        assert_eq!(to.read(&mut byte).unwrap(), 0, "the other side should be closed too");
    }
}
