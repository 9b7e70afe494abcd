//! Decodes a request, passes it to its handler, and encodes the response (in Kafka, `KafkaApis` and
//! `ApiRequestHandler`).

use std::future::Future;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::protocol::Request;

use crate::guard::{self, Malformed};
use crate::response_encoder::ResponseEncoder;
use crate::throttling::SetThrottleTime;
use crate::{ApiKey, Context, ThrottleTime};

/// A range of a file that is sent without copying it into the process.
pub trait Slice: Send + 'static {
    /// Returns its length in bytes.
    fn len(&self) -> usize;

    /// Returns whether it is empty.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// A part of a response.
#[derive(Debug)]
pub enum Chunk<S> {
    /// Bytes in memory.
    Bytes(Bytes),
    /// Bytes in a file.
    Slice(S),
}

impl<S: Slice> Chunk<S> {
    /// Returns its length in bytes.
    pub fn size(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::Slice(slice) => slice.len(),
        }
    }
}

/// A node that handles requests. Implement [`Handle`] for each of its APIs.
pub trait ApiRequestHandler: Send + Sync {
    /// The type of its file ranges.
    type Slice: Slice;

    /// Runs `work`, which decodes and handles a request and encodes the response. `entries` counts the request's array
    /// elements and tagged fields. The node may delay a request with many entries, because each entry is only a few
    /// bytes on the wire, but costs CPU time and hundreds of bytes of memory.
    fn run(
        &self,
        api: ApiKey,
        entries: usize,
        work: Work<'_, Self::Slice>,
    ) -> impl Future<Output = ServeResult<Self::Slice>> + Send;

    /// Runs `work`, which handles a decoded request whose response may be long, and encodes that response. The node may
    /// make such work wait in a queue. This method is called within the work of [`Self::run`], and only if
    /// [`Handle::has_long_response`] returns true for the request.
    fn run_listing(
        &self,
        _api: ApiKey,
        work: Work<'_, Self::Slice>,
    ) -> impl Future<Output = ServeResult<Self::Slice>> + Send {
        work
    }

    /// Returns true if this request must not be delayed, even if it has many entries. [`Self::run`] is then called with
    /// `entries` set to 0.
    fn is_urgent(&self, _context: &Context, _entries: usize) -> bool {
        false
    }

    /// Returns the function that computes the throttle time for this request (KIP-219). This method is called before
    /// the request is handled, and the returned function is called once the response is ready. `size` is the request
    /// size in bytes. Returns `None` if no quota applies.
    fn throttle_time(&self, _context: &Context, _size: usize) -> Option<ThrottleTime> {
        None
    }
}

/// The response to a request, or the reason why the request could not be decoded.
pub type ServeResult<S> = Result<EncodedResponse<S>, InvalidRequest>;

/// The future that serves one request. Its type is erased, so that [`ApiRequestHandler::run`] is compiled once instead
/// of once per API.
pub type Work<'a, S> = Pin<&'a mut (dyn Future<Output = ServeResult<S>> + Send)>;

/// Handles the requests of one API.
pub trait Handle<R: Request>: ApiRequestHandler {
    /// Handles a request. Calls for one connection are made in order, each after the previous call has returned. Return
    /// any work that may overlap with later requests as [`HandlerResponse::Later`].
    fn handle(
        &self,
        context: &Context,
        request: R,
    ) -> impl Future<Output = HandlerResponse<R::Response, Self::Slice>> + Send;

    /// Returns true if this request may have a very long response, although the API's responses are usually short. An
    /// example is a Metadata request for all topics.
    fn has_long_response(&self, _context: &Context, _request: &R) -> bool {
        false
    }
}

/// The response of a handler.
pub enum HandlerResponse<T, S> {
    /// A response that is ready now.
    Now(T),
    /// A future that produces the response; later requests are handled meanwhile, and their responses wait for this
    /// one.
    Later(Pin<Box<dyn Future<Output = HandlerResponse<T, S>> + Send>>),
    /// A response that is already encoded, including its length prefix and header.
    Chunks(Vec<Chunk<S>>),
    /// A response with a throttle time set by the handler. If a quota requires a longer time, that one applies.
    Throttled(Box<HandlerResponse<T, S>>, Duration),
    /// No response is expected (`acks=0`).
    Nothing,
    /// Close the connection: the protocol has no other way to report the error.
    Close,
}

impl<T, S> HandlerResponse<T, S> {
    /// Attaches a throttle time to `response`, unless `time` is zero.
    pub fn throttled(response: impl Into<Self>, time: Duration) -> Self {
        if time.is_zero() { response.into() } else { Self::Throttled(Box::new(response.into()), time) }
    }

    /// Polls the future once: returns its response if it is ready, and [`HandlerResponse::Later`] otherwise.
    pub async fn from_future(response: impl Future<Output = Self> + Send + 'static) -> Self {
        let mut response: Pin<Box<dyn Future<Output = Self> + Send>> = Box::pin(response);
        match std::future::poll_fn(|context| Poll::Ready(response.as_mut().poll(context))).await {
            Poll::Ready(response) => response,
            Poll::Pending => Self::Later(response),
        }
    }
}

