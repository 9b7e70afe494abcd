//! The fields with which nodes find out whether they reach each other at their addresses.

use model::{BrokerEpoch, LeaderEpoch, NodeId, Offset, TopicId, own_tags};

use super::{OwnField, PartitionId};
use crate::schema;

schema! {
    /// In an ApiVersions request, asks a controller to compare the cluster and node ids with its own, as a broker does
    /// (KIP-1242). The response has this field too if the controller has compared them.
    message IdentityCheck versions 0-0, flexible 0+ {}

    /// The SCRAM credential with which a broker logs in to the others, in a DescribeCluster response.
    message InterBrokerLogin versions 0-0, flexible 0+ {
        /// The name of the user.
        user: String, 0+;
        /// The id of the mechanism, as in AlterUserScramCredentials.
        mechanism: i8, 0+;
    }

    /// Says that the sender is shutting down. A broker adds this field to its Fetch requests, and to its responses to
    /// followers.
    message StoppingBroker versions 0-0, flexible 0+ {}

    /// The partitions whose leadership the controller is about to move away from a broker. A BrokerHeartbeat response
    /// lists all of them. Each request has this field too, and lists those for which the leader is ready: their ISR has
    /// every record that was acknowledged.
    message PlannedHandovers versions 0-0, flexible 0+ {
        /// The partitions.
        handovers: Vec<PlannedHandover>, 0+;
        /// In a response, the controller's last metadata offset. The metadata up to this offset shows the outcome of
        /// each handover that is not listed any more.
        metadata_offset: Offset, 0+;
    }

    /// The planned change of one partition's leader.
    struct PlannedHandover {
        /// The partition.
        id: PartitionId, 0+;
        /// The metadata offset at which the controller announced it. This tells two handovers of a partition apart.
        announced_at: Offset, 0+;
    }

    /// The brokers that the sender has not reached yet. Each BrokerHeartbeat request has this field.
    message UnreachedBrokers versions 0-0, flexible 0+ {
        /// The epochs of those brokers. Only registrations after the sender's own, and up to its metadata offset, are
        /// considered.
        epochs: Vec<BrokerEpoch>, 0+;
    }

    /// In a BrokerHeartbeat response, says that some other broker has not yet reached the broker that sent the
    /// heartbeat.
    message AwaitsPeers versions 0-0, flexible 0+ {}

    /// Tells a controller, in an ApiVersions request, that a broker runs.
    message Ping versions 0-0, flexible 0+ {
        /// -1 if the sender only wants the response.
        broker_id: NodeId, 0+;
        /// The broker's incarnation.
        broker_epoch: BrokerEpoch, 0+;
        /// The topics for which the broker acknowledges writes without waiting for its followers (`acks=1`). Electing
        /// another leader early could lose those writes, so the broker must stay the leader of these topics until its
        /// session expires. The topic id zero stands for all topics.
        claims: Vec<TopicId>, 0+, tag 0;
        /// Increases whenever the claims change.
        claims_version: i64, 0+, tag 1;
        /// The leaders that the broker can neither fetch from nor connect to.
        lost_leaders: Vec<NodeId>, 0+, tag 2;
        /// True if one of the broker's disks has stalled.
        has_stalled_disk: bool, 0+, tag 3;
    }

    /// The response to a [`Ping`].
    message Pong versions 0-0, flexible 0+ {
        /// The leader of the quorum according to this controller, or -1.
        leader_id: NodeId, 0+;
        /// Its epoch.
        leader_epoch: LeaderEpoch, 0+;
        /// The brokers whose pings have stopped.
        missed: Vec<MissedPings>, 0+;
        /// This controller's `ottla.broker.silence.timeout.ms`; -1 if it has no such timeout.
        silence_timeout_ms: i64, 0+, tag 0;
        /// The newest version of the sender's claims that this controller honours; -1 if the sender is fenced.
        claims_version: i64, 0+, tag 1;
        /// The last metadata offset that this controller has applied.
        metadata_offset: Offset, 0+, tag 2;
        /// The brokers whose pings reach this controller, and that report that they cannot replicate.
        complaints: Vec<Complaint>, 0+, tag 3;
    }

    /// Why a broker cannot replicate, from its last [`Ping`].
    struct Complaint {
        /// The broker.
        broker_id: NodeId, 0+;
        /// See [`Ping::lost_leaders`].
        lost_leaders: Vec<NodeId>, 0+;
        /// See [`Ping::has_stalled_disk`].
        has_stalled_disk: bool, 0+;
    }

    /// A broker whose pings have stopped.
    struct MissedPings {
        /// The broker.
        broker_id: NodeId, 0+;
        /// The incarnation that has pinged last.
        broker_epoch: BrokerEpoch, 0+;
        /// How long the controller has been listening since the last ping.
        silent_ms: i64, 0+;
        /// See [`Ping::claims`]. The claims are sent only to other controllers.
        claims: Vec<TopicId>, 0+, tag 0;
    }
}

impl OwnField for IdentityCheck {
    const TAG: i32 = own_tags::IDENTITY_CHECK;
}

impl OwnField for InterBrokerLogin {
    const TAG: i32 = own_tags::INTER_BROKER_LOGIN;
}

impl OwnField for UnreachedBrokers {
    const TAG: i32 = own_tags::UNREACHED_BROKERS;
}

impl OwnField for StoppingBroker {
    const TAG: i32 = own_tags::STOPPING_BROKER;
}

impl OwnField for PlannedHandovers {
    const TAG: i32 = own_tags::PLANNED_HANDOVERS;
}

impl OwnField for AwaitsPeers {
    const TAG: i32 = own_tags::AWAITS_PEERS;
}

impl OwnField for Ping {
    const TAG: i32 = own_tags::PING;
}

impl OwnField for Pong {
    const TAG: i32 = own_tags::PONG;
}
