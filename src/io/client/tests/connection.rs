//! One connection: versions, deadlines, and responses that do not belong to the request.

use std::io::ErrorKind;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use kafka_protocol::messages::describe_quorum_response::{PartitionData, ReplicaState, TopicData};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, DescribeQuorumRequest, DescribeQuorumResponse,
};
use kafka_protocol::protocol::Request;
use wire::broker_heartbeat::BrokerHeartbeatRequest;

use super::*;
use crate::{ChannelBuilder, Connection};

async fn opened(peer: &Peer) -> (Connection, PeerConnection) {
    let channel = ChannelBuilder::default();
    let connect = Connection::connect(&peer.address.host, peer.address.port, &channel, -1, "test".into(), far());
    let (connection, accepted) = tokio::join!(connect, peer.accept());
    (connection.unwrap(), accepted)
}

/// Returns a connection that has negotiated its versions.
async fn connected(peer: &Peer) -> (Connection, PeerConnection) {
    let (mut connection, mut peer) = opened(peer).await;
    let ranges = [(AllocateProducerIdsRequest::KEY, 0, 0)];
    tokio::join!(connection.negotiate(far()), peer.advertise(&ranges)).0.unwrap();
    (connection, peer)
}

#[tokio::test]
async fn several_requests_are_sent_before_the_first_response() {
    let (mut connection, mut peer) = connected(&Peer::bind()).await;
    let response = |start: i64| AllocateProducerIdsResponse::default().with_producer_id_start(start.into());
    let request = AllocateProducerIdsRequest::default();
    // The late response to this call must be discarded.
    connection.call_all(&[&request], Duration::from_millis(20)).await.err().unwrap();
    let served = async {
        let requests = [peer.request().await, peer.request().await, peer.request().await];
        for (request, start) in requests.into_iter().zip(0..) {
            peer.respond::<AllocateProducerIdsRequest>(request, &response(start)).await;
        }
    };
    let requests: [&dyn wire::client::AnyRequest; 2] = [&request, &request];
    let responses = tokio::join!(connection.call_all(&requests, Duration::from_secs(60)), served).0.unwrap();
    let responses = responses.into_iter().map(|it| it.into_typed::<AllocateProducerIdsRequest>());
    assert_eq!(Vec::from_iter(responses), [response(1), response(2)]);
}

#[tokio::test]
async fn requests_use_the_newest_version_that_an_older_peer_supports() {
    let (mut connection, mut peer) = opened(&Peer::bind()).await;
    let replica = ReplicaState::default().with_log_end_offset(9).with_last_fetch_timestamp(7);
    let partition = PartitionData::default().with_current_voters(vec![replica]);
    let topic = TopicData::default().with_partitions(vec![partition]);
    let response = DescribeQuorumResponse::default().with_topics(vec![topic]);
    let served = async {
        peer.advertise(&[(DescribeQuorumRequest::KEY, 0, 1)]).await;
        let request = peer.request().await;
        assert_eq!((request.key, request.version), (DescribeQuorumRequest::KEY, 1));
        peer.respond::<DescribeQuorumRequest>(request, &response).await;
    };
    let calls = async {
        let unsupported = connection.call(&AllocateProducerIdsRequest::default(), far()).await;
        assert_eq!(unsupported.unwrap_err().kind(), ErrorKind::Unsupported);
        connection.call(&DescribeQuorumRequest::default(), far()).await.unwrap()
    };
    assert_eq!(tokio::join!(calls, served).0, response);
}

#[tokio::test]
async fn a_heartbeat_to_an_older_controller_omits_the_cordoned_directories() {
    let (mut connection, mut peer) = opened(&Peer::bind()).await;
    let served = async {
        peer.advertise(&[(BrokerHeartbeatRequest::KEY, 0, 1)]).await;
        let request = peer.request().await;
        assert_eq!((request.key, request.version), (BrokerHeartbeatRequest::KEY, 1));
        peer.respond::<BrokerHeartbeatRequest>(request, &Default::default()).await;
    };
    let request = BrokerHeartbeatRequest { cordoned_log_dirs: Some(Vec::new()), ..Default::default() };
    tokio::try_join!(connection.call(&request, far()), async {
        served.await;
        Ok(())
    })
    .unwrap();
}

#[tokio::test]
async fn a_response_that_misses_its_deadline_is_skipped() {
    let (mut connection, mut peer) = connected(&Peer::bind()).await;
    let request = AllocateProducerIdsRequest::default();
    tokio::time::pause();
    let late = connection.call(&request, monotonic().plus_ms(500)).await;
    tokio::time::resume();
    assert_eq!(late.unwrap_err().kind(), ErrorKind::TimedOut);
    let served = async {
        peer.serve_one(1).await;
        peer.serve_one(2).await;
    };
    assert_eq!(tokio::join!(connection.call(&request, far()), served).0.unwrap(), allocated(2));
}

#[tokio::test]
async fn a_wrong_correlation_id_breaks_the_connection() {
    let (mut connection, mut peer) = connected(&Peer::bind()).await;
    let request = AllocateProducerIdsRequest::default();
    let respond_with_wrong_id = async {
        let received = peer.request().await;
        let other = Received { correlation_id: received.correlation_id + 1, ..received };
        peer.respond::<AllocateProducerIdsRequest>(other, &allocated(1)).await;
    };
    let (response, ()) = tokio::join!(connection.call(&request, far()), respond_with_wrong_id);
    assert_eq!(response.unwrap_err().kind(), ErrorKind::InvalidData);
    assert_eq!(connection.call(&request, far()).await.unwrap_err().kind(), ErrorKind::BrokenPipe);
}

#[tokio::test]
async fn the_idle_timeout_expires_for_a_silent_peer_but_not_for_a_slow_one() {
    let (mut connection, mut peer) = connected(&Peer::bind()).await;
    let request = AllocateProducerIdsRequest::default();
    let one_second = Duration::from_secs(1);
    let slow = async {
        let received = peer.request().await;
        let mut frame = BytesMut::from(&[0, 0, 0, 24][..]);
        frame.put_i32(received.correlation_id);
        frame.put_bytes(0, 20);
        for bytes in frame.chunks(9) {
            host::task::sleep(one_second).await;
            peer.responses.send(bytes).await.unwrap();
        }
    };
    tokio::time::pause();
    let (response, ()) = tokio::join!(connection.call_with_idle_timeout(&request, one_second * 3 / 2), slow);
    assert_eq!(response.unwrap(), allocated(0));
    let silent = connection.call_with_idle_timeout(&request, one_second * 3 / 2).await;
    assert_eq!(silent.unwrap_err().kind(), ErrorKind::TimedOut);
}

#[tokio::test(start_paused = true)]
async fn if_an_address_drops_packets_the_next_one_is_tried_before_the_deadline() {
    let [silent, alive] = [1, 2].map(|host: u8| std::net::SocketAddr::from(([10, 0, 0, host], 9093)));
    let connect = |address: std::net::SocketAddr| async move {
        if address == silent {
            std::future::pending::<()>().await;
        }
        std::io::Result::Ok(address)
    };
    let deadline = far();
    let connected = crate::frames::connect_to_any(vec![silent, alive], deadline, connect);
    assert_eq!(host::task::timeout_at(deadline, connected).await.unwrap().unwrap(), alive);
}
