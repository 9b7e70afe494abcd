//! `ottla audit`: the recent changes, from the memory of all nodes.

use client::cluster::Cluster;
use kafka_protocol::messages::DescribeClusterRequest;
use model::acl::AclOperation;
use model::{ErrorCode, NodeId, Timestamp};
use serde::Serialize;
use sorting::Order as _;
use wire::own_fields::{self, AuditLine, ControllersAudit, RecentAudit};

use crate::error::ToolError;
use crate::options::ClusterCommand;
use crate::report::{Report, Table, lines};
use crate::time::{format_datetime, parse_duration};

/// The options of `ottla audit`.
#[derive(Debug, clap::Args)]
pub struct AuditArgs {
    /// Shows only the changes whose resource, action or caller contains this text.
    text: Option<String>,
    /// Shows only the changes that are no older than this duration, such as 2h.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    since: Option<i64>,
}

/// The output of `ottla audit`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Audit {
    /// The changes, oldest first.
    pub changes: Vec<AuditedChange>,
    /// The list is complete from this time on, except for the changes on `missing_nodes`. In milliseconds since 1970.
    pub complete_since: i64,
    /// The nodes whose changes are missing, because they are down or keep no audit lines in memory.
    pub missing_nodes: Vec<i32>,
}

/// A line of the audit log.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AuditedChange {
    /// The time of the change, in milliseconds since 1970.
    pub timestamp: i64,
    /// The node whose log has the line.
    pub node: i32,
    /// The name of the Kafka API that was called.
    pub action: String,
    /// The affected resource, such as `topic orders`.
    pub resource: String,
    /// `done`, `unknown`, or the name of an error.
    pub outcome: String,
    /// The caller's principal.
    pub principal: String,
    /// The caller's address.
    pub address: String,
    /// The caller's `client.id`.
    pub client_id: String,
    /// The values before the change.
    pub old: String,
    /// The values after the change.
    pub new: String,
    /// If a rule has refused the change, the reason.
    pub reason: String,
}

impl AuditedChange {
    fn new(node: NodeId, line: AuditLine) -> Self {
        let AuditLine { timestamp, action, resource, outcome, principal, address, client_id, old, new, reason, .. } =
            line;
        Self {
            timestamp: timestamp.0,
            node: node.0,
            action,
            resource,
            outcome,
            principal,
            address,
            client_id,
            old,
            new,
            reason,
        }
    }

    /// Returns the text that a search looks at.
    pub fn names(&self) -> String {
        [&self.resource, &self.action, &self.principal, &self.address, &self.client_id].map(String::as_str).join("\n")
    }

    /// Returns the old and the new values, or the reason of a refusal.
    pub fn details(&self) -> String {
        match (self.old.as_str(), self.new.as_str()) {
            ("", "") => self.reason.clone(),
            ("", new) => new.to_owned(),
            (old, "") => format!("was {old}"),
            (old, new) => format!("{old} -> {new}"),
        }
    }
}

impl Audit {
    /// Says how far back the list reaches.
    pub fn reach(&self) -> String {
        let mut text = format!("The list is complete since {}", format_datetime(self.complete_since));
        if !self.missing_nodes.is_empty() {
            text += &format!(", except for these nodes: {}", client::protocol::joined(&self.missing_nodes));
        }
        text + ". The nodes' logs have older lines, and the summaries of routine changes."
    }
}

impl ClusterCommand for AuditArgs {
    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        cluster.accept_partial_results();
        let mut audit = read(cluster).await?;
        let from = self.since.map_or(0, |ms| host::clock::now().0.saturating_sub(ms));
        let text = self.text.unwrap_or_default();
        audit.changes.retain(|change| change.timestamp >= from && change.names().contains(&text));
        let mut table = Table::new(["TIME", "CALLER", "ACTION", "RESOURCE", "OUTCOME", "CHANGE"]);
        for it in &audit.changes {
            let caller = format!("{} at {}", it.principal, it.address);
            table.row([
                format_datetime(it.timestamp),
                caller,
                it.action.clone(),
                it.resource.clone(),
                it.outcome.clone(),
                it.details(),
            ]);
        }
        Ok(Report::new(table.to_string() + &lines([audit.reach()]), &audit))
    }
}

/// Collects the recent audit lines of all nodes.
///
/// # Errors
/// The client may not alter the cluster, or no node keeps such lines.
pub async fn read(cluster: &mut Cluster) -> Result<Audit, ToolError> {
    if !crate::inventory::cluster_rights(cluster).await?.allow(AclOperation::Alter) {
        return Err(ToolError::kafka(
            ErrorCode::ClusterAuthorizationFailed,
            "the audit log needs Alter on the cluster",
        ));
    }
    let brokers = crate::broker::registered(cluster, &[]).await?;
    let running = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.broker_id.0).collect();
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::request::<RecentAudit>());
    let responses = cluster.call_each(running, &request, |response| response.error_code).await;
    let mut nodes: Vec<RecentAudit> =
        responses.into_iter().filter_map(|(_, it)| own_fields::get(&it.ok()?.unknown_tagged_fields)).collect();
    let Some(first) = nodes.first().map(|told| told.node.0) else {
        return Err(ToolError::kafka(ErrorCode::UnsupportedVersion, "no broker keeps its audit lines in memory"));
    };
    let request = request.with_unknown_tagged_fields(own_fields::request::<ControllersAudit>());
    for (_, response) in cluster.call_each(vec![first], &request, |response| response.error_code).await {
        nodes.extend(
            own_fields::get::<ControllersAudit>(&response?.unknown_tagged_fields).unwrap_or_default().controllers,
        );
    }
    let missing_nodes = brokers.iter().map(|broker| broker.broker_id.0).collect();
    let mut audit = Audit { changes: Vec::new(), complete_since: 0, missing_nodes };
    for RecentAudit { node, since, lines, .. } in nodes {
        audit.missing_nodes.retain(|id| *id != node.0);
        if since == Timestamp::NONE {
            audit.missing_nodes.push(node.0);
        }
        audit.complete_since = audit.complete_since.max(since.0);
        audit.changes.extend(lines.into_iter().map(|line| AuditedChange::new(node, line)));
    }
    audit.changes.order_by_key(|change| change.timestamp);
    Ok(audit)
}
