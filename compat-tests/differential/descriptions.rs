//! DescribeCluster, DescribeTopicPartitions, DescribeProducers, ListConfigResources, DescribeLogDirs,
//! AlterReplicaLogDirs and others.

use anyhow::Result;
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_producers_request::TopicRequest as ProducersOf;
use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::{
    AlterReplicaLogDirsRequest, DescribeClientQuotasRequest, DescribeClusterRequest, DescribeLogDirsRequest,
    DescribeProducersRequest, DescribeTopicPartitionsRequest, ListConfigResourcesRequest,
    ListPartitionReassignmentsRequest, ListTransactionsRequest,
};
use kafka_protocol::protocol::StrBytes;

use super::client::Client;
use super::requests::{name, topic};

pub fn run(client: &mut Client) -> Result<()> {
    for v in 0..=2 {
        for kind in [1, 2, 0, 3, -1] {
            for (operations, fenced) in [(false, false), (true, false), (true, true)] {
                let request = DescribeClusterRequest::default()
                    .with_include_cluster_authorized_operations(operations)
                    .with_include_fenced_brokers(fenced)
                    .with_endpoint_type(kind);
                client.send(&format!("endpoints {kind}, operations {operations}, fenced {fenced}"), v, &request)?;
            }
        }
    }
    pages(client)?;
    producers(client, "ps", &[0, 1, -1])?;
    producers(client, "nobody", &[0])?;
    producers(client, "", &[0])?;
    producers(client, "ps", &[])?;
    producers(client, "ps", &[0, 0])?;
    producers(client, "bad name", &[0])?;
    client.send("no topics", 0, &DescribeProducersRequest::default())?;
    for v in 0..=1 {
        for kinds in
            [&[][..], &[2], &[4], &[8], &[16], &[32], &[16, 32], &[0], &[1], &[3], &[99], &[-1], &[16, 99], &[2, 2]]
        {
            let request = ListConfigResourcesRequest::default().with_resource_types(kinds.to_vec());
            client.send_sorted(&format!("{kinds:?}"), v, &request, |it| {
                it.config_resources
                    .sort_by(|a, b| (a.resource_type, &a.resource_name).cmp(&(b.resource_type, &b.resource_name)));
            })?;
        }
    }
    quotas_and_transactions(client)?;
    log_dirs(client)?;
    alter_log_dirs(client)?;
    let of = |topic: &str, indexes: &[i32]| {
        ListPartitionReassignmentsTopics::default().with_name(name(topic)).with_partition_indexes(indexes.to_vec())
    };
    for (label, topics) in [
        ("all", None),
        ("none", Some(vec![])),
        ("one", Some(vec![of("f", &[0])])),
        ("no partitions", Some(vec![of("f", &[])])),
        ("unknown partitions", Some(vec![of("f", &[99, -1])])),
        ("unknown topic", Some(vec![of("nobody", &[0])])),
        ("empty name", Some(vec![of("", &[0])])),
    ] {
        client.send(
            label,
            0,
            &ListPartitionReassignmentsRequest::default().with_topics(topics).with_timeout_ms(1000),
        )?;
    }
    Ok(())
}

/// Quotas and transactions on a cluster that has none.
fn quotas_and_transactions(client: &mut Client) -> Result<()> {
    let text = StrBytes::from_static_str;
    for v in 0..=1 {
        client.send("all quotas", v, &DescribeClientQuotasRequest::default())?;
    }
    for v in 0..=2 {
        for states in [&[][..], &["Ongoing", "Nonsense"]] {
            let states = states.iter().map(|state| text(state)).collect();
            client.send("transactions", v, &ListTransactionsRequest::default().with_state_filters(states))?;
        }
    }
    Ok(())
}

