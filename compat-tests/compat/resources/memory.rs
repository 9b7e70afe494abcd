//! A node under a small memory limit is not killed by its clients, and warns when memory runs out.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::entry::Phase;
use super::harness::Harness;
use super::{Entry, Tier};
use crate::compat::storage::tiered_storage;
use crate::kit::broker::Node;
use crate::kit::cgroup::MemoryLimit;
use crate::kit::process::Process;
use crate::kit::remote_store::Keys;
use crate::kit::{Broker, Kind, Layout, Stopwatch, http, metrics, paths, port, programs, stopwatch};
use crate::pause;
use crate::raw::leader::EARLIEST_LOCAL;
use crate::raw::{Connection, admin, batch, frames};
use crate::wait::{self, ready_if};

const MIB: u64 = 1 << 20;
const LIMIT: u64 = 256 * MIB;
const PARTITIONS: i32 = 20;
/// A response with this many partitions fills the largest send buffer. More would only cost CPU.
const LOCAL_PARTITIONS: i32 = 5;
/// The size of each partition before the load begins, in batches of about 1 MB.
const BACKLOG: i64 = 10;
const BATCH_RECORDS: i64 = 10;
/// The number of consumers of the tiered topic, and of the local one.
const CONSUMERS: usize = 40;
const PRODUCERS: usize = 8;
/// The load ends when every client has succeeded this often.
const ROUNDS: u64 = 10;
/// How long a slow client works before it reads a response, and a producer pauses.
const WORK: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(600);

pub fn entries() -> Vec<Entry> {
    vec![
        Entry::isolated("memory limit of 256 MiB under all loads at once", all_loads)
            .needs(&[])
            .tier(Tier::All)
            .in_phase(Phase::Alone),
        Entry::isolated("memory limit nearly reached", warning).needs(&[]).tier(Tier::All),
    ]
}

