//! Whether nodes reach each other at their addresses.

use model::BrokerEpoch;

use super::OwnField;
use crate::schema;

schema! {
    /// Asks, in an ApiVersions request, that a controller compare the cluster and node ids with its own, as a broker does
    /// (KIP-1242). The response has it if the controller has done so.
    message IdentityCheck versions 0-0, flexible 0+ {}

    /// Part of each BrokerHeartbeat request.
    message UnreachedBrokers versions 0-0, flexible 0+ {
        /// The registrations after the sender's own, and up to its metadata offset, that it has yet to reach.
        epochs: Vec<BrokerEpoch>, 0+;
    }

    /// Says, in a BrokerHeartbeat response, that another broker has yet to reach this one.
    message AwaitsPeers versions 0-0, flexible 0+ {}
}

impl OwnField for IdentityCheck {
    const TAG: i32 = 0x4fe8;
}

impl OwnField for UnreachedBrokers {
    const TAG: i32 = 0x4fe9;
}

impl OwnField for AwaitsPeers {
    const TAG: i32 = 0x4fea;
}
