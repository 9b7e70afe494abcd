//! Listeners, sockets, and limits for connections and requests.

use crate::key::keys;
use crate::validator::{Validator, any, at_least};

keys! {
    pub(crate) ROWS;
    "listeners" List "PLAINTEXT://:9092" Validator::List { of: &[], empty: false, null: false }, High PerBroker,
        "Addresses that the node binds, as NAME://host:port, comma separated. An empty host means all addresses, \
         and port 0 means any free port.";
    "advertised.listeners" List null Validator::List { of: &[], empty: false, null: true }, High ReadOnly,
        "Addresses that clients and other nodes connect to, in the format of listeners. The default is the value of listeners.";
    "listener.security.protocol.map" String "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT" any(), Low PerBroker,
        "Security protocol of each listener, as NAME:PROTOCOL with PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL.";
    "socket.send.buffer.bytes" Int "102400" any(), High ReadOnly,
        "Size of each socket's send buffer (SO_SNDBUF). If this is -1 or not set, the operating system sizes it, and the node limits the unsent bytes in it.";
    "socket.receive.buffer.bytes" Int "102400" any(), High ReadOnly,
        "Size of each socket's receive buffer (SO_RCVBUF). If this is -1, the operating system sizes it. It also does if this is not set, except under a memory limit below 1 GiB.";
    "socket.request.max.bytes" Int "104857600" at_least(1), High ReadOnly,
        "Maximum size of a request in bytes. A connection that sends a larger request is closed.";
    "socket.listen.backlog.size" Int "50" at_least(1), Medium ReadOnly,
        "Maximum number of connections that wait to be accepted. The operating system may have a lower limit.";
    "max.connections.per.ip" Int "2147483647" at_least(0), Medium ClusterWide,
        "Maximum number of connections from one address. 0 permits only the addresses in max.connections.per.ip.overrides.";
    "max.connections.per.ip.overrides" String "" any(), Medium ClusterWide,
        "Connection limits for individual addresses, as host:limit, comma separated.";
    "max.connections" Int "2147483647" at_least(0), Medium ClusterWide,
        "Maximum number of connections across all listeners. To limit a single listener, use the prefix \
         listener.name.NAME.";
    "max.connection.creation.rate" Int "2147483647" at_least(0), Medium ClusterWide,
        "Maximum number of connections that are accepted per second. To limit a single listener, use the prefix listener.name.NAME.";
    "connections.max.idle.ms" Long "600000" any(), Medium ReadOnly,
        "Idle time after which a connection is closed.";
    "connection.failed.authentication.delay.ms" Int "100" at_least(0), Low ReadOnly,
        "Delay of the response to a failed authentication, to slow down password guessing. Must be less than connections.max.idle.ms.";
    "queued.max.requests" Int "500" at_least(1), High ReadOnly,
        "Maximum number of queued requests. No more are read from connections until some are handled.";
    "queued.max.request.bytes" Long "-1" any(), Medium ReadOnly,
        "Maximum size of queued requests in bytes; -1 is unlimited. Must be at least socket.request.max.bytes.";
    "num.network.threads" Int "3" at_least(1), High ClusterWide,
        "Number of network threads per listener. Kept for compatibility; a dynamic update can at most halve or double the value.";
}
