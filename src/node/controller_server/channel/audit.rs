//! Fetches the recent audit lines of the controllers on behalf of clients, which cannot reach the controllers'
//! listeners.

use std::time::Duration;

use client::Address;
use kafka_protocol::messages::DescribeQuorumRequest;
use model::{NodeId, Timestamp};
use sorting::Collect as _;
use wire::own_fields::{self, ControllersAudit, RecentAudit};

use super::Controllers;

const TIMEOUT: Duration = Duration::from_secs(1);

impl Controllers {
    /// Asks each controller that is not also a broker for its recent audit lines.
    pub async fn recent_audit(&self) -> ControllersAudit {
        let image = self.images.borrow().image.clone();
        let voters = self.local.config.voters.iter().map(|voter| NodeId(voter.id));
        let mut nodes = image.controllers.keys().copied().chain(voters).collect_set();
        nodes.retain(|node| !image.brokers.contains_key(node));
        let mut told = ControllersAudit::default();
        for node in nodes {
            let unknown = RecentAudit { node, since: Timestamp::NONE, ..RecentAudit::default() };
            told.controllers.push(self.audit_of(node).await.unwrap_or(unknown));
        }
        told
    }

    async fn audit_of(&self, node: NodeId) -> Option<RecentAudit> {
        let (host, port) = self.local.address_of(node)?;
        let request = DescribeQuorumRequest::default().with_unknown_tagged_fields(own_fields::request::<RecentAudit>());
        let response = self.pool.call(&Address { node, host, port }, &request, TIMEOUT).await.ok()?;
        own_fields::get(&response.unknown_tagged_fields)
    }
}
