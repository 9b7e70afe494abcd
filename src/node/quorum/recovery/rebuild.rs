//! Builds new metadata from the most complete copy, and raises its ids and epochs above all that may have been used.
//!
//! Running clients, tiered storage and lost nodes may remember ids and epochs that are higher than those in any
//! salvaged file. So a margin is added to the highest known value of each.

use std::sync::Arc;

use anyhow::{Context, ensure};
use metadata::Image;
use model::{ClusterId, NodeId, Offset, ProducerId, Timestamp};
use sorting::{Collect as _, Order as _};

use super::archive::{Archive, SalvagedLog, SalvagedNode};
use super::copy::MetadataCopy;
use super::{Outcome, topics};
use crate::files::control::{Endpoint, Voter};
use crate::files::format::KRAFT_VERSIONS;
use crate::files::position::OffsetAndEpoch;
use crate::state::metadata_state_machine::AppliedImage;

/// The margin for the epochs of the quorum and of partitions.
pub(super) const EPOCH_MARGIN: i32 = 1_000;
/// The margin for offsets of the metadata log. These offsets also serve as broker epochs.
const OFFSET_MARGIN: i64 = 10_000_000;
const PRODUCER_ID_MARGIN: i64 = 1_000_000_000;

/// What only the operator can decide.
#[derive(Clone, Debug, Default)]
pub struct Choices {
    /// The name of the file whose copy is used.
    pub from: Option<String>,
    /// The nodes that cannot be salvaged.
    pub lost: Vec<NodeId>,
    /// If several topics of the same name have logs, the id of the one to keep.
    pub topic_ids: Vec<String>,
    /// True if the topics keep their retention even though the copy may be out of date.
    pub keeps_retention: bool,
}

type Named<'a> = (&'a str, MetadataCopy);

/// Rebuilds the metadata from backups and salvaged nodes, each with the name of its file.
pub fn rebuild(files: &[(String, Archive)], choices: &Choices, now: Timestamp) -> anyhow::Result<Outcome> {
    let (first, Archive { cluster_id, .. }) = files.first().context("no file is given")?;
    let (mut copies, mut nodes, mut notes) = (Vec::new(), Vec::<SalvagedNode>::new(), Vec::new());
    for (name, archive) in files {
        ensure!(archive.cluster_id == *cluster_id, "{name} and {first} belong to different clusters");
        let copy = MetadataCopy::of(archive).with_context(|| name.clone())?;
        notes.push(format!("{name}: {}", copy.describe(now)));
        copies.extend(copy.has_metadata().then_some((name.as_str(), copy)));
        for node in archive.nodes.iter().filter(|_| !archive.is_rebuilt) {
            ensure!(
                nodes.iter().all(|other| other.id != node.id),
                "node {} is in two files: give the newer one",
                node.id
            );
            nodes.push(node.clone());
        }
    }
    nodes.order_by_key(|node| node.id);
    let (name, chosen) = choose(&copies, choices, now)?;
    require_all_nodes(&chosen.applied, &nodes, choices)?;
    notes.push(format!("using {name}; later changes to configurations, ACLs, users and quotas are lost"));

    let images = Vec::from_iter(copies.iter().map(|(_, copy)| &*copy.applied.image));
    let mut image = Image::clone(&chosen.applied.image);
    let voters = Vec::from_iter(nodes.iter().filter_map(voter));
    ensure!(!voters.is_empty(), "no file is from a controller: format a new one, and salvage it too");
    reset_registrations(&mut image, &voters);
    image.next_producer_id = Some(next_producer_id(&images, &nodes)?);
    let may_be_stale = choices.from.is_some() || is_older_than_logs(&chosen.applied, &nodes);
    if may_be_stale && !choices.keeps_retention {
        topics::suspend_retention(&mut image, &mut notes);
    }
    topics::reconcile(&mut image, &images, &nodes, &choices.topic_ids, &mut notes)?;
    if may_be_stale {
        topics::keep_tiers(&mut image, &nodes, &mut notes);
    }

    let mut kraft_state = chosen.applied.replay.kraft_state.clone();
    if kraft_state.dynamic_voters().is_some() {
        notes.push(format!("the voters are {}", joined(voters.iter().map(|voter| voter.id))));
        kraft_state.voters = Some(voters);
    } else {
        let ids = joined(voters.iter().map(|voter| voter.id));
        notes.push(format!("the quorum is static: controller.quorum.voters must name just {ids} in every node's file"));
    }
    let rebuilt = MetadataCopy::new(AppliedImage::new(&image, position(files)?, kraft_state, now));
    notes.push(format!(
        "restore the result on the nodes {} before any starts",
        joined(nodes.iter().map(|node| node.id))
    ));
    Ok(Outcome {
        archive: Archive { is_rebuilt: true, nodes, ..rebuilt.to_archive(&ClusterId(cluster_id.clone()))? },
        notes,
    })
}