fn pages(client: &mut Client) -> Result<()> {
    client.create(&[topic("dtp-a", 3), topic("dtp-b", 2), topic("dtp-c", 1)])?;
    let all = ["dtp-c", "dtp-a", "dtp-b"];
    let cursor = |topic: &str, partition: i32| {
        Some(Cursor::default().with_topic_name(name(topic)).with_partition_index(partition))
    };
    for limit in [-1, 0, 1, 2, 3, 4, 6, 2000, i32::MAX] {
        for (label, topics, cursor) in [
            ("three topics", &all[..], None),
            ("from the middle", &all[..], cursor("dtp-a", 1)),
            ("from the last topic", &all[..], cursor("dtp-c", 0)),
            ("from past the last partition of a topic", &all[..], cursor("dtp-a", 3)),
            ("from a topic that is not requested", &all[..], cursor("dtp-aa", 0)),
            ("from a topic after all others", &all[..], cursor("zz", 0)),
            ("from a negative partition", &all[..], cursor("dtp-a", -1)),
            ("from a cursor without a topic", &all[..], cursor("", 0)),
            ("unknown", &["nobody", "dtp-a"][..], None),
            ("from an unknown topic", &["nobody"][..], cursor("nobody", 0)),
            ("bad name", &["bad name", "dtp-b"][..], None),
            ("empty name", &["", "dtp-b"][..], None),
            ("twice", &["dtp-b", "dtp-b"][..], None),
            ("internal", &["__cluster_metadata"][..], None),
        ] {
            let topics = topics.iter().map(|it| TopicRequest::default().with_name(name(it)));
            let request = DescribeTopicPartitionsRequest::default()
                .with_topics(topics.collect())
                .with_response_partition_limit(limit)
                .with_cursor(cursor);
            client.send(&format!("limit {limit} {label}"), 0, &request)?;
        }
    }
    for limit in [1, 7, 2000] {
        let request = DescribeTopicPartitionsRequest::default().with_response_partition_limit(limit).with_cursor(None);
        client.send(&format!("all, limit {limit}"), 0, &request)?;
        client.send(&format!("all, limit {limit}, from the middle"), 0, &request.with_cursor(cursor("dtp-a", 2)))?;
    }
    Ok(())
}

/// Sends DescribeProducers for these partitions.
///
/// # Errors
/// The broker does not accept the connection.
pub fn producers(client: &mut Client, topic: &str, partitions: &[i32]) -> Result<()> {
    let requested = ProducersOf::default().with_name(name(topic)).with_partition_indexes(partitions.to_vec());
    let request = DescribeProducersRequest::default().with_topics(vec![requested]);
    let sort = |it: &mut kafka_protocol::messages::DescribeProducersResponse| {
        let parts = it.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        parts.for_each(|it| it.active_producers.sort_by_key(|it| it.producer_id.0));
    };
    client.send_sorted(&format!("{topic} {partitions:?}"), 0, &request, sort)?;
    Ok(())
}

