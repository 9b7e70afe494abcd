//! Requests to groups while their partition of `__consumer_offsets` is degraded: first a follower is paused, later
//! there are too few in-sync replicas. The partition recovers after each fault.

use std::time::Duration;

use anyhow::Result;
use kafka_protocol::messages::{GroupId, ListGroupsRequest, MetadataRequest};

use super::super::client::{Client, Step};
use super::super::requests::{assigned, s, set};
use super::requests::{
    TOPIC, commit, describe, fetch, heartbeat, join, sync, wait, wait_for_coordinators, with_protocol,
};
use crate::kit::cluster::IDS;
use crate::kit::{Cluster, Layout};
use crate::wait::{self, ready_if};

/// `offsets.commit.timeout.ms`: a commit fails if it is not replicated within this time.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3);

/// Configures timeouts so that offset commits time out before a paused broker is removed from the ISR.
pub fn layout(layout: Layout) -> Layout {
    layout
        .with("offsets.commit.timeout.ms", &COMMIT_TIMEOUT.as_millis().to_string())
        .with("broker.session.timeout.ms", "20000")
        .with("replica.lag.time.max.ms", "60000")
}

pub fn run(mut cluster: Cluster) -> Result<Vec<Step>> {
    let [a, b, c] = IDS;
    let mut client = Client::in_cluster(&cluster, a)?;
    let client = &mut client;
    client.start_part("trouble");
    let all = [a, b, c];
    let offsets = [0, 1, 2, 3].map(|partition| (partition, &all[..]));
    client.create(&[assigned(TOPIC, &[(0, &[a, b, c])]), assigned("__consumer_offsets", &offsets)])?;
    let member = create_groups(client)?;

    let paused = cluster.broker(c)?.process();
    paused.pause();
    wait::until(Duration::from_secs(60), || ready_if!(paused.is_paused(), "node {c} did not pause"))?;
    client.send("a follower is paused", 8, &commit("simple", "", -1, &[(0, 2, "late")]))?;
    send_reads(client, "a follower is paused", &member)?;
    client.send("a follower is paused, as a member", 8, &commit("stable", &member, 1, &[(0, 2, "late")]))?;
    send_reads(client, "two commits timed out", &member)?;
    paused.resume();
    wait_for_recovery(client, "the follower is resumed", &member)?;

    // Raise `min.insync.replicas` to 3 and kill a follower, so that commits are rejected before anything is written.
    let strict = set(2, "__consumer_offsets", &[("min.insync.replicas", 0, Some("3"))]);
    client.send("three replicas must be in sync", 1, &strict)?;
    client.settle()?;
    wait_for_recovery(client, "three replicas are in sync", &member)?;
    cluster.kill(c)?;
    cluster.wait_for_brokers()?;
    client.send("two replicas are in sync", 8, &commit("simple", "", -1, &[(0, 4, "refused")]))?;
    client.send("two replicas are in sync, as a member", 8, &commit("stable", &member, 1, &[(0, 4, "refused")]))?;
    send_reads(client, "two replicas are in sync", &member)?;
    cluster.start_again(c)?;
    wait_for_recovery(client, "the third replica is back", &member)?;

    Ok(client.take_steps())
}

/// Creates a group that has a member, and another group that has only offsets. Returns the member id.
fn create_groups(client: &mut Client) -> Result<String> {
    wait_for_coordinators(client, &["simple", "stable"])?;
    let request = join("stable", "", &["range"]);
    let member = client.call(3, &request)?.member_id.to_string();
    client.call(5, &with_protocol(sync("stable", &member, 1, &[&member]), "consumer", "range"))?;
    wait_for_recovery(client, "before any fault", &member)?;
    Ok(member)
}

/// Sends the requests that write nothing.
fn send_reads(client: &mut Client, when: &str, member: &str) -> Result<()> {
    let when = format!("{when}, in trouble");
    for group in ["simple", "stable"] {
        client.send(&format!("{when}, {group}"), 8, &fetch(group, Some(&[0])))?;
        describe(client, &format!("{when}, {group}"), group)?;
    }
    client.send_sorted(&when, 5, &ListGroupsRequest::default(), |response| {
        response.groups.sort_by_key(|it| it.group_id.clone())
    })?;
    client.send(&when, 4, &heartbeat("stable", member, 1))?;
    Ok(())
}

/// Waits until all replicas are in sync, then sends OffsetCommit, OffsetFetch and the member's Heartbeat.
fn wait_for_recovery(client: &mut Client, when: &str, member: &str) -> Result<()> {
    wait(client, when, |client| {
        let metadata = client.call(12, &MetadataRequest::default().with_topics(None))?;
        let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
        Ok(partitions.filter(|it| it.replica_nodes.len() == 3).all(|it| it.isr_nodes.len() == 3))
    })?;
    client.send(when, 8, &commit("simple", "", -1, &[(0, 3, "in time")]))?;
    client.send(when, 8, &commit("stable", member, 1, &[(0, 3, "in time")]))?;
    for group in [GroupId(s("simple")), GroupId(s("stable"))] {
        client.send(when, 8, &fetch(&group, Some(&[0])))?;
    }
    client.send(when, 4, &heartbeat("stable", member, 1)).map(drop)
}
