//! The clients that are connected to a broker, in DescribeCluster.

use model::{Timestamp, own_tags};

use super::OwnField;
use crate::schema;

/// The `client.id` of the web console's connections.
pub const CONSOLE_CLIENT_ID: &str = "ottla-console";

schema! {
    /// The clients that have logged in to a broker and sent a request.
    message ConnectedClients versions 0-0, flexible 0+ {
        /// One entry for each open connection.
        connections: Vec<ClientConnection>, 0+;
        /// The bytes of each principal since the broker started, including those of closed connections.
        principals: Vec<PrincipalBytes>, 0+;
    }

    /// An open connection. Strings are truncated to a few hundred bytes.
    struct ClientConnection {
        /// The principal, such as `User:alice`.
        principal: String, 0+;
        /// The `client.id` of the first request after the login.
        client_id: String, 0+;
        /// The client's address, without the port.
        host: String, 0+;
        /// The name of the listener.
        listener: String, 0+;
        /// The SASL mechanism, or `certificate`; empty if the client has not logged in.
        mechanism: String, 0+;
        /// The name of the client's library (KIP-511); empty if the client has not sent it.
        software_name: String, 0+;
        /// The version of that library.
        software_version: String, 0+;
        /// True if the client is a node of this cluster.
        is_node: bool, 0+;
        /// The time of the first request after the login, by the broker's wall clock.
        since: Timestamp, 0+;
        /// The size of all requests.
        bytes_in: i64, 0+;
        /// The size of all responses.
        bytes_out: i64, 0+;
    }

    /// The traffic of a principal, without that between the nodes.
    struct PrincipalBytes {
        /// The principal, or `(others)` for those that exceed the broker's limit.
        principal: String, 0+;
        /// The size of all requests.
        bytes_in: i64, 0+;
        /// The size of all responses.
        bytes_out: i64, 0+;
    }
}

impl OwnField for ConnectedClients {
    const TAG: i32 = own_tags::CONNECTED_CLIENTS;
}
