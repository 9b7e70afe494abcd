//! Requests to a cluster whose nodes misbehave.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::sync::atomic::{AtomicI32, Ordering};

use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::{FindCoordinatorResponse, MetadataRequest, OffsetDeleteRequest, OffsetDeleteResponse};
use wire::ApiKey;

use crate::ChannelBuilder;
use crate::cluster::{Cluster, CoordinatorType};
use crate::mock::{Respond, encode, mock};
use crate::protocol::string;

#[tokio::test]
async fn an_unreachable_coordinator_is_looked_up_again() {
    static OPEN_PORT: AtomicI32 = AtomicI32::new(0);
    // The first lookup returns port 1, which is closed.
    static NEXT_PORT: AtomicI32 = AtomicI32::new(1);
    let respond: Respond = |key, version| {
        if key == ApiKey::OffsetDelete {
            return encode(&OffsetDeleteResponse::default(), version);
        }
        let port = NEXT_PORT.swap(OPEN_PORT.load(Ordering::SeqCst), Ordering::SeqCst);
        let coordinator = Coordinator::default().with_host(string("127.0.0.1")).with_port(port);
        encode(&FindCoordinatorResponse::default().with_coordinators(vec![coordinator]), version)
    };
    let mut cluster = mock(&[], respond).await;
    let brokers = cluster.metadata(&MetadataRequest::default()).await.unwrap().brokers;
    OPEN_PORT.store(brokers[0].port, Ordering::SeqCst);
    let code = |response: &OffsetDeleteResponse| response.error_code;
    cluster.call_coordinator(CoordinatorType::Group, "billing", &OffsetDeleteRequest::default(), code).await.unwrap();
}

#[tokio::test]
async fn a_listener_that_answers_with_a_tls_alert_is_named_as_such() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let answer = move || {
        let (mut stream, _) = listener.accept()?;
        stream.read_exact(&mut [0; 4])?;
        stream.write_all(&[21, 3, 3, 0, 2, 2, 10])
    };
    host::task::spawn_thread("broker", answer).unwrap();
    let error = Cluster::open(vec![address], ChannelBuilder::default()).await.unwrap_err().to_string();
    assert!(error.contains("if its listener uses TLS"), "{error}");
}
