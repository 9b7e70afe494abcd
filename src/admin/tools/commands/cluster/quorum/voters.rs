//! `ottla cluster quorum add-controller` and `remove-controller` (KIP-853).

use client::cluster::Cluster;
use kafka_protocol::messages::describe_quorum_response::{Node, ReplicaState};
use model::{DirectoryId, ErrorCode, NodeId};
use wire::messages::add_raft_voter::{AddRaftVoterRequest, Listener};
use wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use wire::messages::unregister_controller::UnregisterControllerRequest;

use crate::frame::connect::command_line;
use crate::frame::error::{self, ToolError};
use crate::frame::report::Report;
use crate::frame::report::changes::Changes;
use crate::queries::rights;

/// How long the active controller waits for a new voter to catch up.
const CATCH_UP_MS: i32 = 15_000;

/// The commands that change the voters.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Makes a running controller a voter, once it has caught up with the metadata log.
    AddController {
        /// The node id of the controller.
        controller: i32,
        /// The address of the new voter's controller listener. Needed only if it runs Apache Kafka.
        #[arg(long, value_name = "HOST:PORT", value_parser = address)]
        address: Option<(String, u16)>,
        /// Only checks that the controller is an observer of a dynamic quorum.
        #[arg(long)]
        dry_run: bool,
    },
    /// Removes a voter, whether it is running or not. If it is the active controller, it hands over its leadership.
    RemoveController {
        /// The node id of the controller.
        controller: i32,
        /// Also unregisters the controller, so that it cannot block feature upgrades. Needs metadata.version 4.4.
        #[arg(long)]
        unregister: bool,
        /// Only checks that the controller is a voter of a dynamic quorum.
        #[arg(long)]
        dry_run: bool,
    },
}

impl Command {
    pub async fn run(self, cluster: &mut Cluster) -> Report {
        let (id, dry_run, result, done) = match self {
            Self::AddController { controller, address, dry_run } => {
                (controller, dry_run, add(cluster, controller, address, dry_run).await, "added to the voters")
            }
            Self::RemoveController { controller, unregister, dry_run } => {
                (controller, dry_run, remove(cluster, controller, unregister, dry_run).await, "removed from the voters")
            }
        };
        let mut changes = Changes::new(dry_run);
        changes.add(format!("controller {id}"), result);
        changes.report(done)
    }
}

fn address(text: &str) -> Result<(String, u16), &'static str> {
    let parsed =
        text.rsplit_once(':').and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.parse().ok()?)));
    parsed.filter(|(host, _)| !host.is_empty()).map(|(host, port)| (host.to_owned(), port)).ok_or("expected HOST:PORT")
}

async fn add(cluster: &mut Cluster, id: i32, address: Option<(String, u16)>, dry_run: bool) -> Result<(), ToolError> {
    let (voters, observers, nodes) = read_dynamic(cluster).await?;
    if voters.iter().any(|voter| voter.replica_id.0 == id) {
        let remove = command_line(cluster, &format!("cluster quorum remove-controller {id}"));
        let message = format!("it is a voter; if its disk was replaced, run `{remove}` first");
        return Err(ToolError::kafka(ErrorCode::DuplicateVoter, message));
    }
    // After a node's disk was replaced, the node is listed twice for a while: under its old and its new directory id.
    // Take the entry with the most recent fetch.
    let observer = observers.iter().filter(|it| it.replica_id.0 == id).max_by_key(|it| it.last_fetch_timestamp);
    let observer = observer.ok_or_else(|| {
        ToolError::Usage("it is not an observer: format it with --no-initial-controllers, and start it".to_owned())
    })?;
    let listeners = listeners(&nodes, id, address)?;
    if dry_run {
        return rights::alter_cluster(cluster).await;
    }
    let request = AddRaftVoterRequest {
        cluster_id: None,
        timeout_ms: CATCH_UP_MS.min(cluster.timeout_ms()),
        voter_id: NodeId(id),
        voter_directory_id: DirectoryId::from(observer.replica_directory_id),
        listeners,
        ..Default::default()
    };
    let response = cluster.call(&request).await?;
    error::check(response.error_code, response.error_message.as_deref())
}

/// Returns the listener to register for a new voter. If `address` is given, the listener has that address, and the same
/// name as the other controllers' listeners. Otherwise it is the listener that the quorum reports for the node.
fn listeners(nodes: &[Node], id: i32, address: Option<(String, u16)>) -> Result<Vec<Listener>, ToolError> {
    let node = nodes.iter().find(|node| address.is_some() || node.node_id.0 == id);
    let known = node.and_then(|node| node.listeners.first()).ok_or_else(|| {
        ToolError::Usage("its address is not known: it is only a broker, or it needs --address".to_owned())
    })?;
    let (host, port) = address.unwrap_or_else(|| (known.host.to_string(), known.port));
    Ok(vec![Listener { name: known.name.to_string(), host, port, ..Default::default() }])
}

async fn remove(cluster: &mut Cluster, id: i32, unregister: bool, dry_run: bool) -> Result<(), ToolError> {
    let (voters, ..) = read_dynamic(cluster).await?;
    let voter = voters.iter().find(|voter| voter.replica_id.0 == id);
    let voter = voter.ok_or_else(|| ToolError::kafka(ErrorCode::VoterNotFound, "it is not a voter"))?;
    if voters.len() == 1 {
        return Err(ToolError::Usage("it is the only voter".to_owned()));
    }
    if dry_run {
        return rights::alter_cluster(cluster).await;
    }
    let voter_directory_id = DirectoryId::from(voter.replica_directory_id);
    let request =
        RemoveRaftVoterRequest { cluster_id: None, voter_id: NodeId(id), voter_directory_id, ..Default::default() };
    let response = cluster.call(&request).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    if !unregister {
        return Ok(());
    }
    let request = UnregisterControllerRequest { controller_id: NodeId(id), ..Default::default() };
    let result = match cluster.call(&request).await {
        Ok(response) => error::check(response.error_code, response.error_message.as_deref()),
        Err(error) => Err(error.into()),
    };
    result.map_err(|error| error.context("it is removed, but still registered"))
}

/// Returns the voters, the observers and the controllers' addresses. Fails if the quorum is static.
async fn read_dynamic(cluster: &mut Cluster) -> Result<(Vec<ReplicaState>, Vec<ReplicaState>, Vec<Node>), ToolError> {
    let (partition, nodes) = crate::queries::quorum::request(cluster).await?;
    if partition.current_voters.iter().all(|voter| voter.replica_directory_id.is_nil()) {
        let upgrade = command_line(cluster, "cluster features upgrade --feature kraft.version=1");
        let message = format!("the voters are static; `{upgrade}` makes them dynamic");
        return Err(ToolError::kafka(ErrorCode::UnsupportedVersion, message));
    }
    Ok((partition.current_voters, partition.observers, nodes))
}
