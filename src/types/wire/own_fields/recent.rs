//! What a node keeps in memory of its recent log lines, in DescribeCluster responses.

use model::{NodeId, Timestamp, own_tags};

use super::OwnField;
use crate::schema;

schema! {
    /// The clients that a broker has refused last.
    message RecentRefusals versions 0-0, flexible 0+ {
        /// In no particular order.
        refusals: Vec<RecentRefusal>, 0+;
    }

    /// The refusals of one kind that a client has met.
    struct RecentRefusal {
        /// The time of the last one.
        timestamp: Timestamp, 0+;
        /// Their number.
        count: i64, 0+;
        /// The client's address.
        address: String, 0+;
        /// Its principal.
        principal: String, 0+;
        /// Its `client.id`.
        client_id: String, 0+;
        /// The likely cause.
        reason: String, 0+;
    }

    /// The latest lines of a node's audit log. A controller adds them to DescribeQuorum.
    message RecentAudit versions 0-0, flexible 0+ {
        /// The node.
        node: NodeId, 0+;
        /// No line after this time is missing; -1 if the node has not told any.
        since: Timestamp, 0+;
        /// In no particular order.
        lines: Vec<AuditLine>, 0+;
    }

    /// The same for the controllers that are no brokers, which a broker asks on behalf of a client.
    message ControllersAudit versions 0-0, flexible 0+ {
        /// One for each.
        controllers: Vec<RecentAudit>, 0+;
    }

    /// A line of the audit log.
    struct AuditLine {
        /// Its time.
        timestamp: Timestamp, 0+;
        /// The API.
        action: String, 0+;
        /// Such as `topic orders`.
        resource: String, 0+;
        /// `done`, `unknown` or an error.
        outcome: String, 0+;
        /// The client's address.
        address: String, 0+;
        /// Its principal.
        principal: String, 0+;
        /// Its `client.id`.
        client_id: String, 0+;
        /// The values before.
        old: String, 0+;
        /// The values after.
        new: String, 0+;
        /// Why a rule has refused it.
        reason: String, 0+;
    }
}

impl OwnField for RecentRefusals {
    const TAG: i32 = own_tags::RECENT_REFUSALS;
}

impl OwnField for RecentAudit {
    const TAG: i32 = own_tags::RECENT_AUDIT;
}

impl OwnField for ControllersAudit {
    const TAG: i32 = own_tags::CONTROLLERS_AUDIT;
}
