//! The node's listeners: their sockets, connection limits, and advertised endpoints.

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;

use anyhow::Context;
use config::{Listener, NodeConfig, Value};
use host::net::resolve;
use metadata::records::{BrokerEndpoint, ControllerEndpoint};
use metadata::{Image, QuotaEntity};
use net::{BoundListeners, Limits, ListenerSpec, SharedLimits};
use quotas::{EntityPart, Window};
use sorting::Collect as _;
use tls::{ServerTls, SharedConfig};

use super::memory;

/// The error message for an advertised listener whose host name cannot be determined.
pub const NO_NAME: &str = "an advertised listener has no host, and the lookup of this machine's name failed";

/// Binds the broker's listeners.
pub async fn bind(config: &SharedConfig, limits: SharedLimits) -> anyhow::Result<BoundListeners> {
    bind_all(config, config.load().listeners.broker().collect(), limits).await
}

/// Binds the controller's listeners.
pub async fn bind_controller(config: &SharedConfig, limits: SharedLimits) -> anyhow::Result<BoundListeners> {
    let bound = bind_all(config, config.load().listeners.controller().collect(), limits).await?;
    Ok(bound.with_pools(memory::controller_pools(&config.load(), host::limits::memory())))
}

async fn bind_all(
    shared_config: &SharedConfig,
    listeners: Vec<&Listener>,
    limits: SharedLimits,
) -> anyhow::Result<BoundListeners> {
    let config = &*shared_config.load_full();
    let mut specs = Vec::new();
    let names: Vec<&str> = listeners.iter().map(|listener| listener.name.as_str()).collect();
    for listener in listeners {
        let host = listener.host.as_deref().unwrap_or("0.0.0.0");
        let addresses = resolve(host, listener.port).await.with_context(|| format!("listener {}", listener.name))?;
        let Some(address) = java_address(&addresses) else { continue };
        let tls = listener.protocol.has_tls().then(|| ServerTls::new(shared_config, &listener.name)).transpose()?;
        specs.push(ListenerSpec {
            name: listener.name.clone(),
            address,
            tls,
            is_protected: names.len() > 1 && listener.name == config.listeners.inter_broker,
        });
    }
    let options = memory::socket_options(config, host::limits::memory());
    Ok(BoundListeners::bind(&specs, options, limits)?)
}

/// Chooses which of a host's addresses to bind, as Java does. Java clients prefer IPv4 when they resolve the host name,
/// so this function prefers it too. A wildcard address becomes the IPv6 wildcard if IPv6 is available, to accept both
/// IPv4 and IPv6 connections.
fn java_address(addresses: &[SocketAddr]) -> Option<SocketAddr> {
    let address = host::net::preferred(addresses)?;
    let dual_stack = address.ip().is_unspecified() && host::net::has_ipv6();
    Some(if dual_stack { (Ipv6Addr::UNSPECIFIED, address.port()).into() } else { address })
}

/// Connection and request limits from the configuration, and the quotas for client addresses from the metadata.
pub async fn limits(config: &NodeConfig, image: &Image) -> Limits {
    let socket = &config.socket;
    let mut overrides = BTreeMap::new();
    for (host, count) in &config.max_connections_per_ip_overrides {
        match resolve(host, 0).await {
            Ok(addresses) => {
                overrides.extend(addresses.iter().map(|address| (address.ip(), (*count).max(0) as u32)));
            }
            Err(error) => {
                tracing::warn!(host, %error, "max.connections.per.ip.overrides: ignoring an unresolvable host")
            }
        }
    }
    let pools = memory::listener_pools(config, host::limits::memory());
    Limits {
        socket_request_max_bytes: socket.request_max_bytes,
        queued_max_request_bytes: i64::try_from(pools.requests).unwrap_or(i64::MAX),
        response_bytes: pools.responses,
        max_connections: socket.max_connections.max(0) as u32,
        max_connections_per_listener: by_listener(config, "max.connections"),
        max_connection_creation_rate: to_rate(socket.max_connection_creation_rate),
        max_connection_creation_rate_per_listener: by_listener(config, "max.connection.creation.rate"),
        connection_creation_rate_per_ip: Arc::new(ip_quotas(image).await),
        connection_rate_window: Window::new(config.quotas.window_num, config.quotas.window_size_seconds),
        max_connections_per_ip: socket.max_connections_per_ip.max(0) as u32,
        max_connections_per_ip_overrides: overrides,
        connections_max_idle_ms: socket.connections_max_idle_ms,
        ..Limits::default()
    }
}

/// Maps each listener's name to its value of the setting `key`. Listeners with no limit are omitted. A listener without
/// its own setting uses the broker-wide value (`ListenerConnectionQuota`).
fn by_listener(config: &NodeConfig, key: &str) -> BTreeMap<String, u32> {
    let listeners = config.listeners.broker().chain(config.listeners.controller());
    let limits = listeners.filter_map(|listener| {
        let limit = config.listener_value(&listener.name, key).and_then(Value::as_i64)?;
        Some((listener.name.clone(), to_rate(i32::try_from(limit).unwrap_or(i32::MAX))))
    });
    limits.filter(|(_, limit)| *limit < u32::MAX).collect_map()
}

