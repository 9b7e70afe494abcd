//! Tests of the page sections that show why a group rebalanced, and who writes to a topic.

use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, DescribeClusterRequest, FindCoordinatorRequest};

use super::*;

/// Joins a group as its only member, and leaves it. Retries the join until the coordinator is available.
async fn join_and_leave(cluster: &mut Cluster) -> Result<(), ToolError> {
    let text = StrBytes::from_static_str;
    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("billing").into())
        .with_member_id(text("AAAAAAAAAAAAAAAAAAAAAQ"))
        .with_rebalance_timeout_ms(10_000)
        .with_subscribed_topic_names(Some(vec![text("orders").into()]))
        .with_topic_partitions(Some(vec![]));
    let started = host::clock::monotonic();
    while cluster.call(&request).await?.error_code != 0 {
        assert!(started.elapsed_ms() < 10_000);
        cluster.call(&FindCoordinatorRequest::default().with_coordinator_keys(vec![text("billing")])).await?;
    }
    assert_eq!(cluster.call(&request.with_member_epoch(-1)).await?.error_code, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_show_topic_producers_and_rebalance_reasons() {
    let (_dir, running, console) = start(&[]).await;
    let mut cluster = connect(&console).await;
    write(&mut cluster, "orders", &[("1", "first"), ("2", "second")]).await;
    let (_, page) = get(&console, request("/topic", &[("name", "orders")], None)).await;
    let section = page.split("Who writes").nth(1).unwrap();
    assert!(
        section.contains("<td>ottla-console</td><td class=\"wide\">127.0.0.1</td><td>User:ANONYMOUS</td>"),
        "{section}"
    );
    join_and_leave(&mut cluster).await.unwrap();
    let (_, page) = get(&console, request("/group", &[("name", "billing")], None)).await;
    let section = page.split("Why it rebalanced").nth(1).unwrap();
    let (left, joined) = (section.find("<td>left</td>"), section.find("<td>joined; topics: orders</td>"));
    assert!(left.is_some() && left < joined, "the newest event should come first: {section}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_charts_show_the_sampled_traffic_to_those_who_may_see_it() {
    use telemetry::activity::{BrokerSample, Sample, TopicSample};

    let (_dir, running, console) = start(&SECURED).await;
    write(&mut connect_as(&console, "root").await, "orders", &[("1", "first")]).await;
    for (time, bytes_in) in [(Timestamp(0), 0), (Timestamp(10_000), 30 << 10)] {
        let topics = [("orders".to_owned(), TopicSample { bytes_in, ..TopicSample::default() })].into();
        let brokers = [(1, BrokerSample { topics, ..BrokerSample::default() })].into();
        console.activity.lock().record(Sample { time, uptime: time, brokers, silent: vec![2], ..Sample::default() });
    }
    for path in ["/", "/topics", "/topic"] {
        let of_alice = request(path, &[("name", "orders")], Some("secret"));
        assert!(!get(&console, of_alice.clone()).await.1.contains("3 KiB/s"), "{path}");
        let credentials = Some(Credentials { user: "root".to_owned(), password: "secret".to_owned() });
        let (_, page) = get(&console, Request { credentials, ..of_alice }).await;
        assert!(page.contains(">3 KiB/s<") && (path == "/topics" || page.contains("do not report: 2")), "{page}");
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_reports_its_topics_and_groups_only_to_those_with_the_rights_of_a_broker() {
    let (_dir, running, console) = start(&SECURED).await;
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields([(0x4f80, Default::default())].into());
    for (user, fields) in [("alice", 0), ("root", 1)] {
        let response = connect_as(&console, user).await.call(&request).await.unwrap();
        assert_eq!(response.unknown_tagged_fields.len(), fields, "{user}");
    }
    running.stop().await.unwrap();
}
