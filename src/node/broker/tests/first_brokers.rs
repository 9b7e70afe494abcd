//! A new cluster with three controllers, whose files say nothing about the replicas of topics.

use client::protocol::{string, topic_name};
use config::NodeConfig;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{CreateTopicsRequest, DescribeConfigsRequest, FindCoordinatorRequest, MetadataRequest};
use model::ErrorCode;

use crate::lab::{Lab, SECOND};

const TRANSACTIONS: &str = "__transaction_state";

/// Returns a cluster in which the brokers 1 and 2 run, and broker 3 has yet to start. Only the file of controller 6 has
/// the lines of `settings`. That controller starts last, so it has not founded the cluster.
fn without_third_broker(settings: &str) -> Lab {
    let mut lab = Lab::without_nodes();
    for id in 1..=6 {
        let (role, listener) =
            if id > 3 { ("controller", "CONTROLLER://:9093") } else { ("broker", "PLAINTEXT://:9092") };
        let own = if id == 6 { settings } else { "" };
        let text = format!(
            "process.roles={role}\nnode.id={id}\nlisteners={listener}\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.voters=4@node4:9093,5@node5:9093,6@node6:9093\nlog.dirs=/data\n\
             transaction.state.log.replication.factor=2\ntransaction.state.log.num.partitions=1\n{own}"
        );
        lab.add_stopped(NodeConfig::from_text(&text, &[]).unwrap());
    }
    for id in [1, 2, 4, 5] {
        lab.restart(id);
    }
    lab.world.run_for(10 * SECOND);
    lab.restart(6);
    lab.world.run_for(5 * SECOND);
    lab
}

fn auto_create(lab: &Lab, topic: &str) -> MetadataResponseTopic {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(topic)));
    lab.call(1, 12, &MetadataRequest::default().with_topics(Some(vec![topic]))).topics.remove(0)
}

/// Returns the replica count of a topic, once the cluster lets a producer create it.
fn replicas_of_new(lab: &Lab, topic: &str, limit_seconds: u32) -> usize {
    lab.within(limit_seconds * SECOND, "the topic is created", || auto_create(lab, topic).error_code == 0);
    auto_create(lab, topic).partitions[0].replica_nodes.len()
}

fn min_isr(lab: &Lab, topic: &str) -> String {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(string(topic))
        .with_configuration_keys(Some(vec![string("min.insync.replicas")]));
    let response = lab.call(1, 4, &DescribeConfigsRequest::default().with_resources(vec![resource]));
    response.results[0].configs[0].value.as_deref().unwrap().to_owned()
}

#[test]
fn two_brokers_get_topics_after_a_minute_and_keep_writing_when_one_of_three_is_down() {
    let lab = without_third_broker("");
    assert_eq!(auto_create(&lab, "two").error_code, ErrorCode::LeaderNotAvailable.code());
    let topic = CreatableTopic::default().with_name(topic_name("two")).with_num_partitions(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(-1)]);
    assert_eq!(lab.call(1, 5, &request).topics[0].error_code, ErrorCode::LeaderNotAvailable.code());
    let throttled = lab.call(1, 7, &request);
    assert_eq!(throttled.topics[0].error_code, ErrorCode::ThrottlingQuotaExceeded.code());
    assert!(throttled.throttle_time_ms > 0, "a client that retries by itself should pause");

    lab.world.run_for(40 * SECOND);
    assert_eq!(replicas_of_new(&lab, "two", 20), 2);
    lab.call(1, 3, &FindCoordinatorRequest::default().with_key(string("x")).with_key_type(1));

    lab.restart(3);
    lab.world.run_for(5 * SECOND);
    assert_eq!(replicas_of_new(&lab, "three", 1), 3);
    assert_eq!(["two", TRANSACTIONS, "three"].map(|topic| min_isr(&lab, topic)), ["1", "1", "2"]);
    let gone = lab.leader(1, "two").unwrap();
    let left = 3 - gone;
    lab.stop(gone);
    lab.within(5 * SECOND, "the other replica leads", || lab.leader(left, "two") == Some(left));
    assert_eq!(lab.write(left, "two", 0, -1), (0, 0));
}

#[test]
fn the_third_broker_ends_the_wait_and_the_file_of_a_standby_controller_counts() {
    let lab = without_third_broker("min.insync.replicas=3");
    lab.restart(3);
    assert_eq!(replicas_of_new(&lab, "three", 5), 3);
    assert_eq!(min_isr(&lab, "three"), "3");
}
