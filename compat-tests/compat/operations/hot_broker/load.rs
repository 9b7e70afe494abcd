//! A steady load on one topic: a kcat that writes numbered records with `acks=all`, and one that reads them.

use std::io::{BufRead, BufReader, PipeReader, PipeWriter, Write};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};

use crate::kit::Stopwatch;
use crate::kit::process::Process;
use crate::{pause, wait};

/// Large, so that the headers of batches hardly count.
const RECORD_BYTES: usize = 16 << 10;

pub struct Load {
    pub topic: String,
    producer: Process,
    consumer: Process,
    counts: Arc<Counts>,
    writer: JoinHandle<Result<()>>,
    reader: JoinHandle<Result<()>>,
}

#[derive(Default)]
struct Counts {
    written: AtomicU64,
    read: AtomicU64,
    is_stopped: AtomicBool,
}

impl Load {
    pub fn start(addresses: &str, topic: &str, records_per_second: u64, dir: &Path) -> Result<Self> {
        let kcat = |args: &str| {
            let mut command = Command::new("kcat");
            command.args(["-b", addresses, "-t", topic]).args(args.split(' '));
            Process::start_piped(command, &dir.join(format!("{topic}.log")))
        };
        let (producer, input, _) = kcat("-P -K : -X enable.idempotence=true")?;
        let (consumer, _, output) = kcat("-C -u -q -o beginning -f %k\\n")?;
        let counts = Arc::new(Counts::default());
        let of_writer = counts.clone();
        let writer = std::thread::spawn(move || write(input, records_per_second, &of_writer));
        let of_reader = counts.clone();
        let reader = std::thread::spawn(move || read(output, &of_reader));
        Ok(Self { topic: topic.to_owned(), producer, consumer, counts, writer, reader })
    }

    /// Returns the bytes that the consumer has got.
    pub fn bytes(&self) -> u64 {
        self.counts.read.load(Relaxed) * RECORD_BYTES as u64
    }

    /// Checks that each record was acknowledged, and read once and in order. Returns their number.
    pub fn stop(self) -> Result<u64> {
        self.counts.is_stopped.store(true, Relaxed);
        self.writer.join().map_err(|_| anyhow!("the writer has panicked"))??;
        let status = self.producer.wait(wait::TIMEOUT).context("the producer does not end")?;
        ensure!(status.success(), "the producer has failed: {}", self.producer.log_tail());
        let written = self.counts.written.load(Relaxed);
        wait::eventually("all records are read", || {
            ensure!(self.counts.read.load(Relaxed) == written || self.reader.is_finished(), "{} lags", self.topic);
            Ok(())
        })?;
        self.consumer.kill();
        self.reader.join().map_err(|_| anyhow!("the reader has panicked"))??;
        ensure!(self.counts.read.load(Relaxed) == written, "the consumer has ended: {}", self.consumer.log_tail());
        Ok(written)
    }
}

fn write(mut input: PipeWriter, records_per_second: u64, counts: &Counts) -> Result<()> {
    let value = "x".repeat(RECORD_BYTES);
    let watch = Stopwatch::start();
    while !counts.is_stopped.load(Relaxed) {
        let due = u64::try_from(watch.elapsed().as_millis())? * records_per_second / 1_000;
        for number in counts.written.swap(due, Relaxed)..due {
            writeln!(input, "{number}:{value}")?;
        }
        pause::until(Stopwatch::start(), Duration::from_millis(250));
    }
    Ok(())
}

fn read(output: PipeReader, counts: &Counts) -> Result<()> {
    for line in BufReader::new(output).lines() {
        let number: u64 = line?.parse()?;
        let expected = counts.read.fetch_add(1, Relaxed);
        ensure!(number == expected, "record {number} was read in place of {expected}");
    }
    Ok(())
}
