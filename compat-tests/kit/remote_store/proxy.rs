//! An HTTP proxy that makes a store slow, down or wrong.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Result;
use seed::Dice;

use crate::kit::http::Message;

/// What happens to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Status 503.
    Unavailable,
    /// Status 403.
    Denied,
    /// No response, until the client gives up.
    Silent,
    /// The store acts on the request, but the connection ends without the response.
    LostResponse,
    /// A download gets status 404.
    Missing,
    /// A download ends halfway.
    Short,
    /// A download of batches has flipped bits in values that consist of hexadecimal digits.
    Corrupt,
}

impl Fault {
    pub const ALL: [Self; 7] =
        [Self::Unavailable, Self::Denied, Self::Silent, Self::LostResponse, Self::Missing, Self::Short, Self::Corrupt];

    /// Returns true if uploads and deletions fail too, and not only downloads.
    pub fn fails_writes(self) -> bool {
        !matches!(self, Self::Missing | Self::Short | Self::Corrupt)
    }
}

/// A proxy on the loopback interface. It stops accepting connections when dropped.
#[derive(Debug)]
pub struct Proxy {
    address: String,
    state: Arc<Mutex<State>>,
}

struct State {
    faults: Vec<Fault>,
    percent: u64,
    dice: Dice,
    injected: u64,
    is_closed: bool,
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} in {} % of the requests", self.faults, self.percent)
    }
}

impl Proxy {
    /// Starts a proxy without faults in front of the server at `upstream`.
    ///
    /// # Errors
    /// No port is free.
    pub fn start(upstream: &str) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let state = State { faults: Vec::new(), percent: 0, dice: Dice::seeded(), injected: 0, is_closed: false };
        let proxy = Self { address: listener.local_addr()?.to_string(), state: Arc::new(Mutex::new(state)) };
        let (state, upstream) = (proxy.state.clone(), upstream.to_owned());
        std::thread::spawn(move || {
            for client in listener.incoming().flatten().take_while(|_| !lock(&state).is_closed) {
                let (state, upstream) = (state.clone(), upstream.clone());
                // Ignore errors: brokers are killed, and give up on requests.
                std::thread::spawn(move || drop(serve(client, &upstream, &state)));
            }
        });
        Ok(proxy)
    }

    /// Returns the `host:port` that brokers connect to.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Gives `percent` of all further requests one of `faults`.
    pub fn fail(&self, faults: &[Fault], percent: u64) {
        let mut state = lock(&self.state);
        (state.faults, state.percent) = (faults.to_vec(), percent);
    }

    /// Lets all further requests pass.
    pub fn heal(&self) {
        self.fail(&[], 0);
    }

    /// Returns the number of requests that have had a fault.
    pub fn injected(&self) -> u64 {
        lock(&self.state).injected
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        lock(&self.state).is_closed = true;
        // A connection wakes the thread that accepts them.
        drop(TcpStream::connect(&self.address));
    }
}

impl State {
    fn draw(&mut self, request_line: &str) -> Option<Fault> {
        if self.dice.below(100) >= self.percent {
            return None;
        }
        let fault = *self.faults.get(self.dice.index(self.faults.len()))?;
        let applies = match fault {
            Fault::Corrupt => request_line.starts_with("GET ") && request_line.contains(".log "),
            _ => fault.fails_writes() || request_line.starts_with("GET "),
        };
        self.injected += u64::from(applies);
        applies.then_some(fault)
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Serves one request, and closes the connection.
fn serve(mut client: TcpStream, upstream: &str, state: &Mutex<State>) -> Result<()> {
    let request = Message::read(&client)?;
    let fault = lock(state).draw(request.head.lines().next().unwrap_or_default());
    let mut response = match fault {
        Some(Fault::Unavailable) => refusal("503 Service Unavailable", "SlowDown"),
        Some(Fault::Denied) => refusal("403 Forbidden", "AccessDenied"),
        Some(Fault::Missing) => refusal("404 Not Found", "NoSuchKey"),
        Some(Fault::Silent) => return Ok(client.read_to_end(&mut Vec::new()).map(drop)?),
        _ => request.send(upstream)?,
    };
    match fault {
        Some(Fault::LostResponse) => return Ok(()),
        Some(Fault::Short) => response.body.truncate(response.body.len() / 2),
        Some(Fault::Corrupt) => corrupt(&mut response.body),
        _ => {}
    }
    Ok(client.write_all(&response.encode())?)
}

fn refusal(status: &str, code: &str) -> Message {
    let body = format!("<Error><Code>{code}</Code></Error>").into_bytes();
    Message { head: format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n", body.len()), body }
}

/// Flips bits only within values: the CRC of a batch does not cover its offset and its leader epoch.
fn corrupt(body: &mut [u8]) {
    for page in body.chunks_mut(4096) {
        if let Some(start) = page.first_chunk_mut::<32>().filter(|it| it.iter().all(u8::is_ascii_hexdigit)) {
            start[16] ^= 1;
        }
    }
}