/// Converts a configured limit. Kafka's default, `i32::MAX`, means unlimited.
fn to_rate(limit: i32) -> u32 {
    if limit == i32::MAX { u32::MAX } else { limit.max(0) as u32 }
}

/// Returns the `connection_creation_rate` quotas by client address (KIP-612).
async fn ip_quotas(image: &Image) -> quotas::Limits {
    let mut limits = quotas::Limits::default();
    // The entities of addresses have no other parts, so they are sorted next to each other, the default first.
    let default = QuotaEntity::from([("ip".to_owned(), None)]);
    for (entity, quotas) in image.client_quotas.range(default..) {
        let Some(name) = entity.get("ip") else { break };
        let Some(quota) = quotas.get("connection_creation_rate") else { continue };
        let Some(host) = name else {
            limits.set(EntityPart::Absent, EntityPart::Default, *quota);
            continue;
        };
        match resolve(host, 0).await {
            Ok(addresses) => {
                for address in addresses {
                    let ip = address.ip().to_canonical().to_string();
                    limits.set(EntityPart::Absent, EntityPart::Name(&ip), *quota);
                }
            }
            Err(error) => tracing::warn!(host, %error, "connection_creation_rate: ignoring an unresolvable host"),
        }
    }
    limits
}

/// Resolves this machine's canonical host name if an advertised listener has no host, and caches the result. The lookup
/// may be slow, so call this before any startup step that has a timeout.
pub async fn resolve_host_name(config: &NodeConfig) -> anyhow::Result<()> {
    let listeners = &config.listeners;
    let mut advertised = listeners.advertised.iter().chain(&listeners.advertised_controller);
    if advertised.any(|listener| listener.host.as_deref().unwrap_or_default().is_empty()) {
        host::task::blocking(host::net::canonical_host_name).await?.context(NO_NAME)?;
    }
    Ok(())
}

/// Endpoints of `advertised.listeners`, with the bound port where the configuration has port 0.
pub fn advertised(config: &NodeConfig, bound: &BoundListeners) -> anyhow::Result<Vec<BrokerEndpoint>> {
    let ports: BTreeMap<&str, u16> = config
        .listeners
        .broker()
        .map(|listener| listener.name.as_str())
        .zip(bound.addresses().iter().map(|address| address.port()))
        .collect_map();
    let endpoints = config.listeners.advertised.iter().map(|listener| {
        Ok(BrokerEndpoint {
            name: listener.name.clone(),
            host: advertised_host(listener)?,
            port: advertised_port(listener, &ports),
            security_protocol: listener.protocol.id(),
            ..BrokerEndpoint::default()
        })
    });
    endpoints.collect()
}

/// The controller's advertised endpoints, for brokers and other controllers.
pub fn advertised_controller(config: &NodeConfig, bound: &BoundListeners) -> anyhow::Result<Vec<ControllerEndpoint>> {
    let ports: BTreeMap<&str, u16> = config
        .listeners
        .controller()
        .map(|listener| listener.name.as_str())
        .zip(bound.addresses().iter().map(|address| address.port()))
        .collect_map();
    let endpoints = config.listeners.advertised_controller.iter().map(|listener| {
        Ok(ControllerEndpoint {
            name: listener.name.clone(),
            host: advertised_host(listener)?,
            port: advertised_port(listener, &ports),
            security_protocol: listener.protocol.id(),
            ..ControllerEndpoint::default()
        })
    });
    endpoints.collect()
}

fn advertised_host(listener: &Listener) -> anyhow::Result<String> {
    match listener.host.as_deref() {
        None | Some("") => host::net::canonical_host_name().context(NO_NAME),
        Some(host) => Ok(host.to_owned()),
    }
}

/// Returns the configured port, or the bound port if the configured one is 0.
fn advertised_port(listener: &Listener, ports: &BTreeMap<&str, u16>) -> u16 {
    match listener.port {
        0 => ports.get(listener.name.as_str()).copied().unwrap_or(0),
        port => port,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_bind_the_address_that_java_binds() {
        let choice = |addresses: &[&str]| {
            let addresses: Vec<SocketAddr> = addresses.iter().map(|address| address.parse().unwrap()).collect();
            java_address(&addresses).map(|address| address.to_string())
        };
        assert_eq!(choice(&["[::1]:9092", "127.0.0.1:9092"]).unwrap(), "127.0.0.1:9092");
        assert_eq!(choice(&["[::1]:9092"]).unwrap(), "[::1]:9092");
        let wildcard = if host::net::has_ipv6() { "[::]:9092" } else { "0.0.0.0:9092" };
        assert_eq!(choice(&["0.0.0.0:9092"]).unwrap(), wildcard);
        assert_eq!(choice(&[]), None);
    }
}
