//! Stuck consumers are named, and storms of groups and producer ids are named and bounded.

use client::protocol::{string, topic_name};
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, DescribeClusterRequest, DescribeLogDirsRequest,
    DescribeProducersRequest, FindCoordinatorRequest, InitProducerIdRequest, JoinGroupRequest, ProduceRequest,
};
use model::batch::BatchSettings;
use model::{ErrorCode, ProducerEpoch, ProducerId, Sequence};
use wire::own_fields::{self, GroupWarnings, NodeTroubles, TimeLagQuery, TimeLagReport};

use crate::lab::{Lab, SECOND, batch, offset_commit, produce};

/// Returns the coordinator of all groups, once it has loaded.
pub fn coordinator(lab: &Lab) -> i32 {
    let find = || lab.call(1, 3, &FindCoordinatorRequest::default().with_key(string("g"))).node_id.0;
    lab.within(10 * SECOND, "there is a coordinator", || find() > 0);
    lab.world.run_for(SECOND);
    find()
}

pub fn commit(lab: &Lab, id: i32, group: &str, offset: i64) -> i16 {
    let mut request = offset_commit().with_group_id(string(group).into());
    request.topics[0].partitions[0].committed_offset = offset;
    lab.call(id, 8, &request).topics[0].partitions[0].error_code
}

fn join(lab: &Lab, id: i32, group: &str) -> i16 {
    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(string(group).into())
        .with_member_id(string("member"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![topic_name("t")]))
        .with_topic_partitions(Some(Vec::new()));
    lab.call(id, 1, &request).error_code
}

fn node_warnings(lab: &Lab, id: i32) -> Vec<String> {
    let request = DescribeLogDirsRequest::default().with_unknown_tagged_fields(own_fields::request::<NodeTroubles>());
    let told: NodeTroubles = own_fields::get(&lab.call(id, 4, &request).unknown_tagged_fields).unwrap();
    told.warnings.into_iter().map(|it| format!("{} ({})", it.what, it.cause)).collect()
}

#[test]
fn a_stuck_consumer_is_named_although_another_broker_leads_its_partition() {
    let lab = Lab::with(&[4], "offsets.topic.num.partitions=1\nottla.group.stall.ms=5000");
    let id = coordinator(&lab);
    let leader = id % 3 + 1;
    lab.create("t", 1, &[leader], &[("retention.ms", "-1")]);
    for _ in 0..3 {
        assert_eq!(lab.write(leader, "t", 0, 1).0, 0);
    }
    for (group, offset) in [("stuck", 1), ("done", 3), ("stopped", 1)] {
        assert_eq!(commit(&lab, id, group, offset), 0);
    }
    assert_eq!([join(&lab, id, "stuck"), join(&lab, id, "done")], [0, 0]);
    let warnings = || {
        let request =
            DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::request::<GroupWarnings>());
        own_fields::get::<GroupWarnings>(&lab.call(id, 1, &request).unknown_tagged_fields).unwrap().warnings
    };
    lab.world.run_for(4 * SECOND);
    assert_eq!(warnings(), []);
    lab.world.run_for(3 * SECOND);
    let found = warnings();
    let [stuck] = found.as_slice() else { panic!("{found:?}") };
    assert_eq!([&stuck.group, &stuck.kind, &stuck.topic, &stuck.client_id], ["stuck", "stalled", "t", "test"]);
    assert!(stuck.offset.0 == 1 && !stuck.host.is_empty(), "{stuck:?}");
}

#[test]
fn a_record_of_an_open_transaction_is_lag_in_time_but_no_stall() {
    let lab = Lab::with(&[4], "offsets.topic.num.partitions=1\nottla.group.stall.ms=5000");
    let id = coordinator(&lab);
    let leader = id % 3 + 1;
    lab.create("t", 1, &[leader], &[]);
    lab.create("__transaction_state", 1, &[1, 2, 3], &[]);
    assert_eq!([commit(&lab, id, "waits", 0), join(&lab, id, "waits")], [0, 0]);
    let init = InitProducerIdRequest::default().with_transactional_id(Some(string("x").into()));
    let init = init.with_transaction_timeout_ms(60_000);
    lab.within(5 * SECOND, "broker 1 coordinates", || lab.call(1, 4, &init).error_code == 0);
    let producer = lab.call(1, 4, &init);
    lab.world.run_for(2 * SECOND);
    let record = batch(BatchSettings {
        producer_id: ProducerId(producer.producer_id.0),
        producer_epoch: ProducerEpoch(producer.producer_epoch),
        base_sequence: Sequence(0),
        is_transactional: true,
        ..BatchSettings::default()
    });
    let write = produce("t", [0], -1, &record).with_transactional_id(Some(string("x").into()));
    assert_eq!(lab.call(leader, 12, &write).responses[0].partition_responses[0].error_code, 0);
    lab.world.run_for(10 * SECOND);

    let ask = |fields| {
        let request = DescribeClusterRequest::default().with_unknown_tagged_fields(fields);
        lab.call(id, 1, &request).unknown_tagged_fields
    };
    let query = TimeLagQuery { groups: vec!["waits".to_owned()], ..TimeLagQuery::default() };
    let report: TimeLagReport = own_fields::get(&ask(own_fields::with(&query))).unwrap();
    let lag = &report.lags[0];
    assert!((8_000..12_000).contains(&lag.partitions[0].lag_ms) && !lag.is_lower_bound(), "{lag:?}");
    let told: GroupWarnings = own_fields::get(&ask(own_fields::request::<GroupWarnings>())).unwrap();
    assert_eq!(told.warnings, []);
}

