//! CreateTopics, Metadata, CreatePartitions and DeleteTopics.

use anyhow::Result;
use kafka_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{BrokerId, CreatePartitionsRequest, DeleteTopicsRequest, MetadataRequest};
use uuid::Uuid;

use super::client::Client;
use super::requests::{assigned, config, create, name, topic, topic_with};

/// A topic id that does not exist.
pub const UNKNOWN_ID: Uuid = Uuid::from_u128(0x1234_5678_9abc_def0_1234_5678_9abc_def0);

pub fn run(client: &mut Client) -> Result<()> {
    creation(client)?;
    metadata(client)?;
    growth(client)?;
    deletion(client)
}

fn creation(client: &mut Client) -> Result<()> {
    let long = "x".repeat(249);
    let too_long = "x".repeat(250);
    for v in 2..=7 {
        let n = |text: &str| format!("{text}-{v}");
        let topics = [
            topic(&n("plain"), 2),
            topic(&n("no-partitions"), 0),
            topic(&n("minus-two"), -2),
            topic(&n("many-replicas"), 1).with_replication_factor(2),
            topic(&n("no-replicas"), 1).with_replication_factor(0),
            topic(&n("minus-two-replicas"), 1).with_replication_factor(-2),
            topic(&n("defaults"), -1).with_replication_factor(-1),
            topic("", 1),
            topic(".", 1),
            topic("..", 1),
            topic("white space", 1),
            topic("söndag", 1),
            topic(&too_long, 1),
            assigned(&n("assigned"), &[(0, &[7]), (1, &[7])]),
            assigned(&n("assigned-gap"), &[(0, &[7]), (2, &[7])]),
            assigned(&n("assigned-from-one"), &[(1, &[7])]),
            assigned(&n("assigned-twice"), &[(0, &[7]), (0, &[7])]),
            assigned(&n("assigned-to-nobody"), &[(0, &[])]),
            assigned(&n("assigned-unknown-broker"), &[(0, &[8])]),
            assigned(&n("assigned-to-negative"), &[(0, &[-1])]),
            assigned(&n("assigned-same"), &[(0, &[7, 7])]),
            assigned(&n("assigned-uneven"), &[(0, &[7]), (1, &[7, 8])]),
            assigned(&n("assigned-and-count"), &[(0, &[7])]).with_num_partitions(1),
            assigned(&n("assigned-and-factor"), &[(0, &[7])]).with_replication_factor(1),
            topic_with(&n("configured"), 1, &[("retention.ms", "5"), ("cleanup.policy", "compact")]),
            topic_with(&n("bad-key"), 1, &[("no.such.key", "5")]),
            topic_with(&n("bad-value"), 1, &[("retention.ms", "soon")]),
            topic_with(&n("bad-bound"), 1, &[("segment.bytes", "1")]),
            topic_with(&n("bad-enum"), 1, &[("cleanup.policy", "shred")]),
            topic_with(&n("zero-segment-ms"), 1, &[("segment.ms", "0")]),
            topic_with(&n("local-retention"), 1, &[("local.retention.ms", "9999999999"), ("retention.ms", "5")]),
            topic_with(&n("remote"), 1, &[("remote.storage.enable", "true")]),
            topic_with(&n("duplicate-key"), 1, &[("retention.ms", "5"), ("retention.ms", "6")]),
            topic(&n("null-value"), 1).with_configs(vec![config("retention.ms", None)]),
            topic(&n("empty-key"), 1).with_configs(vec![config("", Some("x"))]),
            topic_with(&n("throttled"), 1, &[("leader.replication.throttled.replicas", "0:7")]),
            topic_with(&n("bad-throttle-list"), 1, &[("leader.replication.throttled.replicas", "0-7")]),
        ];
        for topic in &topics {
            let label = topic.name.chars().take(30).collect::<String>();
            let sort = |it: &mut kafka_protocol::messages::CreateTopicsResponse| {
                for topic in &mut it.topics {
                    if let Some(configs) = &mut topic.configs {
                        configs.sort_by(|a, b| a.name.cmp(&b.name));
                    }
                }
            };
            let request = create(std::slice::from_ref(topic)).with_validate_only(true);
            client.send_sorted(&format!("validate only {label}"), v, &request, sort)?;
            client.send_sorted(&label, v, &create(std::slice::from_ref(topic)), sort)?;
        }
        client.send("an existing topic", v, &create(&[topic(&n("plain"), 2)]))?;
        client.send("an underscore in place of a hyphen", v, &create(&[topic(&format!("plain_{v}"), 2)]))?;
        let dotted = [topic(&format!("dot.ted-{v}"), 1)];
        client
            .send_sorted("dotted", v, &create(&dotted), |it| it.topics.iter_mut().for_each(|it| it.configs = None))?;
        client.send("collides with a dot", v, &create(&[topic(&format!("dot_ted-{v}"), 1)]))?;
        client.send("none", v, &create(&[]))?;
        client.send("the same topic twice", v, &create(&[topic(&n("twice"), 1), topic(&n("twice"), 2)]))?;
        client.send_sorted("two invalid topics", v, &create(&[topic("", 1), topic(&n("other"), 0)]), |it| {
            it.topics.sort_by(|a, b| a.name.cmp(&b.name));
        })?;
        client.send("timeout 0", v, &create(&[topic(&n("timeless"), 0)]).with_timeout_ms(0))?;
    }
    client.send_sorted("the longest name", 7, &create(&[topic(&long, 1)]), |it| {
        it.topics.iter_mut().for_each(|it| it.configs = None)
    })?;
    client.send("too many partitions", 7, &create(&[topic("very-many", 10_001)]))?;
    client.send("too many in total", 7, &create(&[topic("too-many-a", 6000), topic("too-many-b", 6000)]))?;
    client.send("internal", 7, &create(&[topic("__cluster_metadata", 1)]))?;
    client.settle()
}

