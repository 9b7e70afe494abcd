//! `ottla cluster unregister`.

use client::cluster::Cluster;
use kafka_protocol::messages::{BrokerId, UnregisterBrokerRequest};
use model::ErrorCode;

use crate::frame::connect::command_line;
use crate::frame::error::{self, ToolError};
use crate::frame::report::changes::Changes;
use crate::frame::report::{Report, counted, note};
use crate::queries::partition::state;
use crate::queries::{broker, hidden, rights};

/// The options of `ottla cluster unregister`.
#[derive(Debug, clap::Args)]
pub struct UnregisterArgs {
    /// The id of the broker.
    broker: i32,
    /// Unregisters the broker even if it is running. It then serves no partition until it is restarted.
    #[arg(long)]
    force: bool,
    /// Only checks whether the broker could be unregistered.
    #[arg(long)]
    dry_run: bool,
}

pub async fn unregister(cluster: &mut Cluster, args: &UnregisterArgs) -> Result<Report, ToolError> {
    let mut changes = Changes::new(args.dry_run);
    changes.add(format!("broker {}", args.broker), try_unregister(cluster, args).await);
    Ok(changes.report("unregistered"))
}

async fn try_unregister(cluster: &mut Cluster, args: &UnregisterArgs) -> Result<(), ToolError> {
    let id = args.broker;
    let partitions = state::read_metadata(cluster, None).await?;
    if !args.force {
        ensure_stopped(cluster, id).await?;
    }
    let replicas = partitions.iter().filter(|partition| partition.replicas.contains(&id)).count();
    if replicas > 0 {
        let drain = command_line(cluster, &format!("broker drain {id}"));
        let them = if replicas == 1 { "it" } else { "them" };
        note(format!("warning: broker {id} has {}; `{drain}` moves {them}", counted(replicas, "replica")));
    }
    if let Err(error) = hidden::ensure_none_on(cluster, &[id].into(), &partitions).await {
        note(format!("warning: broker {id} may have replicas that are not counted here: {error}"));
    }
    if !args.dry_run {
        let response = cluster.call(&UnregisterBrokerRequest::default().with_broker_id(BrokerId(id))).await?;
        return error::check(response.error_code, response.error_message.as_deref());
    }
    rights::alter_cluster(cluster).await?;
    match broker::registered(cluster, &partitions).await?.iter().any(|broker| broker.broker_id.0 == id) {
        true => Ok(()),
        false => Err(ToolError::kafka(ErrorCode::BrokerIdNotRegistered, "it is not registered")),
    }
}

/// Makes sure that a broker has stopped. Fails if the broker accepts a connection. Otherwise waits, up to the timeout,
/// until the controller has fenced it, because a broker that we cannot reach may still serve clients on another
/// network.
async fn ensure_stopped(cluster: &mut Cluster, id: i32) -> Result<(), ToolError> {
    let retries = cluster.patience.start_retries();
    while cluster.broker_ids().await?.contains(&id) {
        if cluster.connect_to(id).await.is_ok() || !cluster.patience.backs_off(retries).await {
            return Err(ToolError::Usage("it is running: drain it and stop it first, or use --force".to_owned()));
        }
    }
    Ok(())
}
