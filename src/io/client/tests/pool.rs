//! The connection pool: reuse, replacement and the limits for idle connections.

use std::sync::Arc;
use std::time::Duration;

use super::*;
use crate::pool::{MAX_IDLE, MAX_IDLE_TIME};
use crate::{BrokerEpochs, ChannelBuilder, Pool};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Sends a request, and returns the producer id in its response.
async fn call(pool: &Pool, to: &Address) -> std::io::Result<i64> {
    let response = pool.call(to, &AllocateProducerIdsRequest::default(), TIMEOUT).await?;
    Ok(response.producer_id_start.0)
}

/// Sends several requests at once, each over a new connection. Returns the peer's side of each connection.
async fn call_at_once(pool: &Arc<Pool>, peer: &Peer, n: usize) -> Vec<PeerConnection> {
    let start = |_| {
        let (pool, to) = (Arc::clone(pool), peer.address.clone());
        host::task::spawn(async move { call(&pool, &to).await.unwrap() })
    };
    let calls: Vec<_> = (0..n).map(start).collect();
    let mut connections = Vec::new();
    for _ in 0..n {
        connections.push(peer.negotiate().await);
    }
    for connection in &mut connections {
        connection.serve_one(0).await;
    }
    for call in calls {
        call.await.unwrap();
    }
    connections
}

#[tokio::test]
async fn an_idle_connection_is_reused_while_the_address_is_the_same() {
    let (peer, moved) = (Peer::bind(), Peer::bind());
    let pool = Pool::new("test".into(), ChannelBuilder::default());
    let (response, mut connection) = tokio::join!(call(&pool, &peer.address), peer.serve_one(1));
    assert_eq!(response.unwrap(), 1);
    assert_eq!(tokio::join!(call(&pool, &peer.address), connection.serve_one(2)).0.unwrap(), 2);
    assert_eq!(tokio::join!(call(&pool, &moved.address), moved.serve_one(3)).0.unwrap(), 3);
    assert!(pool.take(&peer.address, monotonic()).is_none(), "the connection to the old address should be closed");
}

#[tokio::test]
async fn a_new_broker_epoch_ends_idle_connections_and_waiting_calls_at_the_same_address() {
    let (peer, channel) = (Peer::bind(), ChannelBuilder::default());
    let register = |own: i64, other: i64| {
        let epochs = [(peer.address.node, own), (NodeId(2), other)];
        channel.broker_epochs.set(epochs.map(|(node, epoch)| (node, model::BrokerEpoch(epoch))).into());
    };
    let pool = Pool::new("test".into(), channel.clone());
    register(10, 11);
    let (_, mut connection) = tokio::join!(call(&pool, &peer.address), peer.serve_one(1));
    register(10, 12);
    assert_eq!(tokio::join!(call(&pool, &peer.address), connection.serve_one(2)).0.unwrap(), 2);

    register(13, 12);
    assert!(pool.take(&peer.address, monotonic()).is_none(), "the connection to the predecessor should be closed");

    let hang = async {
        let mut connection = peer.negotiate().await;
        connection.request().await;
        register(14, 12);
        connection
    };
    let (response, _open) = tokio::join!(call(&pool, &peer.address), hang);
    assert_eq!(response.unwrap_err().kind(), std::io::ErrorKind::ConnectionAborted);
}

#[tokio::test]
async fn a_failed_call_closes_the_other_connections_to_the_node() {
    let (peer, pool) = (Peer::bind(), Arc::new(Pool::new("test".into(), ChannelBuilder::default())));
    let mut connections = call_at_once(&pool, &peer, 2).await;
    let (mut first, mut second) = (connections.remove(0), connections.remove(0));
    // The peer closes the connection that the pool has chosen, and keeps the other one.
    let failing = async {
        tokio::select! {
            _ = first.request() => second,
            _ = second.request() => first,
        }
    };
    let (response, _other) = tokio::join!(call(&pool, &peer.address), failing);
    assert!(response.is_err());
    assert!(pool.take(&peer.address, monotonic()).is_none());
}

#[tokio::test]
async fn an_idle_connection_is_not_reused_after_the_peer_closes_it() {
    let (peer, pool) = (Peer::bind(), Pool::new("test".into(), ChannelBuilder::default()));
    let (_, connection) = tokio::join!(call(&pool, &peer.address), peer.serve_one(1));
    drop(connection);
    let closed = async {
        while let Some(connection) = pool.take(&peer.address, monotonic()) {
            pool.put_back(&peer.address, BrokerEpochs::default().registration_of(peer.address.node), connection);
            host::task::yield_now().await;
        }
    };
    host::task::timeout(TIMEOUT, closed).await.unwrap();
}

#[tokio::test]
async fn idle_connections_are_limited_in_number_and_age() {
    let (peer, pool) = (Peer::bind(), Arc::new(Pool::new("test".into(), ChannelBuilder::default())));
    let drain_idle = |now| std::iter::from_fn(|| pool.take(&peer.address, now)).count();
    let _connections = call_at_once(&pool, &peer, MAX_IDLE + 2).await;
    assert_eq!(drain_idle(monotonic().plus(MAX_IDLE_TIME / 2)), MAX_IDLE);
    let _connections = call_at_once(&pool, &peer, 2).await;
    assert_eq!(drain_idle(monotonic().plus(MAX_IDLE_TIME)), 0);
}

#[tokio::test]
async fn a_peer_that_cannot_say_who_it_is_is_doubted_if_it_goes_on_denying_that_it_leads() {
    use kafka_protocol::messages::fetch_response::{FetchResponse, FetchableTopicResponse, PartitionData};
    let response = |error: model::ErrorCode| {
        let partitions = vec![PartitionData::default().with_error_code(error.code())];
        FetchResponse::default().with_responses(vec![FetchableTopicResponse::default().with_partitions(partitions)])
    };
    let denial = response(model::ErrorCode::NotLeaderOrFollower);
    let peer = Peer::bind();
    let pool = Pool::new("test".into(), ChannelBuilder { cluster_id: Some("c".into()), ..ChannelBuilder::default() });
    let (connection, _theirs) = tokio::join!(pool.connect(&peer.address, far()), peer.negotiate());
    let connection = connection.unwrap();
    tokio::time::pause();
    assert!(!connection.may_be_wrong_node_after(&denial));
    tokio::time::advance(TIMEOUT).await;
    assert!(connection.may_be_wrong_node_after(&denial));
    assert!(!connection.may_be_wrong_node_after(&response(model::ErrorCode::None)));
}
