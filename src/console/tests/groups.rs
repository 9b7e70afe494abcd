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
async fn the_time_lag_is_the_age_of_the_first_unread_record() {
    let (_dir, running, console) = start(&[]).await;
    let mut cluster = connect(&console).await;
    // Write a batch larger than the console's per-partition fetch size. The console should still read the timestamps.
    write(&mut cluster, "orders", &[("key", &*"x".repeat(10_000)); 6]).await;
    // The timestamps are an hour apart, and the last one is the current time.
    for (offset, lag, time) in [(0, 6, "5 h"), (2, 4, "3 h"), (6, 0, "–")] {
        commit(&mut cluster, offset).await;
        let (_, page) = get(&console, request("/group", &[("name", "billing")], None)).await;
        assert!(page.contains(&format!(">{lag}</td><td class=\"number\">{time}</td>")), "{page}");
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
        ">4</td><td class=\"number\">3 h</td>",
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
