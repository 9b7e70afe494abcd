//! `ottla partition verify`.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, stderr};
use std::time::Duration;

use client::cluster::Cluster;
use client::protocol::joined;
use host::clock::monotonic;
use model::{ErrorCode, Offset};
use serde::Serialize;
use wire::own_fields::{DIGESTS, ReplicaOrder, ReplicaOrders, ReplicaReport};

use super::Selection;
use crate::frame::connect::command_line;
use crate::frame::error::{ErrorReport, ToolError};
use crate::frame::report::{self, Report, bar, lines};
use crate::queries::partition::replicas::{self, Offsets, Reports};
use crate::queries::partition::state::PartitionState;
use crate::queries::rights;

const POLL: Duration = Duration::from_millis(250);

/// How long the command keeps waiting for repairs if none of them finishes.
const REPAIR_PATIENCE_MS: u64 = 60_000;

/// The output of `ottla partition verify`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Verified {
    /// True if all is well: each replica is undamaged or repaired, and no replicas differ. Replicas in the state
    /// `unsupported` are ignored, but each partition needs at least one replica that was checked.
    is_whole: bool,
    partitions: Vec<VerifiedPartition>,
}

/// The result for one partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct VerifiedPartition {
    topic: String,
    partition: i32,
    replicas: Vec<VerifiedReplica>,
    /// True if the replicas were compared with each other. That needs at least two undamaged replicas. Compacted topics
    /// are not compared, because their replicas may differ.
    is_compared: bool,
    /// The offset ranges within which the replicas have different batches.
    differences: Vec<Offsets>,
}

/// The result for one replica.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct VerifiedReplica {
    broker: i32,
    state: ReplicaState,
    /// The number of bytes that were checked.
    bytes: i64,
    /// The offsets whose records the replica lacks because of damage.
    missing: Vec<Offsets>,
    /// Why the replica was not checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorReport>,
}

/// What a check has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
enum ReplicaState {
    /// The replica has no damage.
    Whole,
    /// The replica was damaged, and has been repaired.
    Repaired,
    /// The replica is damaged, and not repaired yet.
    Damaged,
    /// The replica is damaged, and no other replica has a good copy of the damaged records.
    Lost,
    /// The broker's release cannot check replicas.
    Unsupported,
    /// The check has failed.
    Unchecked,
}

/// One check of some partitions.
struct Round {
    id: i64,
    before: Reports,
    after: Reports,
}

pub async fn verify(cluster: &mut Cluster, selection: &Selection) -> Result<Report, ToolError> {
    rights::alter_cluster(cluster).await?;
    let partitions = selection.read_metadata(cluster).await?;
    let first = Round::run(cluster, &Vec::from_iter(&partitions)).await?;
    // Check the repaired partitions a second time. Replicas are compared by hashes, and the first round's hashes of a
    // damaged replica mean nothing. The second round also verifies the repair.
    let was_damaged =
        |it: &PartitionState| it.replicas.iter().any(|id| first.replica(it, *id).state == ReplicaState::Repaired);
    let second = Round::run(cluster, &Vec::from_iter(partitions.iter().filter(|it| was_damaged(it)))).await?;
    let results = partitions.iter().map(|partition| {
        let mut result = if was_damaged(partition) { &second } else { &first }.result(partition);
        for replica in result.replicas.iter_mut().filter(|replica| replica.state == ReplicaState::Whole) {
            if first.replica(partition, replica.broker).state == ReplicaState::Repaired {
                replica.state = ReplicaState::Repaired;
            }
        }
        result
    });
    let partitions = Vec::from_iter(results);
    let verified = Verified { is_whole: partitions.iter().all(VerifiedPartition::is_whole), partitions };
    Ok(Report::new(verified.text(cluster), &verified).failed_if(!verified.is_whole))
}

impl Round {
    async fn run(cluster: &mut Cluster, partitions: &[&PartitionState]) -> Result<Self, ToolError> {
        let (id, before) = (i64::from_be_bytes(host::random::bytes()) | 1, Reports::read(cluster, partitions).await?);
        let mut orders: BTreeMap<i32, Vec<ReplicaOrder>> = BTreeMap::new();
        for partition in partitions {
            before
                .all(partition)
                .for_each(|(broker, _)| orders.entry(broker).or_default().push(common_offsets(&before, partition)));
        }
        for (broker, verify) in orders {
            // A replica that has not got its order shows as unchecked.
            if let Err(error) =
                replicas::order(cluster, broker, &ReplicaOrders { id, verify, ..Default::default() }).await
            {
                report::note(format!("broker {broker}: {error}"));
            }
        }
        let show = |text: &str| stderr().is_terminal().then(|| report::progress(text));
        let (mut repairs, mut since) = (0, monotonic());
        loop {
            let after = Reports::read(cluster, partitions).await?;
            let ours = || {
                partitions.iter().flat_map(|it| after.all(it)).map(|(_, it)| it).filter(|it| it.verification.id == id)
            };
            let sum = |of: fn(&ReplicaReport) -> i64| ours().map(of).fold(0, i64::saturating_add);
            let (checking, repairing) =
                (sum(|it| (!it.verification.is_done).into()), sum(|it| is_repairing(it).into()));
            if checking > 0 || repairs != sum(|it| it.repairs.into()) {
                (repairs, since) = (sum(|it| it.repairs.into()), monotonic());
            }
            if checking + repairing == 0 || since.elapsed_ms() > REPAIR_PATIENCE_MS {
                show("");
                return Ok(Self { id, before, after });
            }
            let percent =
                sum(|it| it.verification.checked_bytes) / (sum(|it| it.verification.total_bytes) / 100).max(1);
            let left = report::counted(checking, "replica");
            show(&format!("{} checked, {left} left, {repairing} in repair", bar(percent.clamp(0, 100))));
            host::task::sleep(POLL).await;
        }
    }

