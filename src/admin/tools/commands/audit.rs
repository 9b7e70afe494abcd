//! `ottla audit`: the recent changes, from the lists that all nodes keep.

use client::cluster::Cluster;
use kafka_protocol::messages::DescribeClusterRequest;
use model::acl::AclOperation;
use model::{ErrorCode, NodeId, Timestamp};
use serde::Serialize;
use sorting::Order as _;
use wire::own_fields::{self, AuditLine, ControllersAudit, RecentAudit};

use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table, lines};
use crate::frame::time::{format_datetime, parse_datetime, parse_duration};

/// The options of `ottla audit`.
#[derive(Debug, clap::Args)]
pub struct AuditArgs {
    /// Shows only the changes that contain this text anywhere, also in their old and new values. Case is ignored.
    text: Option<String>,
    /// Shows only the changes from this time on, such as 2026-01-31T12:00:00, or 2h for two hours ago.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    since: Option<i64>,
    /// Shows only the changes before this time.
    #[arg(long, value_name = "TIME", value_parser = parse_past_time)]
    until: Option<i64>,
}

/// Parses a time, or a duration that stands for that long ago. Returns milliseconds since 1970.
///
/// # Errors
/// The text is neither.
pub fn parse_past_time(text: &str) -> Result<i64, String> {
    match parse_duration(text) {
        Ok(ago_ms) => Ok(host::clock::now().0.saturating_sub(ago_ms)),
        Err(_) => parse_datetime(text).map_err(|reason| format!("{reason}; a duration such as 2h works too")),
    }
}

/// The output of `ottla audit`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Audit {
    /// The changes, oldest first.
    pub changes: Vec<AuditedChange>,
    /// The list is complete from this time on, except for the changes on `missing_nodes`. In milliseconds since 1970.
    pub complete_since: i64,
    /// The nodes whose changes are missing, because they are down or keep no list of them.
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
    pub fn searched_text(&self) -> String {
        let Self { action, resource, outcome, principal, address, client_id, old, new, reason, .. } = self;
        [action, resource, outcome, principal, address, client_id, old, new, reason].map(String::as_str).join("\n")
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
    /// Keeps the changes from `since` on, and before `until`. Both are in milliseconds since 1970.
    ///
    /// # Errors
    /// The range ends before it begins.
    pub fn keep_between(&mut self, since: Option<i64>, until: Option<i64>) -> Result<(), ToolError> {
        let range = since.unwrap_or(i64::MIN)..until.unwrap_or(i64::MAX);
        if range.end < range.start {
            return Err(ToolError::Usage("the range of time ends before it begins".to_owned()));
        }
        self.changes.retain(|change| range.contains(&change.timestamp));
        Ok(())
    }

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
        audit.keep_between(self.since, self.until)?;
        let text = self.text.unwrap_or_default().to_lowercase();
        audit.changes.retain(|change| change.searched_text().to_lowercase().contains(&text));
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
    if !crate::queries::inventory::cluster_rights(cluster).await?.allow(AclOperation::Alter) {
        return Err(ToolError::kafka(
            ErrorCode::ClusterAuthorizationFailed,
            "the audit log needs Alter on the cluster",
        ));
    }
    let brokers = crate::queries::broker::registered(cluster, &[]).await?;
    let running = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.broker_id.0).collect();
    let request = DescribeClusterRequest::default().with_unknown_tagged_fields(own_fields::request::<RecentAudit>());
    let responses = cluster.call_each(running, &request, |response| response.error_code).await;
    let mut nodes: Vec<RecentAudit> =
        responses.into_iter().filter_map(|(_, it)| own_fields::get(&it.ok()?.unknown_tagged_fields)).collect();
    let Some(first) = nodes.first().map(|told| told.node.0) else {
        return Err(ToolError::kafka(ErrorCode::UnsupportedVersion, "no broker keeps a list of its audit lines"));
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
