//! The floor of the steady load: what the kernel charges for its sockets and appends. Three threads pass its batches as
//! a leader and two followers must, and parse, check and index nothing.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};
use rustix::time::{ClockId, clock_gettime};

use crate::kit::Stopwatch;
use crate::pause;
use crate::wait::TIMEOUT;

/// What the Java producer makes of the load.
const BATCH_BYTES: usize = 5000;
const BATCHES_PER_SECOND: u32 = 156;
/// A fetch request, or a produce response.
const SMALL_BYTES: usize = 100;
const NODES: usize = 3;
const PARTITIONS: usize = 48;
/// The time that a consumer takes to send its next fetch.
const CONSUMER_TIME: Duration = Duration::from_micros(300);

/// Who is at the other end of a node's socket.
#[derive(Clone, Copy, PartialEq)]
enum Peer {
    Producer,
    Consumer,
    Follower,
    Leader,
}

#[derive(Default)]
struct Node {
    sockets: Vec<(Peer, TcpStream)>,
}

/// Returns the CPU of the three nodes, in ms for each second. Run it beside the real load, so that it meets the same
/// cold caches.
///
/// # Errors
/// A socket or a file in `dir` fails.
pub fn measure(dir: &Path, length: Duration) -> Result<f64> {
    let mut nodes: [Node; NODES] = Default::default();
    let mut clients = Vec::new();
    for leader in 0..NODES {
        clients.push((nodes[leader].accept(Peer::Producer)?, nodes[leader].accept(Peer::Consumer)?));
        for follower in (0..NODES).filter(|follower| *follower != leader) {
            let socket = nodes[leader].accept(Peer::Follower)?;
            nodes[follower].sockets.push((Peer::Leader, socket));
        }
    }
    let batches = BATCHES_PER_SECOND * u32::try_from(length.as_secs())?;
    std::thread::scope(|scope| {
        let threads = nodes.each_ref().map(|node| scope.spawn(move || node.serve(dir, batches as usize)));
        produce_and_consume(&clients, batches)?;
        let mut cpu = Duration::ZERO;
        for thread in threads {
            cpu += thread.join().map_err(|_| anyhow!("a thread panicked"))??;
        }
        Ok(cpu.div_duration_f64(length) * 1000.0)
    })
}

fn produce_and_consume(clients: &[(TcpStream, TcpStream)], batches: u32) -> Result<()> {
    let watch = Stopwatch::start();
    for (batch, (producer, consumer)) in (1..=batches).zip(clients.iter().cycle()) {
        send(producer, BATCH_BYTES)?;
        receive(producer, SMALL_BYTES)?;
        receive(consumer, BATCH_BYTES)?;
        pause::until(Stopwatch::start(), CONSUMER_TIME);
        send(consumer, SMALL_BYTES)?;
        pause::until(watch, Duration::from_secs(1) * batch / BATCHES_PER_SECOND);
    }
    Ok(())
}

impl Node {
    /// Returns the peer's end of a new connection.
    fn accept(&mut self, peer: Peer) -> Result<TcpStream> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let theirs = TcpStream::connect(listener.local_addr()?)?;
        let (own, _) = listener.accept()?;
        for socket in [&own, &theirs] {
            socket.set_nodelay(true)?;
            socket.set_read_timeout(Some(TIMEOUT))?;
        }
        self.sockets.push((peer, own));
        Ok(theirs)
    }

    /// Returns the CPU time that the batches took.
    fn serve(&self, dir: &Path, batches: usize) -> Result<Duration> {
        let files: Vec<File> = (0..PARTITIONS).map(|_| tempfile::tempfile_in(dir)).collect::<Result<_, _>>()?;
        let mut poll = Poll::new()?;
        for (at, (_, socket)) in self.sockets.iter().enumerate() {
            poll.registry().register(&mut SourceFd(&socket.as_raw_fd()), Token(at), Interest::READABLE)?;
        }
        let mut events = Events::with_capacity(self.sockets.len());
        let mut appends = 0;
        let mut awaited_followers = 0;
        let before = thread_cpu()?;
        while appends < batches || awaited_followers > 0 {
            poll.poll(&mut events, Some(TIMEOUT))?;
            ensure!(!events.is_empty(), "no batch arrives");
            for event in &events {
                let (peer, socket) = &self.sockets[event.token().0];
                if matches!(peer, Peer::Producer | Peer::Leader) {
                    receive(socket, BATCH_BYTES)?;
                    send(&files[appends % PARTITIONS], BATCH_BYTES)?;
                    appends += 1;
                } else {
                    receive(socket, SMALL_BYTES)?;
                }
                match peer {
                    Peer::Producer => {
                        self.send_to(Peer::Follower, BATCH_BYTES)?;
                        awaited_followers = NODES - 1;
                    }
                    Peer::Leader => send(socket, SMALL_BYTES)?,
                    Peer::Follower => {
                        awaited_followers -= 1;
                        if awaited_followers == 0 {
                            self.send_to(Peer::Producer, SMALL_BYTES)?;
                            self.send_to(Peer::Consumer, BATCH_BYTES)?;
                        }
                    }
                    Peer::Consumer => {}
                }
            }
        }
        Ok(thread_cpu()? - before)
    }

    fn send_to(&self, wanted: Peer, bytes: usize) -> Result<()> {
        self.sockets.iter().filter(|(peer, _)| *peer == wanted).try_for_each(|(_, socket)| send(socket, bytes))
    }
}

fn send(mut to: impl Write, bytes: usize) -> Result<()> {
    Ok(to.write_all(&[1; BATCH_BYTES][..bytes])?)
}

fn receive(mut from: &TcpStream, bytes: usize) -> Result<()> {
    Ok(from.read_exact(&mut [0; BATCH_BYTES][..bytes])?)
}

fn thread_cpu() -> Result<Duration> {
    Ok(clock_gettime(ClockId::ThreadCPUTime).try_into()?)
}
