//! Responses that consist of one long list. A small request can ask for a huge list. To protect the broker's memory,
//! the list is encoded element by element and limited in size.

use host::system::PerProcess;
use host::task::TimeSlice;
use kafka_protocol::protocol::buf::ByteBufMut;
use kafka_protocol::protocol::{Encodable, HeaderVersion};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use wire::schema::{BytesMut, Encoding, Value};
use wire::{Context, HandlerResponse};

use crate::FileSlice;

/// Size limit in bytes of a list response: librdkafka rejects larger ones (`receive.message.max.bytes`).
const MAX_BYTES: usize = 100_000_000;
/// The size in bytes above which a response counts as large. Only one large response is built at a time.
const FREE_BYTES: usize = 1 << 20;
/// A response must hold this permit to grow beyond [`FREE_BYTES`].
static LARGE: PerProcess<Semaphore> = PerProcess::new(|| Semaphore::new(1));

/// Elements beyond the size limit fail with POLICY_VIOLATION and this message.
pub const TOO_LARGE: &str = "The response has reached its size limit; request fewer entries at a time.";

/// A response with one list. Create it, [`push`](Self::push) each element, and [`finish`](Self::finish). Once
/// [`is_full`](Self::is_full) returns true, push only elements that report an error.
pub struct ListResponse {
    /// `None` once encoding has failed.
    encoder: Option<wire::Listing>,
    large: Option<OwnedSemaphorePermit>,
    time_slice: TimeSlice,
}

impl ListResponse {
    /// Starts the response `T`, whose list will have `count` elements.
    pub fn new<T: HeaderVersion>(context: &Context, count: usize) -> Self {
        let encoder = wire::Listing::new::<T>(context, count).inspect_err(log_failure).ok();
        Self { encoder, large: None, time_slice: TimeSlice::default() }
    }

    /// Returns true if the size limit is reached: from then on, the caller must push only elements that report an
    /// error.
    pub fn is_full(&self) -> bool {
        self.encoder.as_ref().is_some_and(|encoder| encoder.len() >= MAX_BYTES)
    }

    /// Adds an element. Yields to other tasks every few milliseconds. When the response grows beyond 1 MiB, this call
    /// waits until no other large response is being built.
    pub async fn push<T: Encodable>(&mut self, element: &T) {
        let Some(encoder) = &mut self.encoder else { return };
        if encoder.push(element).inspect_err(log_failure).is_err() {
            self.encoder = None;
            return;
        }
        if encoder.len() > FREE_BYTES && self.large.is_none() {
            self.large = LARGE.get().into_owned().acquire_owned().await.ok();
        }
        self.time_slice.yield_if_over().await;
    }

    /// Completes the response.
    pub fn finish<T>(self) -> HandlerResponse<T, FileSlice> {
        let chunks = self.encoder.and_then(|encoder| encoder.finish().inspect_err(log_failure).ok());
        chunks.map_or(HandlerResponse::Close, HandlerResponse::Chunks)
    }
}

/// An element of a list that `wire::messages` declares, in a response whose versions are all flexible.
pub struct Element<T>(pub T);

impl<T: Value> Element<T> {
    fn bytes(&self, version: i16) -> anyhow::Result<BytesMut> {
        let mut bytes = BytesMut::new();
        self.0.encode(&mut bytes, Encoding { version, flexible: true, nullable: false, tagged: false })?;
        Ok(bytes)
    }
}

impl<T: Value> Encodable for Element<T> {
    fn encode<B: ByteBufMut>(&self, buffer: &mut B, version: i16) -> anyhow::Result<()> {
        self.bytes(version).map(|bytes| buffer.put_slice(&bytes))
    }

    fn compute_size(&self, version: i16) -> anyhow::Result<usize> {
        self.bytes(version).map(|bytes| bytes.len())
    }
}

fn log_failure(reason: &impl ToString) {
    tracing::error!(reason = reason.to_string(), "closing a connection: a response cannot be encoded");
}
