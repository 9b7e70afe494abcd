//! An administrator who creates and deletes topics, moves replicas and leaders, throttles, tiers, and changes the voters.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use client::protocol::{string, topic_name};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, BrokerId, CreateTopicsRequest, DeleteTopicsRequest,
    ElectLeadersRequest, IncrementalAlterConfigsRequest,
};
use metadata::Image;
use model::{ErrorCode, NodeId, TopicId, Uuid};
use wire::messages::add_raft_voter::{AddRaftVoterRequest, Listener};
use wire::messages::remove_raft_voter::RemoveRaftVoterRequest;

use super::session::{To, first_error};
use super::{Client, Phase, group, resuming_group, share_member};
use crate::cleanup::Cleanup;
use crate::dice::Draw;
use crate::journal::Journal;
use crate::node::{CLUSTER_ID, directory_of, host_of};
use crate::plan::{Crashes, INTERNAL_PARTITIONS, TOPIC};
use crate::tuning::Replication;

const TIMEOUT_MS: i32 = 5_000;
/// Values of `ConfigResource.Type`.
const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;
const GROUP_RESOURCE: i8 = 32;

/// For each topic whose creation or deletion has succeeded, whether it must exist.
#[derive(Default)]
pub struct Topics(BTreeMap<TopicId, bool>);

impl Topics {
    pub fn check(&self, image: &Image, journal: &Journal) {
        for (id, must_exist) in
            self.0.iter().filter(|(id, must_exist)| image.topic_by_id(**id).is_some() != **must_exist)
        {
            let change = if *must_exist { "creation" } else { "deletion" };
            journal.violate("an acknowledged change of the metadata is lost", format!("the {change} of topic {id}"));
        }
    }
}

pub async fn set_up(mut client: Client) {
    let (partitions, cleanup) = (client.all.shape.partitions, client.all.shape.cleanup);
    client.session.timeout_ms = 10_000;
    let earliest = [("share.auto.offset.reset", "earliest")];
    let configured = configure(&mut client, GROUP_RESOURCE, share_member::GROUP, &earliest).await;
    let mut code = first_error([configured, create(&mut client, TOPIC, partitions, cleanup).await.err().unwrap_or(0)]);
    // Otherwise it is left to an administrator.
    if code == 0 && client.all.shape.has_store && !client.dice.one_in(5) {
        code = tier(&mut client).await;
    }
    if code != 0 {
        client.unexpected("the setup", code);
    }
}

/// Changes the cluster until the storm ends. The controller may refuse a change, such as one with a fenced broker.
pub async fn run(mut client: Client) {
    client.session.timeout_ms += TIMEOUT_MS as u64;
    let shape = client.all.shape.clone();
    // A requested change goes ahead after three seconds. If a pause or a slow disk lasts longer, it may lose records with
    // acks=1, which the runs without crashes forbid.
    let moves_leaders = shape.crashes != Crashes::Never || shape.has_only_planned_changes;
    let throttles = moves_leaders && client.dice.one_in(3);
    if throttles {
        throttle(&mut client, TOPIC).await;
    }
    for number in 0.. {
        client.pause(6_000).await;
        if client.phase() > Phase::Storm {
            break;
        }
        match client.dice.below(7) {
            0 => create_and_delete(&mut client, &format!("scratch{number}")).await,
            1 if moves_leaders => elect_preferred_leaders(&mut client).await,
            2 | 3 if shape.log_dirs.len() > 1 => move_to_log_dir(&mut client).await,
            4 if shape.has_dynamic_quorum && shape.controllers.len() > 1 => remove_and_add_voter(&mut client).await,
            5 if shape.has_store => _ = tier(&mut client).await,
            _ if moves_leaders => reassign(&mut client).await,
            _ => {}
        }
    }
    if throttles {
        end_throttle(&mut client).await;
    }
}

