//! Turns the response of a handler into frames, with its throttle time.

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::ResponseHeader;
use kafka_protocol::protocol::{Encodable, HeaderVersion};

use crate::throttling::SetThrottleTime;
use crate::{Chunk, EncodedResponse, HandlerResponse, Slice, ThrottleTime};

/// Encodes the response to one request.
pub(crate) struct ResponseEncoder {
    correlation_id: i32,
    version: i16,
    /// Gives the throttle time that quotas require.
    quota: Option<ThrottleTime>,
    /// The throttle time that the handler has set.
    handler_time: Duration,
}

impl ResponseEncoder {
    pub(crate) fn new(correlation_id: i32, version: i16, quota: Option<ThrottleTime>) -> Self {
        Self { correlation_id, version, quota, handler_time: Duration::ZERO }
    }

    /// Encodes a response, and throttles the client. If both a quota and the handler ask for a throttle time, the
    /// longer time applies.
    pub(crate) fn encode<T, S>(mut self, response: HandlerResponse<T, S>, set: SetThrottleTime<T>) -> EncodedResponse<S>
    where
        T: Default + Encodable + HeaderVersion + Send + 'static,
        S: Slice,
    {
        match response {
            HandlerResponse::Now(response) => self.encode_body(&mut Typed { response, set }),
            HandlerResponse::Later(later) => {
                EncodedResponse::Later(Box::pin(async move { self.encode(later.await, set) }))
            }
            HandlerResponse::Chunks(chunks) => self.pass_on(chunks, &mut Typed { response: T::default(), set }),
            HandlerResponse::Throttled(response, time) => {
                self.handler_time = time;
                self.encode(*response, set)
            }
            HandlerResponse::Nothing => match self.take_throttle_time(false) {
                Duration::ZERO => EncodedResponse::Nothing,
                time => EncodedResponse::Throttled(Vec::new(), time),
            },
            HandlerResponse::Close => {
                // The request counts against the quotas all the same.
                self.take_throttle_time(true);
                EncodedResponse::Close
            }
        }
    }

    fn take_throttle_time(&mut self, expects_response: bool) -> Duration {
        let quota_time = self.quota.take().map_or(Duration::ZERO, |callback| callback(expects_response));
        quota_time.max(self.handler_time)
    }

    fn encode_body<S>(mut self, body: &mut dyn Body) -> EncodedResponse<S> {
        let time = self.take_throttle_time(true);
        if !time.is_zero() {
            body.set_throttle_time(milliseconds(time));
        }
        match self.frame(body) {
            Ok(frame) => ready(vec![Chunk::Bytes(frame)], time),
            Err(reason) => EncodedResponse::Unencodable(format!("{} version {}: {reason}", body.name(), self.version)),
        }
    }

    /// Returns a complete response frame: length, header, body.
    fn frame(&self, body: &dyn Body) -> anyhow::Result<Bytes> {
        let mut frame = BytesMut::with_capacity(body.size(self.version)? + 16);
        frame.put_i32(0);
        let header = ResponseHeader::default().with_correlation_id(self.correlation_id);
        header.encode(&mut frame, body.header_version(self.version))?;
        body.encode(&mut frame, self.version)?;
        let length = i32::try_from(frame.len() - 4)?;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        Ok(frame.freeze())
    }

    /// Returns a response that the handler has encoded itself. `sample` is any response of the same API.
    fn pass_on<S>(mut self, mut chunks: Vec<Chunk<S>>, sample: &mut dyn Body) -> EncodedResponse<S> {
        let time = self.take_throttle_time(true);
        if !time.is_zero()
            && let Some(Chunk::Bytes(first)) = chunks.first_mut()
        {
            self.set_in_frame(first, milliseconds(time), sample);
        }
        ready(chunks, time)
    }

    /// Sets `throttle_time_ms` in a response that the handler encoded itself. The body of such a response either starts
    /// with that field or does not have it at all. To find out which, this function encodes `sample` with two different
    /// throttle times and compares the first four bytes.
    fn set_in_frame(&self, frame: &mut Bytes, ms: i32, sample: &mut dyn Body) {
        let mut first_field = |ms| {
            let mut body = BytesMut::new();
            sample.set_throttle_time(ms);
            sample.encode(&mut body, self.version).ok()?;
            body.first_chunk::<4>().copied()
        };
        if first_field(0) == first_field(-1) {
            return;
        }
        // Skip the length, the correlation id and, in a flexible header, the tagged field count (always 0).
        let start = 8 + usize::from(sample.header_version(self.version) > 0);
        let mut head = BytesMut::from(std::mem::take(frame));
        if let Some(field) = head.get_mut(start..start + 4) {
            field.copy_from_slice(&ms.to_be_bytes());
        }
        *frame = head.freeze();
    }
}

fn ready<S>(chunks: Vec<Chunk<S>>, throttle_time: Duration) -> EncodedResponse<S> {
    if throttle_time.is_zero() {
        EncodedResponse::Ready(chunks)
    } else {
        EncodedResponse::Throttled(chunks, throttle_time)
    }
}

fn milliseconds(time: Duration) -> i32 {
    i32::try_from(time.as_millis()).unwrap_or(i32::MAX)
}

/// A response of any API, so that the code above is compiled once.
trait Body {
    fn name(&self) -> &'static str;
    fn header_version(&self, version: i16) -> i16;
    fn set_throttle_time(&mut self, ms: i32);
    fn size(&self, version: i16) -> anyhow::Result<usize>;
    fn encode(&self, out: &mut BytesMut, version: i16) -> anyhow::Result<()>;
}

struct Typed<T> {
    response: T,
    set: SetThrottleTime<T>,
}

impl<T: Encodable + HeaderVersion> Body for Typed<T> {
    fn name(&self) -> &'static str {
        std::any::type_name::<T>()
    }

    fn header_version(&self, version: i16) -> i16 {
        T::header_version(version)
    }

    fn set_throttle_time(&mut self, ms: i32) {
        (self.set)(&mut self.response, ms);
    }

    fn size(&self, version: i16) -> anyhow::Result<usize> {
        self.response.compute_size(version)
    }

    fn encode(&self, out: &mut BytesMut, version: i16) -> anyhow::Result<()> {
        self.response.encode(out, version)
    }
}
