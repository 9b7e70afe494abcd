//! What a user can do about Kafka's error codes.

use model::ErrorCode as E;

/// Returns the advice for an error code. `is_bare` is true if the error came without a message. Some advice is given
/// only for such errors, because the broker's message would be more precise than the advice.
pub fn of(code: E, is_bare: bool) -> Option<&'static str> {
    Some(match code {
        E::MessageTooLarge => "shorten or compress the record, or raise the topic's max.message.bytes",
        E::RecordListTooLarge => "shorten or compress the record, or raise the topic's segment.bytes",
        E::InvalidTimestamp => "see the topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms",
        E::TopicAuthorizationFailed
        | E::GroupAuthorizationFailed
        | E::ClusterAuthorizationFailed
        | E::TransactionalIdAuthorizationFailed => {
            "this login lacks a right, which `ottla acl add` can grant; a node that denies a request logs the right"
        }
        E::SecurityDisabled => {
            "start the nodes with authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        }
        E::UnknownTopicOrPartition | E::UnknownTopicId => "`ottla topic list` shows the topics that exist",
        E::GroupIdNotFound => "`ottla group list` shows the groups that exist",
        E::TransactionalIdNotFound => "`ottla txn list` shows the ids that exist",
        E::NotEnoughReplicas | E::NotEnoughReplicasAfterAppend => {
            "fewer replicas than min.insync.replicas are in sync; see `ottla cluster health`"
        }
        E::LeaderNotAvailable
        | E::NotLeaderOrFollower
        | E::CoordinatorNotAvailable
        | E::NotController
        | E::KafkaStorageError
        | E::RequestTimedOut => "a node may be in trouble; see `ottla cluster health`",
        E::PreferredLeaderNotAvailable => "start the broker of the first replica, and wait until it is in sync",
        E::EligibleLeadersNotAvailable => "start a broker that has a replica",
        E::DelegationTokenAuthDisabled => "start the nodes with delegation.token.secret.key",
        E::DelegationTokenRequestNotAllowed => {
            "log in with SASL or a client certificate, and not with a token, nor in a group that has a DENY"
        }
        E::UnknownServerError => "the broker's log has the cause",
        _ if !is_bare => return None,
        E::NonEmptyGroup | E::GroupSubscribedToTopic | E::UnknownMemberId | E::RebalanceInProgress => {
            "the group is in use; stop the members that `ottla group describe` lists"
        }
        E::CoordinatorLoadInProgress | E::NotCoordinator | E::ConcurrentTransactions | E::UnstableOffsetCommit => {
            "the coordinator is busy; try again"
        }
        E::OffsetOutOfRange => "the partition has no such offset",
        E::PolicyViolation => "a policy forbids it; records can be deleted only if cleanup.policy includes delete",
        E::InvalidTopicException => "the topic is internal, or its name is not made of letters, digits, and . _ -",
        E::TopicDeletionDisabled => "the nodes have delete.topic.enable=false",
        E::DelegationTokenNotFound | E::DelegationTokenExpired => {
            "`ottla token list` shows the tokens and their expiry"
        }
        E::DelegationTokenOwnerMismatch => "log in as the token's owner, or as one of its renewers",
        E::DelegationTokenAuthorizationFailed => "this login needs the right CreateTokens on the owner",
        E::InvalidProducerEpoch | E::ProducerFenced | E::TransactionCoordinatorFenced => {
            "the transaction has changed meanwhile; see `ottla txn list`"
        }
        E::UnsupportedVersion => "the broker is too old, or lacks a feature; see `ottla cluster features list`",
        _ => return None,
    })
}
