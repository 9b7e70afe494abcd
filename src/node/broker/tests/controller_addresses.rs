//! Brokers find the controllers at an address that answers, although they keep `controller.quorum.voters`.

use client::protocol::{joined, string, topic_name};
use host::simulation::DnsFaults;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{DescribeQuorumRequest, FetchRequest, UpdateFeaturesRequest};

use crate::lab::{Lab, SECOND, config_of};

const BROKERS: [i32; 3] = [1, 2, 3];
const CONTROLLERS: [i32; 3] = [4, 5, 6];
const MOVED: &str = "listeners=CONTROLLER://:9094\n\
                     controller.quorum.voters=4@node4:9093,5@node5:9093,6@node6:9094";

fn make_dynamic(lab: &Lab) {
    let update = FeatureUpdateKey::default().with_feature(string("kraft.version")).with_max_version_level(1);
    let request = UpdateFeaturesRequest::default().with_feature_updates(vec![update.with_upgrade_type(1)]);
    assert_eq!(lab.call(1, 2, &request).error_code, 0);
    lab.world.run_for(SECOND);
}

/// Returns the active controller, as a broker reaches it.
fn active_controller(lab: &Lab) -> i32 {
    let topic = TopicData::default()
        .with_topic_name(topic_name(model::CLUSTER_METADATA))
        .with_partitions(vec![PartitionData::default()]);
    lab.call(3, 0, &DescribeQuorumRequest::default().with_topics(vec![topic])).topics[0].partitions[0].leader_id.0
}

/// Pauses the active controller until the next voter in turn has replaced it.
fn elect_next(lab: &Lab) {
    let active = active_controller(lab);
    lab.node(active).pause();
    lab.world.run_for(4 * SECOND);
    lab.node(active).resume();
    lab.world.run_for(3 * SECOND);
    assert_ne!(active_controller(lab), active);
}

/// Asserts that broker 3 creates a topic, and that its partition fails over.
fn assert_fails_over(lab: &Lab) {
    lab.create("after", 1, &[2, 1, 3], &[]);
    lab.node(2).kill();
    lab.within(15 * SECOND, "broker 1 leads", || lab.leader(1, "after") == Some(1));
    assert_eq!(lab.write(1, "after", 0, -1), (0, 0));
}

#[test]
fn brokers_follow_a_controller_to_its_new_address() {
    let lab = Lab::with_controllers(&CONTROLLERS);
    make_dynamic(&lab);
    // The record of this broker is older than the redirect.
    lab.stop(1);
    lab.stop(6);
    lab.start_once_with(6, &CONTROLLERS, MOVED);
    lab.world.run_for(5 * SECOND);
    while active_controller(&lab) != 6 {
        elect_next(&lab);
    }
    lab.restart(1);
    lab.world.run_for(5 * SECOND);
    assert_fails_over(&lab);
}

#[test]
fn a_backup_and_a_restart_work_although_no_configured_controller_is_left() {
    let lab = Lab::with_controllers(&CONTROLLERS);
    make_dynamic(&lab);
    let stale = "controller.quorum.voters=7@node4:9099";
    let backup = broker::back_up_metadata(config_of(1, &CONTROLLERS, stale));
    lab.world.run(lab.node(1), 60 * SECOND, async { backup.await.map(drop) }).unwrap().unwrap();
    lab.stop(1);
    lab.start_once_with(1, &CONTROLLERS, stale);
    lab.world.run_for(5 * SECOND);
    assert_fails_over(&lab);
}

/// The brokers have the controllers' IP addresses. The names that the controllers record lead them nowhere.
#[test]
fn brokers_that_reach_only_the_configured_addresses_keep_the_quorum_and_their_leases() {
    for is_dynamic in [false, true] {
        let lab = Lab::with_controllers(&CONTROLLERS);
        let nowhere = lab.world.add_machine("nowhere");
        nowhere.power_off();
        let stale = CONTROLLERS.iter().map(|id| (format!("node{id}"), nowhere.ip())).collect();
        let dns = DnsFaults { stale, ..DnsFaults::default() };
        let voters = joined(CONTROLLERS.iter().map(|id| format!("{id}@{}:9093", lab.node(*id).ip())));
        let restart = |broker: i32| {
            lab.stop(broker);
            lab.node(broker).set_dns_faults(dns.clone());
            lab.start_once_with(broker, &CONTROLLERS, &format!("controller.quorum.voters={voters}"));
        };
        BROKERS.into_iter().for_each(restart);
        lab.world.run_for(3 * SECOND);
        if is_dynamic {
            make_dynamic(&lab);
            // The backup does not wait for a recorded address, which would take five seconds.
            let settings = format!("controller.quorum.voters={voters}");
            let backup = broker::back_up_metadata(config_of(1, &CONTROLLERS, &settings));
            lab.world.run(lab.node(1), 4 * SECOND, async { backup.await.map(drop) }).unwrap().unwrap();
            // This broker starts with the record, and so tries the recorded addresses first.
            restart(1);
            lab.world.run_for(15 * SECOND);
        }
        elect_next(&lab);

        // A leader that hears no follower takes writes with acks=1 only while it has the controllers' lease.
        lab.create("leased", 1, &[1, 2, 3], &[]);
        lab.cut(&[1], &[2, 3]);
        for offset in 0..8 {
            assert_eq!(lab.write(1, "leased", 0, 1), (0, offset), "dynamic: {is_dynamic}");
            lab.world.run_for(SECOND / 4);
        }
        lab.world.heal();
        lab.world.run_for(3 * SECOND);
        assert_fails_over(&lab);
    }
}

#[test]
fn a_redirect_names_the_leader_on_the_listener_that_was_asked() {
    // The lab's requests go to port 9092.
    const TWO_LISTENERS: &str = "controller.listener.names=CONTROLLER,SECOND\n\
                                 listeners=CONTROLLER://:9093,SECOND://:9092\n\
                                 listener.security.protocol.map=CONTROLLER:PLAINTEXT,SECOND:PLAINTEXT";
    for is_dynamic in [false, true] {
        let lab = Lab::with_controllers(&CONTROLLERS);
        if is_dynamic {
            make_dynamic(&lab);
        }
        let add_listener = |id: i32| {
            lab.stop(id);
            lab.start_once_with(id, &CONTROLLERS, TWO_LISTENERS);
            lab.world.run_for(5 * SECOND);
        };
        let redirect_of_follower = || {
            let leader = active_controller(&lab);
            let follower = CONTROLLERS.into_iter().find(|id| *id != leader).unwrap();
            let topic = FetchTopic::default()
                .with_topic_id(model::Uuid::METADATA_TOPIC.0)
                .with_partitions(vec![FetchPartition::default()]);
            let named =
                lab.call(follower, 17, &FetchRequest::default().with_topics(vec![topic])).node_endpoints.remove(0);
            assert_eq!((named.node_id.0, named.host.to_string()), (leader, format!("node{leader}")));
            named.port
        };
        let leader = active_controller(&lab);
        CONTROLLERS.into_iter().filter(|id| *id != leader).for_each(add_listener);
        assert_eq!(redirect_of_follower(), 9093, "the leader has only one listener");
        add_listener(leader);
        assert_eq!(redirect_of_follower(), 9092);
    }
}
