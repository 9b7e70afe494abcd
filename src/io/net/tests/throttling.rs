//! Connections that are muted after a response (KIP-219).

use std::time::Duration;

use crate::common::*;
use net::Limits;
use tokio::time::Instant;

/// A throttle time that outlasts any test, in units of 100 ms.
const LONG: u8 = 200;

#[tokio::test]
async fn a_throttled_response_mutes_only_its_connection() {
    let setup = serve(Limits::default());
    let (mut muted, mut other) = (setup.client().await, setup.client().await);
    muted.send(THROTTLE, &[LONG]).await;
    assert!(muted.response().await.is_some(), "the response itself should not be delayed");
    muted.send(ECHO, b"unread").await;
    for _ in 0..100 {
        assert!(other.echo(b"at once").await);
    }
    assert_eq!(*setup.service.handled.borrow(), 101, "the request sent while muted should not be handled");
}

#[tokio::test]
async fn requests_are_read_again_after_the_throttle_time() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    let start = Instant::now();
    client.send(THROTTLE, &[2]).await;
    assert!(client.response().await.is_some());
    assert!(client.echo(b"later").await);
    assert!(start.elapsed() >= Duration::from_millis(200));
}

#[tokio::test]
async fn requests_already_handled_are_answered_while_muted() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    // Send two requests and part of a third in one write, so that the server reads them before it mutes the connection.
    let requests = [request(LATER, &[1]), request(THROTTLE, &[LONG]), request(ECHO, b"a")[..6].to_vec()];
    client.raw(&requests.concat()).await;
    setup.service.release(1).await;
    assert_eq!(client.response().await.unwrap()[..], [LATER, 1]);
    assert!(client.response().await.is_some());
}

#[tokio::test]
async fn requests_already_read_wait_for_the_throttle_time() {
    let setup = serve(Limits::default());
    let mut client = setup.client().await;
    let start = Instant::now();
    client.raw(&[request(THROTTLE, &[2]), request(ECHO, b"a")].concat()).await;
    assert!(client.response().await.is_some() && client.response().await.is_some());
    assert!(start.elapsed() >= Duration::from_millis(200));
}

#[tokio::test]
async fn a_muted_connection_ends_when_the_client_disconnects_or_the_server_stops() {
    let setup = serve(Limits::default());
    let start = Instant::now();
    let mut clients = Vec::new();
    for i in 0..3 {
        let mut client = setup.client().await;
        client.send(THROTTLE, &[LONG]).await;
        assert!(client.response().await.is_some());
        if i > 0 {
            client.send(NOTHING, b"unread").await;
        }
        clients.push(client);
    }
    // Disconnect the two clients that sent a request while muted.
    clients.truncate(1);
    setup.until(|stats| stats.connections == 1).await;
    assert_eq!(*setup.service.handled.borrow(), 5, "requests sent before a disconnect should be handled");
    clients[0].send(ECHO, b"unread").await;
    assert_eq!(setup.server.stop(Duration::from_secs(10)).await, 0);
    assert!(start.elapsed() < Duration::from_secs(10));
}
