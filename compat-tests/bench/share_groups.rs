//! Throughput of a share group: members fetch a backlog, and accept each fetch's records with the next fetch.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use super::contender::Running;
use super::sheet::{Aim, Sheet, Unit};
use crate::kit::{Stopwatch, stopwatch};
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::share::{self, Session};
use crate::raw::{Connection, frames};

pub const PARTITIONS: i32 = 2;
const MEMBERS: i32 = 8;
const RECORD_BYTES: usize = 100;
const BATCH_RECORDS: i32 = 50;
/// The `max.poll.records` of each run, and the part of the backlog that it consumes. The first is Java's default.
const RUNS: [(i32, i64); 2] = [(500, 1), (BATCH_RECORDS, 5)];
const LIMIT: Duration = Duration::from_secs(600);

/// Writes a backlog of about an eighth of `mib`, and adds the figures of a new group for each run.
///
/// # Errors
/// A response has an error, or a record is delivered twice.
pub fn measure(it: &Running, topic: &str, mib: u64, sheet: &mut Sheet) -> Result<()> {
    let mut connection = Connection::open(&it.address())?;
    let backlog = fill(&mut connection, topic, mib * 12)?;
    for (max_records, part) in RUNS {
        let group = format!("{topic}-{max_records}");
        share::configure(&mut connection, &group, &[("share.auto.offset.reset", "earliest")])?;
        let id = share::initialize(&mut connection, &group, topic)?;
        let open = |n: i32| Session::new(&it.address(), (&group, &format!("member-{n}")), (id, n % PARTITIONS));
        let mut sessions = (0..MEMBERS).map(open).collect::<Result<Vec<_>>>()?;
        // Load the share partitions before the clock starts.
        for session in &mut sessions {
            session.fetch_some(max_records)?;
            session.fetch(0)?;
        }
        let (accepted, goal) = (AtomicI64::new(0), backlog * 3 / 4 / part);
        let (before, watch) = (it.process.cpu()?, Stopwatch::start());
        std::thread::scope(|scope| {
            let accepted = &accepted;
            let start = |session| scope.spawn(move || consume(session, max_records, accepted, goal));
            let members: Vec<_> = sessions.into_iter().map(start).collect();
            members.into_iter().try_for_each(|it| it.join().unwrap_or_else(|_| bail!("a member panicked")))
        })?;
        let (seconds, cpu) = (watch.elapsed().as_secs_f64(), (it.process.cpu()? - before).as_secs_f64());
        let (count, name) = (accepted.into_inner() as f64, it.site.name);
        let title = format!("share group of {MEMBERS}, {max_records} records a fetch");
        sheet.add(&format!("{title}, acknowledged"), Unit::PerSecond, Aim::AtLeast(2.0), name, count / seconds);
        sheet.add(&format!("{title}, CPU for 1,000"), Unit::CpuMicroseconds, Aim::AtMost(0.4), name, cpu * 1e9 / count);
    }
    Ok(())
}

/// Writes batches to each partition, and returns the number of all records.
fn fill(connection: &mut Connection, topic: &str, batches: u64) -> Result<i64> {
    let timestamp = i64::try_from(stopwatch::now_ms())?;
    let record = NewRecord { timestamp, key: Vec::new(), value: Some(vec![7; RECORD_BYTES]) };
    let options = BatchOptions { codec: Codec::None, producer: None, is_transactional: false };
    let batch = encode_batch(&vec![record; BATCH_RECORDS as usize], options)?;
    let parts: Vec<(i32, &[u8])> = (0..PARTITIONS).map(|partition| (partition, &batch[..])).collect();
    let frame = frames::produce(topic, -1, &parts)?;
    for _ in 0..batches {
        let (_, parts) = frames::decode_produce(connection.exchange(frame.clone())?)?;
        ensure!(parts.iter().all(|(_, code, _)| *code == 0), "Produce returned an error: {parts:?}");
    }
    Ok(i64::try_from(batches)? * i64::from(PARTITIONS * BATCH_RECORDS))
}

/// Counts records when the broker has confirmed their acknowledgements.
fn consume(mut session: Session, max_records: i32, accepted: &AtomicI64, goal: i64) -> Result<()> {
    let (watch, mut held) = (Stopwatch::start(), 0);
    while accepted.load(Relaxed) < goal {
        ensure!(watch.left_of(LIMIT).is_some(), "the backlog was not consumed in time");
        let acquired = session.fetch(max_records)?;
        ensure!(acquired.iter().all(|(.., count)| *count == 1), "records were delivered twice: {acquired:?}");
        accepted.fetch_add(held, Relaxed);
        held = acquired.iter().map(|(first, last, _)| last - first + 1).sum();
    }
    // Leave no records behind, which the others would get again.
    session.fetch(0)?;
    accepted.fetch_add(held, Relaxed);
    Ok(())
}