#[test]
fn the_cap_refuses_new_groups_of_any_kind_and_spares_the_existing_ones() {
    let lab = Lab::with(&[4], "offsets.topic.num.partitions=1\nottla.max.groups.per.broker=2");
    let id = coordinator(&lab);
    lab.create("t", 1, &[1], &[]);
    assert_eq!([commit(&lab, id, "first", 0), join(&lab, id, "second")], [0, 0]);
    let classic = JoinGroupRequest::default()
        .with_group_id(string("third").into())
        .with_session_timeout_ms(10_000)
        .with_protocol_type(string("consumer"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(string("range"))]);
    let refused = [commit(&lab, id, "third", 0), join(&lab, id, "third"), lab.call(id, 9, &classic).error_code];
    assert_eq!(refused, [ErrorCode::PolicyViolation.code(); 3]);
    assert_eq!([commit(&lab, id, "first", 1), join(&lab, id, "second")], [0, 0]);
    let warnings = node_warnings(&lab, id);
    assert!(warnings.iter().any(|it| it.starts_with("refuses new groups") && it.contains("id test")), "{warnings:?}");

    let deleted = lab.call(id, 2, &DeleteGroupsRequest::default().with_groups_names(vec![string("first").into()]));
    assert_eq!([deleted.results[0].error_code, commit(&lab, id, "third", 0)], [0, 0]);
}

#[test]
fn leaked_producer_ids_stay_within_the_budget_on_leaders_and_followers() {
    const BUDGET: usize = 1_600;
    const PARTITIONS: i32 = 20;
    let lab = Lab::with(&[4], "ottla.producer.ids.budget=1600\nottla.producer.ids.min.expiration.ms=8000");
    lab.create("t", PARTITIONS, &[1, 2], &[]);
    let batch_of = |id: i64, sequence: i32| {
        batch(BatchSettings {
            producer_id: ProducerId(id),
            producer_epoch: ProducerEpoch(0),
            base_sequence: Sequence(sequence),
            ..BatchSettings::default()
        })
    };
    let write = |request: &ProduceRequest| {
        let written = lab.call(1, 9, request).responses.remove(0).partition_responses;
        assert!(written.iter().all(|it| it.error_code == 0), "{written:?}");
        written[0].base_offset
    };
    let held = |id: i32| {
        let topic =
            TopicRequest::default().with_name(topic_name("t")).with_partition_indexes((0..PARTITIONS).collect());
        let described = lab.call(id, 0, &DescribeProducersRequest::default().with_topics(vec![topic]));
        described.topics[0].partitions.iter().map(|it| it.active_producers.len()).sum::<usize>()
    };
    let mut previous = None;
    for round in 0..200 {
        let mut leak = produce("t", 0..PARTITIONS, 1, &batch_of(0, 0));
        for data in &mut leak.topic_data[0].partition_data {
            data.records = Some(batch_of((1 + round * PARTITIONS + data.index).into(), 0));
        }
        write(&leak);
        if round % 5 == 0 {
            // An ordinary producer repeats its last batch, and writes the next.
            if let Some((request, offset)) = &previous {
                assert_eq!(write(request), *offset, "the retry should be recognized");
            }
            let request = produce("t", [0], -1, &batch_of(0, round / 5));
            previous = Some((request.clone(), write(&request)));
            assert!(held(1) <= BUDGET && held(2) <= BUDGET, "round {round}: {} and {}", held(1), held(2));
        }
    }
    assert!(held(2) > 0);
    lab.world.run_for(2 * SECOND);
    let warnings = node_warnings(&lab, 1);
    let storm = "sees a storm of new producer ids (4001 in 10 minutes from User:ANONYMOUS with the client id \"test\"";
    assert!(warnings.iter().any(|it| it.starts_with(storm)), "{warnings:?}");
}
