//! The end of a run. Without faults, the cluster must heal, every client must get on, and the history must be right.

use std::sync::Arc;

use seed::Dice;

use crate::clients::{Clients, Phase};
use crate::cluster::{Cluster, Violated};
use crate::destination::Destination;
use crate::full_stop;
use crate::invariants::{Replicas, State};
use crate::plan::TOPIC;
use crate::rot::sectors::unhealed_metadata;
use crate::site::Site;

/// The time for each stage. It covers several of the longest timeouts, which are 30 seconds.
pub const LIMIT_MS: u64 = 120_000;

const HELD: &str = "an ended transaction holds the last stable offset";

/// Returns the number of records in the history.
pub fn run(cluster: &mut Cluster, clients: &Arc<Clients>) -> Result<usize, Violated> {
    cluster.journal.tell("fault", format_args!("the calm begins"));
    clients.enter(Phase::Calm);
    heal(cluster)?;
    cluster.wait("damage does not heal", LIMIT_MS, damage)?;
    cluster.wait("damage does not heal", LIMIT_MS, |it| it.nodes.iter().find_map(unhealed_metadata))?;
    cluster.wait("a client is stuck", LIMIT_MS, |_| clients.stuck())?;
    if cluster.shape.has_full_stop {
        // The administrator may have begun a last reassignment.
        heal(cluster)?;
        if cluster.shape.has_dynamic_quorum {
            // The node that stays down may be a voter, and the other voters must then be a majority.
            clients.restore_voters(cluster);
            cluster.wait("a client is stuck", LIMIT_MS, |_| clients.stuck())?;
        }
        full_stop::rehearse(cluster, &mut Dice::new(cluster.journal.now_ms()))?;
    }
    clients.enter(Phase::Ending);
    cluster.wait("a client is stuck", LIMIT_MS, |_| clients.unfinished())?;
    cluster.wait("the cluster does not settle", LIMIT_MS, unsettled)?;
    cluster.wait(HELD, LIMIT_MS, held_stable_offset)?;
    if cluster.shape.has_throttled_move {
        clients.move_under_throttle(cluster);
        cluster.wait("a client is stuck", LIMIT_MS, |_| clients.unfinished())?;
    }
    clients.read_everything(cluster);
    cluster.wait("a record cannot be read", LIMIT_MS, |_| clients.unfinished().or_else(|| clients.unread()))?;
    cluster.wait("the cluster does not settle", LIMIT_MS, unsettled)?;
    cluster.wait(HELD, LIMIT_MS, held_stable_offset)?;
    cluster.invariants.check_files(&cluster.nodes);
    let records = clients.check_history(&cluster.invariants.metadata.newest());
    cluster.verdict().map(|()| records)
}

/// Waits until all nodes serve, and all replicas are in sync.
pub fn heal(cluster: &mut Cluster) -> Result<(), Violated> {
    cluster.wait("the cluster does not heal", LIMIT_MS, |it| node_that_is_down(it).or_else(|| short_isr(it)))
}

/// Follows on the source's calm, which leaves it still. The mirror must stop, and the copy must serve without the source.
pub fn run_at_destination(source: &mut Cluster) -> Result<(), Violated> {
    let Some(clients) = source.destination.as_ref().map(|it| it.clients.clone()) else { return Ok(()) };
    let wait = |source: &mut Cluster, kind, obstacle: &dyn Fn(&Destination) -> Option<String>| {
        source.wait(kind, LIMIT_MS, |it| obstacle(it.destination.as_deref()?))
    };
    // Before the promotion: a mirror may run for years.
    wait(source, "damage to a copy does not heal", &|it| damage(&it.cluster))?;
    clients.enter(Phase::Calm);
    wait(source, "a mirror does not stop", &|it| clients.unfinished().filter(|_| it.needs_source()))?;
    source.switch_off();
    wait(source, "a mirror does not stop", &|it| clients.unfinished().filter(|_| !it.has_stopped()))?;
    clients.enter(Phase::Ending);
    wait(source, "a client is stuck", &|_| clients.unfinished())?;
    wait(source, "damage to a copy does not heal", &|it| damage(&it.cluster))?;
    wait(source, "damage to a copy does not heal", &|it| it.cluster.nodes.iter().find_map(unhealed_metadata))?;
    wait(source, "the destination does not settle", &|it| unsettled(&it.cluster))?;
    wait(source, HELD, &|it| held_stable_offset(&it.cluster))?;
    source.at(Site::Destination, |it| clients.start_consumer(&it.add_client_machine("reader"), it.journal.now_ms(), 0));
    wait(source, "a record cannot be read", &|_| clients.unread())?;
    source.at(Site::Destination, |it| it.invariants.check_files(&it.nodes));
    source.verdict()
}

