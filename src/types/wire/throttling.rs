//! Throttle times in responses (KIP-219): the response is sent at once, and its connection is muted afterwards.

use std::time::Duration;

use crate::{ApiKey, Context};

/// A callback that returns the throttle time of a request. Called once, when the response is ready. The argument is
/// false if the client expects no response (`acks=0`).
pub type ThrottleTime = Box<dyn FnOnce(bool) -> Duration + Send>;

/// Sets `throttle_time_ms` in a response. The codec omits the field in versions that lack it.
pub(crate) type SetThrottleTime<T> = fn(&mut T, i32);

/// Returns the throttle time in a controller's response to a forwarded request. `response` must not include the length
/// prefix. Returns zero unless the API creates or deletes partitions, because controllers throttle only those APIs.
pub fn forwarded_throttle_time(context: &Context, response: &[u8]) -> Duration {
    let key = context.key();
    if !matches!(key, ApiKey::CreateTopics | ApiKey::DeleteTopics | ApiKey::CreatePartitions) {
        return Duration::ZERO;
    }
    // `throttle_time_ms` is the first field after the header in all versions of these APIs. Skip the correlation id
    // and, in a flexible header, the tagged field count.
    let start = 4 + usize::from(key.response_header_version(context.version()) > 0);
    let ms = response.get(start..).and_then(|body| body.first_chunk()).map_or(0, |ms| i32::from_be_bytes(*ms));
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;
    use std::task::{Context as Task, Poll, Waker};

    use bytes::{Buf, Bytes, BytesMut};
    use kafka_protocol::messages::*;
    use kafka_protocol::protocol::{Decodable, HeaderVersion, Request};
    use model::SecurityProtocol;

    use super::*;
    use crate::response_encoder::ResponseEncoder;
    use crate::{
        ApiKey, ApiRequestHandler, Chunk, EncodedResponse, Handle, HandlerResponse, Header, ServeResult, Session,
        Slice, Work,
    };

    const TIME: Duration = Duration::from_millis(700);

    /// A node that returns empty responses. If `encodes` is true, the handler returns them already encoded.
    pub struct Node {
        encodes: bool,
    }

    pub struct NoFile;

    impl Slice for NoFile {
        fn len(&self) -> usize {
            0
        }
    }

    impl ApiRequestHandler for Node {
        type Slice = NoFile;

        async fn run(&self, _: ApiKey, _: usize, work: Work<'_, NoFile>) -> ServeResult<NoFile> {
            work.await
        }

        fn throttle_time(&self, _: &Context, _: usize) -> Option<ThrottleTime> {
            Some(Box::new(|_| TIME))
        }
    }

    impl<R: Request + Send> Handle<R> for Node
    where
        R::Response: Default + Send + 'static,
    {
        async fn handle(&self, context: &Context, _: R) -> HandlerResponse<R::Response, NoFile> {
            let response = HandlerResponse::Now(R::Response::default());
            if !self.encodes {
                return HandlerResponse::Later(Box::pin(async { response }));
            }
            match ResponseEncoder::new(context.correlation_id(), context.version(), None).encode(response, |_, _| {}) {
                EncodedResponse::Ready(chunks) => HandlerResponse::Chunks(chunks),
                _ => HandlerResponse::Close,
            }
        }
    }

    crate::apis!(Node {
        Produce(ProduceRequest) 3..=13;
        Fetch(FetchRequest) 4..=18;
        ApiVersions(ApiVersionsRequest) 0..=4;
        JoinGroup(JoinGroupRequest) 0..=9;
        DescribeGroups(DescribeGroupsRequest) 0..=6;
        OffsetDelete(OffsetDeleteRequest) 0..=0;
        DescribeQuorum(DescribeQuorumRequest) 0..=2, throttle time |_, _| {};
    });

    /// Sends a default request in each supported version, and returns the decoded responses.
    fn responses<R: Request + Default>(encodes: bool) -> Vec<R::Response> {
        let api = *APIS.iter().find(|api| api.key as i16 == R::KEY).unwrap();
        let session = Arc::new(Session::new([127, 0, 0, 1].into(), "PLAINTEXT".into(), SecurityProtocol::Plaintext));
        let respond = |version| {
            let mut body = BytesMut::new();
            R::default().encode(&mut body, version).unwrap();
            let header = Header { api, version, correlation_id: 7, client_id: None, is_unknown_api_versions: false };
            let context = Context::new(header, session.clone());
            let node = Node { encodes };
            let mut response = ready(dispatch(&node, context, body.freeze())).unwrap();
            if let EncodedResponse::Later(later) = response {
                response = ready(later);
            }
            let EncodedResponse::Throttled(chunks, TIME) = response else { panic!("v{version}: wrong throttle time") };
            let [Chunk::Bytes(frame)] = &chunks[..] else { panic!("v{version}: expected one in-memory chunk") };
            let mut frame: Bytes = frame.slice(4..);
            ResponseHeader::decode(&mut frame, R::Response::header_version(version)).unwrap();
            let response = R::Response::decode(&mut frame, version).unwrap();
            assert!(!frame.has_remaining());
            response
        };
        (api.min..=api.max).map(respond).collect()
    }

    fn ready<T>(future: impl Future<Output = T>) -> T {
        match pin!(future).poll(&mut Task::from_waker(Waker::noop())) {
            Poll::Ready(output) => output,
            Poll::Pending => panic!("the future was not ready on its first poll"),
        }
    }

    /// Asserts that the throttle time is set in all but the first `$skipped` supported versions.
    macro_rules! assert_since {
        ($skipped:literal, $request:ty, $encodes:literal) => {
            for (i, response) in responses::<$request>($encodes).iter().enumerate() {
                let expected = if ($skipped..).contains(&i) { 700 } else { 0 };
                assert_eq!(response.throttle_time_ms, expected, "{response:?}");
            }
        };
    }

    #[test]
    fn the_throttle_time_is_set_in_every_version_that_has_the_field() {
        assert_since!(0, ProduceRequest, false);
        assert_since!(0, FetchRequest, false);
        assert_since!(1, ApiVersionsRequest, false);
        assert_since!(2, JoinGroupRequest, false);
        assert_since!(1, DescribeGroupsRequest, false);
        assert_since!(0, OffsetDeleteRequest, false);
        assert_eq!(responses::<DescribeQuorumRequest>(false), vec![DescribeQuorumResponse::default(); 3]);
    }

    #[test]
    fn the_longer_throttle_time_applies_when_both_the_handler_and_a_quota_set_one() {
        let throttled = |handler_ms, quota_ms| {
            let response = HandlerResponse::<FetchResponse, NoFile>::Now(FetchResponse::default());
            let response = HandlerResponse::Throttled(Box::new(response), Duration::from_millis(handler_ms));
            let quota: Option<ThrottleTime> = Some(Box::new(move |_| Duration::from_millis(quota_ms)));
            match ResponseEncoder::new(7, 4, quota).encode(response, |response, ms| response.throttle_time_ms = ms) {
                EncodedResponse::Throttled(_, time) => time.as_millis(),
                _ => 0,
            }
        };
        assert_eq!([throttled(5, 0), throttled(5, 7), throttled(7, 5), throttled(0, 0)], [5, 7, 7, 0]);
    }

    #[test]
    fn pre_encoded_responses_get_the_throttle_time() {
        assert_since!(0, FetchRequest, true);
        assert_since!(1, DescribeGroupsRequest, true);
        assert_eq!(responses::<DescribeQuorumRequest>(true), vec![DescribeQuorumResponse::default(); 3]);
    }
}
