//! What a node keeps of its recent log lines, in DescribeCluster responses.

use model::{NodeId, Timestamp, own_tags};

use super::OwnField;
use crate::schema;

schema! {
    /// The clients that a broker has refused most recently.
    message RecentRefusals versions 0-0, flexible 0+ {
        /// In no particular order.
        refusals: Vec<RecentRefusal>, 0+;
    }

    /// All refusals of one kind that one client has received.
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
        /// The report has all lines after this time, and may have earlier ones; -1 if the node has not reported its lines.
        since: Timestamp, 0+;
        /// In no particular order.
        lines: Vec<AuditLine>, 0+;
    }

    /// The latest audit lines of the controllers that are not brokers too. A broker collects them for a client.
    message ControllersAudit versions 0-0, flexible 0+ {
        /// One report for each such controller.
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
        /// The reason, if a rule has refused the request.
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
