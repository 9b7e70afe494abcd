//! The writing task of a connection: sends responses in request order, as many as possible at once.

use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::{Buf, Bytes};
use host::clock::monotonic;
use host::fs::File;
use host::net::Shutdown;
use host::system::PerProcess;
use host::task::compiled_once;
use telemetry::RequestMetrics;
use tokio::sync::Semaphore;

use crate::Chunk;
use crate::connection::Shared;
use crate::limits::{COPIED_FILE, INLINE_FILE};
use crate::responses::{Batch, Next};
use crate::transport::WriteHalf;

/// Maximum number of chunks in one system call (`IOV_MAX`).
const MAX_SLICES: usize = 1024;
/// No further file chunk is read into memory for a write that has this many bytes.
const GATHERED_BYTES: usize = 128 << 10;
/// Before each send from a file, up to this many bytes are loaded into the page cache on another thread.
const READ_AHEAD: u64 = 512 << 10;

/// Writes the responses of one connection.
pub(crate) struct Writer {
    write: WriteHalf,
    shared: Arc<Shared>,
    metrics: Option<Arc<RequestMetrics>>,
}

impl Writer {
    pub(crate) fn new(write: WriteHalf, shared: Arc<Shared>, metrics: Option<Arc<RequestMetrics>>) -> Self {
        Self { write, shared, metrics }
    }

    /// Writes until the connection ends, then makes sure that the reader ends too.
    #[compiled_once]
    pub(crate) async fn run(mut self) {
        let mut batch = Batch::default();
        loop {
            match poll_fn(|cx| self.shared.responses.poll_next(cx, &mut batch)).await {
                Next::End => return,
                Next::StopReading => self.write.shutdown(Shutdown::Read),
                Next::Write => {
                    let dequeued = (!batch.timers.is_empty()).then(monotonic);
                    self.shared.meter.count_sent(batch.chunks.iter().map(Chunk::size).sum());
                    // Box the write's future, so that it takes no memory while the connection is idle.
                    let written = Box::pin(self.write_unless_closed(&mut batch)).await;
                    if let (Some(metrics), Some(dequeued)) = (&self.metrics, dequeued) {
                        let sent = monotonic();
                        let requests = batch.timers.drain(..).map(|timer| timer.finish(dequeued, sent));
                        metrics.record(self.shared.slot.number, requests);
                    }
                    match written {
                        Ok(()) if !batch.closes => self.shared.responses.sent(&mut batch),
                        Ok(()) => return,
                        Err(error) => {
                            tracing::debug!(connection = self.shared.slot.number, %error, "closed: the write failed");
                            return;
                        }
                    }
                }
            }
        }
    }

