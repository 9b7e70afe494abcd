//! Limits on frame lengths, memory, requests in flight, connections and idle time.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use crate::common::*;
use net::Limits;
use tokio::time::Instant;

#[tokio::test]
async fn an_invalid_request_size_closes_the_connection() {
    let setup = serve(Limits { socket_request_max_bytes: 1_000, ..Limits::default() });
    for len in [-1, i32::MIN, 1_001, i32::MAX] {
        let mut client = setup.client().await;
        client.raw(&len.to_be_bytes()).await;
        assert_eq!(client.response().await, None, "{len}");
    }
    assert!(setup.client().await.echo(&[7; 999]).await);
}

#[tokio::test]
async fn the_declared_request_size_is_not_allocated_up_front() {
    let setup = serve(Limits::default());
    let mut hostile = Vec::new();
    for _ in 0..100 {
        let mut client = setup.client().await;
        assert!(client.echo(b"seems honest").await);
        client.raw(&[&(100i32 << 20).to_be_bytes()[..], b"a few bytes"].concat()).await;
        hostile.push(client);
    }
    // Wait until the server has read from all 100 connections: each then holds a buffer of 128 KiB.
    setup.until(|stats| stats.request_bytes >= 100 * (128 << 10)).await;
    assert_eq!(setup.server.stats().request_bytes, 100 * (128 << 10));
    assert!(setup.client().await.echo(&vec![7; 3 << 20]).await);
}

// Uses real time: Tokio's paused clock would jump ahead while the kernel transfers bytes.
#[tokio::test]
async fn slow_incomplete_frames_do_not_starve_other_clients() {
    // No connection counts as slow until all are open, however long that takes.
    let limits = Limits { queued_max_request_bytes: 16 << 20, frame_grace_ms: u64::MAX, ..Limits::default() };
    let setup = serve(limits.clone());
    let mut hostile = Vec::new();
    for i in 0..200u32 {
        let mut client = setup.client().await;
        // Send an incomplete frame. Its declared size is 60 kB on every fourth connection, and 1 MiB on the rest.
        let (len, part) = if i % 4 == 0 { (60_000, 50_000) } else { (1 << 20, 100_000) };
        client.raw(&[&u32::to_be_bytes(len)[..], &vec![7; part]].concat()).await;
        hostile.push(client);
    }
    setup.until(|stats| stats.connections == 200 && stats.request_bytes > 11 << 20).await;
    assert!(setup.server.stats().request_bytes < 18 << 20, "{:?}", setup.server.stats());
    let mut honest = setup.client().await;
    assert!(honest.echo(b"small").await && honest.echo(&[7; 50_000]).await);
    assert_eq!(setup.server.stats().connections, 201, "small frames should be read without closing any connection");
    setup.limits.store(Limits { frame_grace_ms: 100, ..limits }.into());
    for _ in 0..2 {
        assert!(honest.echo(&vec![7; 8 << 20]).await);
    }
    assert!(setup.server.stats().connections < 100, "stalled connections that hold memory should be closed");
}

#[tokio::test]
async fn requests_in_flight_are_bounded() {
    let setup = serve(Limits { requests_in_flight: 5, ..Limits::default() });
    let mut client = setup.client().await;
    for i in 0..8 {
        client.send(LATER, &[i]).await;
    }
    setup.service.handled(5).await;
    // Do a round trip on another connection. If the server ignored the limit, this would give it time to handle the
    // first client's sixth request.
    assert!(setup.client().await.echo(b"others").await);
    assert_eq!(*setup.service.handled.borrow(), 5 + 1);
    for i in 0..8 {
        setup.service.release(i).await;
        assert_eq!(client.response().await.unwrap(), [LATER, i][..]);
    }
}

/// Opens a connection, and sends `count` requests of 4 bytes that each hold `kib` KiB while they wait for a sync.
/// Checks that the server handles `expected` of them, and still serves a large request of another client.
async fn pipeline(setup: &Setup, count: u16, kib: u8, expected: usize) -> Client {
    let before = *setup.service.handled.borrow();
    let mut client = setup.client().await;
    let requests = (0..count).flat_map(|number| request(SYNC, &[&[kib][..], &number.to_be_bytes()].concat()));
    client.raw(&Vec::from_iter(requests)).await;
    setup.service.handled(before + expected).await;
    assert!(setup.client().await.echo(&vec![7; 3 << 20]).await);
    assert_eq!(*setup.service.handled.borrow(), before + expected + 1);
    client
}

