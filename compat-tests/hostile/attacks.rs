//! Attacks on the broker, each over its own connection.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use seed::Dice;

use super::bombs::{self, Bomb};
use super::{TOPIC, batches, mutate, seeds};
use crate::kit::Stopwatch;
use crate::kit::programs::kcat;
use crate::pause;
use crate::raw::frames;

/// The attacks, each with the probability that it is chosen, in percent.
const ATTACKS: [(&str, u64); 12] = [
    ("random", 12),
    ("lengths", 12),
    ("unknown", 8),
    ("bytewise", 4),
    ("announced", 8),
    ("unread", 8),
    ("mutated", 20),
    ("malformed", 14),
    ("handshake", 8),
    ("login", 2),
    ("flood", 3),
    ("half", 1),
];

/// A ClientHello of TLS 1.2, with two cipher suites.
const CLIENT_HELLO: &[u8] = &[
    0x16, 3, 1, 0, 47, 1, 0, 0, 43, 3, 3, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21,
    22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 0, 0, 4, 0xc0, 0x2f, 0xc0, 0x2b, 1, 0,
];

/// Data that all attacks share.
pub struct Attacker {
    address: String,
    /// The address of the SASL_SSL listener.
    secure: String,
    /// If set, the name of the only attack to run.
    only: Option<String>,
    /// Valid request frames, which the attacks send unchanged or mutated.
    seeds: Vec<Vec<u8>>,
    bombs: Vec<Bomb>,
    counts: [AtomicU64; ATTACKS.len()],
}

impl Attacker {
    /// Prepares frames and decompression bombs.
    ///
    /// # Errors
    /// `only` names an unknown attack.
    pub fn new(address: &str, secure: &str, only: Option<&str>) -> Result<Self> {
        if let Some(only) = only
            && !ATTACKS.iter().any(|(name, _)| *name == only)
        {
            bail!("unknown attack {only}; expected one of {:?}", ATTACKS.map(|(name, _)| name));
        }
        let seeds = seeds::frames()?.into_iter().map(|(_, frame)| frame).collect();
        let (address, secure, only) = (address.to_owned(), secure.to_owned(), only.map(str::to_owned));
        Ok(Self { address, secure, only, seeds, bombs: bombs::all()?, counts: Default::default() })
    }

    /// Runs one attack on a new connection, and ignores its result.
    pub fn attack(&self, rng: &mut Dice, stop: &AtomicBool) {
        let mut number = rng.below(100);
        for ((name, percent), count) in ATTACKS.iter().zip(&self.counts) {
            let chosen = self.only.as_ref().map_or(number < *percent, |only| only == name);
            if chosen {
                count.fetch_add(1, Ordering::Relaxed);
                // Ignore errors: the broker is allowed to close an attacker's connection.
                let _ = self.run(name, rng, stop);
                return;
            }
            number = number.saturating_sub(*percent);
        }
    }

    /// Returns the number of runs of each attack.
    pub fn tally(&self) -> String {
        let entry =
            |((name, _), count): (&(&str, u64), &AtomicU64)| format!("{name} {}", count.load(Ordering::Relaxed));
        ATTACKS.iter().zip(&self.counts).map(entry).collect::<Vec<_>>().join(", ")
    }

