//! The scenarios, shared by all Rust clients; see ../README.md.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Time limit of each step.
pub const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(String, Vec<u8>)>,
    /// Milliseconds since 1970. If `None`, the client chooses the timestamp.
    pub timestamp: Option<i64>,
    /// Set only in records that were read.
    pub offset: i64,
}

/// Implemented by each client's program. Methods panic on errors. Only methods that the client supports are called.
pub trait Client {
    /// Returns the binary header value that the `headers` scenario sends.
    fn bytes(&self) -> Vec<u8> {
        vec![0x00, 0xff, 0x80]
    }
    /// Sends records to `partition`. If `partition` is `None`, the client's partitioner chooses the partitions.
    fn send(&mut self, partition: Option<i32>, records: Vec<Record>, codec: &str, idempotent: bool);
    /// Sends records in a transaction, and commits or aborts it.
    fn transact(&mut self, _partition: i32, _records: Vec<Record>, _commit: bool) {
        unsupported("send transactions")
    }
    fn read(&mut self, partition: i32, offset: i64, count: usize) -> Vec<Record>;
    /// Returns the log start offset and the log end offset.
    fn ends(&mut self, partition: i32) -> (i64, i64);
    /// Returns the offset of the first record with this timestamp or a later one.
    fn offset_at(&mut self, _partition: i32, _time: i64) -> Option<i64> {
        unsupported("find offsets by time")
    }
    fn create(&mut self, _topic: &str, _partitions: i32, _config: (&str, &str)) {
        unsupported("create topics")
    }
    fn partitions(&mut self, _topic: &str) -> Option<usize> {
        unsupported("count partitions")
    }
    fn config(&mut self, _topic: &str, _key: &str) -> String {
        unsupported("read configs")
    }
    fn alter(&mut self, _topic: &str, _key: &str, _value: &str) {
        unsupported("alter configs")
    }
    fn grow(&mut self, _topic: &str, _partitions: usize) {
        unsupported("add partitions")
    }
    fn drop_topic(&mut self, _topic: &str) {
        unsupported("delete topics")
    }
    /// Consumes in the group named after the topic until `leave` is set. Prints each record as
    /// `PARTITION OFFSET VALUE`, then commits its offset.
    fn group(&mut self, _protocol: &str, _leave: Arc<AtomicBool>) {
        unsupported("join groups")
    }
}

/// Returns the scenario's TLS and SASL settings, with librdkafka's configuration keys.
pub fn security() -> Vec<(&'static str, String)> {
    let Ok(folder) = std::env::var("OTTLA_CERTIFICATES") else { return Vec::new() };
    let file = |name: &str| format!("{folder}/{name}");
    let mut settings = vec![("ssl.ca.location", file("ca.pem"))];
    settings.extend(match std::env::args().nth(3).as_deref() {
        Some("sasl-ssl") => vec![
            ("security.protocol", "sasl_ssl".to_owned()),
            ("sasl.mechanism", "SCRAM-SHA-512".to_owned()),
            ("sasl.username", "alice".to_owned()),
            ("sasl.password", "secret".to_owned()),
        ],
        _ => vec![
            ("security.protocol", "ssl".to_owned()),
            ("ssl.certificate.location", file("client.pem")),
            ("ssl.key.location", file("client-key.pem")),
        ],
    });
    settings
}

/// Panics because the client cannot run this scenario. To skip the scenario, add it to `UNSUPPORTED` in
/// `compat-tests/compat/libraries/clients/table.rs`.
fn unsupported(what: &str) -> ! {
    panic!("this client cannot {what}: list the scenario as unsupported")
}

/// Runs the scenario given on the command line.
pub fn main<C: Client>(make: impl FnOnce(&str, &str) -> C) {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [address, topic, scenario, ..] = args.as_slice() else { panic!("usage: PROGRAM ADDRESS TOPIC SCENARIO") };
    let mut client = make(address, topic);
    run(&mut client, topic, scenario);
}

