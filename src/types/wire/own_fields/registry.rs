//! Requests to the schema registry, carried over Kafka's protocol. The command-line tools send them, and brokers use
//! them to forward writes to the leader of `_schemas`.

use bytes::Bytes;
use model::{UserGroups, own_tags};
use sorting::Collect as _;

use super::OwnField;
use crate::schema;

schema! {
    /// An HTTP request, carried in a DescribeCluster request. A broker announces that it accepts such calls by putting
    /// an empty one into its registration.
    message RegistryCall versions 0-0, flexible 0+ {
        /// The method.
        method: String, 0+;
        /// The path and the query.
        target: String, 0+;
        /// The body.
        body: Bytes, 0+;
        /// The name of the client's principal.
        user: String, 0+;
        /// The client's IP address. Empty if the sender asks for itself; `user` is then ignored.
        address: String, 0+;
        /// The `client.id` of a tool, for the audit log.
        client_id: String, 0+, tag 0;
        /// The groups of `user`. They are ignored whenever `user` is ignored.
        groups: Vec<String>, 0+, tag 1;
        /// See [`UserGroups::are_one_text`].
        are_groups_one_text: bool, 0+, tag 2;
        /// See [`UserGroups::are_left_out`].
        are_groups_left_out: bool, 0+, tag 3;
    }

    /// The HTTP response.
    message RegistryAnswer versions 0-0, flexible 0+ {
        /// The status.
        status: i32, 0+;
        /// The body.
        body: Bytes, 0+;
        /// True if the request has failed for now, and may be sent again.
        is_retriable: bool, 0+;
        /// True if the broker has schemas in memory. It is set in answers to other brokers.
        has_schemas: bool, 0+, tag 0;
    }

    /// A broker's refusal of a client's registry call that another broker has forwarded, sent in place of a
    /// [`RegistryAnswer`]. It means that the forwarding broker is not allowed to act on behalf of clients.
    message IgnoredRegistryCall versions 0-0, flexible 0+ {
        /// The only listener on which the broker takes such calls. Empty if the sender lacks ClusterAction.
        inter_broker_listener: String, 0+;
        /// True if the broker has an authorizer.
        has_authorizer: bool, 0+;
    }
}

impl RegistryCall {
    /// Replaces the groups of the user.
    #[must_use]
    pub fn with_groups(self, groups: &UserGroups) -> Self {
        Self {
            groups: groups.names.iter().cloned().collect(),
            are_groups_one_text: groups.are_one_text,
            are_groups_left_out: groups.are_left_out,
            ..self
        }
    }

    /// Returns the groups of the user.
    pub fn user_groups(&self) -> UserGroups {
        UserGroups {
            names: self.groups.iter().cloned().collect_set().into(),
            are_one_text: self.are_groups_one_text,
            are_left_out: self.are_groups_left_out,
        }
    }
}

impl OwnField for RegistryCall {
    const TAG: i32 = own_tags::REGISTRY;
}

impl OwnField for IgnoredRegistryCall {
    const TAG: i32 = own_tags::IGNORED_REGISTRY_CALL;
}

impl OwnField for RegistryAnswer {
    const TAG: i32 = RegistryCall::TAG;
}