    async fn write_unless_closed(&mut self, batch: &mut Batch) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        let mut writing = pin!(self.write_all(batch));
        poll_fn(|cx| match writing.as_mut().poll(cx) {
            Poll::Pending => shared.responses.poll_closed(cx).map(|()| Err(ErrorKind::ConnectionAborted.into())),
            done => done,
        })
        .await
    }

    /// Writes the whole batch of responses.
    async fn write_all(&mut self, batch: &mut Batch) -> io::Result<()> {
        while let Some(front) = batch.chunks.front_mut() {
            match front {
                Chunk::File { len: 0, .. } => {
                    batch.chunks.pop_front();
                }
                Chunk::File { file, position, len } if *len > self.max_inline() => {
                    let remaining = u64::from(*len);
                    if !file.is_cached(*position, remaining.min(READ_AHEAD)) {
                        load(Arc::clone(file), *position, remaining.min(READ_AHEAD)).await?;
                    }
                    let sending = self.write.send_file(file, *position, remaining);
                    match record_progress(&self.shared, sending).await? {
                        Some(0) => return Err(truncated_file()),
                        Some(sent) => {
                            *position += sent;
                            // `send_file` never sends more than requested, so `sent` always fits in a `u32`.
                            *len = len.saturating_sub(u32::try_from(sent).unwrap_or(u32::MAX));
                        }
                        None => {
                            let part = (*len).min(COPIED_FILE);
                            let bytes = read_part(file, *position, part).await?;
                            *position += u64::from(part);
                            *len -= part;
                            batch.chunks.push_front(Chunk::Bytes(bytes));
                        }
                    }
                }
                _ => self.write_bytes(batch).await?,
            }
        }
        Ok(())
    }

    /// Returns the length up to which a file chunk is read into memory, and written together with its neighbours.
    fn max_inline(&self) -> u32 {
        // TLS has to read every chunk, so a write of its own would save nothing.
        if matches!(self.write, WriteHalf::Tls(_)) { COPIED_FILE } else { INLINE_FILE }
    }

    /// Passes the in-memory chunks at the front of the batch to a single write, then removes the bytes that were sent.
    /// Short file chunks are read into memory and included in that write.
    async fn write_bytes(&mut self, batch: &mut Batch) -> io::Result<()> {
        let mut slices = Vec::with_capacity(batch.chunks.len().min(MAX_SLICES));
        let mut file_follows = false;
        let mut gathered = 0;
        for chunk in batch.chunks.iter_mut().take(MAX_SLICES) {
            if let Chunk::File { file, position, len } = chunk
                && *len <= self.max_inline()
                && gathered < GATHERED_BYTES
            {
                *chunk = Chunk::Bytes(read_part(file, *position, *len).await?);
            }
            match chunk {
                Chunk::Bytes(bytes) => {
                    gathered += bytes.len();
                    slices.push(IoSlice::new(bytes));
                }
                Chunk::File { len, .. } => {
                    file_follows = *len > 0;
                    break;
                }
            }
        }
        let mut sent = match slices.iter().all(|slice| slice.is_empty()) {
            true => 0,
            false => record_progress(&self.shared, self.write.write_vectored(&slices, file_follows)).await?,
        };
        drop(slices);
        while let Some(Chunk::Bytes(bytes)) = batch.chunks.front_mut() {
            if bytes.len() > sent {
                bytes.advance(sent);
                break;
            }
            sent -= bytes.len();
            batch.chunks.pop_front();
        }
        Ok(())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.shared.responses.writer_ended();
        self.write.shutdown(Shutdown::Both);
    }
}

/// Awaits a write, and records when it blocks and when it completes, so that stalled clients can be detected.
async fn record_progress<T>(shared: &Shared, write: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let mut write = pin!(write);
    let result = match poll_fn(|cx| Poll::Ready(write.as_mut().poll(cx))).await {
        Poll::Ready(result) => result,
        Poll::Pending => {
            shared.activity.write_blocks(shared.registry.now());
            let result = write.await;
            shared.activity.write_resumes();
            result
        }
    };
    shared.activity.record_transfer(shared.registry.now());
    result
}

/// Reads a part of a file. Waits for the disk on another thread if necessary.
async fn read_part(file: &Arc<File>, position: u64, len: u32) -> io::Result<Bytes> {
    let mut bytes = vec![0; len as usize];
    if file.read_cached_at(&mut bytes, position)? == Some(bytes.len()) {
        return Ok(bytes.into());
    }
    let file = Arc::clone(file);
    let read = move || file.read_exact_at(&mut bytes, position).map(|()| bytes);
    on_other_thread(read).await?.map(Bytes::from)
}

/// Loads a part of a file into the page cache on another thread.
async fn load(file: Arc<File>, position: u64, len: u64) -> io::Result<()> {
    on_other_thread(move || file.load(position, len)).await
}

async fn on_other_thread<T: Send + 'static>(read: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    /// Limits the reads that wait for a disk, so that a stalled disk leaves threads for the metadata log.
    static COLD_READS: PerProcess<Semaphore> = PerProcess::new(|| Semaphore::new(256));
    let permit = COLD_READS.get().into_owned().acquire_owned().await;
    host::task::blocking(move || (read(), permit).0).await.map_err(io::Error::other)
}

/// Returns the error for a file that was truncated while being sent. The response cannot be completed, so the
/// connection must be closed.
fn truncated_file() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "a file was truncated while the response was being sent")
}
