//! The traffic on connections to other nodes.

use crate::Counter;

/// The traffic on one set of connections to other nodes, such as the Raft channel (`Selector.SelectorMetrics`).
#[derive(Debug, Default)]
pub struct ChannelMetrics {
    /// Requests that this node has sent.
    pub requests: Counter,
    /// Responses that this node has received.
    pub responses: Counter,
    /// The total size of the requests, in bytes.
    pub outgoing_bytes: Counter,
    /// The total size of the responses, in bytes.
    pub incoming_bytes: Counter,
}
