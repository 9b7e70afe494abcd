//! Loads that write a backlog, which a consumer or a follower then reads.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::consumer;
use super::counts::{Count, Counts};
use super::producer::{Producer, record};
use super::stage::{LEADER, Stage, TOPIC};
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::admin;
use crate::raw::record::{BatchOptions, Codec};
use crate::raw::transaction::TransactionalProducer;
use crate::wait::{TIMEOUT, eventually};

const TRANSACTIONS: usize = 60;
const TRANSACTION_RECORDS: usize = 20;
/// A follower whose log does not grow for this long has waited for a `replica.fetch.wait.max.ms` of five seconds.
const FOLLOWER_WAIT: Duration = Duration::from_millis(4_500);

pub fn write(stage: &Stage<'_>, kib: usize) -> Result<Producer> {
    let mut producer = Producer::new(stage)?;
    producer.write((kib << 10) / stage.row.record_bytes)?;
    Ok(producer)
}

fn wait_until_committed(stage: &Stage<'_>, records: usize) -> Result<()> {
    eventually("all records are committed", || {
        let committed = stage.committed()?;
        ensure!(committed == records as u64, "{committed} of {records} are");
        Ok(())
    })
}

pub fn write_and_read(stage: &Stage<'_>, kib: usize) -> Result<Counts> {
    let producer = write(stage, kib)?;
    wait_until_committed(stage, producer.written.len())?;
    let counts = consumer::read(stage, &producer.written)?;
    Ok(counts.with(Count::Refused, producer.refused).with(Count::KibKept, stage.kib_kept(LEADER)?))
}

pub fn catch_up(stage: &mut Stage<'_>, kib: usize) -> Result<Counts> {
    let follower = stage.row.replicas;
    stage.nodes.stop(follower)?;
    let producer = write(stage, kib)?;
    let all = stage.kib_kept(LEADER)?;
    stage.nodes.spawn(follower)?;
    let since = Stopwatch::start();
    let mut grown = Stopwatch::start();
    let mut copied = 0;
    let mut expired_waits = 0;
    // At the end of the backlog, every follower waits.
    while copied < all / 2 {
        ensure!(since.left_of(TIMEOUT).is_some(), "the follower has {copied} of {all} KiB");
        pause::short();
        let size = stage.kib_kept(follower)?;
        if size > copied {
            expired_waits += u64::from(copied > 0 && grown.elapsed() >= FOLLOWER_WAIT);
            (copied, grown) = (size, Stopwatch::start());
        }
    }
    stage.wait_until_in_sync()?;
    wait_until_committed(stage, producer.written.len())?;
    ensure!(stage.kib_kept(follower)? == all, "the follower is in sync, but its log has another size");
    Ok(Counts::default().with(Count::Refused, producer.refused).with(Count::ExpiredWaits, expired_waits))
}

pub fn with_aborts(stage: &Stage<'_>) -> Result<Counts> {
    let connection = &mut stage.connect()?;
    admin::wait_for_transaction_coordinator(connection, TOPIC)?;
    let mut producer = TransactionalProducer::new(connection, TOPIC)?;
    let mut committed = Vec::new();
    for transaction in 0..TRANSACTIONS {
        let numbers = transaction * TRANSACTION_RECORDS..(transaction + 1) * TRANSACTION_RECORDS;
        let records = Vec::from_iter(numbers.clone().map(|number| record(number, stage.row.record_bytes)));
        producer.write(
            connection,
            TOPIC,
            &records,
            BatchOptions { codec: Codec::None, producer: None, is_transactional: true },
        )?;
        let commits = transaction % 2 == 0;
        producer.end(connection, commits)?;
        if commits {
            committed.extend(numbers);
        }
    }
    wait_until_committed(stage, TRANSACTIONS * (TRANSACTION_RECORDS + 1))?;
    consumer::read(stage, &committed)
}
