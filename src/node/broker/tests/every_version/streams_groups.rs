//! A member joins a streams group, gets its changelog and its tasks, and leaves, in every version.

use kafka_protocol::messages::{CreateTopicsRequest, FindCoordinatorRequest, create_topics_request};
use model::PartitionIndex;
use wire::messages::streams_group_describe::StreamsGroupDescribeRequest;
use wire::messages::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, TopicInfo, Topology};
use wire::messages::streams_group_topology_description_update::StreamsGroupTopologyDescriptionUpdateRequest;
use wire::own_fields::{GroupHistory, OwnField};

use super::{ErrorCode, TestClient, connect, name, node, send};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_groups_work_in_every_version() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(&dir).await;
    let address = node.addresses()[0];
    let client = host::task::blocking(move || {
        let s = &mut connect(address);
        let topic = create_topics_request::CreatableTopic::default().with_name(name());
        let topic = topic.with_num_partitions(2).with_replication_factor(1);
        send(s, 7, &CreateTopicsRequest::default().with_topics(vec![topic]));
        send(s, 0, &FindCoordinatorRequest::default().with_key("s0".into()));
        (0..=1).for_each(|version| lifecycle(s, version));
        let refused = send(s, 0, &StreamsGroupTopologyDescriptionUpdateRequest::default());
        assert_eq!(refused.error_code, ErrorCode::UnsupportedVersion.code());
    });
    client.await.unwrap();
    node.stop().await.unwrap();
}

fn lifecycle(s: &mut TestClient, version: i16) {
    let group_id = format!("s{version}");
    let changelog = TopicInfo { name: format!("{group_id}-changelog").as_str().into(), ..Default::default() };
    let subtopology = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec![name().as_str().into()],
        state_changelog_topics: vec![changelog],
        ..Default::default()
    };
    let member =
        StreamsGroupHeartbeatRequest { group_id: group_id.clone(), member_id: "me".into(), ..Default::default() };
    let join = StreamsGroupHeartbeatRequest {
        rebalance_timeout_ms: 5_000,
        topology: Some(Topology { subtopologies: vec![subtopology], ..Default::default() }),
        active_tasks: Some(vec![]),
        standby_tasks: Some(vec![]),
        warmup_tasks: Some(vec![]),
        ..member.clone()
    };
    // Join until the coordinator is loaded and the changelog exists.
    let joined = loop {
        let joined = send(s, version, &join);
        assert!([0, ErrorCode::CoordinatorLoadInProgress.code()].contains(&joined.error_code), "{joined:?}");
        if joined.error_code == 0 && joined.status == Some(vec![]) {
            break joined;
        }
        std::thread::yield_now();
    };
    assert_eq!(joined.active_tasks.unwrap()[0].partitions, [PartitionIndex(0), PartitionIndex(1)]);
    assert_eq!(joined.acceptable_recovery_lag, [-1, 10_000][version as usize]);

    let history = GroupHistory::TAG.cast_unsigned();
    let describe = StreamsGroupDescribeRequest {
        group_ids: vec![group_id, "nobody".into()],
        include_topology_description: version > 0,
        unknown_tags: [(history, Default::default())].into(),
        ..Default::default()
    };
    let [group, missing] = send(s, version, &describe).groups.try_into().unwrap();
    assert_eq!((&*group.group_state, group.group_epoch), ("Stable", joined.member_epoch));
    assert_eq!(group.topology.unwrap().subtopologies.unwrap()[0].state_changelog_topics[0].partitions, 2);
    assert_eq!(group.members[0].assignment, group.members[0].target_assignment);
    assert_eq!(i16::from(group.topology_description_status), version);
    assert!(String::from_utf8_lossy(&group.unknown_tags[&history]).contains("joined"));
    assert_eq!(missing.error_code, ErrorCode::GroupIdNotFound.code());

    let left = send(s, version, &StreamsGroupHeartbeatRequest { member_epoch: -1, ..member });
    assert_eq!((left.error_code, left.member_epoch), (0, -1));
}
