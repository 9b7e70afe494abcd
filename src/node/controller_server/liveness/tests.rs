//! Brokers that are killed, go silent or misbehave: which of them the controllers fence, and when.

pub(crate) mod kit;

use std::sync::Arc;
use std::time::Duration;

use host::task::timeout;
use metadata::records::BrokerEndpoint;
use model::{NodeId, SecurityProtocol};
use wire::Session;
use wire::own_fields::Ping;

use kit::{
    BROKER, Behavior, CONTROLLER, FakeBroker, LONG_SESSION_MS, TEST_TIMEOUT, TestController, active_index, end_point,
    start_three,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_is_fenced_at_once_each_time_it_is_killed() {
    let controller = TestController::start(LONG_SESSION_MS).await;
    for _ in 0..2 {
        let mut broker_socket = FakeBroker::start(Behavior::Silent);
        let bystander = FakeBroker::start(Behavior::Silent);
        controller.join(BROKER, vec![broker_socket.end_point()]).await;
        controller.join(NodeId(3), vec![bystander.end_point()]).await;
        let observed = broker_socket.until_seen(|observed| observed.bytes > 0).await;
        assert_eq!(observed.connections, 1);
        broker_socket.kill().await;
        assert!(controller.is_fenced_within(TEST_TIMEOUT, BROKER).await);
        assert!(!controller.is_fenced(NodeId(3)));
        bystander.kill().await;
        assert!(controller.is_fenced_within(TEST_TIMEOUT, NodeId(3)).await);
    }
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_counts_only_once_the_pings_have_stopped_or_their_connection_has_closed() {
    let controller = TestController::start(LONG_SESSION_MS).await;
    for (broker, is_closed) in [(BROKER, true), (NodeId(3), false)] {
        let mut proxy = FakeBroker::start(Behavior::Silent);
        let broker_epoch = controller.join(broker, vec![proxy.end_point()]).await;
        let pings = Arc::new(Session::new([127, 0, 0, 1].into(), "CONTROLLER".into(), SecurityProtocol::Plaintext));
        let ping = Ping { broker_id: broker, broker_epoch, ..Default::default() };
        controller.ping_log.on_ping(ping, Arc::downgrade(&pings));
        proxy.until_seen(|observed| observed.bytes > 0).await;
        proxy.kill().await;
        assert!(!controller.is_fenced_within(Duration::from_millis(400), broker).await);
        if is_closed {
            drop(pings);
        } else {
            controller.ping_log.on_listened(500, 60_000, &|_| true);
        }
        assert!(controller.is_fenced_within(TEST_TIMEOUT, broker).await);
    }
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_accepts_and_then_closes_connections_is_not_fenced() {
    let controller = TestController::start(LONG_SESSION_MS).await;
    let mut broker_socket = FakeBroker::start(Behavior::ClosesConnections);
    controller.join(BROKER, vec![broker_socket.end_point()]).await;
    broker_socket.until_seen(|observed| observed.connections > 7).await;
    assert!(!controller.is_fenced(BROKER));
    broker_socket.kill().await;
    assert!(controller.is_fenced_within(TEST_TIMEOUT, BROKER).await, "the killed broker should be fenced");
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_broker_is_fenced_when_its_session_times_out() {
    let controller = TestController::start(700).await;
    let mut broker_socket = FakeBroker::start(Behavior::Silent);
    let before = host::clock::monotonic();
    controller.join(BROKER, vec![broker_socket.end_point()]).await;
    broker_socket.until_seen(|observed| observed.bytes > 0).await;
    assert!(controller.is_fenced_within(TEST_TIMEOUT, BROKER).await, "the broker's session should time out");
    assert!(before.elapsed_ms() >= 690, "fenced before its session timed out: {} ms", before.elapsed_ms());
    broker_socket.until_seen(|observed| observed.ended == 1).await;
    controller.stop().await;
    broker_socket.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_monitor_fences_no_broker() {
    let mut controller = TestController::start(1_500).await;
    let (mut broker_socket, mut colocated) = (FakeBroker::start(Behavior::Silent), FakeBroker::start(Behavior::Silent));
    controller.join(CONTROLLER, vec![colocated.end_point()]).await;
    controller.join(BROKER, vec![broker_socket.end_point()]).await;
    broker_socket.until_seen(|observed| observed.bytes > 0).await;
    controller.monitor.take().unwrap().stop().await;
    broker_socket.until_seen(|observed| observed.ended == 1).await;
    assert_eq!(colocated.observed.borrow_and_update().connections, 0, "a node should not probe its own broker");
    broker_socket.kill().await;
    assert!(!controller.is_fenced(BROKER));
    let end = controller.quorum.status().end;
    // Wait longer than the session timeout, and check that the metadata does not change.
    let mut images = controller.quorum.watch();
    images.mark_unchanged();
    assert!(timeout(Duration::from_secs(2), images.changed()).await.is_err());
    assert_eq!((controller.is_fenced(BROKER), controller.quorum.status().end), (false, end));
    colocated.kill().await;
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_is_fenced_only_if_all_its_endpoints_refuse_connections() {
    let controller = TestController::start(LONG_SESSION_MS).await;
    let (mut first, mut second) = (FakeBroker::start(Behavior::Silent), FakeBroker::start(Behavior::Silent));
    controller.join(BROKER, vec![first.end_point(), second.end_point()]).await;
    first.until_seen(|observed| observed.bytes > 0).await;
    first.kill().await;
    second.until_seen(|observed| observed.bytes > 0).await;
    assert!(!controller.is_fenced(BROKER));
    second.kill().await;
    assert!(controller.is_fenced_within(TEST_TIMEOUT, BROKER).await);

    let no_evidence = [end_point("0.0.0.0", 9092), end_point("", 9092), end_point("name.invalid", 9092)];
    for (broker, no_evidence) in (5..).map(NodeId).zip(no_evidence) {
        let mut reachable = FakeBroker::start(Behavior::Silent);
        controller.join(broker, vec![no_evidence.clone(), reachable.end_point()]).await;
        reachable.until_seen(|observed| observed.bytes > 0).await;
        reachable.kill().await;
        assert!(!controller.is_fenced_within(Duration::from_millis(400), broker).await, "{no_evidence:?}");
    }
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_sent_to_tls_listeners() {
    let controller = TestController::start(LONG_SESSION_MS).await;
    let mut broker_socket = FakeBroker::start(Behavior::Silent);
    let end_point = BrokerEndpoint { security_protocol: 1, ..broker_socket.end_point() };
    controller.join(BROKER, vec![end_point]).await;
    broker_socket.until_seen(|observed| observed.connections == 1).await;
    let observed = broker_socket.observed.clone();
    assert!(
        timeout(Duration::from_millis(200), broker_socket.observed.wait_for(|observed| observed.bytes > 0))
            .await
            .is_err()
    );
    broker_socket.kill().await;
    assert!(controller.is_fenced_within(TEST_TIMEOUT, BROKER).await);
    assert_eq!(observed.borrow().bytes, 0);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_active_controller_fences_a_broker_that_died_before_the_election() {
    let mut controllers = start_three(LONG_SESSION_MS).await;
    let mut broker_socket = FakeBroker::start(Behavior::Silent);
    let mut first = controllers.remove(active_index(&controllers).await);
    first.join(BROKER, vec![broker_socket.end_point()]).await;
    broker_socket.until_seen(|observed| observed.connections == 3).await;
    // Stop the active controller's liveness monitor, as if that controller had died together with the broker.
    first.monitor.take().unwrap().stop().await;
    broker_socket.until_seen(|observed| observed.ended == 1).await;
    broker_socket.kill().await;
    assert!(
        !first.is_fenced_within(Duration::from_millis(400), BROKER).await,
        "standby controllers should not fence brokers"
    );
    first.quorum.shutdown().await;
    let second = controllers.remove(active_index(&controllers).await);
    assert!(second.is_fenced_within(TEST_TIMEOUT, BROKER).await, "the dead broker should be fenced");
    for controller in controllers.into_iter().chain([first, second]) {
        controller.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_active_controller_fences_a_dead_broker_even_if_its_port_is_open_again() {
    let mut controllers = start_three(LONG_SESSION_MS).await;
    let mut broker_socket = FakeBroker::start(Behavior::Silent);
    let mut first = controllers.remove(active_index(&controllers).await);
    first.join(BROKER, vec![broker_socket.end_point()]).await;
    broker_socket.until_seen(|observed| observed.connections == 3).await;
    first.monitor.take().unwrap().stop().await;
    broker_socket.until_seen(|observed| observed.ended == 1).await;
    let end_point = broker_socket.end_point();
    broker_socket.kill().await;
    // The 400 ms wait below also gives each standby controller time to find that the broker refuses connections.
    assert!(
        !first.is_fenced_within(Duration::from_millis(400), BROKER).await,
        "standby controllers should not fence brokers"
    );
    let mut restarted = FakeBroker::start_at(Behavior::Silent, end_point.port);
    restarted.until_seen(|observed| observed.connections == 2).await;
    first.quorum.shutdown().await;
    let second = controllers.remove(active_index(&controllers).await);
    assert!(second.is_fenced_within(TEST_TIMEOUT, BROKER).await, "the dead broker should be fenced");
    second.join(BROKER, vec![end_point]).await;
    for controller in controllers.into_iter().chain([first, second]) {
        controller.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_sends_garbage_is_not_fenced() {
    let controller = TestController::start(LONG_SESSION_MS).await;
    let mut broker_socket = FakeBroker::start(Behavior::SendsGarbage);
    controller.join(BROKER, vec![broker_socket.end_point()]).await;
    broker_socket.until_seen(|observed| observed.ended >= 2).await;
    // The server on this port sent garbage, so it may not be the registered broker at all. Killing the server therefore
    // does not prove that the broker has died.
    broker_socket.kill().await;
    assert!(!controller.is_fenced_within(Duration::from_millis(400), BROKER).await, "the broker should stay unfenced");
    controller.stop().await;
}
