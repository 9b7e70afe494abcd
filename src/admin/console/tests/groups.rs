//! The page of a group.

use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};

use super::*;

async fn commit(cluster: &mut Cluster, offset: i64) {
    let text = StrBytes::from_static_str;
    let partitions = vec![OffsetCommitRequestPartition::default().with_committed_offset(offset)];
    let topic = OffsetCommitRequestTopic::default().with_name(text("orders").into()).with_partitions(partitions);
    let request = OffsetCommitRequest::default().with_group_id(text("billing").into()).with_topics(vec![topic]);
    let code = |response: &OffsetCommitResponse| response.topics[0].partitions[0].error_code;
    assert_eq!(code(&cluster.call_coordinator(CoordinatorType::Group, "billing", &request, code).await.unwrap()), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_time_lag_is_the_coordinators_estimate_on_every_page() {
    let (_dir, running, console) = start(&[("ottla.group.stall.ms", "2000")]).await;
    let mut cluster = connect(&console).await;
    // The first timestamp is five hours old, but the record has only just arrived.
    write(&mut cluster, "orders", &[("key", "value"); 6]).await;
    commit(&mut cluster, 0).await;
    let deadline = host::clock::monotonic().plus_ms(60_000);
    for path in ["/group", "/groups"] {
        loop {
            let (_, page) = get(&console, request(path, &[("name", "billing")], None)).await;
            assert!(!page.contains(">5 h<") && host::clock::monotonic() < deadline, "{page}");
            if page.contains(">6</td><td class=\"number\">at least ") {
                break;
            }
            host::task::sleep(Duration::from_millis(100)).await;
        }
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_share_group_has_start_offsets_and_lag() {
    let (_dir, running, console) = start(&[("share.coordinator.state.topic.num.partitions", "1")]).await;
    let mut cluster = connect(&console).await;
    write(&mut cluster, "jobs", &[("key", "value"); 6]).await;
    let seek = ["group", "seek", "workers", "jobs", "--to-offset=2", "--share"].map(str::to_owned);
    assert!(!tools::queries::run(cluster, &seek).await.unwrap().has_failures());
    let (_, page) = get(&console, request("/group", &[("name", "workers")], None)).await;
    for part in [
        "Start offset",
        "Redeliveries</dt><dd>–<",
        ">4</td><td class=\"number\">–</td>",
        "Reset the offsets",
        "Delete the group",
    ] {
        assert!(page.contains(part), "{part}: {page}");
    }
    send(&console, "/seek", &[("group", "workers"), ("to", "latest")]).await;
    let (_, page) = get(&console, request("/group", &[("name", "workers")], None)).await;
    assert!(page.contains("Redeliveries</dt><dd>0<"), "{page}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn records_in_flight_are_reported_only_to_those_who_may_describe_the_group() {
    let partitions = [("share.coordinator.state.topic.num.partitions", "1"), ("offsets.topic.num.partitions", "1")];
    let (_dir, running, console) = start(&[&SECURED[..], &partitions].concat()).await;
    let mut root = connect_as(&console, "root").await;
    write(&mut root, "jobs", &[("key", "value")]).await;
    for line in
        ["acl add --allow-principal=User:alice --operation=Read --topic=jobs", "group seek w jobs --to-latest --share"]
    {
        let words = Vec::from_iter(line.split(' ').map(str::to_owned));
        assert!(!tools::queries::run(connect_as(&console, "root").await, &words).await.unwrap().has_failures());
    }
    let group = tools::queries::described_groups(&mut root, &["w".to_owned()]).await.unwrap().remove(0);
    for (user, is_told) in [("root", true), ("alice", false)] {
        let found = tools::queries::in_flight(&mut connect_as(&console, user).await, &group).await;
        assert_eq!(found.unwrap().unwrap().is_complete, is_told, "{user}");
    }
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_warning_is_shown_only_to_those_who_may_see_its_group_and_topic() {
    let (_dir, running, console) = start(&[&SECURED[..], &[("ottla.group.stall.ms", "2000")]].concat()).await;
    let mut cluster = connect_as(&console, "root").await;
    write(&mut cluster, "orders", &[("key", "value"); 6]).await;
    commit(&mut cluster, 1).await;
    let run = async |command: &str| {
        let words = Vec::from_iter(command.split(' ').map(str::to_owned));
        assert!(!tools::queries::run(connect_as(&console, "root").await, &words).await.unwrap().has_failures());
    };
    run("topic trim orders --to-offset 4").await;
    let deadline = host::clock::monotonic().plus_ms(60_000);
    while tools::queries::group_warnings(&mut cluster, &[1]).await.is_empty() {
        assert!(host::clock::monotonic() < deadline, "the loss should be reported");
        host::task::sleep(Duration::from_millis(50)).await;
    }
    let loss = "has lost records: offsets 1 to 3 of orders-0";
    for (path, part) in [("/", loss), ("/group", loss), ("/groups", "lost records"), ("/clients", "User:root")] {
        let (_, page) = users::as_user(&console, "root", request(path, &[("name", "billing")], None)).await;
        assert!(page.contains(part), "{path}: {page}");
    }

    let mut alice = connect_as(&console, "alice").await;
    assert!(tools::queries::busiest_clients(&mut alice, &[1]).await.is_empty());
    for resource in ["group:billing", "topic:orders"] {
        assert!(tools::queries::group_warnings(&mut alice, &[1]).await.is_empty(), "without {resource}");
        let acl = [("principal", "User:alice"), ("operation", "Describe"), ("resource", resource)];
        assert_eq!(users::as_user(&console, "root", form("/allow", &acl)).await.0, StatusCode::OK);
    }
    assert_eq!(tools::queries::group_warnings(&mut alice, &[1]).await.len(), 1);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn committed_offsets_are_not_taken_for_records_with_a_schema() {
    let (_dir, running, console) = start(&[("offsets.topic.num.partitions", "1")]).await;
    let mut cluster = connect(&console).await;
    write(&mut cluster, "orders", &[("key", "value")]).await;
    commit(&mut cluster, 1).await;
    let place = [("topic", "__consumer_offsets"), ("partition", "0"), ("offset", "0"), ("text", "billing")];
    for path in ["/records", "/record"] {
        let (_, page) = get(&console, request(path, &place, None)).await;
        assert!(page.contains(r"billing\x00\x06orders") && !page.to_lowercase().contains("schema "), "{page}");
    }
    running.stop().await.unwrap();
}
