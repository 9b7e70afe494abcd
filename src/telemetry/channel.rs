//! The traffic on connections to other nodes.

use crate::Counter;

/// The traffic on one set of connections to other nodes, such as the Raft channel (`Selector.SelectorMetrics`).
#[derive(Debug, Default)]
pub struct ChannelMetrics {
    /// Requests that this node has sent.
    pub requests: Counter,
    /// Responses that this node has received.
    pub responses: Counter,
    /// The bytes of the requests.
    pub outgoing_bytes: Counter,
    /// The bytes of the responses.
    pub incoming_bytes: Counter,
}
