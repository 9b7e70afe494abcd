//! The lasting failures of a node.

use model::own_tags;

use super::OwnField;
use crate::schema;

schema! {
    /// What keeps failing on a node. A broker adds it to DescribeLogDirs, and the active controller to DescribeQuorum.
    message NodeTroubles versions 0-0, flexible 0+ {
        /// The first few failures of each kind.
        troubles: Vec<NodeTrouble>, 0+;
        /// The first few warnings of each kind. A warning is about something that has not failed yet. Warnings have
        /// their own tagged field, so that an older tool skips them and does not show them as failures.
        warnings: Vec<NodeTrouble>, 0+, tag 0;
        /// True if a listener has never obtained the keys that verify OAuth tokens, so its clients cannot log in.
        lacks_oauth_keys: bool, 0+, tag 1;
        /// True if the broker has schemas in memory that `_schemas` has lost.
        keeps_lost_schemas: bool, 0+, tag 2;
        /// The voters of a static quorum that run without `controller.quorum.voters`. Only in DescribeQuorum.
        unelectable_voters: Vec<i32>, 0+, tag 4;
    }

    /// A failure in the node's own words, so that a tool of an earlier release can show it.
    struct NodeTrouble {
        /// What fails, as the rest of a sentence that begins with the node.
        what: String, 0+;
        /// The latest cause.
        cause: String, 0+;
        /// The remedy.
        advice: String, 0+;
        /// True if some clients are not served.
        is_outage: bool, 0+;
        /// The time since the first failure.
        duration_ms: i64, 0+;
        /// The kind of failure, as in the metrics, such as `disk_full`.
        kind: String, 0+, tag 0;
        /// What it affects, such as a directory.
        subject: String, 0+, tag 1;
    }
}

impl OwnField for NodeTroubles {
    const TAG: i32 = own_tags::NODE_TROUBLES;
}
