//! A client that sends expensive requests, and uses little processor time itself. It sends the requests in bursts:
//! several frames at once, before it reads any response.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::net::RecvFlags;

use super::kinds::Burst;
use crate::kit::Stopwatch;

/// With `MSG_TRUNC`, Linux discards the bytes without copying them.
#[cfg(target_os = "linux")]
const DISCARD: RecvFlags = RecvFlags::TRUNC;
#[cfg(not(target_os = "linux"))]
const DISCARD: RecvFlags = RecvFlags::empty();

/// The numbers of completed and rejected bursts, and the total size of the responses.
#[derive(Clone, Copy, Debug, Default)]
pub struct Responses {
    pub bursts: usize,
    pub rejected: usize,
    pub bytes: u64,
}

/// Sends the bursts one at a time, each to its own address, and discards the responses. Stops early if the time limit
/// is reached.
pub fn run<'a>(requests: impl Iterator<Item = (&'a str, &'a Burst)>, limit: Duration) -> Responses {
    // Lower this thread's priority: it shares the machine with the brokers and clients being measured.
    let _ = rustix::process::nice(10);
    let (stopwatch, mut responses) = (Stopwatch::start(), Responses::default());
    let mut streams = BTreeMap::new();
    for (address, burst) in requests {
        if stopwatch.left_of(limit).is_none() {
            break;
        }
        match one(address, streams.entry(address).or_default(), burst, (stopwatch, limit), &mut responses.bytes) {
            Ok(true) => responses.bursts += 1,
            Ok(false) => break,
            // A broker may reject an expensive request by closing the connection. Reconnect for the next burst.
            Err(_) => {
                responses.rejected += 1;
                streams.remove(address);
            }
        }
    }
    responses
}

/// Sends one burst. Returns true if all responses came in time.
fn one(
    address: &str,
    stream: &mut Option<TcpStream>,
    burst: &Burst,
    (stopwatch, limit): (Stopwatch, Duration),
    bytes: &mut u64,
) -> Result<bool> {
    let stream = match stream {
        Some(stream) => stream,
        None => stream.insert(open(address)?),
    };
    let is_late = || stopwatch.left_of(limit).is_none();
    let mut rest = &burst.bytes[..];
    while !rest.is_empty() {
        match stream.write(rest) {
            Ok(written) => rest = rest.get(written..).unwrap_or_default(),
            Err(error) if is_timeout(&error) && !is_late() => (),
            Err(error) if is_timeout(&error) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
    }
    let mut discarded = vec![0; 1 << 20];
    for _ in 0..burst.responses {
        let (mut length, mut got) = ([0; 4], 0);
        while got < length.len() {
            match stream.read(&mut length[got..]) {
                Ok(0) => bail!("the broker closed the connection"),
                Ok(read) => got += read,
                Err(error) if is_timeout(&error) && !is_late() => (),
                Err(error) if is_timeout(&error) => return Ok(false),
                Err(error) => return Err(error.into()),
            }
        }
        let mut left = usize::try_from(i32::from_be_bytes(length)).context("the response length is negative")?;
        *bytes += left as u64;
        while left > 0 {
            let want = left.min(discarded.len());
            match rustix::net::recv(&*stream, &mut discarded[..want], DISCARD) {
                Ok((_, 0)) => bail!("the broker closed the connection"),
                Ok((_, read)) => left -= read.min(left),
                Err(error) if is_timeout(&error.into()) && !is_late() => (),
                Err(error) if is_timeout(&error.into()) => return Ok(false),
                Err(error) => return Err(error.into()),
            }
            if is_late() {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

pub fn open(address: &str) -> Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    let poll_interval = Some(Duration::from_millis(100));
    stream.set_read_timeout(poll_interval)?;
    stream.set_write_timeout(poll_interval)?;
    Ok(stream)
}

fn is_timeout(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}
