//! A test service and its client. The first byte of each request selects what the service does.

#![allow(dead_code, missing_docs, reason = "each test file uses only part of this module")]

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use net::{
    BoundListeners, Chunk, Frame, Limits, ListenerSpec, PeerInfo, RequestOutcome, Response, Server, Service,
    SharedLimits,
};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{oneshot, watch};

/// Echoes the request.
pub const ECHO: u8 = b'e';
/// Responds when [`Tester::release`] is called with the request's second byte.
pub const LATER: u8 = b'l';
/// Responds when `Tester::is_synced` is set. The second byte is the memory that it holds until then, in KiB.
pub const SYNC: u8 = b'y';
/// As [`LATER`], but later requests wait for it, and it may be abandoned.
pub const LISTING: u8 = b'i';
pub const NOTHING: u8 = b'n';
/// Sends no response, and burns CPU time so that the service falls behind the client.
pub const WORK: u8 = b'w';
pub const CLOSE: u8 = b'c';
/// Echoes the request, and closes the connection.
pub const LAST: u8 = b'z';
/// Limits the size of later requests on this connection to the value of the second byte.
pub const SHORT: u8 = b's';
/// Responds with an in-memory chunk. The second byte is its size in KiB.
pub const KIB: u8 = b'k';
/// Responds with the chunks of `Tester::file`.
pub const FILE: u8 = b'f';
/// Responds, but keeps the request's frame in `Tester::held`.
pub const HOLD: u8 = b'h';
/// Responds, and mutes the connection. The second byte is the throttle time in tenths of a second.
pub const THROTTLE: u8 = b't';
pub const PANIC: u8 = b'p';
/// Panics in the future of a deferred response (`RequestOutcome::Later`).
pub const PANIC_LATER: u8 = b'q';

#[derive(Default)]
pub struct Tester {
    pub handled: watch::Sender<usize>,
    pub connected: watch::Sender<usize>,
    pub is_synced: watch::Sender<bool>,
    waiting: Mutex<BTreeMap<u8, oneshot::Sender<()>>>,
    pub held: Mutex<Vec<Frame>>,
    pub file: Mutex<Vec<Chunk>>,
}