#[tokio::test]
async fn requests_that_wait_for_a_sync_are_bounded_by_their_memory_and_answered_in_order() {
    let setup = serve(Limits::default());
    // The 1,024th request of 8 KiB exceeds the connection's 8 MiB.
    let mut client = pipeline(&setup, 1_500, 8, 1_024).await;
    setup.until(|stats| stats.request_bytes == 8 << 20).await;
    setup.service.is_synced.send_replace(true);
    for number in 0..1_500u16 {
        assert_eq!(client.response().await.unwrap()[2..], number.to_be_bytes());
    }
    setup.until(|stats| stats.request_bytes == 0).await;
}

#[tokio::test]
async fn requests_that_wait_for_a_sync_take_slots_once_their_share_of_the_memory_is_used_up() {
    // The pool for large requests has 5 MiB, so waiting requests get 2.5 MiB.
    let setup = serve(Limits { queued_max_request_bytes: 8 << 20, ..Limits::default() });
    let first = pipeline(&setup, 1_000, 4, 640 + 64).await;
    let small = pipeline(&setup, 1_000, 2, 64).await;
    let large = pipeline(&setup, 1_000, 128, 2).await;
    setup.until(|stats| stats.request_bytes == 2_560 << 10).await;
    setup.service.is_synced.send_replace(true);
    drop((first, small, large));
    setup.until(|stats| stats.request_bytes == 0).await;
}