    fn replica(&self, partition: &PartitionState, broker: i32) -> VerifiedReplica {
        let failed = |why: &str| ToolError::kafka(ErrorCode::UnknownServerError, why);
        let checked = self.after.of(partition, broker).and_then(|report| match &report.verification {
            it if it.id != self.id => Err(failed("the broker has restarted, or has begun another check")),
            it if !it.failure.is_empty() => Err(failed(&it.failure)),
            _ => Ok(report),
        });
        let repairs_before = self.before.of(partition, broker).map_or(0, |report| report.repairs);
        let state = match &checked {
            Err(error) if error.is(ErrorCode::UnsupportedVersion) => ReplicaState::Unsupported,
            Err(_) => ReplicaState::Unchecked,
            Ok(report) if is_repairing(report) => ReplicaState::Damaged,
            Ok(report) if !report.holes.is_empty() => ReplicaState::Lost,
            Ok(it) if it.repairs > repairs_before || it.verification.damaged_segments > 0 => ReplicaState::Repaired,
            Ok(_) => ReplicaState::Whole,
        };
        let bytes = checked.as_ref().map_or(0, |report| report.verification.checked_bytes);
        let missing = checked.iter().flat_map(|report| &report.holes).map(Offsets::from).collect();
        VerifiedReplica { broker, state, bytes, missing, error: checked.as_ref().err().map(ErrorReport::from) }
    }

    fn result(&self, partition: &PartitionState) -> VerifiedPartition {
        let replicas = Vec::from_iter(partition.replicas.iter().map(|broker| self.replica(partition, *broker)));
        let whole = replicas.iter().filter(|it| it.state == ReplicaState::Whole);
        let whole =
            Vec::from_iter(whole.flat_map(|it| self.after.of(partition, it.broker)).filter(|it| !it.is_compacted));
        // Ignore differences before `kept_from`: retention may have deleted those segments before they were read.
        let (order, kept_from) = (common_offsets(&self.before, partition), common_offsets(&self.after, partition).from);
        let differences = (0..DIGESTS).filter_map(|at| {
            let first = order.from.0.saturating_add(order.offsets_per_digest().saturating_mul(at as i64));
            let differs =
                whole.windows(2).any(|it| it[0].verification.digests.get(at) != it[1].verification.digests.get(at));
            let last = first.saturating_add(order.offsets_per_digest()).min(order.upto.0).saturating_sub(1);
            (differs && first >= kept_from.0).then_some(Offsets { first, last })
        });
        let (topic, is_compared, differences) = (partition.topic.clone(), whole.len() > 1, differences.collect());
        VerifiedPartition { topic, partition: partition.partition, replicas, is_compared, differences }
    }
}

fn is_repairing(report: &ReplicaReport) -> bool {
    report.is_suspect || report.holes.iter().any(|hole| !hole.is_lost)
}

/// Returns the committed offsets that all replicas have on their disks, and that none has compacted.
fn common_offsets(reports: &Reports, partition: &PartitionState) -> ReplicaOrder {
    let from = reports.all(partition).map(|(_, it)| it.local_start.max(it.compacted_upto)).max().unwrap_or(Offset(0));
    let upto = reports.all(partition).map(|(_, it)| it.log.high_watermark).min().unwrap_or(from);
    ReplicaOrder { id: replicas::id_of(partition), from, upto, ..Default::default() }
}

impl VerifiedPartition {
    fn is_whole(&self) -> bool {
        let mut states =
            self.replicas.iter().map(|it| it.state).filter(|it| *it != ReplicaState::Unsupported).peekable();
        let is_checked = states.peek().is_some();
        is_checked
            && states.all(|it| matches!(it, ReplicaState::Whole | ReplicaState::Repaired))
            && self.differences.is_empty()
    }
}

impl Verified {
    fn text(&self, cluster: &Cluster) -> String {
        let (mut text, mut unchecked, mut checked, mut bytes) = (Vec::new(), BTreeMap::new(), 0, 0i64);
        for VerifiedPartition { topic, partition, replicas, differences, .. } in &self.partitions {
            for replica in replicas {
                if let Some(error) = &replica.error {
                    *unchecked.entry((replica.broker, &error.message)).or_insert(0) += 1;
                    continue;
                }
                (checked, bytes) = (checked + 1, bytes.saturating_add(replica.bytes));
                let finding = match replica.state {
                    ReplicaState::Repaired => "was damaged, and is repaired".to_owned(),
                    ReplicaState::Damaged => "is damaged, and not repaired yet; the broker's log says why".to_owned(),
                    ReplicaState::Lost => format!(
                        "no good copy is left of the offsets {}; to go on without them, run `{}`",
                        joined(&replica.missing),
                        command_line(cluster, &format!("partition skip --topic {topic} --partition {partition}"))
                    ),
                    _ => continue,
                };
                text.push(format!("{topic}-{partition} on broker {}: {finding}", replica.broker));
            }
            if !differences.is_empty() {
                let offsets = joined(differences);
                text.push(format!("{topic}-{partition}: the replicas differ within the offsets {offsets}; compare them with `ottla log dump`"));
            }
        }
        text.extend(
            unchecked.iter().map(|((id, why), count)| format!("broker {id}: replicas not checked: {count} ({why})")),
        );
        let compared = self.partitions.iter().filter(|partition| partition.is_compared).count();
        text.push(format!(
            "replicas checked: {checked} ({bytes} bytes); partitions compared: {compared} of {}",
            self.partitions.len()
        ));
        lines(text)
    }
}
