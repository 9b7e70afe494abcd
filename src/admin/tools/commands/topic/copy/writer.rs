//! Writes what a reader yields to a topic. Reading, converting and sending all run at the same time.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use client::ClientError;
use client::cluster::Cluster;
use client::consumer::Fetched;
use client::producer::{Accumulator, Input, NewRecord, Sender, WholeBatch, Written};
use model::batch::Compression;
use tokio::sync::mpsc;

use super::batches::{ForTopic, MAX_REBUILT_BYTES};
use super::ledger::Ledger;
use super::reader::Reader;
use crate::frame::error::ToolError;
use crate::frame::report::note;

/// What has come of a write.
pub struct Wrote {
    /// The acknowledged records of each partition.
    pub written: Vec<Written>,
    pub ledger: Ledger,
    /// Why not all records were written.
    pub error: Option<ToolError>,
}

/// Writes the records of `reader` to the same partitions of `topic`, until they end or `stop` completes.
pub async fn write(
    cluster: &Cluster,
    topic: &str,
    reader: &mut Reader,
    rules: ForTopic,
    ledger: Ledger,
    stop: impl Future<Output = ToolError>,
) -> Result<Wrote, ToolError> {
    let ledger = Arc::new(Mutex::new(ledger));
    let accumulator = Accumulator::new(Compression::None, MAX_REBUILT_BYTES, None);
    let sender = Sender::start(super::connect_again(cluster).await?, topic, -1, accumulator).await?;
    let acknowledged = ledger.clone();
    let sender = sender.on_written(move |batch| lock(&acknowledged).note_written(batch));

    let (queue, received) = mpsc::channel(1);
    let input = Batches { received, rules, ledger: ledger.clone(), ready: Vec::new(), state: Ok(true) };
    let feed = async move {
        while let Some(next) = reader.next().await.transpose() {
            let has_failed = next.is_err();
            if queue.send(next).await.is_err() || has_failed {
                break;
            }
        }
        drop(queue);
        std::future::pending().await
    };
    let delivery = tokio::select! {
        biased;
        delivery = sender.run(input, stop) => delivery,
        never = feed => never,
    };
    let ledger = std::mem::take(&mut *lock(&ledger));
    Ok(Wrote { written: delivery.written, ledger, error: delivery.failure.map(|(error, _)| error) })
}

fn lock(ledger: &Mutex<Ledger>) -> MutexGuard<'_, Ledger> {
    ledger.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The sender's input. It converts batches on the thread that the sender provides for reading.
struct Batches {
    received: mpsc::Receiver<Result<Fetched, ToolError>>,
    rules: ForTopic,
    ledger: Arc<Mutex<Ledger>>,
    ready: Vec<WholeBatch>,
    /// Whether more batches may follow, or why none can.
    state: Result<bool, ToolError>,
}

impl Batches {
    /// Converts the next batches. Returns false at the end.
    fn convert_next(&mut self) -> Result<bool, ToolError> {
        let Some(fetched) = self.received.blocking_recv().transpose()? else { return Ok(false) };
        let partition = fetched.partition.partition.0;
        let converted = self.rules.convert(&fetched)?;
        lock(&self.ledger).note_read(partition, &converted.offsets);
        self.ready.extend(converted.batches.into_iter().map(|bytes| WholeBatch { partition, bytes }));
        Ok(true)
    }
}

impl Input for Batches {
    type Error = ToolError;

    fn fill(&mut self) -> io::Result<()> {
        self.state = self.convert_next();
        Ok(())
    }

    fn drain(&mut self, _: usize, _: impl FnMut(u64, NewRecord<'_>)) -> Result<bool, ToolError> {
        self.state.clone()
    }

    fn take_batches(&mut self) -> Vec<WholeBatch> {
        std::mem::take(&mut self.ready)
    }

    fn note_wait(reason: &ClientError) {
        note(format!("waiting for the target: {reason}"));
    }
}