impl<T, S> From<T> for HandlerResponse<T, S> {
    fn from(response: T) -> Self {
        Self::Now(response)
    }
}

/// An encoded response, length prefix included.
pub enum EncodedResponse<S> {
    /// The chunks to be sent.
    Ready(Vec<Chunk<S>>),
    /// The chunks to be sent, if any, and how long to mute the connection afterwards.
    Throttled(Vec<Chunk<S>>, Duration),
    /// A future that produces the response.
    Later(Pin<Box<dyn Future<Output = EncodedResponse<S>> + Send>>),
    /// No response is sent.
    Nothing,
    /// Close the connection.
    Close,
    /// The response uses a field that the request's API version lacks. This is a bug in the handler.
    /// Close the connection.
    Unencodable(String),
}

/// Why a request could not be decoded. Its connection is closed.
#[derive(Debug, thiserror::Error)]
pub enum InvalidRequest {
    /// A length field is inconsistent with the size of the frame, or the request exceeds a limit in [`guard`].
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The content does not match the schema, for example a null in a non-nullable field.
    #[error("the request cannot be decoded: {0}")]
    Content(String),
    /// The request's API is not in the node's table of APIs.
    #[error("the API is not supported")]
    NotServed,
}

/// How a node serves one API: a row of [`apis!`](crate::apis).
pub struct Route<N: ApiRequestHandler> {
    /// Calls [`Incoming::decode`] with the API's types.
    pub decode: for<'a> fn(Incoming<'a, N>) -> DecodeResult<'a, N::Slice>,
}

/// A request whose length fields have been checked.
pub struct Incoming<'a, N> {
    node: &'a N,
    context: &'a Context,
    body: Bytes,
    /// The size of the request in bytes, as it was sent.
    size: usize,
}

/// A request that is ready to be handled.
pub struct Decoded<'a, S> {
    has_long_response: bool,
    /// Handles the request, and encodes the response.
    respond: Pin<Box<dyn Future<Output = ServeResult<S>> + Send + 'a>>,
}

type DecodeResult<'a, S> = anyhow::Result<Decoded<'a, S>>;

impl<'a, N: ApiRequestHandler> Incoming<'a, N> {
    /// Decodes the request as an `R`. This is the only step of [`serve`] that is compiled for each API.
    pub fn decode<R>(mut self, set_throttle_time: SetThrottleTime<R::Response>) -> DecodeResult<'a, N::Slice>
    where
        R: Request<Response: Default + Send + 'static> + Send + 'a,
        N: Handle<R>,
    {
        let Self { node, context, .. } = self;
        let request = R::decode(&mut self.body, context.version())?;
        let quota = node.throttle_time(context, self.size);
        let encoder = ResponseEncoder::new(context.correlation_id(), context.version(), quota);
        let has_long_response = node.has_long_response(context, &request);
        let respond = Box::pin(async move {
            let response = node.handle(context, request).await;
            Ok(encoder.encode(response, set_throttle_time))
        });
        Ok(Decoded { has_long_response, respond })
    }
}

/// Decodes `body`, passes it to the handler, and encodes the response.
pub async fn serve<N: ApiRequestHandler>(
    node: &N,
    route: Route<N>,
    context: Context,
    body: Bytes,
) -> ServeResult<N::Slice> {
    let api = context.key();
    // Validate the length fields, except in an unsupported version of ApiVersions, whose layout is unknown.
    let entries =
        if context.is_unknown_api_versions() { 0 } else { guard::check(context.shape(), context.version(), &body)? };
    let is_urgent = node.is_urgent(&context, entries);
    let work = pin!(async {
        let decoded = decode(node, &route, &context, body);
        let Decoded { has_long_response, mut respond } =
            decoded.map_err(|error| InvalidRequest::Content(error.to_string()))?;
        if has_long_response { node.run_listing(api, respond.as_mut()).await } else { respond.await }
    });
    node.run(api, if is_urgent { 0 } else { entries }, work).await
}

fn decode<'a, N: ApiRequestHandler>(
    node: &'a N,
    route: &Route<N>,
    context: &'a Context,
    body: Bytes,
) -> DecodeResult<'a, N::Slice> {
    let size = context.header_size() + body.len();
    let decode_body = |body| (route.decode)(Incoming { node, context, body, size });
    if context.is_unknown_api_versions() {
        // Ignore the body and decode an empty ApiVersions v0 request.
        return decode_body(Bytes::new());
    }
    decode_body(body.clone()).or_else(|error| {
        let valid_utf8 = guard::replace_invalid_utf8(context.shape(), context.version(), &body).ok_or(error)?;
        decode_body(Bytes::from(valid_utf8))
    })
}