fn run(client: &mut impl Client, topic: &str, scenario: &str) {
    match scenario {
        "sasl-ssl" | "mtls" => round_trip(client, 1, numbered(0..200), 0, "none", false),
        "none" | "gzip" | "snappy" | "lz4" | "zstd" => round_trip(client, 1, numbered(0..200), 0, scenario, false),
        "headers" => {
            let mut records = numbered(0..10);
            let bytes = client.bytes();
            let headers = [("a", b"1".to_vec()), ("b", b"two".to_vec()), ("bytes", bytes), ("empty", Vec::new())];
            for record in &mut records {
                record.headers = headers.iter().map(|(key, value)| (key.to_string(), value.clone())).collect();
            }
            round_trip(client, 0, records, 0, "none", false);
        }
        "nulls" => {
            let some = |text: &str| Some(text.as_bytes().to_vec());
            let pairs = [(some("gone"), None), (None, some("value")), (some("empty"), some(""))];
            let records = pairs.map(|(key, value)| Record { key, value, ..Record::default() });
            round_trip(client, 0, records.into(), 0, "none", false);
        }
        "keys" => keys(client),
        "time" => times(client),
        "admin" => admin(client, &format!("{topic}-made")),
        "large" => {
            let record = |letter| Record { value: Some(vec![letter; 990_000]), ..Record::default() };
            round_trip(client, 2, b"abc".map(record).into(), 0, "none", false);
        }
        "batches" => {
            round_trip(client, 0, numbered(0..10_000), 0, "gzip", false);
            let first = &client.read(0, 5003, 10)[0];
            assert_eq!((first.offset, &first.value), (5003, &Some(text(5003))), "a read should start mid-batch");
        }
        "idempotent" => round_trip(client, 0, numbered(0..500), 0, "none", true),
        "transactions" => {
            for (records, commit) in [(0..10, true), (10..20, false), (20..30, true)] {
                client.transact(0, numbered(records), commit);
            }
            let expected: Vec<_> = numbered(0..10).into_iter().chain(numbered(20..30)).map(|it| it.value).collect();
            let seen: Vec<_> = client.read(0, 0, expected.len()).into_iter().map(|it| it.value).collect();
            assert!(seen == expected, "exactly the committed records should be read");
        }
        "reconnect" => {
            round_trip(client, 0, numbered(0..10), 0, "none", false);
            wait();
            round_trip(client, 0, numbered(10..20), 10, "none", false);
        }
        "history" => history(client, std::env::args().skip(4)),
        "group" => client.group("classic", leave_signal()),
        "group-848" => client.group("consumer", leave_signal()),
        other => panic!("there is no scenario {other}"),
    }
}

fn text(i: usize) -> Vec<u8> {
    format!("value {i} {}", "compressible ".repeat(i % 20)).into_bytes()
}

fn numbered(range: std::ops::Range<usize>) -> Vec<Record> {
    let record = |i| Record { key: Some(format!("key-{i}").into_bytes()), value: Some(text(i)), ..Record::default() };
    range.map(record).collect()
}

fn round_trip(
    client: &mut impl Client,
    partition: i32,
    records: Vec<Record>,
    first_offset: i64,
    codec: &str,
    idempotent: bool,
) {
    client.send(Some(partition), records.clone(), codec, idempotent);
    let seen = client.read(partition, first_offset, records.len());
    assert_eq!(seen.len(), records.len());
    for ((expected, it), offset) in records.iter().zip(seen).zip(first_offset..) {
        assert_eq!(it.offset, offset);
        assert!(it.key == expected.key, "the key at {offset} should be the one sent, but is {:?}", it.key);
        assert!(it.value == expected.value, "the value at {offset} should be the one sent");
        assert_eq!(it.headers, expected.headers, "the headers at {offset} should be those sent");
    }
}

