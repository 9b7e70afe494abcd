//! Decides whether a node with unformatted directories may found a cluster of its own.
//!
//! Apache Kafka never formats at startup. Ottla does, so that a single node needs no preparation. But it does so only
//! if the configuration has no sign of *company*, that is, of other controllers. Otherwise several nodes would each
//! form a cluster of their own.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use config::{NodeConfig, preset};
use host::net::{self, Listener, SocketOptions};

const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers";

/// Returns true if the cluster may have a controller other than this node, judging by the configuration. If a host name
/// takes more than a second to resolve, assumes that there is one.
pub(super) async fn has_company(config: &NodeConfig) -> bool {
    !matches!(host::task::timeout(Duration::from_secs(1), sign_of_company(config)).await, Ok(None))
}

/// Returns the sign in the configuration that other controllers exist, if there is one.
pub(super) async fn sign_of_company(config: &NodeConfig) -> Option<String> {
    if !config.is_controller {
        return Some("this node is not a controller".to_owned());
    }
    if config.voters.iter().any(|voter| voter.id != config.node_id.0) {
        return Some(
            "this node is one of several voters, and a voter that lost its directory could vote a second time"
                .to_owned(),
        );
    }
    // Static voters override the bootstrap servers.
    if !config.voters.is_empty() {
        return None;
    }
    // Recognize a single node whose user has overridden only `listeners`. Its bootstrap servers still have their
    // single-node default, so they do not match its address, although the node is alone. A real cluster could use the
    // same bootstrap address, but its nodes would also override both the node id and the replication factor of the
    // offsets topic.
    let preset = preset::single_node();
    let is_preset = |key: &str| config.settings().get(key) == preset.get(key);
    if is_preset(BOOTSTRAP) && (is_preset("node.id") || is_preset("offsets.topic.replication.factor")) {
        return None;
    }
    for server in &config.bootstrap_servers {
        if !is_own(config, &server.host, server.port).await {
            return Some(format!("{BOOTSTRAP} names {}:{}, which is not this node", server.host, server.port));
        }
    }
    None
}

/// Returns true if an address is advertised for, or leads to, one of this node's controller listeners.
async fn is_own(config: &NodeConfig, host: &str, port: u16) -> bool {
    let listeners = &config.listeners;
    let mut advertised = listeners.advertised_controller.iter().filter(|listener| listener.port == port);
    if advertised.any(|listener| listener.host.as_deref().is_some_and(|own| own.eq_ignore_ascii_case(host))) {
        return true;
    }
    let Ok(named) = net::resolve(host, port).await else { return false };
    for listener in listeners.all.iter().filter(|it| it.port == port && listeners.controller_names.contains(&it.name)) {
        let bound = match listener.host.as_deref() {
            None | Some("") => Vec::new(),
            Some(own) => net::resolve(own, port).await.unwrap_or_default(),
        };
        let is_wildcard =
            listener.host.as_deref().is_none_or(str::is_empty) || bound.iter().any(|it| it.ip().is_unspecified());
        // A name with an address on another machine stands for several controllers.
        let is_only_local = named.iter().all(|address| is_local(address.ip()));
        if is_only_local && (is_wildcard || named.iter().any(|address| bound.contains(address))) {
            return true;
        }
    }
    false
}

/// Returns true if an address belongs to this machine: only such an address can be bound.
fn is_local(ip: IpAddr) -> bool {
    ip.is_loopback() || Listener::bind(SocketAddr::new(ip, 0), SocketOptions::default()).is_ok()
}
