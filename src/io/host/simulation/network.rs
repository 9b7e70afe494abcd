//! The TCP stacks of all machines, and the links between them.
//!
//! Each direction of a connection is a queue of packets with times of arrival. Nothing is lost from the middle of a
//! queue: while the network is cut or the peer has no power, the whole queue waits, as if TCP kept retransmitting.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::task::Waker;

use bytes::BytesMut;
use rustix::io::Errno;

use super::Timing;
use super::dice::{Delay, Dice};

/// TCP's initial retransmission timeout. TCP doubles the timeout after each attempt. So if a network cut has held a
/// packet back for 3 seconds, the packet may take up to 3 more seconds to arrive after the cut ends.
const RETRANSMISSION_MS: u64 = 200;
const FIRST_IP: u32 = Ipv4Addr::new(10, 0, 0, 1).to_bits();
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

pub(super) fn ip_of(host: usize) -> IpAddr {
    Ipv4Addr::from_bits(FIRST_IP + host as u32).into()
}

/// Identifies one end of a connection. The end that connected has an even id, and its peer has the next odd id.
pub(super) type EndId = u64;

fn peer_of(id: EndId) -> EndId {
    id ^ 1
}

#[derive(Debug)]
pub(super) struct Network {
    dice: Dice,
    now: u64,
    hosts: Vec<Host>,
    /// Bound ports, by host and number.
    ports: BTreeMap<(usize, u16), Port>,
    /// Both ends of a connection stay until both are closed.
    ends: BTreeMap<EndId, End>,
    next_end: EndId,
    /// When to look at the packets that an end has sent.
    arrivals: BTreeSet<(u64, EndId)>,
    /// The cut links, each as (sender, receiver).
    cuts: BTreeSet<(usize, usize)>,
    /// The host that connects, and the host and port that it cannot reach.
    port_cuts: BTreeSet<(usize, usize, u16)>,
}

#[derive(Debug)]
struct Host {
    name: String,
    is_on: bool,
    timing: Timing,
    last_port: u16,
}

#[derive(Debug)]
pub(super) struct Port {
    ip: IpAddr,
    pub(super) is_listening: bool,
    pub(super) backlog: VecDeque<EndId>,
    pub(super) acceptors: Waiters,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Connecting,
    Open,
    /// There is no socket: not yet, or not any more.
    Closed,
}

#[derive(Debug)]
pub(super) struct End {
    host: usize,
    address: SocketAddr,
    pub(super) state: State,
    pub(super) received: BytesMut,
    pub(super) has_eof: bool,
    pub(super) error: Option<Errno>,
    is_write_shut: bool,
    sent: VecDeque<(u64, Packet)>,
    /// The bytes of data in `sent`.
    sent_bytes: usize,
    /// Nothing in `sent` arrives before this time.
    held_until: u64,
    pub(super) readers: Waiters,
    pub(super) writers: Waiters,
}

#[derive(Debug)]
enum Packet {
    Syn,
    SynAck,
    Data(Vec<u8>),
    Fin,
    Reset,
}

#[derive(Debug, Default)]
pub(super) struct Waiters(Vec<Waker>);

impl Waiters {
    pub(super) fn add(&mut self, waker: &Waker) {
        if !self.0.iter().any(|known| known.will_wake(waker)) {
            self.0.push(waker.clone());
        }
    }

    pub(super) fn wake(&mut self) {
        self.0.drain(..).for_each(Waker::wake);
    }
}

impl End {
    fn new(host: usize, address: SocketAddr, state: State) -> Self {
        Self {
            host,
            address,
            state,
            received: BytesMut::new(),
            has_eof: false,
            error: None,
            is_write_shut: false,
            sent: VecDeque::new(),
            sent_bytes: 0,
            held_until: 0,
            readers: Waiters::default(),
            writers: Waiters::default(),
        }
    }

    fn fail(&mut self, error: Errno) {
        self.error.get_or_insert(error);
        (self.sent, self.sent_bytes) = (VecDeque::new(), 0);
        self.readers.wake();
        self.writers.wake();
    }
}