fn metadata_request(names: &[&str]) -> MetadataRequest {
    let topics = names.iter().map(|it| MetadataRequestTopic::default().with_name(Some(name(it))));
    MetadataRequest::default().with_topics(Some(topics.collect()))
}

fn by_id(id: Uuid) -> MetadataRequest {
    let topic = MetadataRequestTopic::default().with_topic_id(id).with_name(None);
    MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false)
}

fn metadata(client: &mut Client) -> Result<()> {
    let sort = |it: &mut kafka_protocol::messages::MetadataResponse| {
        it.topics.sort_by(|a, b| a.name.cmp(&b.name));
        it.topics.iter_mut().for_each(|topic| topic.partitions.sort_by_key(|it| it.partition_index));
    };
    let known = client.id("plain-7")?;
    for v in 0..=13 {
        // Disable topic auto-creation where the version allows it (v4 and later).
        let lookup = |names: &[&str]| metadata_request(names).with_allow_auto_topic_creation(v < 4);
        client.send_sorted("all", v, &MetadataRequest::default().with_topics(None), sort)?;
        client.send_sorted("an empty list", v, &lookup(&[]), sort)?;
        client.send("known", v, &lookup(&["plain-7"]))?;
        client.send("twice", v, &lookup(&["plain-7", "plain-7"]))?;
        client.send("bad name", v, &lookup(&["bad name"]))?;
        client.send("empty name", v, &lookup(&[""]))?;
        if v >= 4 {
            client.send_sorted("unknown and known", v, &lookup(&["nobody", "plain-7"]), sort)?;
        }
        client.send(
            "authorized operations of the topic",
            v,
            &lookup(&["plain-7"]).with_include_topic_authorized_operations(true),
        )?;
        client.send(
            "authorized operations of the cluster",
            v,
            &lookup(&["plain-7"]).with_include_cluster_authorized_operations(true),
        )?;
        client.send(
            "authorized operations of an invalid topic",
            v,
            &lookup(&["no body"]).with_include_topic_authorized_operations(true),
        )?;
        client.send("by id", v, &by_id(known))?;
        client.send("by an unknown id", v, &by_id(UNKNOWN_ID))?;
        client.send("by id zero", v, &by_id(Uuid::nil()))?;
        let both = MetadataRequestTopic::default().with_topic_id(known).with_name(Some(name("other")));
        client.send("by id with another name", v, &MetadataRequest::default().with_topics(Some(vec![both])))?;
        // The first request triggers the creation of the topic. The second is sent once the topic exists.
        client.send("auto-created", v, &metadata_request(&[&format!("made-{v}")]))?;
        client.settle()?;
        client.send("auto-created, once more", v, &metadata_request(&[&format!("made-{v}")]))?;
        client.send("internal", v, &lookup(&["__cluster_metadata"]))?;
    }
    Ok(())
}