    fn run(&self, name: &str, rng: &mut Dice, stop: &AtomicBool) -> Result<()> {
        let is_secure = matches!(name, "handshake" | "login");
        let mut stream = connect(if is_secure { &self.secure } else { &self.address })?;
        match name {
            "random" => {
                let length = 1 + rng.index(4000);
                stream.write_all(&rng.bytes(length))?;
                read_responses(&mut stream);
            }
            // Frames whose length is negative, zero, too short for a header, or above the limit.
            "lengths" => {
                let length = [-1, i32::MIN, 0, 1, 7, i32::MAX, (100 << 20) + 1][rng.index(7)];
                stream.write_all(&length.to_be_bytes())?;
                let length = rng.index(64);
                stream.write_all(&rng.bytes(length))?;
                read_responses(&mut stream);
            }
            // Unknown API keys and versions.
            "unknown" => {
                let key = [rng.below(100), 9999, 65_535, 24][rng.index(4)];
                let version = [rng.below(30), 99, 32_767, 65_535][rng.index(4)];
                let mut frame =
                    [&key.to_be_bytes()[6..], &version.to_be_bytes()[6..], &[0, 0, 0, 7, 0xff, 0xff, 0]].concat();
                let length = rng.index(40);
                frame.extend(rng.bytes(length));
                stream.write_all(&i32::try_from(frame.len())?.to_be_bytes())?;
                stream.write_all(&frame)?;
                read_responses(&mut stream);
            }
            "bytewise" => {
                for byte in &self.seeds[rng.index(self.seeds.len())] {
                    if stop.load(Ordering::Relaxed) {
                        break;
                    }
                    stream.write_all(&[*byte])?;
                    pause::short();
                }
                read_responses(&mut stream);
            }
            // A frame whose length prefix announces 100 MiB. At most 256 KiB of it are sent.
            "announced" => {
                stream.write_all(&(100i32 << 20).to_be_bytes())?;
                stream.write_all(&[0, 0, 0, 9, 0, 0, 0, 1, 0xff, 0xff, 0, 0])?;
                let length = rng.index(1 << 18);
                stream.write_all(&vec![0; length])?;
                keep_open(rng, stop);
            }
            // Large fetches whose responses are never read.
            "unread" => {
                let partitions: Vec<(i32, i64)> = (0..4).map(|n| (n, 0)).collect();
                let frame = frames::fetch(TOPIC, &partitions, 16 << 20, 0)?;
                for _ in 0..50 {
                    stream.write_all(&frame)?;
                }
                keep_open(rng, stop);
            }
            "mutated" => {
                for _ in 0..=rng.below(8) {
                    stream.write_all(&mutate::mutated(&self.seeds[rng.index(self.seeds.len())], rng))?;
                }
                read_responses(&mut stream);
            }
            "malformed" => {
                let batch = batches::malformed(rng, &self.bombs)?;
                let partition = i32::try_from(rng.below(4))?;
                stream.write_all(&frames::produce(TOPIC, -1, &[(partition, &batch)])?)?;
                read_responses(&mut stream);
            }
            // Thousands of small requests at once, whose responses are never read.
            "flood" => {
                let frame = &self.seeds[rng.index(self.seeds.len())];
                let many: Vec<u8> = frame.iter().copied().cycle().take(frame.len() * 2000).collect();
                stream.write_all(&many)?;
                keep_open(rng, stop);
            }
            // A TLS ClientHello that is truncated, corrupted or repeated.
            "handshake" => {
                let mut hello = CLIENT_HELLO.to_vec();
                match rng.below(4) {
                    0 => hello.truncate(rng.index(CLIENT_HELLO.len())),
                    1 => {
                        let at = rng.index(hello.len());
                        hello[at] = hello[at].wrapping_add(1 + u8::try_from(rng.below(255))?);
                    }
                    2 => hello = hello.repeat(20),
                    // A plaintext Kafka request instead of TLS.
                    _ => hello = self.seeds[rng.index(self.seeds.len())].clone(),
                }
                stream.write_all(&hello)?;
                if rng.below(2) == 0 { keep_open(rng, stop) } else { read_responses(&mut stream) }
            }
            // Logins with wrong passwords. They use kcat, because a login needs a complete TLS handshake first.
            "login" => {
                let user = format!("sasl.username=user-{}", rng.below(100));
                let options = ["security.protocol=SASL_SSL", "enable.ssl.certificate.verification=false"];
                let options = options.into_iter().chain(["sasl.mechanism=PLAIN", &user, "sasl.password=wrong"]);
                let options: Vec<&str> = options.flat_map(|option| ["-X", option]).chain(["-L", "-m", "1"]).collect();
                kcat(&self.secure, &options, &[])?;
            }
            // "half": a connection whose write side is closed right after the request.
            _ => {
                stream.write_all(&self.seeds[rng.index(self.seeds.len())])?;
                stream.shutdown(std::net::Shutdown::Write)?;
                read_responses(&mut stream);
            }
        }
        Ok(())
    }
}

/// Opens idle connections, and keeps them open until `stop` is set.
pub fn idle(address: &str, count: u64, stop: &AtomicBool) {
    let mut held = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        if (held.len() as u64) < count {
            held.extend(TcpStream::connect(address));
        } else {
            pause::short();
        }
    }
}

fn connect(address: &str) -> Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(Duration::from_millis(200)))?;
    stream.set_write_timeout(Some(Duration::from_millis(500)))?;
    Ok(stream)
}

/// Reads responses for up to 300 ms.
fn read_responses(stream: &mut TcpStream) {
    let since = Stopwatch::start();
    let mut buffer = [0; 4096];
    while since.left_of(Duration::from_millis(300)).is_some() && matches!(stream.read(&mut buffer), Ok(1..)) {}
}

/// Keeps the connection open for one to five seconds.
fn keep_open(rng: &mut Dice, stop: &AtomicBool) {
    let (since, limit) = (Stopwatch::start(), Duration::from_millis(1000 + rng.below(4000)));
    while since.left_of(limit).is_some() && !stop.load(Ordering::Relaxed) {
        pause::until(Stopwatch::start(), Duration::from_millis(50));
    }
}
