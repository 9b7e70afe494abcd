//! Large responses share buffers, within a budget.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::*;
use crate::ResponseBuffers;

const KIB: usize = 1 << 10;

async fn connected(buffers: &Arc<ResponseBuffers>) -> (ResponseReceiver, PeerConnection) {
    let peer = Peer::bind();
    let channel = ChannelBuilder::default();
    let connect = crate::connect(&peer.address.host, peer.address.port, &channel, -1, far());
    let (connection, accepted) = tokio::join!(connect, peer.accept());
    let (_, mut responses) = connection.unwrap();
    responses.buffers = Some(buffers.clone());
    (responses, accepted)
}

/// Receives a response on a new connection.
async fn receive(buffers: &Arc<ResponseBuffers>, byte: u8, length: usize) -> Bytes {
    let (mut responses, peer) = connected(buffers).await;
    let body = vec![byte; length];
    let response = tokio::join!(responses.next(), peer.send(&body)).0.unwrap();
    assert!(response == body);
    response
}

#[tokio::test]
async fn a_buffer_is_reused_once_no_slice_of_its_response_is_left() {
    let buffers = Arc::new(ResponseBuffers::new(1024 * KIB));
    let slice = receive(&buffers, 1, 120 * KIB).await.slice(..3);
    let _second = receive(&buffers, 2, 120 * KIB).await;
    assert_eq!(slice[..], [1; 3]);
    drop(slice);
    assert_eq!(buffers.free_bytes(), 128 * KIB);
    let _third = receive(&buffers, 3, 70 * KIB).await;
    assert_eq!(buffers.free_bytes(), 0);
}

#[tokio::test]
async fn the_budget_limits_what_is_kept_but_not_what_is_received() {
    let buffers = Arc::new(ResponseBuffers::new(300 * KIB));
    let mut responses = Vec::new();
    for length in [100, 100, 100, 400, 1] {
        responses.push(receive(&buffers, 1, length * KIB).await);
    }
    drop(responses);
    assert_eq!(buffers.free_bytes(), 256 * KIB);
}

#[tokio::test]
async fn a_lighter_load_keeps_only_the_buffers_that_it_needs() {
    let buffers = Arc::new(ResponseBuffers::new(1024 * KIB));
    drop([100, 100, 400].map(|size| buffers.clone().freeze(buffers.take(size * KIB))));
    tokio::time::pause();
    for _ in 0..6 {
        drop(buffers.clone().freeze(buffers.take(100 * KIB)));
        host::task::sleep(Duration::from_millis(500)).await;
        buffers.drop_idle();
    }
    assert_eq!(buffers.free_bytes(), 128 * KIB);
    host::task::sleep(Duration::from_secs(2)).await;
    buffers.drop_idle();
    assert_eq!(buffers.free_bytes(), 0);
}

#[tokio::test]
async fn pipelined_responses_stay_whole_when_reads_are_cancelled() {
    let (mut responses, peer) = connected(&Arc::new(ResponseBuffers::new(1024 * KIB))).await;
    let lengths = [130 * KIB, 70 * KIB, 0, 128 * KIB - 4, 128 * KIB - 3, 9, 64 * KIB];
    let bodies = lengths.map(|length| (0..length).map(|at| (at % 251) as u8).collect::<Vec<u8>>());
    let mut stream = BytesMut::new();
    for body in &bodies {
        stream.put_i32(body.len() as i32);
        stream.put_slice(body);
    }
    let sending = async {
        for part in stream.chunks(50 * KIB) {
            peer.responses.send(part).await.unwrap();
            tokio::task::yield_now().await;
        }
    };
    let receiving = async {
        let mut received = Vec::new();
        while received.len() < bodies.len() {
            tokio::select! {
                biased;
                response = responses.next() => received.push(response.unwrap().to_vec()),
                () = tokio::task::yield_now() => {}
            }
        }
        received
    };
    assert!(tokio::join!(receiving, sending).0 == bodies);
}