/// Throttles all replicas of a topic, on the leaders, on the followers or on both.
pub async fn throttle(client: &mut Client, topic: &str) {
    let rate = client.dice.pick(&["100", "1000", "3000"]);
    let sides = client.dice.pick(&[&["leader"][..], &["follower"], &["leader", "follower"]]);
    client.tell(format_args!("throttles {topic} to {rate} bytes a second, on {sides:?}"));
    for side in sides {
        let replicas_key = format!("{side}.replication.throttled.replicas");
        let code = configure(client, TOPIC_RESOURCE, topic, &[(&replicas_key, "*")]).await;
        if code != 0 {
            client.unexpected("the throttle of a topic", code);
        }
        set_rate(client, side, rate).await;
    }
}

pub async fn end_throttle(client: &mut Client) {
    client.tell(format_args!("ends the throttle"));
    for side in ["leader", "follower"] {
        set_rate(client, side, &i64::MAX.to_string()).await;
    }
}

/// Sets the throttled rate of one side, for all brokers.
async fn set_rate(client: &mut Client, side: &str, rate: &str) {
    let key = format!("{side}.replication.throttled.rate");
    let code = configure(client, BROKER_RESOURCE, "", &[(&key, rate)]).await;
    if code != 0 {
        client.unexpected("the rate of a throttle", code);
    }
}