pub fn node_that_is_down(cluster: &Cluster) -> Option<String> {
    cluster.nodes.iter().find(|node| !node.serves()).map(|node| format!("node {} does not serve", node.id))
}

fn damage(cluster: &Cluster) -> Option<String> {
    cluster.nodes.iter().find_map(|node| {
        let partitions = node.probe()?.replicas.upgrade()?.partitions.all();
        let known = partitions
            .iter()
            .find(|it| it.log().repair().has_damage())
            .map(|it| format!("{} {:?}", it.id, it.log().repair().holes()));
        // No leader epoch is known below the log start offset, where nobody reads.
        let wound =
            node.wounds.iter().find(|(key, it)| Replicas::state(node, **key).is_none_or(|log| log.start < it.end));
        known.or(wound.map(|(_, it)| it.to_string())).map(|it| format!("{it} on node {}", node.id))
    })
}

pub fn short_isr(cluster: &Cluster) -> Option<String> {
    let image = cluster.invariants.metadata.newest();
    image.topics().find_map(|topic| {
        let mut partitions = topic.partitions.iter();
        let (index, partition) = partitions.find(|(_, it)| it.isr.len() < it.replicas.len() || it.is_reassigning())?;
        Some(format!("{}-{index} is {partition:?}", topic.name))
    })
}

/// Names a node that lacks metadata, a replica that lacks records, or a transaction that is open.
fn unsettled(cluster: &Cluster) -> Option<String> {
    if let Some(obstacle) = node_that_is_down(cluster).or_else(|| short_isr(cluster)) {
        return Some(obstacle);
    }
    let (image, end) = (cluster.invariants.metadata.newest(), cluster.invariants.metadata.end());
    if let Some(node) = cluster.nodes.iter().find(|it| it.probe().is_none_or(|it| it.images.borrow().end.0 < end)) {
        return Some(format!("node {} lacks the metadata up to {end}", node.id));
    }
    if image.topic(TOPIC).is_none() {
        return Some(format!("the topic {TOPIC} is gone"));
    }
    for topic in image.topics() {
        for (index, partition) in &topic.partitions {
            let nodes = partition.replicas.iter().map(|id| &cluster.nodes[id.0 as usize - 1]);
            let states: Vec<_> = nodes.map(|node| Replicas::state(node, (topic.id, index.0))).collect();
            let end = states.iter().flatten().map(|state| state.end).max();
            let commits = cluster.invariants.commits.lock();
            let records = commits.named(topic.name.as_str(), index.0).map(|committed| &committed.records);
            let is_settled = |state: &State| {
                let has_open = || records.is_some_and(|it| !it.open_within(0..state.end).is_empty());
                Some(state.high_watermark) == end && (state.stable == state.high_watermark || !has_open())
            };
            if !states.iter().all(|state| state.as_ref().is_some_and(is_settled)) {
                return Some(format!("{}-{index} on {:?} is {states:?}", topic.name, partition.replicas));
            }
        }
    }
    None
}

/// Names a replica of a settled cluster on which a transaction is open, although its marker is committed.
fn held_stable_offset(cluster: &Cluster) -> Option<String> {
    for node in &cluster.nodes {
        let Some(replicas) = node.probe().and_then(|probe| probe.replicas.upgrade()) else { continue };
        for partition in replicas.partitions.all().iter() {
            let state = State::of(partition);
            if state.stable < state.high_watermark {
                return Some(format!("{} on node {}: {state:?}", partition.id, node.id));
            }
        }
    }
    None
}
