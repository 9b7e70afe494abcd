//! `ottla client`: who is connected to the brokers, and how many bytes each principal transfers.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::protocol::joined;
use kafka_protocol::messages::DescribeClusterRequest;
use model::ErrorCode;
use model::acl::AclOperation;
use regex::Regex;
use serde::Serialize;
use sorting::Order as _;
use wire::own_fields::{self, CONSOLE_CLIENT_ID, ClientConnection, ConnectedClients};

use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table};
use crate::frame::units::format_size;
use crate::queries::inventory::cluster_rights;
use crate::queries::patterns::compile;
use crate::queries::traffic::NOT_MEASURED;

/// The commands of `ottla client`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists the connected clients with their logins and software, or the bytes of each principal.
    List(ListArgs),
}

/// The options of `ottla client list`. In a pattern, `*` stands for any characters and `?` for one.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    /// Only principals that match this pattern, such as alice or 'User:team-*'.
    #[arg(long, value_name = "PATTERN", value_parser = compile)]
    user: Option<Regex>,
    /// Only clients whose `client.id` matches this pattern.
    #[arg(long, value_name = "PATTERN", value_parser = compile)]
    client: Option<Regex>,
    /// Only clients whose address matches this pattern, such as '10.0.3.*'.
    #[arg(long, value_name = "PATTERN", value_parser = compile)]
    host: Option<Regex>,
    /// Only clients on a listener whose name matches this pattern.
    #[arg(long, value_name = "PATTERN", value_parser = compile)]
    listener: Option<Regex>,
    /// Only clients that have logged in this way, such as PLAIN, 'SCRAM-*', certificate or none.
    #[arg(long, value_name = "PATTERN", value_parser = compile)]
    mechanism: Option<Regex>,
    /// Only clients with this software, such as librdkafka, 'apache-kafka-java 2.*' or unknown.
    #[arg(long, value_name = "PATTERN", value_parser = compile)]
    software: Option<Regex>,
    /// Includes the connections of the nodes and of the console.
    #[arg(long)]
    internal: bool,
    /// Prints one row for each principal, with its bytes since each broker started.
    #[arg(long, conflicts_with_all = ["client", "host", "listener", "mechanism", "software", "internal"])]
    by_principal: bool,
}

/// The output of `ottla client list`.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientList {
    /// The connected clients, sorted by principal and client id.
    pub clients: Vec<ConnectedClient>,
    /// The principals that have connected since a broker started, the busiest first. Only `--user` filters them.
    pub principals: Vec<PrincipalTraffic>,
}

/// What a client's connections have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientIdentity {
    /// The principal, such as `User:alice`.
    pub principal: String,
    /// The `client.id`.
    pub client_id: String,
    /// The address.
    pub host: String,
    /// The name of the listener.
    pub listener: String,
    /// The SASL mechanism, `certificate`, or `none`.
    pub mechanism: String,
    /// The name of the client's library; null if the client does not send it, as those before Kafka 2.4.
    pub software_name: Option<String>,
    /// The version of that library.
    pub software_version: Option<String>,
    /// True for a node of the cluster, and for the console.
    pub is_internal: bool,
}

/// A client, with the sums over its open connections.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConnectedClient {
    /// Who the client is.
    #[serde(flatten)]
    pub identity: ClientIdentity,
    /// The brokers that it is connected to.
    pub brokers: BTreeSet<i32>,
    /// The number of its connections.
    pub connections: i64,
    /// The time at which the oldest of them was opened, in milliseconds since 1970.
    pub connected_since: i64,
    /// The size of the requests on these connections.
    pub bytes_in: i64,
    /// The size of the responses on these connections.
    pub bytes_out: i64,
}

/// The traffic of a principal since each broker started, without that between the nodes.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PrincipalTraffic {
    /// The principal, or `(others)` for those beyond the 500 that a broker counts separately.
    pub principal: String,
    /// The number of its open connections.
    pub connections: i64,
    /// The size of its requests.
    pub bytes_in: i64,
    /// The size of the responses to them.
    pub bytes_out: i64,
}

impl ClientIdentity {
    fn of(connection: ClientConnection) -> Self {
        let mut identity = Self {
            is_internal: connection.is_node || connection.client_id == CONSOLE_CLIENT_ID,
            principal: connection.principal,
            client_id: connection.client_id,
            host: connection.host,
            listener: connection.listener,
            mechanism: if connection.mechanism.is_empty() { "none".to_owned() } else { connection.mechanism },
            software_name: None,
            software_version: None,
        };
        if !connection.software_name.is_empty() {
            identity.software_name = Some(connection.software_name);
            identity.software_version = Some(connection.software_version);
        }
        identity
    }

    /// Returns the library with its version, such as `librdkafka 2.3.0`, or `unknown`.
    pub fn software(&self) -> String {
        match (&self.software_name, &self.software_version) {
            (Some(name), Some(version)) => format!("{name} {version}"),
            _ => "unknown".to_owned(),
        }
    }
}

