//! Requests to a cluster whose nodes misbehave.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::sync::atomic::{AtomicI32, Ordering};

use host::clock::monotonic;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::{FindCoordinatorResponse, MetadataRequest, OffsetDeleteRequest, OffsetDeleteResponse};
use wire::ApiKey;

use crate::ChannelBuilder;
use crate::cluster::{Cluster, CoordinatorType};
use crate::mock::{Respond, encode, mock, with_views};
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
        let coordinator =
            Coordinator::default().with_key(string("billing")).with_host(string("127.0.0.1")).with_port(port);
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

/// Connects to the first of some brokers, which advertise 127.0.0.1.
async fn through_first(host: &str, views: &[&[usize]]) -> Cluster {
    Cluster::open(vec![format!("{host}:{}", with_views(views)[0])], ChannelBuilder::default()).await.unwrap()
}

#[tokio::test]
async fn a_bootstrap_broker_that_others_no_longer_list_is_doubted_and_replaced() {
    for host in ["127.0.0.1", "localhost"] {
        let began = monotonic();
        let mut cluster = through_first(host, &[&[1, 2, 3], &[2, 3], &[2, 3]]).await;
        assert!(cluster.sign_of_split(monotonic()).await.unwrap().unwrap().contains("lists broker 1, and"));
        assert_eq!(cluster.current_metadata(&MetadataRequest::default()).await.unwrap().brokers.len(), 2);
        assert!(cluster.sign_of_split(began).await.unwrap().unwrap().contains("has just moved"));
        assert_eq!(cluster.sign_of_split(monotonic()).await.unwrap(), None);
    }
}

#[tokio::test]
async fn a_bootstrap_broker_stays_if_others_lag_or_are_down() {
    let mut cluster = through_first("127.0.0.1", &[&[1, 2, 3], &[1, 2], &[]]).await;
    assert_eq!(cluster.current_metadata(&MetadataRequest::default()).await.unwrap().brokers.len(), 3);
    assert_eq!(cluster.sign_of_split(monotonic()).await.unwrap(), None);
}

#[tokio::test]
async fn a_broker_is_doubted_if_it_alone_answers_or_another_address_contradicts_it() {
    let mut alone = through_first("127.0.0.1", &[&[1, 2], &[]]).await;
    assert_eq!(alone.sign_of_split(monotonic()).await.unwrap().unwrap(), "only 1 of 2 brokers answer");
    let addresses = with_views(&[&[1], &[2]]).iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let mut split = Cluster::open(addresses, ChannelBuilder::default()).await.unwrap();
    assert!(split.sign_of_split(monotonic()).await.unwrap().unwrap().ends_with("does not"));
}
