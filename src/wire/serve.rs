//! Decodes a request, passes it to its handler, and encodes the response (in Kafka, `KafkaApis` and
//! `ApiRequestHandler`).

use std::future::Future;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::ResponseHeader;
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request};

use crate::guard::{self, Malformed};
use crate::throttling::{SetThrottleTime, encode_throttled};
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

    /// Runs the part of the work of [`Self::run`] that handles a request and encodes the response, if
    /// [`Handle::has_long_response`] says so.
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

    /// Returns true if the response may be far longer than this request, in an API whose responses usually are not.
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

/// Decodes `body`, passes it to the handler, and encodes the response. `newest_layout` is the newest API version that
/// `kafka_protocol` supports. Any later version has the same wire format, so it is decoded and encoded as that version.
pub async fn serve<R, B>(
    node: &B,
    context: Context,
    newest_layout: i16,
    body: Bytes,
    set_throttle_time: SetThrottleTime<R::Response>,
) -> ServeResult<B::Slice>
where
    R: Request + Send,
    R::Response: Default + Send + 'static,
    B: Handle<R>,
{
    let layout = context.version().min(newest_layout);
    let (api, is_unknown_version) = (context.key(), context.is_unknown_api_versions());
    let size = context.header_size() + body.len();
    // Validate the length fields, except in an unsupported version of ApiVersions, whose layout is unknown.
    let entries = if is_unknown_version { 0 } else { guard::check(context.shape(), context.version(), &body)? };
    let is_urgent = node.is_urgent(&context, entries);
    let work = pin!(async move {
        let request = if is_unknown_version {
            // Ignore the body and decode an empty ApiVersions v0 request.
            R::decode(&mut Bytes::new(), 0)
        } else {
            R::decode(&mut body.clone(), layout).or_else(|error| {
                let valid_utf8 = guard::replace_invalid_utf8(context.shape(), context.version(), &body).ok_or(error)?;
                R::decode(&mut Bytes::from(valid_utf8), layout)
            })
        };
        drop(body);
        let request = request.map_err(|error| InvalidRequest::Content(error.to_string()))?;
        let throttle_time = node.throttle_time(&context, size);
        let is_listing = node.has_long_response(&context, &request);
        let respond = pin!(async {
            let response = node.handle(&context, request).await;
            Ok(encode_throttled(response, context.correlation_id(), layout, throttle_time, set_throttle_time))
        });
        if is_listing { node.run_listing(api, respond).await } else { respond.await }
    });
    node.run(api, if is_urgent { 0 } else { entries }, work).await
}

pub(crate) fn encode_response<T, S>(
    response: HandlerResponse<T, S>,
    correlation_id: i32,
    version: i16,
) -> EncodedResponse<S>
where
    T: Encodable + HeaderVersion + Send + 'static,
    S: Slice,
{
    match response {
        HandlerResponse::Now(response) => match frame(&response, correlation_id, version) {
            Ok(frame) => EncodedResponse::Ready(vec![Chunk::Bytes(frame)]),
            Err(reason) => {
                EncodedResponse::Unencodable(format!("{} version {version}: {reason}", std::any::type_name::<T>()))
            }
        },
        HandlerResponse::Later(later) => {
            EncodedResponse::Later(Box::pin(async move { encode_response(later.await, correlation_id, version) }))
        }
        HandlerResponse::Chunks(chunks) => EncodedResponse::Ready(chunks),
        HandlerResponse::Throttled(response, _) => encode_response(*response, correlation_id, version),
        HandlerResponse::Nothing => EncodedResponse::Nothing,
        HandlerResponse::Close => EncodedResponse::Close,
    }
}

/// Returns a complete response frame: length, header, body.
fn frame<T: Encodable + HeaderVersion>(response: &T, correlation_id: i32, version: i16) -> Result<Bytes, String> {
    let body_size = response.compute_size(version).map_err(|error| error.to_string())?;
    let mut frame = BytesMut::with_capacity(body_size + 16);
    frame.put_i32(0);
    let header = ResponseHeader::default().with_correlation_id(correlation_id);
    header.encode(&mut frame, T::header_version(version)).map_err(|error| error.to_string())?;
    response.encode(&mut frame, version).map_err(|error| error.to_string())?;
    let length = i32::try_from(frame.len() - 4).map_err(|error| error.to_string())?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    Ok(frame.freeze())
}
