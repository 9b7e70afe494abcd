//! kcat, librdkafka's command line client.

mod contract;

use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::ffi::OsStringExt;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use contract::{Client, Record, TIMEOUT};

struct Kcat {
    address: String,
    topic: String,
    reader: Option<Reader>,
}

/// A running consumer, which is reused if the next read starts where the last one ended.
struct Reader {
    child: Child,
    lines: BufReader<ChildStdout>,
    partition: i32,
    next: i64,
}

fn main() {
    contract::main(|address, topic| Kcat { address: address.to_owned(), topic: topic.to_owned(), reader: None });
}

impl Kcat {
    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new("kcat");
        command.args(["-b", &self.address]).args(args);
        for (key, value) in contract::security() {
            command.args(["-X", &format!("{key}={value}")]);
        }
        command
    }

    /// Produces records with one call of kcat. All records must have the same headers. One call cannot send both null
    /// and empty keys or values. kcat needs `-Z` to send nulls, and `-Z` turns every empty key or value into null.
    fn produce(&self, partition: Option<i32>, records: &[Record], codec: &str, idempotent: bool) {
        // Set a long `linger.ms` so that the records are batched: a single small record would be sent uncompressed.
        // Lingering adds no delay, because kcat flushes at the end of its input.
        let mut command = self.command(&["-P", "-t", &self.topic, "-K", "\t", "-z", codec, "-X", "linger.ms=1000"]);
        command.args(["-X", &format!("enable.idempotence={idempotent}"), "-X", "acks=all"]);
        if let Some(partition) = partition {
            command.args(["-p", &partition.to_string()]);
        }
        if is_null(&records[0]) {
            command.arg("-Z");
        }
        for (key, value) in &records[0].headers {
            let header = [key.as_bytes(), b"=", value].concat();
            command.arg("-H").arg(OsString::from_vec(header));
        }
        let mut child = command.stdin(Stdio::piped()).spawn().expect("kcat should start");
        let mut stdin = child.stdin.take().expect("stdin should be piped");
        for it in records {
            let (key, value) = (it.key.as_deref().unwrap_or_default(), it.value.as_deref().unwrap_or_default());
            stdin.write_all(&[key, b"\t", value, b"\n"].concat()).expect("kcat should read its input");
        }
        drop(stdin);
        assert!(child.wait().expect("kcat should exit").success());
    }
}

fn is_null(record: &Record) -> bool {
    record.key.is_none() || record.value.is_none()
}

impl Client for Kcat {
    fn bytes(&self) -> Vec<u8> {
        // kcat takes headers from its command line, which cannot contain a zero byte.
        vec![0xff, 0x80]
    }

    fn send(&mut self, partition: Option<i32>, records: Vec<Record>, codec: &str, idempotent: bool) {
        for chunk in records.chunk_by(|a, b| is_null(a) == is_null(b)) {
            self.produce(partition, chunk, codec, idempotent);
        }
    }

    fn read(&mut self, partition: i32, offset: i64, count: usize) -> Vec<Record> {
        if self.reader.as_ref().is_none_or(|it| (it.partition, it.next) != (partition, offset)) {
            let (p, o) = (partition.to_string(), offset.to_string());
            let format = "%o\t%T\t%K\t%S\t%k\t%s\t%h\n";
            let args = ["-C", "-u", "-q", "-t", &self.topic, "-p", &p, "-o", &o, "-X", "check.crcs=true", "-f", format];
            let mut child =
                self.command(&args).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("kcat should start");
            let lines = BufReader::new(child.stdout.take().expect("stdout should be piped"));
            if let Some(mut previous) = self.reader.replace(Reader { child, lines, partition, next: offset }) {
                previous.child.kill().expect("killing the previous kcat should succeed");
                previous.child.wait().expect("kcat should exit");
            }
        }
        let reader = self.reader.as_mut().expect("a reader should have been started");
        let seen: Vec<Record> = (0..count).map(|_| record(&mut reader.lines)).collect();
        reader.next = seen.last().map_or(offset, |last| last.offset + 1);
        seen
    }

    fn ends(&mut self, partition: i32) -> (i64, i64) {
        let offset_at = |time: i64| {
            let output = self
                .command(&["-Q", "-t", &format!("{}:{partition}:{time}", self.topic)])
                .output()
                .expect("kcat should run");
            let text = String::from_utf8_lossy(&output.stdout).into_owned();
            text.trim()
                .rsplit(' ')
                .next()
                .and_then(|word| word.parse().ok())
                .unwrap_or_else(|| panic!("cannot parse kcat's output: {text}"))
        };
        (offset_at(-2), offset_at(-1))
    }

    fn group(&mut self, _: &str, leave: Arc<AtomicBool>) {
        let settings = ["heartbeat.interval.ms=300", "auto.commit.interval.ms=100", "auto.offset.reset=earliest"];
        let settings: Vec<&str> = settings.iter().flat_map(|it| ["-X", it]).collect();
        let args = [&["-G", &self.topic, "-u", "-q", "-f", "%p %o %s\n"][..], &settings, &[&self.topic]].concat();
        let mut child = self.command(&args).stdin(Stdio::null()).spawn().expect("kcat should start");
        while !leave.load(Ordering::Relaxed) {
            assert!(child.try_wait().expect("try_wait should succeed").is_none(), "kcat should still be running");
            std::thread::sleep(Duration::from_millis(50));
        }
        // SIGINT, as sent by Ctrl-C, makes kcat leave the group and exit.
        let killed = Command::new("kill").args(["-INT", &child.id().to_string()]).status().expect("kill should run");
        assert!(killed.success());
        let deadline = Instant::now() + TIMEOUT;
        while child.try_wait().expect("try_wait should succeed").is_none() {
            assert!(Instant::now() < deadline, "kcat should exit after SIGINT");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Kcat {
    fn drop(&mut self) {
        if let Some(reader) = &mut self.reader {
            // Ignore errors: kcat may already have exited.
            let _ = reader.child.kill();
            let _ = reader.child.wait();
        }
    }
}

/// Parses a line in the `-f` format that `read` passes to kcat. A negative length means null.
fn record(lines: &mut impl BufRead) -> Record {
    let mut line = Vec::new();
    lines.read_until(b'\n', &mut line).expect("kcat's output should be readable");
    let fields: Vec<&[u8]> = line.strip_suffix(b"\n").unwrap_or(&line).split(|byte| *byte == b'\t').collect();
    let [offset, time, key_length, value_length, key, value, headers] = fields.as_slice() else {
        panic!("cannot parse kcat's output: {}", String::from_utf8_lossy(&line))
    };
    let number = |text: &[u8]| String::from_utf8_lossy(text).parse::<i64>().expect("the field should be a number");
    let nullable = |length: &[u8], text: &[u8]| (number(length) >= 0).then(|| text.to_vec());
    let header = |text: &[u8]| {
        let at = text.iter().position(|byte| *byte == b'=').expect("a header should be KEY=VALUE");
        (String::from_utf8_lossy(&text[..at]).into_owned(), text[at + 1..].to_vec())
    };
    let headers = headers.split(|byte| *byte == b',').filter(|text| !text.is_empty());
    Record {
        key: nullable(key_length, key),
        value: nullable(value_length, value),
        headers: headers.map(header).collect(),
        timestamp: Some(number(time)),
        offset: number(offset),
    }
}