/// AlterReplicaLogDirs with valid and invalid arguments, on a node with one log directory.
fn alter_log_dirs(client: &mut Client) -> Result<()> {
    let here = client.log_dir();
    let of = |path: &str, topics: &[(&str, &[i32])]| {
        let topics = topics.iter().map(|(topic, indexes)| {
            AlterReplicaLogDirTopic::default().with_name(name(topic)).with_partitions(indexes.to_vec())
        });
        AlterReplicaLogDir::default().with_path(StrBytes::from_string(path.to_owned())).with_topics(topics.collect())
    };
    let longest = "l".repeat(249);
    for v in 1..=2 {
        for (label, dirs) in [
            ("no directories", vec![]),
            ("no topics", vec![of(&here, &[])]),
            ("no partitions", vec![of(&here, &[("f", &[])])]),
            ("one partition to its current directory", vec![of(&here, &[("f", &[0])])]),
            ("two partitions to their current directory", vec![of(&here, &[("f", &[0, 1])])]),
            ("twice", vec![of(&here, &[("f", &[0, 0]), ("f", &[0])])]),
            ("an unknown directory", vec![of("/nowhere", &[("f", &[0])])]),
            ("no path", vec![of("", &[("f", &[0])])]),
            ("a trailing slash", vec![of(&format!("{here}/"), &[("f", &[0])])]),
            ("a relative path", vec![of("data-0", &[("f", &[0])])]),
            ("an unknown partition", vec![of(&here, &[("f", &[99])])]),
            ("a negative partition", vec![of(&here, &[("f", &[-1])])]),
            ("an unknown topic", vec![of(&here, &[("nobody", &[0])])]),
            ("an unknown topic, to an unknown directory", vec![of("/nowhere", &[("nobody", &[0])])]),
            ("a bad name", vec![of(&here, &[("bad name", &[0])])]),
            ("an empty name", vec![of(&here, &[("", &[0])])]),
            ("a name too long to move", vec![of(&here, &[(&longest, &[0])])]),
            ("a name too long to move, to an unknown directory", vec![of("/nowhere", &[(&longest, &[0])])]),
            ("two directories, the unknown one first", vec![of("/nowhere", &[("f", &[0])]), of(&here, &[("f", &[0])])]),
            ("two directories, the unknown one last", vec![of(&here, &[("f", &[0])]), of("/nowhere", &[("f", &[0])])]),
            ("the metadata log", vec![of(&here, &[("__cluster_metadata", &[0])])]),
        ] {
            let request = AlterReplicaLogDirsRequest::default().with_dirs(dirs);
            client.send_sorted(label, v, &request, |it| {
                it.results.sort_by(|a, b| a.topic_name.cmp(&b.topic_name));
                it.results.iter_mut().for_each(|it| it.partitions.sort_by_key(|it| it.partition_index));
            })?;
        }
    }
    Ok(())
}

fn log_dirs(client: &mut Client) -> Result<()> {
    let of = |topic: &str, partitions: &[i32]| {
        DescribableLogDirTopic::default().with_topic(name(topic)).with_partitions(partitions.to_vec())
    };
    for v in 1..=4 {
        for (label, topics) in [
            ("none", Some(vec![])),
            ("one", Some(vec![of("f", &[0])])),
            ("two", Some(vec![of("f", &[0, 1]), of("f-other", &[0])])),
            ("twice", Some(vec![of("f", &[0, 0])])),
            ("no partitions", Some(vec![of("f", &[])])),
            ("unknown partitions", Some(vec![of("f", &[99, -1])])),
            ("unknown topic", Some(vec![of("nobody", &[0])])),
            ("all", None),
        ] {
            let request = DescribeLogDirsRequest::default().with_topics(topics);
            client.send_sorted(label, v, &request, |it| {
                for dir in &mut it.results {
                    // Compare only the sign of the disk sizes: other programs use the same disk.
                    (dir.total_bytes, dir.usable_bytes) = (dir.total_bytes.signum(), dir.usable_bytes.signum());
                    dir.topics.sort_by(|a, b| a.name.cmp(&b.name));
                    dir.topics.iter_mut().for_each(|it| it.partitions.sort_by_key(|it| it.partition_index));
                    // Skip compressed and compacted topics: their sizes depend on the encoder and on the log cleaner.
                    let size_varies = |name: &str| {
                        ["pc-", "o", "p-zstd", "p-none", "p-compact"].iter().any(|it| name.starts_with(it))
                    };
                    dir.topics
                        .retain(|topic| !size_varies(&topic.name) && &**topic.name != super::client::BARRIER_TOPIC);
                }
            })?;
        }
    }
    // Test DescribeLogDirs v5 too, which also reports whether a directory is cordoned (KIP-1066).
    for (label, topics) in [("none", vec![]), ("one", vec![of("f", &[0])]), ("unknown", vec![of("nobody", &[0])])] {
        let request = DescribeLogDirsRequest::default().with_topics(Some(topics));
        client.send_filtered(label, 5, &request, |line| !line.contains("bytes: "))?;
    }
    Ok(())
}
