//! `ottla cluster quorum`.

pub mod voters;

use client::cluster::Cluster;
use client::protocol::joined;

use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table};
use crate::queries::quorum::read;

pub async fn describe(cluster: &mut Cluster) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let quorum = read(cluster).await?;
    let mut table = Table::new(["NODE", "ROLE", "LOG-END-OFFSET", "LAG", "LAG-MS", "DIRECTORY-ID"]);
    for node in &quorum.nodes {
        let role = format!("{:?}", node.role).to_lowercase();
        let lag_ms = node.lag_ms.map_or(String::new(), |lag| lag.to_string());
        let directory = node.directory_id.clone().unwrap_or_default();
        table.row([node.id.to_string(), role, node.log_end_offset.to_string(), joined(node.lag), lag_ms, directory]);
    }
    let (leader, epoch, high_watermark) = (quorum.leader, quorum.leader_epoch, quorum.high_watermark);
    let text = format!("leader {leader}, leader epoch {epoch}, high watermark {high_watermark}\n{table}");
    Ok(Report::new(text, &quorum))
}
