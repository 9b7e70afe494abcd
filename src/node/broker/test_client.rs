//! A client for tests, which sends any request in any version.

use std::net::SocketAddr;

use bytes::BytesMut;
use client::{RequestSender, ResponseReceiver};
use kafka_protocol::messages::ResponseHeader;
use kafka_protocol::protocol::{Decodable, HeaderVersion, Request};

const CORRELATION_ID: i32 = 7;

/// A connection to a node.
pub struct TestClient {
    requests: RequestSender,
    responses: ResponseReceiver,
}

impl TestClient {
    pub async fn connect(address: SocketAddr) -> Self {
        let deadline = host::clock::monotonic().plus_ms(30_000);
        let connection = client::connect(
            &address.ip().to_string(),
            address.port(),
            &client::ChannelBuilder::default(),
            -1,
            deadline,
        )
        .await;
        let (requests, responses) = connection.unwrap();
        Self { requests, responses }
    }

    /// Sends a request with `version` in its header, and returns the response. `layout` is the version used to encode
    /// the request and decode the response. Panics if the response has bytes left over.
    pub async fn send<R: Request>(&mut self, version: i16, layout: i16, request: &R) -> R::Response {
        self.write(version, layout, request).await;
        self.read::<R>(version, layout).await
    }

    /// Sends a request without waiting for its response.
    pub async fn write<R: Request>(&mut self, version: i16, layout: i16, request: &R) {
        let mut frame = BytesMut::from(wire::client::encode_request(request, layout, CORRELATION_ID, "test").unwrap());
        frame[6..8].copy_from_slice(&version.to_be_bytes());
        self.requests.send(&frame).await.unwrap();
    }

    /// Returns the next response.
    pub async fn read<R: Request>(&mut self, version: i16, layout: i16) -> R::Response {
        let name = format!("API {} version {version}", R::KEY);
        let mut frame = self.responses.next().await.unwrap_or_else(|error| panic!("{name}: {error}"));
        let header = ResponseHeader::decode(&mut frame, R::Response::header_version(layout)).unwrap();
        assert_eq!(header.correlation_id, CORRELATION_ID, "{name}");
        let response = R::Response::decode(&mut frame, layout).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert!(frame.is_empty(), "{name}: {} bytes are left over", frame.len());
        response
    }
}