impl Network {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            dice: Dice::new(seed),
            now: 0,
            hosts: Vec::new(),
            ports: BTreeMap::new(),
            ends: BTreeMap::new(),
            next_end: 0,
            arrivals: BTreeSet::new(),
            cuts: BTreeSet::new(),
            port_cuts: BTreeSet::new(),
        }
    }

    pub(super) fn add_host(&mut self, name: &str) -> usize {
        assert!(self.resolve(name).is_none(), "the name {name} is taken");
        self.hosts.push(Host { name: name.to_owned(), is_on: true, timing: Timing::default(), last_port: u16::MAX });
        self.hosts.len() - 1
    }

    pub(super) fn set_timing(&mut self, host: usize, timing: Timing) {
        self.hosts[host].timing = timing;
    }

    pub(super) fn resolve(&self, name: &str) -> Option<IpAddr> {
        let known = self.hosts.iter().position(|host| host.name == name).map(ip_of);
        known.or((name == "localhost").then_some(Ipv4Addr::LOCALHOST.into()))
    }

    fn ephemeral_port(&mut self, host: usize) -> u16 {
        loop {
            let port = self.hosts[host].last_port.checked_add(1).unwrap_or(FIRST_EPHEMERAL_PORT);
            self.hosts[host].last_port = port;
            if !self.ports.contains_key(&(host, port)) {
                return port;
            }
        }
    }

    /// Binds a port, and returns the bound address. A port can have only one socket, even on different addresses of the
    /// machine.
    pub(super) fn bind(&mut self, host: usize, address: SocketAddr) -> io::Result<SocketAddr> {
        let ip = address.ip();
        if !(ip.is_unspecified() || ip.is_loopback() || ip == ip_of(host)) {
            return Err(Errno::ADDRNOTAVAIL.into());
        }
        let number = if address.port() == 0 { self.ephemeral_port(host) } else { address.port() };
        if self.ports.contains_key(&(host, number)) {
            return Err(Errno::ADDRINUSE.into());
        }
        let port = Port { ip, is_listening: false, backlog: VecDeque::new(), acceptors: Waiters::default() };
        self.ports.insert((host, number), port);
        Ok(SocketAddr::new(ip, number))
    }

    pub(super) fn port(&mut self, host: usize, number: u16) -> io::Result<&mut Port> {
        self.ports.get_mut(&(host, number)).ok_or_else(|| Errno::BADF.into())
    }

    pub(super) fn unbind(&mut self, host: usize, number: u16) {
        for id in self.ports.remove(&(host, number)).into_iter().flat_map(|port| port.backlog) {
            self.send(id, Packet::Reset);
            self.discard(id);
        }
    }

    /// Begins a handshake.
    pub(super) fn connect(&mut self, host: usize, to: SocketAddr) -> io::Result<EndId> {
        let (own_ip, peer) = if to.ip().is_loopback() || to.ip().is_unspecified() {
            (Ipv4Addr::LOCALHOST.into(), host)
        } else {
            (ip_of(host), (0..self.hosts.len()).find(|host| ip_of(*host) == to.ip()).ok_or(Errno::HOSTUNREACH)?)
        };
        let (id, from) = (self.next_end, SocketAddr::new(own_ip, self.ephemeral_port(host)));
        self.next_end += 2;
        self.ends.insert(id, End::new(host, from, State::Connecting));
        self.ends.insert(peer_of(id), End::new(peer, to, State::Closed));
        self.send(id, Packet::Syn);
        Ok(id)
    }

    /// Returns an end, unless its process has lost it.
    pub(super) fn end(&mut self, id: EndId) -> io::Result<&mut End> {
        self.ends.get_mut(&id).filter(|end| end.state != State::Closed).ok_or_else(|| Errno::BADF.into())
    }

    /// Returns the local and the peer's address of an end that exists.
    pub(super) fn addresses(&self, id: EndId) -> (SocketAddr, SocketAddr) {
        (self.ends[&id].address, self.ends[&peer_of(id)].address)
    }

    /// Returns how many bytes a write may have.
    pub(super) fn room(&mut self, id: EndId) -> io::Result<usize> {
        let end = self.end(id)?;
        if let Some(error) = end.error.or(end.is_write_shut.then_some(Errno::PIPE)) {
            return Err(error.into());
        }
        let (host, sent_bytes) = (end.host, end.sent_bytes);
        let unread = sent_bytes + self.ends[&peer_of(id)].received.len();
        Ok(self.hosts[host].timing.window_bytes.max(1).saturating_sub(unread))
    }

    /// Sends the first bytes of `bytes`, which fit into the window, and returns their number.
    pub(super) fn write(&mut self, id: EndId, bytes: &[u8]) -> io::Result<usize> {
        let host = self.end(id)?.host;
        let is_split = self.dice.chance(self.hosts[host].timing.split_writes);
        let len = if is_split { 1 + self.dice.below(bytes.len()) } else { bytes.len() };
        self.end(id)?.sent_bytes += len;
        self.send(id, Packet::Data(bytes[..len].to_vec()));
        Ok(len)
    }

    /// Tells the peer of an end that its window has room again.
    pub(super) fn open_window(&mut self, id: EndId) {
        self.ends.get_mut(&peer_of(id)).into_iter().for_each(|peer| peer.writers.wake());
    }

    pub(super) fn shut_write(&mut self, id: EndId) {
        let Ok(end) = self.end(id) else { return };
        end.writers.wake();
        if !std::mem::replace(&mut end.is_write_shut, true) && end.error.is_none() {
            self.send(id, Packet::Fin);
        }
    }

    pub(super) fn close(&mut self, id: EndId) {
        let Ok(end) = self.end(id) else { return };
        if end.received.is_empty() {
            self.shut_write(id);
        } else {
            self.send(id, Packet::Reset);
        }
        self.discard(id);
    }

    /// Takes the socket from an end, and tells the peer nothing.
    fn discard(&mut self, id: EndId) {
        let Some(end) = self.ends.get_mut(&id) else { return };
        (end.state, end.received) = (State::Closed, BytesMut::new());
        self.open_window(id);
        if self.ends[&peer_of(id)].state == State::Closed {
            self.ends.remove(&id);
            self.ends.remove(&peer_of(id));
        }
    }

    fn ends_of(&self, host: usize) -> Vec<EndId> {
        self.ends.iter().filter(|(_, end)| end.host == host).map(|(id, _)| *id).collect()
    }

    /// Closes the sockets of a process that has ended.
    pub(super) fn close_all(&mut self, host: usize) {
        self.ports.retain(|(of, _), _| *of != host);
        self.ends_of(host).into_iter().for_each(|id| self.close(id));
    }

    pub(super) fn power_off(&mut self, host: usize) {
        self.hosts[host].is_on = false;
        self.ports.retain(|(of, _), _| *of != host);
        for id in self.ends_of(host) {
            let Some(peer) = self.ends.get(&peer_of(id)).map(|peer| peer.host) else { continue };
            let is_linked = self.is_linked(host, peer);
            if let Some(end) = self.ends.get_mut(&id) {
                // Only the packets that have left the machine arrive.
                end.sent.truncate(if is_linked { self.dice.below(end.sent.len() + 1) } else { 0 });
            }
            self.discard(id);
        }
    }

    pub(super) fn power_on(&mut self, host: usize) {
        if !std::mem::replace(&mut self.hosts[host].is_on, true) {
            self.retransmit();
        }
    }

    pub(super) fn cut(&mut self, from: usize, to: usize) {
        self.cuts.insert((from, to));
    }

    pub(super) fn heal(&mut self, from: usize, to: usize) {
        if self.cuts.remove(&(from, to)) {
            self.retransmit();
        }
    }

    pub(super) fn cut_port(&mut self, from: usize, to: usize, port: u16) {
        self.port_cuts.insert((from, to, port));
    }

    pub(super) fn heal_port(&mut self, from: usize, to: usize, port: u16) {
        if self.port_cuts.remove(&(from, to, port)) {
            self.retransmit();
        }
    }

    pub(super) fn heal_all(&mut self) {
        self.cuts.clear();
        self.port_cuts.clear();
        self.retransmit();
    }

    pub(super) fn reset_between(&mut self, one: usize, other: usize) {
        let ids: Vec<_> = self.ends_of(one).into_iter().filter(|id| self.ends[&peer_of(*id)].host == other).collect();
        for id in ids.into_iter().flat_map(|id| [id, peer_of(id)]) {
            self.ends.get_mut(&id).into_iter().for_each(|end| end.fail(Errno::CONNRESET));
        }
    }

    /// Delays by `ms` what `from` sends to `to` on the existing connections to one listener, which is given by its host
    /// and its port. Connections that are already held back are not changed.
    pub(super) fn hold(&mut self, from: usize, to: usize, listener: (usize, u16), ms: u64) {
        let until = self.now + ms;
        for id in self.ends_of(from) {
            let peer = &self.ends[&peer_of(id)];
            let sides = [(from, self.ends[&id].address.port()), (to, peer.address.port())];
            if peer.host == to
                && sides.contains(&listener)
                && let Some(end) = self.ends.get_mut(&id).filter(|end| end.held_until <= self.now)
            {
                end.held_until = until;
                self.arrivals.insert((until, id));
            }
        }
    }

    fn retransmit(&mut self) {
        for (id, end) in &self.ends {
            let Some((due, _)) = end.sent.front() else { continue };
            let longest_ms = self.now.saturating_sub(*due).clamp(RETRANSMISSION_MS, 50 * RETRANSMISSION_MS);
            self.arrivals.insert((self.now + self.dice.delay(Delay::up_to(longest_ms)), *id));
        }
    }

    fn is_linked(&self, from: usize, to: usize) -> bool {
        self.hosts[to].is_on && !self.cuts.contains(&(from, to))
    }

    fn send(&mut self, id: EndId, packet: Packet) {
        let Some(end) = self.ends.get_mut(&id) else { return };
        let at = self.now + self.dice.delay(self.hosts[end.host].timing.network);
        let at = at.max(end.sent.back().map_or(0, |(at, _)| *at));
        end.sent.push_back((at, packet));
        self.arrivals.insert((at, id));
    }

    /// Returns the time at which [`Network::advance_to`] has something to do.
    pub(super) fn next_arrival(&self) -> u64 {
        self.arrivals.first().map_or(u64::MAX, |(at, _)| *at)
    }

    /// Delivers the packets that are due.
    pub(super) fn advance_to(&mut self, now: u64) {
        self.now = now;
        while self.next_arrival() <= now
            && let Some((_, id)) = self.arrivals.pop_first()
        {
            while let Some(packet) = self.take_arrived(id) {
                self.receive(peer_of(id), packet);
            }
        }
    }

    fn take_arrived(&mut self, id: EndId) -> Option<Packet> {
        let end = self.ends.get(&id)?;
        let peer = self.ends.get(&peer_of(id))?;
        let to = peer.host;
        if self.port_cuts.contains(&(end.host, to, peer.address.port())) {
            return None;
        }
        let (at, packet) = end.sent.front()?;
        // The peer accepts a connection only after packets have passed in both directions.
        let needs_way_back = matches!(packet, Packet::Syn);
        let is_early = end.held_until.max(*at) > self.now;
        if is_early || !self.is_linked(end.host, to) || (needs_way_back && !self.is_linked(to, end.host)) {
            return None;
        }
        let end = self.ends.get_mut(&id)?;
        let (_, packet) = end.sent.pop_front()?;
        if let Packet::Data(bytes) = &packet {
            end.sent_bytes -= bytes.len();
        }
        Some(packet)
    }

    fn receive(&mut self, id: EndId, packet: Packet) {
        let Some(end) = self.ends.get_mut(&id) else { return };
        match (packet, end.state) {
            (Packet::Syn, _) => {
                let ip = end.address.ip();
                let port = self.ports.get_mut(&(end.host, end.address.port()));
                let Some(port) = port.filter(|port| port.is_listening && (port.ip.is_unspecified() || port.ip == ip))
                else {
                    return self.send(id, Packet::Reset);
                };
                end.state = State::Open;
                port.backlog.push_back(id);
                port.acceptors.wake();
                return self.send(id, Packet::SynAck);
            }
            (Packet::Reset | Packet::Fin, State::Closed) => {}
            (_, State::Closed) => return self.send(id, Packet::Reset),
            (Packet::Reset, State::Connecting) => end.fail(Errno::CONNREFUSED),
            (Packet::Reset, State::Open) => end.fail(Errno::CONNRESET),
            (Packet::SynAck, _) => end.state = State::Open,
            (Packet::Data(bytes), _) => end.received.extend_from_slice(&bytes),
            (Packet::Fin, _) => end.has_eof = true,
        }
        end.readers.wake();
    }
}