impl Tester {
    /// Waits for the `LATER` request whose second byte is `id`, and releases its response.
    pub async fn release(&self, id: u8) {
        loop {
            if let Some(waiting) = self.waiting.lock().remove(&id) {
                let _ = waiting.send(());
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Waits until the service has received at least `n` requests.
    pub async fn handled(&self, n: usize) {
        self.handled.subscribe().wait_for(|count| *count >= n).await.unwrap();
    }
}

pub struct Connection {
    /// The size limit of the next request.
    max_bytes: Option<i32>,
    memory_awaiting_sync: Option<usize>,
}

impl Service for Tester {
    type Connection = Connection;

    fn connected(&self, peer: PeerInfo) -> Connection {
        self.connected.send_modify(|n| *n += 1);
        // Give SASL connections a request size limit. While a connection has one, the server treats it as
        // unauthenticated.
        Connection { max_bytes: (&*peer.listener == "SASL").then_some(9), memory_awaiting_sync: None }
    }

    fn request_max_bytes(&self, connection: &Connection) -> Option<i32> {
        connection.max_bytes
    }

    fn memory_awaiting_sync(&self, connection: &mut Connection) -> Option<usize> {
        connection.memory_awaiting_sync.take()
    }

    fn may_abandon(&self, request: &[u8]) -> bool {
        request.first() == Some(&LISTING)
    }

    async fn request(&self, connection: &mut Connection, frame: Frame) -> RequestOutcome {
        self.handled.send_modify(|n| *n += 1);
        let bytes = frame.bytes.clone();
        let second = bytes.get(1).copied().unwrap_or_default();
        match bytes.first().copied().unwrap_or(ECHO) {
            LATER => {
                let (send, released) = oneshot::channel();
                self.waiting.lock().insert(second, send);
                drop(frame);
                RequestOutcome::Later(Box::pin(async move {
                    let _ = released.await;
                    response(vec![Chunk::Bytes(bytes)])
                }))
            }
            SYNC => {
                connection.memory_awaiting_sync = Some(usize::from(second) << 10);
                let mut is_synced = self.is_synced.subscribe();
                RequestOutcome::Later(Box::pin(async move {
                    let _ = is_synced.wait_for(|is_synced| *is_synced).await;
                    response(vec![Chunk::Bytes(bytes)])
                }))
            }
            LISTING => {
                let (send, released) = oneshot::channel();
                self.waiting.lock().insert(second, send);
                let _ = released.await;
                RequestOutcome::Ready(response(vec![Chunk::Bytes(bytes)]))
            }
            NOTHING => RequestOutcome::Ready(Response::None),
            WORK => {
                let sum = (0..4u8)
                    .flat_map(|turn| bytes.iter().map(move |byte| byte ^ turn))
                    .fold(0u64, |a, b| a + u64::from(b));
                std::hint::black_box(sum);
                RequestOutcome::Ready(Response::None)
            }
            CLOSE => RequestOutcome::Close,
            LAST => {
                let Response::Chunks(chunks) = response(vec![Chunk::Bytes(bytes)]) else { unreachable!("not chunks") };
                RequestOutcome::Ready(Response::Last(chunks))
            }
            SHORT => {
                connection.max_bytes = Some(second.into());
                RequestOutcome::Ready(Response::None)
            }
            KIB => RequestOutcome::Ready(response(vec![Chunk::Bytes(vec![7; usize::from(second) << 10].into())])),
            FILE => RequestOutcome::Ready(response(self.file.lock().clone())),
            HOLD => {
                self.held.lock().push(frame);
                RequestOutcome::Ready(response(vec![]))
            }
            THROTTLE => {
                let Response::Chunks(chunks) = response(vec![]) else { unreachable!("not chunks") };
                RequestOutcome::Ready(Response::Throttled(chunks, Duration::from_millis(100) * second.into()))
            }
            PANIC => panic!("deliberate test panic"),
            PANIC_LATER => RequestOutcome::Later(Box::pin(async { panic!("deliberate test panic") })),
            _ => RequestOutcome::Ready(response(vec![Chunk::Bytes(bytes)])),
        }
    }
}

fn response(mut chunks: Vec<Chunk>) -> Response {
    let len = |chunk: &Chunk| match chunk {
        Chunk::Bytes(bytes) => bytes.len() as u32,
        Chunk::File { len, .. } => *len,
    };
    let total_len: u32 = chunks.iter().map(len).sum();
    chunks.insert(0, Chunk::Bytes(Bytes::copy_from_slice(&total_len.to_be_bytes())));
    Response::Chunks(chunks)
}

pub struct Setup {
    pub server: Server,
    pub service: Arc<Tester>,
    pub limits: SharedLimits,
    pub addresses: Vec<SocketAddr>,
}

pub fn serve(limits: Limits) -> Setup {
    serve_on(limits, &[("PLAINTEXT", false)])
}

/// Starts a server with these listeners, each given as `(name, is_protected)`.
pub fn serve_on(limits: Limits, listeners: &[(&str, bool)]) -> Setup {
    serve_with(limits, listeners, host::net::SocketOptions { listen_backlog: 1_000, ..Default::default() })
}

pub fn serve_with(limits: Limits, listeners: &[(&str, bool)], options: host::net::SocketOptions) -> Setup {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let specs: Vec<_> = listeners
        .iter()
        .map(|(name, is_protected)| ListenerSpec {
            name: (*name).to_owned(),
            address,
            tls: None,
            is_protected: *is_protected,
        })
        .collect();
    let limits = limits.shared();
    let bound = BoundListeners::bind(&specs, options, Arc::clone(&limits)).unwrap();
    let addresses = bound.addresses().to_vec();
    let service = Arc::new(Tester::default());
    Setup { server: bound.listen().unwrap().serve(Arc::clone(&service)), service, limits, addresses }
}

impl Setup {
    pub async fn client(&self) -> Client {
        self.client_of(0).await
    }

    pub async fn client_of(&self, listener: usize) -> Client {
        Client(TcpStream::connect(self.addresses[listener]).await.unwrap())
    }

    /// Waits until the server's stats satisfy `condition`.
    pub async fn until(&self, condition: impl Fn(net::Stats) -> bool) {
        while !condition(self.server.stats()) {
            tokio::task::yield_now().await;
        }
    }
}

pub struct Client(pub TcpStream);

impl Client {
    pub async fn raw(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).await.unwrap();
    }

    pub async fn send(&mut self, kind: u8, rest: &[u8]) {
        self.raw(&request(kind, rest)).await;
    }

    /// Returns the next response; `None` if the connection was closed.
    pub async fn response(&mut self) -> Option<Bytes> {
        let mut len = [0; 4];
        self.0.read_exact(&mut len).await.ok()?;
        let mut bytes = BytesMut::zeroed(u32::from_be_bytes(len) as usize);
        self.0.read_exact(&mut bytes).await.ok()?;
        Some(bytes.freeze())
    }

    /// Sends an `ECHO` request. Returns true if the same bytes come back.
    pub async fn echo(&mut self, payload: &[u8]) -> bool {
        let request = request(ECHO, payload);
        self.0.write_all(&request).await.is_ok() && self.response().await.is_some_and(|got| got[..] == request[4..])
    }

    /// Reads until the connection is closed; returns the number of bytes.
    pub async fn drain(&mut self) -> usize {
        let mut rest = Vec::new();
        let _ = self.0.read_to_end(&mut rest).await;
        rest.len()
    }
}

pub fn request(kind: u8, rest: &[u8]) -> Vec<u8> {
    let mut bytes = (1 + rest.len() as u32).to_be_bytes().to_vec();
    bytes.push(kind);
    bytes.extend_from_slice(rest);
    bytes
}