/// Sets dynamic configs, and returns the error code.
async fn configure(client: &mut Client, resource_type: i8, name: &str, values: &[(&str, &str)]) -> i16 {
    let config =
        |(key, value): &(&str, &str)| AlterableConfig::default().with_name(string(key)).with_value(Some(string(value)));
    let resource = AlterConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(string(name))
        .with_configs(values.iter().map(config).collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    client.call(&To::AnyBroker, 1, &request, |it| first_error(it.responses.iter().map(|it| it.error_code))).await.code
}

/// Tiers the topic, or changes how much of it stays on the disks.
pub async fn tier(client: &mut Client) -> i16 {
    let local_ms = client.dice.pick(&["1", "3000", "10000"]);
    client.tell(format_args!("tiers {TOPIC}, and keeps {local_ms} ms on the disks"));
    let values = [("remote.storage.enable", "true"), ("local.retention.ms", local_ms)];
    configure(client, TOPIC_RESOURCE, TOPIC, &values).await
}

async fn create(client: &mut Client, name: &str, partitions: i32, cleanup: Cleanup) -> Result<TopicId, i16> {
    let mut topic = CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(partitions);
    let Replication { replicas, min_isr } = client.all.shape.replication;
    for (key, value) in cleanup.configs().into_iter().chain([("min.insync.replicas", min_isr.to_string())]) {
        topic.configs.push(CreatableTopicConfig::default().with_name(string(key)).with_value(Some(string(&value))));
    }
    let topics = vec![topic.with_replication_factor(replicas as i16)];
    let request = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(TIMEOUT_MS);
    let reply =
        client.call(&To::AnyBroker, 7, &request, |it| first_error(it.topics.iter().map(|it| it.error_code))).await;
    client.tell(format_args!("creates {name}: {}", client::error::name(reply.code)));
    let id = Uuid(reply.response.topics.first().filter(|_| reply.code == 0).ok_or(reply.code)?.topic_id);
    client.all.topics.lock().0.insert(id, true);
    Ok(id)
}

async fn create_and_delete(client: &mut Client, name: &str) {
    let Ok(id) = create(client, name, 1, Cleanup::default()).await else { return };
    if client.dice.one_in(3) {
        return;
    }
    client.pause(3_000).await;
    client.all.topics.lock().0.remove(&id);
    let topics = vec![DeleteTopicState::default().with_name(None).with_topic_id(id.0)];
    let request = DeleteTopicsRequest::default().with_topics(topics).with_timeout_ms(TIMEOUT_MS);
    let reply =
        client.attempt(&To::AnyBroker, 6, &request, |it| first_error(it.responses.iter().map(|it| it.error_code)));
    if reply.await.is_some_and(|reply| reply.code == 0) {
        client.tell(format_args!("has deleted {name}"));
        client.all.topics.lock().0.insert(id, false);
    }
}

fn any_partition(client: &mut Client) -> (&'static str, i32) {
    if client.dice.one_in(3) {
        let topic = client.dice.pick(&["__consumer_offsets", "__transaction_state"]);
        return (topic, client.dice.below(INTERNAL_PARTITIONS as u64) as i32);
    }
    (TOPIC, client.any_partition())
}

async fn reassign(client: &mut Client) {
    let (topic, index) = any_partition(client);
    let shape = &client.all.shape;
    let has_resuming_group = topic == "__consumer_offsets" && index == group::offsets_partition(resuming_group::GROUP);
    if shape.has_lone_leaders && has_resuming_group {
        // That group's coordinator must stay on the node that has its topic.
        return;
    }
    let replication = if topic == TOPIC || shape.has_lone_leaders { shape.replication } else { Replication::DEFAULT };
    let replicas = client.dice.some(replication.replicas, &client.all.shape.brokers);
    client.tell(format_args!("moves {topic}-{index} to {replicas:?}"));
    let replicas = Some(replicas.into_iter().map(BrokerId).collect());
    let partition = ReassignablePartition::default().with_partition_index(index).with_replicas(replicas);
    let topic = ReassignableTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(vec![topic]);
    client.attempt(&To::AnyBroker, 0, &request, |it| it.error_code).await;
}

async fn elect_preferred_leaders(client: &mut Client) {
    client.tell(format_args!("elects the preferred leaders"));
    let request = ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(TIMEOUT_MS);
    client.attempt(&To::AnyBroker, 2, &request, |it| it.error_code).await;
}

async fn move_to_log_dir(client: &mut Client) {
    let (topic, index) = any_partition(client);
    let (node, dir) = (client.dice.pick(&client.all.shape.brokers), client.dice.pick(&client.all.shape.log_dirs));
    client.tell(format_args!("moves {topic}-{index} to {dir} on node {node}"));
    let topic = AlterReplicaLogDirTopic::default().with_name(topic_name(topic)).with_partitions(vec![index]);
    let dir = AlterReplicaLogDir::default().with_path(string(dir)).with_topics(vec![topic]);
    client.ask(node, 2, &AlterReplicaLogDirsRequest::default().with_dirs(vec![dir])).await;
}

async fn remove_and_add_voter(client: &mut Client) {
    let id = client.dice.pick(&client.all.shape.controllers);
    let remove = RemoveRaftVoterRequest {
        cluster_id: Some(CLUSTER_ID.to_owned()),
        voter_id: NodeId(id),
        voter_directory_id: directory_of(id),
        ..Default::default()
    };
    let code = client.attempt(&To::AnyBroker, 0, &remove, |it| it.error_code).await.map(|reply| reply.code);
    client.tell(format_args!("removes voter {id}: {:?}", code.map(client::error::name)));
    client.pause(3_000).await;
    add_voter(client, id).await;
}

/// Makes every controller a voter. A storm can leave one out, because a request to remove a voter may be delayed until
/// after the request to add it again.
pub async fn restore_voters(mut client: Client) {
    client.session.timeout_ms += TIMEOUT_MS as u64;
    for id in client.all.shape.controllers.clone() {
        let code = add_voter(&mut client, id).await;
        if code != 0 && code != ErrorCode::DuplicateVoter.code() {
            client.unexpected("AddRaftVoter", code);
        }
    }
}

/// Adds a voter, and returns the error code.
async fn add_voter(client: &mut Client, id: i32) -> i16 {
    let mut add = AddRaftVoterRequest {
        cluster_id: Some(CLUSTER_ID.to_owned()),
        timeout_ms: TIMEOUT_MS,
        voter_id: NodeId(id),
        voter_directory_id: directory_of(id),
        ..Default::default()
    };
    let code = loop {
        // The controller may move between two attempts.
        let port = client.all.controller_ports[id as usize - 1].load(Relaxed);
        add.listeners = vec![Listener { name: "CONTROLLER".to_owned(), host: host_of(id), port, ..Default::default() }];
        if let Some(reply) = client.attempt(&To::AnyBroker, 0, &add, |it| it.error_code).await {
            break reply.code;
        }
    };
    client.tell(format_args!("adds voter {id}: {}", client::error::name(code)));
    code
}
