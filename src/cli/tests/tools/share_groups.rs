//! `ottla consume --share`, and `ottla group` on share groups and streams groups.

use std::process::Output;

use client::cluster::CoordinatorType;
use model::{Offset, Uuid};
use rustix::process::Signal;
use serde_json::{Value, json};
use tools::queries::Options;
use wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use wire::messages::share_fetch::{AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest};
use wire::messages::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, Subtopology, TopicInfo, Topology,
};

use super::groups::{Test, printed, start, values, wait};
use super::shell::Shell;

impl Test {
    fn output(&self, arguments: &str) -> Output {
        self.ottla(arguments).output().unwrap()
    }

    fn succeeds(&self, arguments: &str) -> String {
        let output = self.output(arguments);
        assert!(output.status.success(), "{arguments}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn fails(&self, arguments: &str, code: i32, cause: &str) {
        let output = self.output(arguments);
        let has_cause = String::from_utf8_lossy(&output.stderr).contains(cause);
        assert!(output.status.code() == Some(code) && has_cause, "{arguments}: {output:?}");
    }

    /// Returns null if the group does not exist.
    fn described(&self, group: &str) -> Value {
        let output = self.output(&format!("group describe {group} --events --json"));
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["groups"][0].clone()
    }

    /// Returns the values that a new member of the group `workers` prints.
    fn take(&self, count: usize) -> Vec<u32> {
        let printed = self.succeeds(&format!("consume orders --share workers --max-messages {count}"));
        printed.lines().map(|line| line.parse().unwrap()).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_print_each_record_once_and_leave_no_lag() {
    let (test, running) = start("45000").await;
    test.succeeds("group seek workers orders --to-earliest --share");
    let mut workers = ["first", "second"].map(|name| test.spawn(name, "consume orders --share workers"));
    wait("both members", async || test.described("workers")["members"].as_array().unwrap().len() == 2).await;
    test.produce(0..100);
    assert_eq!(printed(&[&workers[0], &workers[1]], 100).await, values(0..100));
    test.fails("group seek workers --to-earliest", 1, "stop its members first");
    test.fails("group delete-offsets workers orders --dry-run", 1, "stop its members first");
    assert_eq!(workers.each_mut().map(|worker| worker.end(Signal::INT)), [Some(0); 2]);
    let group = test.described("workers");
    assert_eq!((&group["type"], &group["members"], &group["total_lag"]), (&json!("share"), &json!([]), &json!(0)));
    assert!(group["events"].as_array().unwrap().len() >= 4, "two members have joined and left: {group}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limited_worker_uses_up_no_deliveries_of_other_records() {
    let (test, running) = start("45000").await;
    test.succeeds("config set --group workers share.auto.offset.reset=earliest share.delivery.count.limit=2");
    test.produce(0..40);
    let mut taken: Vec<u32> = [1, 2, 3].into_iter().flat_map(|count| test.take(count)).collect();
    assert_eq!(taken.len(), 6);
    taken.extend(test.take(34));
    taken.sort_unstable();
    assert_eq!(taken, values(0..40));
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_start_offsets_of_a_share_group_are_moved_and_deleted() {
    let (test, running) = start("45000").await;
    test.produce(0..40);
    test.succeeds("group seek workers orders --to-latest --share");
    test.succeeds("group seek workers orders:1 --shift-by -2");
    let offset = json!({"topic": "orders", "partition": 1, "committed_offset": 8, "end_offset": 10, "lag": 2, "lag_seconds": null});
    assert_eq!(test.described("workers")["offsets"][1], offset);
    assert!(test.succeeds("group describe workers").contains("START"));
    assert!(test.succeeds("group list --lag --json").contains(r#""lags":{"workers":2}"#));
    test.succeeds("group seek readers --from-group workers");
    assert_eq!(test.described("readers")["offsets"][1], offset);
    assert_eq!(test.take(2), [33, 37]);
    test.fails("group seek readers --to-earliest --share", 2, "is a classic group");
    test.fails("group delete-offsets workers orders:1", 2, "give only topic names");
    test.succeeds("group delete-offsets workers orders");
    assert_eq!(test.described("workers")["offsets"], json!([]));
    test.succeeds("group delete workers");
    assert_eq!(test.described("workers"), Value::Null);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn health_fails_for_a_share_group_beyond_the_end_until_its_advice_is_followed() {
    let (test, running) = start("45000").await;
    test.produce(0..8);
    test.succeeds("group seek workers orders --to-latest --share");
    test.succeeds("cluster health");
    // `ottla group seek` would not go beyond the end.
    let options = Options { bootstrap_server: vec![test.address.clone()], ..Options::default() };
    let mut cluster = tools::queries::connect(&options).await.unwrap();
    let partitions = vec![AlterShareGroupOffsetsRequestPartition { start_offset: Offset(3), ..Default::default() }];
    let topic = AlterShareGroupOffsetsRequestTopic { topic_name: "orders".into(), partitions, ..Default::default() };
    let group_id = "workers".to_owned();
    let request = AlterShareGroupOffsetsRequest { group_id, topics: vec![topic], ..Default::default() };
    assert_eq!(cluster.call(&request).await.unwrap().error_code, 0);

    let output = test.output("cluster health");
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.starts_with("group workers: starts at offset 3 of orders-0, which ends at 2,"), "{text}");
    let command = text.split('`').nth(1).unwrap();
    let mended = std::process::Command::new(env!("CARGO_BIN_EXE_ottla")).args(command.split(' ').skip(1)).output();
    assert!(mended.as_ref().unwrap().status.success(), "{command}: {mended:?}");
    test.succeeds("cluster health");
    assert_eq!(test.take(2), [0, 4]);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn health_counts_the_share_groups_that_the_login_may_not_describe_in_one_line() {
    let shell = Shell::start(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
        ("share.coordinator.state.topic.num.partitions", "1"),
    ])
    .await;
    shell.ok("ottla topic create t -p 1");
    for group in ["hidden-a", "hidden-b", "seen"] {
        shell.ok(&format!("ottla group seek {group} t --to-earliest --share"));
    }
    shell.ok("ottla acl add --allow-principal User:other --operation Read --group hidden-a --group hidden-b");
    let expected = "missing: the start offsets of 2 of the share groups: GROUP_AUTHORIZATION_FAILED";
    shell.until("ottla cluster health --max-disk-usage 100", |said| {
        Vec::from_iter(said.lines().filter(|line| line.starts_with("missing"))) == [expected]
    });
    shell.running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_share_consumer_cannot_do_is_refused_by_name() {
    let (test, running) = start("45000").await;
    for option in ["--group g", "--from 1", "--from-beginning", "--until latest", "--isolation-level read_committed"] {
        test.fails(&format!("consume orders --share workers {option}"), 2, option.split(' ').next().unwrap());
    }
    test.fails("consume orders:0 --share workers", 2, "with --share");
    test.succeeds("group seek readers orders --to-earliest");
    test.fails("consume orders --share readers", 1, "not a share group");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_streams_group_is_described_with_its_tasks_and_topology() {
    let (test, running) = start("45000").await;
    test.produce(0..40);
    test.succeeds("config set --group counter streams.initial.rebalance.delay.ms=0 streams.assignment.interval.ms=0");
    test.succeeds("group seek counter orders --to-offset 3");
    let subtopology = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec!["orders".into()],
        state_changelog_topics: vec![TopicInfo { name: "counter-sums-changelog".into(), ..Default::default() }],
        ..Default::default()
    };
    let join = StreamsGroupHeartbeatRequest {
        group_id: "counter".to_owned(),
        member_id: "thread".to_owned(),
        process_id: Some("instance".to_owned()),
        rebalance_timeout_ms: 60_000,
        topology: Some(Topology { subtopologies: vec![subtopology], ..Default::default() }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..Default::default()
    };
    let options = Options { bootstrap_server: vec![test.address.clone()], ..Options::default() };
    let mut cluster = tools::queries::connect(&options).await.unwrap();
    wait("the tasks", async || {
        let code = |response: &StreamsGroupHeartbeatResponse| response.error_code;
        let response = cluster.call_coordinator(CoordinatorType::Group, "counter", &join, code).await.unwrap();
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        response.active_tasks.is_some_and(|tasks| !tasks.is_empty())
    })
    .await;
    let group = test.described("counter");
    let tasks = json!({"process_id": "instance", "active": ["0_0", "0_1", "0_2", "0_3"], "standby": [], "warmup": []});
    assert_eq!(group["members"][0]["tasks"], tasks, "{group}");
    assert_eq!((&group["offsets"][2]["member"], &group["total_lag"]), (&json!("thread"), &json!(28)));
    assert_eq!(group["topology"][0]["changelog_topics"], json!(["counter-sums-changelog"]));
    assert!(group["events"].is_array(), "{group}");
    let text = test.succeeds("group describe counter");
    assert!(text.contains("0_0,0_1,0_2,0_3") && text.contains("counter-sums-changelog"), "{text}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn records_in_flight_are_listed_with_their_deliveries() {
    let (test, running) = start("45000").await;
    test.produce(0..40);
    test.succeeds("group seek workers orders --to-earliest --share");
    let options = Options { bootstrap_server: vec![test.address.clone()], ..Options::default() };
    let mut cluster = tools::queries::connect(&options).await.unwrap();
    let topic = client::leaders::topics(&mut cluster, &["orders".to_owned()]).await.unwrap().remove(0);
    let acknowledge = |first, last, kind| AcknowledgementBatch {
        first_offset: Offset(first),
        last_offset: Offset(last),
        acknowledge_types: vec![kind],
        ..Default::default()
    };
    // The second fetch releases two records, which it gets again, and accepts three.
    for (epoch, acknowledgement_batches) in [(0, vec![]), (1, vec![acknowledge(5, 6, 2), acknowledge(7, 9, 1)])] {
        let partitions = vec![FetchPartition { acknowledgement_batches, ..Default::default() }];
        let fetch = ShareFetchRequest {
            group_id: Some("workers".to_owned()),
            member_id: Some("slow".to_owned()),
            share_session_epoch: epoch,
            max_wait_ms: 20_000,
            min_bytes: 1,
            max_records: 10,
            batch_size: 10,
            topics: vec![FetchTopic { topic_id: Uuid(topic.topic_id), partitions, ..Default::default() }],
            ..Default::default()
        };
        assert_eq!(cluster.call(&fetch).await.unwrap().error_code, 0);
    }
    let described: Value = serde_json::from_str(&test.succeeds("group describe workers --in-flight --json")).unwrap();
    let range = |first, last, deliveries| {
        json!({"topic": "orders", "partition": 0, "first_offset": first, "last_offset": last, "state": "acquired",
            "deliveries": deliveries, "member": "slow"})
    };
    let ranges = [range(5, 6, 2), range(0, 4, 1)];
    // No worker fetches the other partitions.
    let expected = json!({"records": 7, "redeliveries": 2, "is_complete": false, "ranges": ranges});
    assert_eq!(described["groups"][0]["in_flight"], expected);
    test.succeeds("group seek readers orders --to-earliest");
    test.fails("group describe readers --in-flight", 2, "not a share group");
    running.stop().await.unwrap();
}
