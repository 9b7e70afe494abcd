//! Whether nodes reach each other at their addresses.

use model::{BrokerEpoch, LeaderEpoch, NodeId};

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

    /// Tells a controller, in an ApiVersions request, that a broker runs.
    message Ping versions 0-0, flexible 0+ {
        /// -1 if the sender only wants the response.
        broker_id: NodeId, 0+;
        /// The broker's incarnation.
        broker_epoch: BrokerEpoch, 0+;
    }

    /// The response to a [`Ping`].
    message Pong versions 0-0, flexible 0+ {
        /// The leader of the quorum according to this controller, or -1.
        leader_id: NodeId, 0+;
        /// Its epoch.
        leader_epoch: LeaderEpoch, 0+;
        /// The brokers whose pings have stopped.
        missed: Vec<MissedPings>, 0+;
    }

    /// A broker whose pings have stopped.
    struct MissedPings {
        /// The broker.
        broker_id: NodeId, 0+;
        /// The incarnation that has pinged last.
        broker_epoch: BrokerEpoch, 0+;
        /// For how long the controller has listened since.
        silent_ms: i64, 0+;
    }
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

impl OwnField for Ping {
    const TAG: i32 = 0x4feb;
}

impl OwnField for Pong {
    const TAG: i32 = 0x4fec;
}