/// Returns the copy that the operator has named, or else the copy that has the records of all other copies. Fails if
/// there is no such copy: the operator must choose then.
fn choose<'a>(copies: &'a [Named<'a>], choices: &Choices, now: Timestamp) -> anyhow::Result<&'a Named<'a>> {
    if let Some(from) = &choices.from {
        let named = copies.iter().find(|(name, _)| name == from);
        return named.with_context(|| format!("{from} is not among the files, or has no metadata"));
    }
    ensure!(!copies.is_empty(), "no file has a copy of the metadata: add a backup, or the file of another node");
    let complete = copies.iter().find(|(_, copy)| copies.iter().all(|(_, other)| copy.continues(other)));
    complete.with_context(|| {
        let all = Vec::from_iter(copies.iter().map(|(name, copy)| format!("{name} has {}", copy.describe(now))));
        format!(
            "the copies have different histories, so choose one with --from, usually the longest from before the loss: {}",
            all.join("; ")
        )
    })
}

/// Fails if a node is neither salvaged nor declared lost. That node may have a newer copy of the metadata, or the most
/// complete replicas.
fn require_all_nodes(copy: &AppliedImage, nodes: &[SalvagedNode], choices: &Choices) -> anyhow::Result<()> {
    let mut missing = copy.image.brokers.keys().chain(copy.image.controllers.keys()).copied().collect_set();
    missing.extend(copy.replay.kraft_state.dynamic_voters().unwrap_or_default().iter().map(|voter| voter.id));
    missing.retain(|id| !choices.lost.contains(id) && nodes.iter().all(|node| node.id != *id));
    let ids = joined(missing.iter().copied());
    ensure!(
        missing.is_empty(),
        "no file is from the nodes {ids}: run `ottla metadata salvage` there, or add `--lost {ids}` if they are gone for good"
    );
    Ok(())
}

/// Returns true if the brokers may have worked with newer metadata than the chosen copy. Any of these signs is enough:
///
/// - The copy is newer than that of every node, so it is a backup. The cluster may have changed after the backup was
///   made.
/// - None of the nodes that have partition logs has its own copy of the metadata.
/// - A partition log shows a partition or a leader epoch that the copy does not know.
fn is_older_than_logs(AppliedImage { image, end, .. }: &AppliedImage, nodes: &[SalvagedNode]) -> bool {
    let is_later = |log: &SalvagedLog| {
        let partition = image.topic_by_id(log.topic_id).and_then(|topic| topic.partitions.get(&log.partition));
        partition.is_none_or(|partition| partition.leader_epoch < log.leader_epoch)
    };
    nodes.iter().all(|node| node.end < *end)
        || nodes.iter().all(|node| node.logs.is_empty() || node.end == Offset(0))
        || nodes.iter().flat_map(|node| &node.logs).any(is_later)
}

fn voter(node: &SalvagedNode) -> Option<Voter> {
    let endpoints = node.listeners.iter().map(|own| Endpoint {
        listener: own.name.clone(),
        host: own.host.clone(),
        port: own.port,
    });
    let voter = Voter {
        id: node.id,
        directory_id: node.directory,
        endpoints: endpoints.collect(),
        kraft_versions: KRAFT_VERSIONS,
    };
    (!voter.endpoints.is_empty()).then_some(voter)
}

/// Fences all brokers, and forgets the controllers that are gone.
fn reset_registrations(image: &mut Image, voters: &[Voter]) {
    for (id, broker) in &image.brokers.clone() {
        let mut broker = broker.clone();
        Arc::make_mut(&mut broker).fenced = true;
        image.brokers.insert_mut(*id, broker);
    }
    for id in image.controllers.clone().keys().filter(|id| voters.iter().all(|voter| voter.id != **id)) {
        image.controllers.remove_mut(id);
    }
}

fn next_producer_id(images: &[&Image], nodes: &[SalvagedNode]) -> anyhow::Result<ProducerId> {
    let allocated = images.iter().filter_map(|image| image.next_producer_id);
    // Ignore ids in the upper half of the range. No controller has allocated that many, so such an id was made up by a
    // client.
    let written = nodes.iter().flat_map(|node| &node.logs).map(|log| log.producer_id).filter(|id| id.0 < i64::MAX / 2);
    let highest = allocated.chain(written).fold(ProducerId(0), Ord::max);
    highest.0.checked_add(PRODUCER_ID_MARGIN).map(ProducerId).context("no producer ids are left")
}

/// Returns the position at which the new metadata log begins.
fn position(files: &[(String, Archive)]) -> anyhow::Result<OffsetAndEpoch> {
    let mut at = OffsetAndEpoch::default();
    for (_, archive) in files {
        at.end = at.end.max(archive.end);
        at.epoch = archive.nodes.iter().map(|node| node.epoch).fold(at.epoch.max(archive.epoch), Ord::max);
    }
    at.epoch.0 = at.epoch.0.checked_add(EPOCH_MARGIN).context("no epochs are left for the quorum")?;
    at.end = at.end.plus(OFFSET_MARGIN);
    Ok(at)
}

pub(super) fn joined(ids: impl IntoIterator<Item = NodeId>) -> String {
    Vec::from_iter(ids.into_iter().map(|id| id.to_string())).join(",")
}
