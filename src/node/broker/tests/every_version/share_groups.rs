//! A share group on one node without any setting for it: its life in every version, and the pruning of its state.

use kafka_protocol::messages::{
    CreateTopicsRequest, DeleteGroupsRequest, DeleteTopicsRequest, FindCoordinatorRequest, ListOffsetsRequest,
    create_topics_request, list_offsets_request,
};
use model::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use wire::messages::alter_share_group_offsets as alter;
use wire::messages::delete_share_group_offsets as forget;
use wire::messages::delete_share_group_state as delete;
use wire::messages::describe_share_group_offsets as offsets;
use wire::messages::initialize_share_group_state as initialize;
use wire::messages::read_share_group_state as read;
use wire::messages::read_share_group_state_summary as summary;
use wire::messages::share_group_describe::ShareGroupDescribeRequest;
use wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use wire::messages::write_share_group_state as write;

use super::{ErrorCode, NodeConfig, Running, TestClient, connect, errors, name, preset, send};

const GROUP: &str = "workers";

/// Runs `test` with a client of a node that has a topic of one partition, and with that topic's id.
async fn on_node(test: fn(&mut TestClient, TopicId)) {
    let (dir, mut settings) = (tempfile::tempdir().unwrap(), preset::single_node());
    settings.insert("log.dirs".into(), dir.path().display().to_string());
    let more = [
        ("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
        ("offsets.topic.num.partitions", "1"),
        ("group.share.assignment.interval.ms", "0"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.snapshot.update.records.per.snapshot", "2"),
        ("share.coordinator.state.topic.prune.interval.ms", "10"),
    ];
    settings.extend(more.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let node = Running::start(NodeConfig::from_settings(settings).unwrap()).await.unwrap();
    let address = node.addresses()[0];
    let client = host::task::blocking(move || {
        let s = &mut connect(address);
        let topic = create_topics_request::CreatableTopic::default().with_name(name());
        let topic = topic.with_num_partitions(1).with_replication_factor(1);
        let id = send(s, 7, &CreateTopicsRequest::default().with_topics(vec![topic])).topics[0].topic_id;
        send(s, 0, &FindCoordinatorRequest::default().with_key(GROUP.into()));
        test(s, id.into());
    });
    client.await.unwrap();
    node.stop().await.unwrap();
}

/// Joins until the partition is assigned, and leaves.
fn join_and_leave(s: &mut TestClient) {
    let member = ShareGroupHeartbeatRequest { group_id: GROUP.into(), member_id: "me".into(), ..Default::default() };
    let join =
        ShareGroupHeartbeatRequest { subscribed_topic_names: Some(vec![name().as_str().into()]), ..member.clone() };
    loop {
        let joined = send(s, 1, &join);
        assert!([0, ErrorCode::CoordinatorLoadInProgress.code()].contains(&joined.error_code), "{joined:?}");
        if joined.assignment.is_some_and(|it| !it.topic_partitions.is_empty()) {
            break;
        }
    }
    let describe = ShareGroupDescribeRequest { group_ids: vec![GROUP.into()], ..Default::default() };
    let [group] = send(s, 1, &describe).groups.try_into().unwrap();
    assert_eq!((&*group.group_state, &*group.members[0].member_id), ("Stable", "me"));
    assert_eq!(send(s, 1, &ShareGroupHeartbeatRequest { member_epoch: -1, ..member }).member_epoch, -1);
}

/// Builds a request to the share coordinator about partition 0.
macro_rules! state_request {
    ($api:ident::$request:ident, $topic:ident, $id:expr, $partition:expr) => {{
        let topic = $api::$topic { topic_id: $id, partitions: vec![$partition], ..Default::default() };
        $api::$request { group_id: GROUP.into(), topics: vec![topic], ..Default::default() }
    }};
}

fn write_start(s: &mut TestClient, version: i16, id: TopicId, start: i64) {
    let read = state_request!(read::ReadShareGroupStateRequest, ReadStateData, id, Default::default());
    let state_epoch = send(s, 0, &read).results[0].partitions[0].state_epoch;
    let partition = write::PartitionData { state_epoch, start_offset: Offset(start), ..Default::default() };
    let request = state_request!(write::WriteShareGroupStateRequest, WriteStateData, id, partition);
    assert_eq!(send(s, version, &request).results[0].partitions[0].error_code, 0);
}

/// Returns the start offset and the lag of each partition of the group.
fn described(s: &mut TestClient, version: i16) -> Vec<(i64, i64)> {
    let group =
        offsets::DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: None, ..Default::default() };
    let response =
        send(s, version, &offsets::DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() });
    assert_eq!(errors(&response), [""; 0]);
    response.groups[0].topics.iter().flat_map(|it| &it.partitions).map(|it| (it.start_offset.0, it.lag)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn share_groups_work_in_every_version() {
    on_node(|s, id| {
        join_and_leave(s);
        assert_eq!(described(s, 1), [(-1, -1)]);
        let topic = alter::AlterShareGroupOffsetsRequestTopic {
            topic_name: name().as_str().into(),
            partitions: vec![Default::default()],
            ..Default::default()
        };
        let request =
            alter::AlterShareGroupOffsetsRequest { group_id: GROUP.into(), topics: vec![topic], ..Default::default() };
        assert_eq!(errors(&send(s, 0, &request)), [""; 0]);
        assert_eq!((described(s, 0), described(s, 1)), (vec![(0, -1)], vec![(0, 0)]));

        let partition = read::PartitionData { leader_epoch: LeaderEpoch(0), ..Default::default() };
        let read = state_request!(read::ReadShareGroupStateRequest, ReadStateData, id, partition);
        let summarize =
            state_request!(summary::ReadShareGroupStateSummaryRequest, ReadStateSummaryData, id, Default::default());
        for (version, start) in [(0, 3), (1, 5)] {
            write_start(s, version, id, start);
            assert_eq!(send(s, version, &summarize).results[0].partitions[0].start_offset, Offset(start));
            assert_eq!(send(s, 0, &read).results[0].partitions[0].start_offset, Offset(start));
        }
        let stale =
            state_request!(initialize::InitializeShareGroupStateRequest, InitializeStateData, id, Default::default());
        assert_eq!(errors(&send(s, 0, &stale)), ["FENCED_STATE_EPOCH"]);
        let partition = delete::PartitionData { partition: PartitionIndex(1), ..Default::default() };
        let unknown = state_request!(delete::DeleteShareGroupStateRequest, DeleteStateData, id, partition);
        assert_eq!(errors(&send(s, 0, &unknown)), ["UNKNOWN_TOPIC_OR_PARTITION"]);

        let topic =
            forget::DeleteShareGroupOffsetsRequestTopic { topic_name: name().as_str().into(), ..Default::default() };
        let request = forget::DeleteShareGroupOffsetsRequest {
            group_id: GROUP.into(),
            topics: vec![topic],
            ..Default::default()
        };
        assert_eq!(errors(&send(s, 0, &request)), [""; 0]);
        assert_eq!((described(s, 1), errors(&send(s, 0, &read))), (vec![], vec!["INVALID_REQUEST"]));

        join_and_leave(s);
        let request = DeleteGroupsRequest::default().with_groups_names(vec![super::StrBytes::from(GROUP).into()]);
        assert_eq!(errors(&send(s, 2, &request)), [""; 0]);
        assert_eq!(errors(&send(s, 0, &read)), ["INVALID_REQUEST"], "the state should be gone with the group");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_share_state_is_pruned_to_the_last_snapshot_and_goes_with_its_topic() {
    on_node(|s, id| {
        let await_log_start = |s: &mut TestClient, offset| {
            let earliest = list_offsets_request::ListOffsetsPartition::default().with_timestamp(-2);
            let topic = list_offsets_request::ListOffsetsTopic::default().with_partitions(vec![earliest]);
            let topic = topic.with_name(super::StrBytes::from("__share_group_state").into());
            let request = ListOffsetsRequest::default().with_topics(vec![topic]);
            while send(s, 5, &request).topics[0].partitions[0].offset < offset {}
            assert_eq!(send(s, 5, &request).topics[0].partitions[0].offset, offset);
        };
        join_and_leave(s);
        // A snapshot, two updates, a snapshot, and an update.
        (1..=4).for_each(|start| write_start(s, 1, id, start));
        await_log_start(s, 3);
        send(s, 5, &DeleteTopicsRequest::default().with_topic_names(vec![name()]).with_timeout_ms(30_000));
        await_log_start(s, 6);
    })
    .await;
}