fn keys(client: &mut impl Client) {
    client.send(None, numbered(0..200), "none", false);
    let mut seen = Vec::new();
    for partition in 0..4 {
        let (low, high) = client.ends(partition);
        if high > low {
            seen.extend(client.read(partition, low, (high - low) as usize).into_iter().map(|it| it.value));
        }
    }
    let mut expected: Vec<_> = numbered(0..200).into_iter().map(|it| it.value).collect();
    expected.sort();
    seen.sort();
    assert!(seen == expected, "the {} values read should match the 200 sent", seen.len());
}

fn times(client: &mut impl Client) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock should be past 1970").as_millis() as i64;
    let base = now - 60_000;
    let stamped = numbered(0..3).into_iter().zip(0..);
    let stamped = stamped.map(|(it, i)| Record { timestamp: Some(base + 1000 * i), ..it });
    client.send(Some(0), stamped.collect(), "none", false);
    let found = [base, base + 1, base + 2000, base + 2001].map(|timestamp| client.offset_at(0, timestamp));
    assert_eq!(found, [Some(0), Some(1), Some(2), None], "lookups should find the first record at or after the time");
    let first = &client.read(0, 1, 2)[0];
    assert_eq!((first.offset, first.timestamp, &first.value), (1, Some(base + 1000), &Some(text(1))));
}

/// Prints the records of each read, which has the form `FROM:COUNT`.
fn history(client: &mut impl Client, reads: impl Iterator<Item = String>) {
    let text = |bytes: Option<Vec<u8>>| bytes.map_or("null".to_owned(), |it| String::from_utf8_lossy(&it).into_owned());
    for read in reads {
        let (from, count) = read.split_once(':').expect("a read should be FROM:COUNT");
        let offset = match from {
            "earliest" => client.ends(0).0,
            number => number.parse().expect("FROM should be an offset"),
        };
        for it in client.read(0, offset, count.parse().expect("COUNT should be a number")) {
            println!("{} {} {}", it.offset, text(it.key), text(it.value));
        }
    }
}

fn admin(client: &mut impl Client, topic: &str) {
    client.create(topic, 3, ("retention.ms", "3600000"));
    eventually(Some(3), || client.partitions(topic));
    eventually("3600000".to_owned(), || client.config(topic, "retention.ms"));
    wait();
    client.alter(topic, "retention.ms", "7200000");
    eventually("7200000".to_owned(), || client.config(topic, "retention.ms"));
    client.grow(topic, 5);
    eventually(Some(5), || client.partitions(topic));
    wait();
    client.drop_topic(topic);
    eventually(None, || client.partitions(topic));
}

/// Asserts that `poll` returns `expected` within 10 s. Apache Kafka's metadata may briefly lag behind a change.
fn eventually<T: PartialEq + std::fmt::Debug>(expected: T, mut poll: impl FnMut() -> T) {
    let end = Instant::now() + Duration::from_secs(10);
    let mut seen = poll();
    while seen != expected && Instant::now() < end {
        std::thread::sleep(Duration::from_millis(50));
        seen = poll();
    }
    assert_eq!(seen, expected);
}

/// Prints `ready`, then waits until the test harness sends a line on stdin.
fn wait() {
    println!("ready");
    line();
}

fn line() {
    std::io::stdin().read_line(&mut String::new()).expect("stdin should be readable");
}

/// Returns a flag that is set when a line arrives on stdin.
fn leave_signal() -> Arc<AtomicBool> {
    let leave = Arc::new(AtomicBool::new(false));
    let signal = Arc::clone(&leave);
    std::thread::spawn(move || {
        line();
        signal.store(true, Ordering::Relaxed);
    });
    leave
}

/// Prints a record that a group member has read.
#[allow(dead_code, reason = "not every client supports consumer groups")]
pub fn print_record(partition: i32, offset: i64, value: &[u8]) {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{partition} {offset} {}", String::from_utf8_lossy(value)).expect("stdout should be writable");
}
