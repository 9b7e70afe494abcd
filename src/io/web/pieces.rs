//! The body of a response, in pieces that are freed as they are sent.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::Write as _;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use host::memory::Reservation;
use hyper::body::{Body, Frame, SizeHint};
use tokio::sync::watch;

/// How long a client may stop reading a body that holds reserved memory. Other clients may be waiting for that memory.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The unsent part of a body.
#[derive(Debug, Default)]
pub struct Pieces {
    pieces: VecDeque<Bytes>,
    bytes: usize,
    memory: Option<Reservation>,
    /// Tells the connection after each piece whether the rest of the body still holds memory.
    pub(crate) holds_memory: Option<watch::Sender<bool>>,
}

/// Returns once a body has held memory for [`STALL_TIMEOUT`] without sending a piece.
pub(crate) async fn stalled(holds_memory: &watch::Sender<bool>) {
    let mut changes = holds_memory.subscribe();
    loop {
        // Ignore the result: the sender is still there.
        let _ = changes.wait_for(|holds| *holds).await;
        if host::task::timeout(STALL_TIMEOUT, changes.changed()).await.is_err() {
            return;
        }
    }
}

impl Pieces {
    /// Creates a body from its pieces. `memory` is released as they are sent.
    pub fn new(pieces: Vec<String>, memory: Reservation) -> Self {
        let mut body = Self { memory: Some(memory), ..Self::default() };
        for piece in pieces.into_iter().rev() {
            body.prepend(piece.into());
        }
        body
    }

    pub(crate) fn prepend(&mut self, piece: Bytes) {
        if !piece.is_empty() {
            self.bytes += piece.len();
            self.pieces.push_front(piece);
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the body compressed with gzip. Blocks for as long as that takes.
    pub(crate) fn compressed(self) -> Self {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        for piece in self.pieces {
            // Ignore the result: writing to memory cannot fail.
            let _ = encoder.write_all(&piece);
        }
        let mut compressed = Bytes::from(encoder.finish().unwrap_or_default());
        if let Some(mut memory) = self.memory {
            memory.shrink_to(compressed.len());
            compressed = memory.attach(compressed);
        }
        let mut body = Self::default();
        body.prepend(compressed);
        body
    }
}

impl Body for Pieces {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let body = self.get_mut();
        let Some(piece) = body.pieces.pop_front() else { return Poll::Ready(None) };
        body.bytes -= piece.len();
        if let Some(memory) = &mut body.memory {
            memory.shrink_to(body.bytes);
            if let Some(holds_memory) = &body.holds_memory {
                holds_memory.send_replace(body.bytes > 0);
            }
        }
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.pieces.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.bytes as u64)
    }
}