fn growth(client: &mut Client) -> Result<()> {
    for v in 0..=3 {
        let topic_name = format!("grow-{v}");
        client.create(&[topic(&topic_name, 1), topic("grow-other", 1).with_name(name(&format!("grow-other-{v}")))])?;
        let grow_to = |count: i32| {
            CreatePartitionsTopic::default().with_name(name(&topic_name)).with_count(count).with_assignments(None)
        };
        let grow_assigned = |count: i32, lists: &[&[i32]]| {
            let lists = lists.iter().map(|ids| {
                CreatePartitionsAssignment::default().with_broker_ids(ids.iter().map(|id| BrokerId(*id)).collect())
            });
            grow_to(count).with_assignments(Some(lists.collect()))
        };
        let request = |topics: Vec<CreatePartitionsTopic>, dry_run: bool| {
            CreatePartitionsRequest::default().with_topics(topics).with_timeout_ms(10_000).with_validate_only(dry_run)
        };
        for (label, topics) in [
            ("none", vec![]),
            ("the current count", vec![grow_to(1)]),
            ("zero", vec![grow_to(0)]),
            ("negative", vec![grow_to(-1)]),
            ("unknown", vec![grow_to(2).with_name(name("nobody"))]),
            ("bad name", vec![grow_to(2).with_name(name("bad name"))]),
            ("empty name", vec![grow_to(2).with_name(name(""))]),
            ("twice", vec![grow_to(2), grow_to(3)]),
            ("assigned to an unknown broker", vec![grow_assigned(2, &[&[8]])]),
            ("assigned to no broker", vec![grow_assigned(2, &[&[]])]),
            ("too few assignments", vec![grow_assigned(3, &[&[7]])]),
            ("too many assignments", vec![grow_assigned(2, &[&[7], &[7]])]),
            ("an empty list of assignments", vec![grow_assigned(2, &[])]),
            ("assigned to the same broker twice", vec![grow_assigned(2, &[&[7, 7]])]),
            ("assigned with another replication factor", vec![grow_assigned(2, &[&[7, 8]])]),
            ("to two", vec![grow_to(2)]),
            ("to three, assigned", vec![grow_assigned(3, &[&[7]])]),
            ("fewer partitions", vec![grow_to(2)]),
        ] {
            client.send(&format!("validate only, {label}"), v, &request(topics.clone(), true))?;
            client.send(label, v, &request(topics, false))?;
        }
        let two = vec![grow_to(9), grow_to(9).with_name(name("nobody"))];
        client.send_sorted("one good, one bad", v, &request(two, false), |it| {
            it.results.sort_by(|a, b| a.name.cmp(&b.name))
        })?;
        client.settle()?;
        client.send("the topic with its new partitions", 9, &metadata_request(&[&topic_name]))?;
    }
    Ok(())
}

fn deletion(client: &mut Client) -> Result<()> {
    for v in 1..=6 {
        let names: Vec<String> = (0..4).map(|n| format!("gone-{v}-{n}")).collect();
        client.create(&names.iter().map(|it| topic(it, 1)).collect::<Vec<_>>())?;
        let request = |names: &[&str]| match v {
            ..6 => DeleteTopicsRequest::default().with_topic_names(names.iter().map(|it| name(it)).collect()),
            _ => DeleteTopicsRequest::default()
                .with_topics(names.iter().map(|it| DeleteTopicState::default().with_name(Some(name(it)))).collect()),
        };
        let request = |names: &[&str]| request(names).with_timeout_ms(10_000);
        let sort = |it: &mut kafka_protocol::messages::DeleteTopicsResponse| {
            it.responses.sort_by(|a, b| a.name.cmp(&b.name));
        };
        client.send("none", v, &request(&[]))?;
        client.send("unknown", v, &request(&["nobody"]))?;
        client.send("bad name", v, &request(&["bad name"]))?;
        client.send("empty name", v, &request(&[""]))?;
        client.send("one", v, &request(&[&names[0]]))?;
        client.send("an already deleted topic", v, &request(&[&names[0]]))?;
        client.send_sorted("twice", v, &request(&[&names[1], &names[1]]), sort)?;
        client.send_sorted("two", v, &request(&[&names[1], &names[2]]), sort)?;
        client.send("the metadata log", v, &request(&["__cluster_metadata"]))?;
        client.settle()?;
        if v == 6 {
            let state = |name: Option<&str>, id| {
                DeleteTopicState::default().with_name(name.map(super::requests::name)).with_topic_id(id)
            };
            let request = |states: Vec<DeleteTopicState>| {
                DeleteTopicsRequest::default().with_topics(states).with_timeout_ms(10_000)
            };
            let id = client.id(&names[3])?;
            client.send("neither name nor id", v, &request(vec![state(None, Uuid::nil())]))?;
            client.send("both name and id", v, &request(vec![state(Some(&names[3]), id)]))?;
            client.send("an unknown id", v, &request(vec![state(None, UNKNOWN_ID)]))?;
            client.send_sorted(
                "the same topic by id and by name",
                v,
                &request(vec![state(None, id), state(Some(&names[3]), Uuid::nil())]),
                sort,
            )?;
            client.send("an unknown id twice", v, &request(vec![state(None, UNKNOWN_ID), state(None, UNKNOWN_ID)]))?;
            client.send("by id", v, &request(vec![state(None, id)]))?;
            client.send("by id again", v, &request(vec![state(None, id)]))?;
            client.settle()?;
            client.send("a deleted topic by id", 12, &by_id(id))?;
        }
        client.send("a deleted topic", 9, &metadata_request(&[&names[0]]).with_allow_auto_topic_creation(false))?;
    }
    Ok(())
}