#[tokio::test]
async fn small_requests_are_read_while_the_memory_for_large_ones_is_used_up() {
    let setup = serve(Limits { queued_max_request_bytes: 4 << 20, ..Limits::default() });
    let mut client = setup.client().await;
    client.send(HOLD, &vec![7; 3 << 20]).await;
    assert_eq!(client.response().await.unwrap(), "");
    assert_eq!(setup.server.stats().request_bytes, 4 << 20, "the held frame should use up the request memory");
    let mut other = setup.client().await;
    let huge = host::task::spawn(async move { other.echo(&vec![7; 3 << 20]).await });
    setup.until(|stats| stats.connections == 2).await;
    for ordinary in [60_000, 100_000, 1 << 20] {
        assert!(setup.client().await.echo(&vec![7; ordinary]).await);
    }
    assert_eq!(*setup.service.handled.borrow(), 4, "the other huge request should wait");
    setup.service.held.lock().clear();
    assert!(huge.await.unwrap());
    setup.until(|stats| stats.request_bytes == 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_responses_is_disconnected_and_its_memory_released() {
    for (limits, timeout_secs) in [
        (Limits::default(), 600),
        (Limits { response_bytes: 512 << 10, ..Limits::default() }, 5),
        (Limits { connections_max_idle_ms: 20_000, ..Limits::default() }, 20),
    ] {
        let setup = serve(limits);
        let mut client = setup.client().await;
        for _ in 0..100 {
            client.send(KIB, &[255]).await;
        }
        let start = Instant::now();
        setup.until(|stats| stats.response_bytes > 600 << 10).await;
        // The client has asked for about 25 MiB of responses. Check that the server buffers only a small part of them.
        assert!(setup.server.stats().response_bytes < 2 << 20);
        let time_limit = Duration::from_secs(timeout_secs + 2);
        tokio::time::timeout(time_limit, async {
            while setup.server.stats().connections > 0 {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        })
        .await
        .unwrap();
        assert!(start.elapsed() >= Duration::from_secs(timeout_secs), "{timeout_secs}: {:?}", start.elapsed());
        assert_eq!(setup.server.stats(), net::Stats::default());
    }
}

#[tokio::test(start_paused = true)]
async fn idle_connections_are_closed_unless_they_wait_for_a_response() {
    let setup = serve(Limits::default());
    let mut silent = setup.client().await;
    let mut partial_frame = setup.client().await;
    partial_frame.raw(&[0, 0]).await;
    let mut waiting = setup.client().await;
    waiting.send(LATER, &[1]).await;
    setup.service.handled(1).await;
    let start = Instant::now();
    assert_eq!((silent.drain().await, partial_frame.drain().await), (0, 0));
    let elapsed_ms = start.elapsed().as_millis();
    assert!((599_000..700_000).contains(&elapsed_ms), "{elapsed_ms}");
    tokio::time::sleep(Duration::from_secs(3_600)).await;
    setup.service.release(1).await;
    assert_eq!(waiting.response().await.unwrap(), [LATER, 1][..]);
}

#[tokio::test]
async fn max_connections_per_ip_is_enforced_and_may_change() {
    let limits = Limits { max_connections_per_ip: 2, ..Limits::default() };
    let setup = serve(limits.clone());
    let (mut one, mut two) = (setup.client().await, setup.client().await);
    assert!(one.echo(b"1").await && two.echo(b"2").await);
    assert_eq!(setup.client().await.drain().await, 0);
    drop(one);
    setup.until(|stats| stats.connections == 1).await;
    assert!(setup.client().await.echo(b"3").await);

    let overrides = [(IpAddr::from(Ipv4Addr::LOCALHOST), 5)].into();
    setup.limits.store(Limits { max_connections_per_ip_overrides: overrides, ..limits }.into());
    let (mut three, mut four) = (setup.client().await, setup.client().await);
    assert!(three.echo(b"3").await && four.echo(b"4").await, "the new limit should apply without a restart");
    assert!(two.echo(b"2").await);
}

#[tokio::test(start_paused = true)]
async fn at_max_connections_a_client_must_wait_but_a_broker_connection_evicts_a_client_connection() {
    let limits = Limits { max_connections: 2, connections_max_idle_ms: -1, ..Limits::default() };
    let setup = serve_on(limits, &[("CLIENT", false), ("BROKER", true)]);
    let (mut quiet, mut busy) = (setup.client().await, setup.client().await);
    assert!(quiet.echo(b"1").await);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(busy.echo(b"2").await);
    let mut third = setup.client().await;
    third.send(ECHO, b"3").await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(busy.echo(b"2").await && quiet.echo(b"1").await);
    assert_eq!(*setup.service.connected.borrow(), 2, "the third connection should not be accepted yet");

    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(busy.echo(b"2").await);
    let mut broker = setup.client_of(1).await;
    assert!(broker.echo(b"broker").await);
    assert_eq!(quiet.drain().await, 0, "the least recently used connection should make way for the broker");
    assert!(busy.echo(b"2").await);
    drop(busy);
    assert_eq!(third.response().await.unwrap(), "e3");
    assert!(broker.echo(b"broker").await);
}

#[tokio::test(start_paused = true)]
async fn stopping_the_server_waits_for_pending_responses_within_the_grace_period() {
    for (kind, answered) in [(LATER, true), (LATER, false), (LISTING, true)] {
        let setup = serve(Limits { connections_max_idle_ms: -1, ..Limits::default() });
        let mut idle = setup.client().await;
        assert!(idle.echo(b"").await);
        let mut client = setup.client().await;
        client.send(kind, &[1]).await;
        setup.service.handled(2).await;
        let service = std::sync::Arc::clone(&setup.service);
        let grace = Duration::from_secs(3_600);
        let start = Instant::now();
        let stopping = host::task::spawn(setup.server.stop(grace));
        assert_eq!(idle.drain().await, 0, "idle connections should be closed at once");
        if answered {
            service.release(1).await;
            assert_eq!(client.response().await.unwrap(), [kind, 1][..]);
        }
        assert_eq!(stopping.await.unwrap(), u32::from(!answered));
        assert_eq!(start.elapsed() >= grace, !answered);
        assert_eq!(client.drain().await, 0);
        assert!(tokio::net::TcpStream::connect(setup.addresses[0]).await.is_err(), "the listener should be closed");
    }
}

#[tokio::test]
async fn clients_must_authenticate_in_time() {
    let setup = serve_on(Limits { login_ms: 200, ..Limits::default() }, &[("PLAINTEXT", false), ("SASL", false)]);
    let mut honest = setup.client().await;
    for sent in [&[][..], &[0, 0]] {
        let mut client = setup.client_of(1).await;
        client.raw(sent).await;
        assert_eq!(client.response().await, None);
    }
    assert!(honest.echo(b"authenticated").await);
}

#[tokio::test]
async fn a_reauthentication_does_not_time_out_while_an_earlier_response_is_pending() {
    let setup = serve_on(Limits { login_ms: 200, ..Limits::default() }, &[("PLAINTEXT", false), ("SASL", false)]);
    let mut client = setup.client().await;
    client.send(LATER, &[1]).await;
    // Simulate a re-authentication. `SHORT` sets a request size limit on the connection, and the server takes such a
    // limit to mean that the client is authenticating.
    client.send(SHORT, &[9]).await;
    setup.service.handled(2).await;
    // Let `login_ms` elapse: open a new SASL connection and wait for the server to close it.
    assert_eq!(setup.client_of(1).await.response().await, None);
    setup.service.release(1).await;
    assert!(client.response().await.is_some());
    assert!(client.echo(b"token").await);
}
