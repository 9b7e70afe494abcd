//! A mock peer whose responses are scripted by each test.

mod cluster;
mod connection;
mod pool;
mod response_buffers;

use std::net::Ipv4Addr;

use bytes::{BufMut, BytesMut};
use host::clock::{Instant, monotonic};
use host::net::Listener;
use kafka_protocol::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse, ResponseHeader};
use kafka_protocol::protocol::{Encodable, HeaderVersion, Request};
use model::NodeId;

use crate::{Address, ChannelBuilder, RequestSender, ResponseReceiver};

/// A listener that accepts connections when a test calls [`Peer::accept`].
struct Peer {
    listener: Listener,
    address: Address,
}

/// The peer's side of a connection. It reuses the client's types, so requests arrive on a `ResponseReceiver`.
struct PeerConnection {
    requests: ResponseReceiver,
    responses: RequestSender,
}

/// The header of a request that the peer received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Received {
    key: i16,
    version: i16,
    correlation_id: i32,
}

impl Peer {
    fn bind() -> Self {
        let listener = Listener::bind((Ipv4Addr::LOCALHOST, 0).into(), Default::default()).unwrap();
        let port = listener.local_addr().unwrap().port();
        Self { listener, address: Address { node: NodeId(1), host: "127.0.0.1".into(), port } }
    }

    async fn accept(&self) -> PeerConnection {
        let stream = self.listener.accept().await.unwrap();
        let (responses, requests, _) = ChannelBuilder::default().build(stream, "").await.unwrap();
        PeerConnection { requests, responses }
    }

    /// Accepts a connection, and responds to its ApiVersions.
    async fn negotiate(&self) -> PeerConnection {
        let mut connection = self.accept().await;
        connection.advertise(&[(AllocateProducerIdsRequest::KEY, 0, 0)]).await;
        connection
    }

    /// Accepts a connection, and responds to one request on it.
    async fn serve_one(&self, producer_id: i64) -> PeerConnection {
        let mut connection = self.negotiate().await;
        connection.serve_one(producer_id).await;
        connection
    }
}

impl PeerConnection {
    async fn request(&mut self) -> Received {
        let frame = self.requests.next().await.unwrap();
        let int16 = |at: usize| i16::from_be_bytes([frame[at], frame[at + 1]]);
        let correlation_id = i32::from_be_bytes(frame[4..8].try_into().unwrap());
        Received { key: int16(0), version: int16(2), correlation_id }
    }

    /// Responds to ApiVersions with these API keys, oldest versions and newest versions.
    async fn advertise(&mut self, ranges: &[(i16, i16, i16)]) {
        let request = self.request().await;
        assert_eq!((request.key, request.version), (18, 0), "the first request should be ApiVersions v0");
        let mut body = BytesMut::new();
        body.put_i32(request.correlation_id);
        body.put_i16(0);
        body.put_i32(ranges.len() as i32);
        ranges.iter().flat_map(|(key, min, max)| [key, min, max]).for_each(|number| body.put_i16(*number));
        self.send(&body).await;
    }

    async fn respond<R: Request>(&self, to: Received, response: &R::Response) {
        let mut body = BytesMut::new();
        let header = ResponseHeader::default().with_correlation_id(to.correlation_id);
        header.encode(&mut body, R::Response::header_version(to.version)).unwrap();
        response.encode(&mut body, to.version).unwrap();
        self.send(&body).await;
    }

    async fn send(&self, body: &[u8]) {
        let mut frame = BytesMut::new();
        frame.put_i32(body.len() as i32);
        frame.put_slice(body);
        self.responses.send(&frame).await.unwrap();
    }

    async fn serve_one(&mut self, producer_id: i64) {
        let request = self.request().await;
        self.respond::<AllocateProducerIdsRequest>(request, &allocated(producer_id)).await;
    }
}

fn allocated(producer_id: i64) -> AllocateProducerIdsResponse {
    AllocateProducerIdsResponse::default().with_producer_id_start(producer_id.into())
}

/// Returns a deadline that is reached only if the test hangs.
fn far() -> Instant {
    monotonic().plus_ms(20_000)
}