fn start_limited(folder: &Path, limit: &MemoryLimit, layout: Layout) -> Result<Broker> {
    let program = folder.join("limited");
    std::os::unix::fs::symlink(paths::ottla()?, folder.join("ottla"))?;
    limit.write_script(&program, r#"exec "${0%/*}/ottla" "$@""#)?;
    let mut node = Node::new(folder, layout.with("ottla.metrics.listener", "127.0.0.1:0"))?;
    node.set_program(Some(program));
    node.start(Kind::Ottla)
}

/// Scrapes the metrics, and returns the memory that cannot be reclaimed.
fn unreclaimable_bytes(web: &str) -> Result<u64> {
    let (status, page) = http::request(web, "GET", "/metrics", &[])?;
    ensure!(status == 200 && page.contains(&format!("\nottla_memory_limit_bytes {LIMIT}\n")), "no limit in {page}");
    let value = page.lines().find_map(|line| line.strip_prefix("ottla_memory_unreclaimable_bytes "));
    Ok(value.context("the usage is not reported")?.parse()?)
}

fn warning(harness: &Harness, name: &str) -> Result<String> {
    const WARNING: &str = "is running out of memory";
    let folder = harness.folder(name)?;
    let limit = MemoryLimit::new("warning", LIMIT)?;
    let broker = start_limited(&folder, &limit, Layout::default())?;
    let web = metrics::address(&broker.node().log(Kind::Ottla))?;
    let ottla = |words: &[&str]| programs::ottla(&[words, &["-b", &broker.address()]].concat(), b"")?.ok();
    let wait_for_warning = |is_expected: bool| {
        wait::eventually("the warning changes", || {
            let health = ottla(&["cluster", "health"])?;
            ensure!(health.contains(WARNING) == is_expected, "health says: {health}");
            Ok(())
        })
    };
    let run_in_group = |command: String| {
        let script = folder.join("neighbour");
        limit.write_script(&script, &command)?;
        let mut shell = Command::new("sh");
        shell.arg(script).current_dir(&folder);
        Process::start(shell, &folder.join("neighbour.log"))
    };
    wait_for_warning(false)?;

    // `tail` keeps its only line in memory, because nobody reads its output.
    let bytes = LIMIT / 100 * 84 - unreclaimable_bytes(&web)?;
    let neighbour = run_in_group(format!("head -c {bytes} /dev/zero | tail -n 1 | sleep 600"))?;
    wait_for_warning(true)?;
    let page = metrics::scrape(&web)?;
    ensure!(page.contains("ottla_warnings{kind=\"memory\"} 1"), "the metrics lack the warning");
    let (status, text) = http::request(&web, "GET", "/ready", &[])?;
    ensure!(status == 200, "the node is not ready: {text}");
    neighbour.kill();
    wait_for_warning(false)?;
    broker.kill();
    Ok(String::new())
}

/// One round of a client. It returns true if the client has made progress.
type Round<'a> = Box<dyn FnMut() -> Result<bool> + Send + 'a>;

fn all_loads(harness: &Harness, name: &str) -> Result<String> {
    let folder = harness.folder(name)?;
    let limit = MemoryLimit::new("loads", LIMIT)?;
    let registry = format!("127.0.0.1:{}", port::free()?);
    let layout = tiered_storage::layout(Keys::new()).with("ottla.schema.registry.listener", &registry);
    let broker = start_limited(&folder, &limit, layout)?;
    let source_layout = Layout { cluster_id: "c291cmNlLW9mLWEtY29weQ".to_owned(), ..Layout::default() };
    let source = Broker::start(Kind::Ottla, &folder.join("source"), source_layout)?;
    let web = metrics::address(&broker.node().log(Kind::Ottla))?;
    let address = broker.address();
    prepare_topics(&address, &source.address())?;

    let peak = AtomicU64::new(0);
    let mut clients: Vec<(&str, Round<'_>)> = Vec::new();
    for number in 0..CONSUMERS {
        clients.push(("a consumer of the tier", slow_consumer(&address, "tiered", PARTITIONS, number)?));
        clients.push(("a consumer of the disk", slow_consumer(&address, "local", LOCAL_PARTITIONS, number)?));
    }
    for number in 0..PRODUCERS {
        clients.push(("a producer", producer(&address, "tiered", number as i32)?));
    }
    clients.push(("a producer of the source", producer(&source.address(), "mirrored", 0)?));
    clients.push(("the mirror", growth(&address, "mirrored", -1)?));
    clients.push(("the uploads", growth(&address, "tiered", EARLIEST_LOCAL)?));
    clients.push(("a client of the registry", registrar(&registry)));
    for _ in 0..2 {
        let scrape = || {
            peak.fetch_max(unreclaimable_bytes(&web)?, Relaxed);
            pause::until(Stopwatch::start(), WORK / 10);
            Ok(true)
        };
        clients.push(("a scraper", Box::new(scrape)));
    }
    programs::ottla(&["mirror", "create", "old", "--from", &source.address(), "-b", &address], b"")?.ok()?;
    let since = Stopwatch::start();
    let outcome = run_until_all_have_progressed(clients);
    broker.process().ensure_running()?;
    outcome?;
    let peak = peak.into_inner();
    ensure!(peak < LIMIT / 5 * 4, "the node has used {} MiB", peak / MIB);
    broker.kill();
    Ok(format!("at most {} MiB in {:.0?}", peak / MIB, since.elapsed()))
}

fn prepare_topics(address: &str, source: &str) -> Result<()> {
    let tiered = [("remote.storage.enable", "true"), ("segment.bytes", "1048576"), ("local.retention.bytes", "1")];
    let batch = new_batch()?;
    for (address, topic, configs) in
        [(address, "tiered", &tiered[..]), (address, "local", &[]), (source, "mirrored", &[])]
    {
        let mut connection = Connection::open_with_timeout(address, TIMEOUT)?;
        admin::create_with(&mut connection, topic, PARTITIONS, configs)?;
        for partition in 0..PARTITIONS {
            // The last batch stays on the disk, in the active segment.
            for _ in 0..=BACKLOG {
                produce(&mut connection, topic, partition, &batch)?;
            }
        }
    }
    let mut connection = Connection::open(address)?;
    wait::until_every(TIMEOUT, WORK, || {
        let starts = admin::offsets_at(&mut connection, "tiered", PARTITIONS, EARLIEST_LOCAL)?;
        let is_tiered = starts.iter().all(|start| *start >= Some((BACKLOG - 1) * BATCH_RECORDS));
        ready_if!(is_tiered, "the local logs start at {starts:?}")
    })
}

/// Runs each client on its own thread, until all have made progress [`ROUNDS`] times or one has failed.
fn run_until_all_have_progressed(clients: Vec<(&str, Round<'_>)>) -> Result<()> {
    let unfinished = AtomicU64::new(clients.len() as u64);
    let has_failed = AtomicBool::new(false);
    let since = Stopwatch::start();
    let run = |mut round: Round<'_>| {
        let mut successes = 0;
        while unfinished.load(Relaxed) > 0 && !has_failed.load(Relaxed) {
            ensure!(successes >= ROUNDS || since.elapsed() < TIMEOUT, "it has made progress only {successes} times");
            if round()? {
                successes += 1;
                unfinished.fetch_sub(u64::from(successes == ROUNDS), Relaxed);
            }
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for (name, round) in clients {
            let (run, has_failed) = (&run, &has_failed);
            threads.push(scope.spawn(move || {
                run(round).with_context(|| name.to_owned()).inspect_err(|_| has_failed.store(true, Relaxed))
            }));
        }
        threads.into_iter().try_for_each(|thread| thread.join().ok().context("a client has panicked")?)
    })
}

fn new_batch() -> Result<Vec<u8>> {
    let value = vec![b'x'; 100_000];
    batch::batch((0..BATCH_RECORDS).map(|_| &value[..]), None, i64::try_from(stopwatch::now_ms())?)
}

fn produce(connection: &mut Connection, topic: &str, partition: i32, batch: &[u8]) -> Result<()> {
    let response = connection.exchange(frames::produce(topic, 1, &[(partition, batch)])?)?;
    let (_, partitions) = frames::decode_produce(response)?;
    ensure!(matches!(partitions[..], [(_, 0, _)]), "the write has failed: {partitions:?}");
    Ok(())
}

fn producer(address: &str, topic: &'static str, partition: i32) -> Result<Round<'static>> {
    let mut connection = Connection::open_with_timeout(address, TIMEOUT)?;
    let batch = new_batch()?;
    Ok(Box::new(move || {
        produce(&mut connection, topic, partition, &batch)?;
        pause::until(Stopwatch::start(), WORK);
        Ok(true)
    }))
}

/// Reads the backlog of the first partitions again and again. Like Java's consumer, it sends its next fetch before it works,
/// so the response waits in the broker. Each consumer begins at other offsets.
fn slow_consumer(address: &str, topic: &'static str, partitions: i32, number: usize) -> Result<Round<'static>> {
    let end = (BACKLOG - 1) * BATCH_RECORDS;
    let mut positions = Vec::from_iter((0..partitions).map(|index| (index, number as i64 * BATCH_RECORDS % end)));
    positions.rotate_left(number % partitions as usize);
    let mut connection = Connection::open_with_timeout(address, TIMEOUT)?;
    Ok(Box::new(move || {
        connection.send(&mut frames::fetch(topic, &positions, MIB as i32, 30_000)?)?;
        pause::until(Stopwatch::start(), WORK);
        let response = connection.receive()?;
        let mut has_records = false;
        for (index, _, records) in frames::decode_fetch(response)? {
            let (_, offset) = positions.iter_mut().find(|it| it.0 == index).context("an unknown partition")?;
            for batch in batch::split_batches(&records) {
                ensure!(batch.base == *offset, "got offset {} of {topic}-{index}, expected {offset}", batch.base);
                *offset += batch.offsets;
                has_records = true;
            }
            *offset %= end;
        }
        Ok(has_records)
    }))
}

/// Makes progress whenever the offsets of a topic at this special timestamp have grown.
fn growth(address: &str, topic: &'static str, timestamp: i64) -> Result<Round<'static>> {
    let mut connection = Connection::open_with_timeout(address, TIMEOUT)?;
    let mut highest = 0;
    Ok(Box::new(move || {
        pause::until(Stopwatch::start(), WORK / 2);
        let sum: i64 = admin::offsets_at(&mut connection, topic, PARTITIONS, timestamp)?.into_iter().flatten().sum();
        let has_grown = sum > highest;
        highest = highest.max(sum);
        Ok(has_grown)
    }))
}

/// Registers schemas of 400 KB. It makes progress once the registry is full, and still serves its first schema.
fn registrar(registry: &str) -> Round<'_> {
    let mut registered = 0;
    Box::new(move || {
        let schema = json!({"type": "fixed", "name": format!("F{registered}"), "size": 1, "doc": "x".repeat(400_000)});
        let body = json!({"schema": schema.to_string()}).to_string().into_bytes();
        let head = format!(
            "POST /subjects/s{registered}/versions HTTP/1.1\r\nHost: {registry}\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n",
            body.len()
        );
        let response = http::Message { head, body }.send(registry)?;
        if response.head.starts_with("HTTP/1.1 200") {
            registered += 1;
            return Ok(false);
        }
        let refusal = String::from_utf8_lossy(&response.body);
        let is_full = refusal.contains("the registry is full");
        // On a busy machine, the registry may time out while it reads the body or decides.
        let is_late = refusal.contains("has not arrived in time") || response.head.starts_with("HTTP/1.1 5");
        ensure!(is_full || is_late, "a schema is refused: {refusal}");
        pause::until(Stopwatch::start(), WORK);
        Ok(is_full && http::request(registry, "GET", "/schemas/ids/1", &[])?.0 == 200)
    })
}
