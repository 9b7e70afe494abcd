//! `ottla partition skip`.

use client::cluster::Cluster;
use model::ErrorCode;
use wire::own_fields::{ReplicaOrder, ReplicaOrders};

use super::Selection;
use crate::frame::error::ToolError;
use crate::frame::report::Report;
use crate::frame::report::changes::Changes;
use crate::queries::partition::replicas::{self, Offsets, Reports};
use crate::queries::rights;

/// The options of `ottla partition skip`.
#[derive(Debug, clap::Args)]
#[command(mut_arg("topic", |topic| topic.required(true)))]
pub struct SkipArgs {
    #[command(flatten)]
    pub(super) selection: Selection,
    /// Only shows which offsets would be skipped.
    #[arg(long)]
    dry_run: bool,
}

pub async fn skip(cluster: &mut Cluster, args: &SkipArgs) -> Result<Report, ToolError> {
    rights::alter_cluster(cluster).await?;
    let partitions = args.selection.read_metadata(cluster).await?;
    let reports = Reports::read(cluster, &Vec::from_iter(&partitions)).await?;
    let mut changes = Changes::new(args.dry_run);
    for (partition, broker) in partitions.iter().flat_map(|it| it.replicas.iter().map(move |broker| (it, *broker))) {
        let has_reported = |id: &i32| reports.of(partition, *id).is_ok();
        let replica = format!("{} on broker {broker}", partition.name());
        let holes = match reports.of(partition, broker) {
            // A broker that cannot report runs Apache Kafka or an older Ottla, and has no holes to skip.
            Err(error) if error.is(ErrorCode::UnsupportedVersion) && partition.replicas.iter().any(has_reported) => {
                continue;
            }
            report => report.map_err(|error| changes.add(&replica, Err(error))),
        };
        for hole in holes.iter().flat_map(|report| &report.holes) {
            let order =
                ReplicaOrder { id: replicas::id_of(partition), from: hole.from, upto: hole.upto, ..Default::default() };
            let awaited = ToolError::kafka(
                ErrorCode::OffsetNotAvailable,
                "another replica may still have them: start its broker, or move the partition off that broker",
            );
            let result = match (hole.is_lost, args.dry_run) {
                (false, _) => Err(awaited),
                (true, true) => Ok(()),
                (true, false) => {
                    let orders = ReplicaOrders { skip: vec![order], ..Default::default() };
                    replicas::order(cluster, broker, &orders)
                        .await
                        .map_err(|error| if error.is(ErrorCode::OffsetNotAvailable) { awaited } else { error })
                }
            };
            changes.add(format!("{replica}, offsets {}", Offsets::from(hole)), result);
        }
    }
    Ok(changes.report("skipped"))
}
