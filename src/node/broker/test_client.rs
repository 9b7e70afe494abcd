//! A client for tests, which sends any request in any version.

use std::net::SocketAddr;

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

    /// Sends a request and returns the response. Panics if the response has bytes left over.
    pub async fn send<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.write(version, request).await;
        self.read::<R>(version).await
    }

    /// Sends a request without waiting for its response.
    pub async fn write<R: Request>(&mut self, version: i16, request: &R) {
        let frame = wire::client::encode_request(request, version, CORRELATION_ID, "test").unwrap();
        self.requests.send(&frame).await.unwrap();
    }

    /// Returns the next response.
    pub async fn read<R: Request>(&mut self, version: i16) -> R::Response {
        let name = format!("API {} version {version}", R::KEY);
        let mut frame = self.responses.next().await.unwrap_or_else(|error| panic!("{name}: {error}"));
        let header = ResponseHeader::decode(&mut frame, R::Response::header_version(version)).unwrap();
        assert_eq!(header.correlation_id, CORRELATION_ID, "{name}");
        let response = R::Response::decode(&mut frame, version).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert!(frame.is_empty(), "{name}: {} bytes are left over", frame.len());
        response
    }
}