impl ClusterCommand for Command {
    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        let Self::List(args) = self;
        cluster.accept_partial_results();
        let mut list = read(cluster).await?;
        list.clients.retain(|client| args.selects(&client.identity));
        list.principals.retain(|traffic| args.selects_principal(&traffic.principal));
        let table = if args.by_principal { principal_table(&list.principals) } else { client_table(&list.clients) };
        Ok(Report::new(table.to_string(), &list))
    }
}

impl ListArgs {
    fn selects(&self, client: &ClientIdentity) -> bool {
        let software_name = client.software_name.as_deref().unwrap_or("unknown");
        (self.internal || !client.is_internal)
            && self.selects_principal(&client.principal)
            && matches(self.client.as_ref(), &[&client.client_id])
            && matches(self.host.as_ref(), &[&client.host])
            && matches(self.listener.as_ref(), &[&client.listener])
            && matches(self.mechanism.as_ref(), &[&client.mechanism])
            && matches(self.software.as_ref(), &[software_name, &client.software()])
    }

    fn selects_principal(&self, principal: &str) -> bool {
        matches(self.user.as_ref(), &[principal, principal.strip_prefix("User:").unwrap_or(principal)])
    }
}

/// Returns true if there is no pattern, or it matches one of the spellings of a value.
fn matches(pattern: Option<&Regex>, spellings: &[&str]) -> bool {
    pattern.is_none_or(|pattern| spellings.iter().any(|text| pattern.is_match(text)))
}

fn client_table(clients: &[ConnectedClient]) -> Table {
    let mut table =
        Table::new(["PRINCIPAL", "CLIENT ID", "HOST", "LISTENER", "MECHANISM", "SOFTWARE", "BROKERS", "CONNECTIONS"]);
    for ConnectedClient { identity, brokers, connections, .. } in clients {
        table.row([
            identity.principal.clone(),
            identity.client_id.clone(),
            identity.host.clone(),
            identity.listener.clone(),
            identity.mechanism.clone(),
            identity.software(),
            joined(brokers),
            connections.to_string(),
        ]);
    }
    table
}

fn principal_table(principals: &[PrincipalTraffic]) -> Table {
    let mut table = Table::new(["PRINCIPAL", "CONNECTIONS", "BYTES IN", "BYTES OUT"]);
    for PrincipalTraffic { principal, connections, bytes_in, bytes_out } in principals {
        table.row([principal.clone(), connections.to_string(), format_size(*bytes_in), format_size(*bytes_out)]);
    }
    table
}

/// Asks all running brokers for their clients. A broker that does not tell is added to [`Cluster::missing`].
///
/// # Errors
/// The client may not describe the cluster, or the brokers cannot be listed.
pub async fn read(cluster: &mut Cluster) -> Result<ClientList, ToolError> {
    if !cluster_rights(cluster).await?.allow(AclOperation::Describe) {
        let message = "the list of clients needs Describe on the cluster";
        return Err(ToolError::kafka(ErrorCode::ClusterAuthorizationFailed, message));
    }
    let fields = own_fields::request::<ConnectedClients>();
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(fields);
    let running = cluster.broker_ids().await?;
    let mut reports = Vec::new();
    for (id, response) in cluster.call_each(running, &request, |response| response.error_code).await {
        let what = format!("the clients of broker {id}");
        match response.map(|response| own_fields::get(&response.unknown_tagged_fields)) {
            Ok(Some(report)) => reports.push((id, report)),
            Ok(None) => cluster.missing().add_entries(what, &NOT_MEASURED),
            Err(error) => cluster.missing().add_entries(what, &error),
        }
    }
    Ok(combine(reports))
}

fn combine(reports: Vec<(i32, ConnectedClients)>) -> ClientList {
    let mut principals = BTreeMap::<String, PrincipalTraffic>::new();
    for counted in reports.iter().flat_map(|(_, report)| &report.principals) {
        let new = || PrincipalTraffic { principal: counted.principal.clone(), ..PrincipalTraffic::default() };
        let traffic = principals.entry(counted.principal.clone()).or_insert_with(new);
        traffic.bytes_in += counted.bytes_in;
        traffic.bytes_out += counted.bytes_out;
    }
    let mut clients = BTreeMap::new();
    for (broker, report) in reports {
        for connection in report.connections {
            if !connection.is_node
                && let Some(traffic) = principals.get_mut(&connection.principal)
            {
                traffic.connections += 1;
            }
            let ClientConnection { since, bytes_in, bytes_out, .. } = connection;
            let client = clients.entry(ClientIdentity::of(connection)).or_insert_with_key(|identity| ConnectedClient {
                identity: identity.clone(),
                brokers: BTreeSet::new(),
                connections: 0,
                connected_since: since.0,
                bytes_in: 0,
                bytes_out: 0,
            });
            client.brokers.insert(broker);
            client.connections += 1;
            client.connected_since = client.connected_since.min(since.0);
            client.bytes_in += bytes_in;
            client.bytes_out += bytes_out;
        }
    }
    let mut principals = Vec::from_iter(principals.into_values());
    principals.order_by_key(|traffic| -(traffic.bytes_in + traffic.bytes_out));
    ClientList { clients: clients.into_values().collect(), principals }
}
