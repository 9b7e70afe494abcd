//! The listeners of a node: names, security protocols, bound and advertised addresses (`AbstractKafkaConfig`).

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::SecurityProtocol;

use crate::address::{self, Listener, valid_host};
use crate::layers::Resolved;
use crate::{ConfigError, HostPort};

const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// The listener configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listeners {
    /// Every bound listener, in the order of `listeners`.
    pub all: Vec<Listener>,
    /// The names of the controller listeners, as written in `controller.listener.names`. Brokers connect to the first.
    pub controller_names: Vec<String>,
    /// The advertised endpoints for clients and brokers. A port of 0 must be replaced by the port actually bound.
    pub advertised: Vec<Listener>,
    /// The advertised endpoints for other controllers.
    pub advertised_controller: Vec<Listener>,
    /// The name of the inter-broker listener.
    pub inter_broker: String,
    /// The security protocol of the inter-broker listener.
    pub inter_broker_protocol: SecurityProtocol,
    /// The security protocol of every listener name.
    pub protocols: BTreeMap<String, SecurityProtocol>,
}

impl Listeners {
    /// Returns the listeners for clients and other brokers.
    pub fn broker(&self) -> impl Iterator<Item = &Listener> {
        self.all.iter().filter(|l| !self.controller_names.contains(&l.name))
    }

    /// Returns the controller listeners.
    pub fn controller(&self) -> impl Iterator<Item = &Listener> {
        self.all.iter().filter(|l| self.controller_names.contains(&l.name))
    }

    /// Returns the security protocol of a listener. A name that is not configured gets the strictest protocol.
    pub fn protocol(&self, name: &str) -> SecurityProtocol {
        self.protocols.get(name).copied().unwrap_or(SecurityProtocol::SaslSsl)
    }

    /// Returns true if `self` and `other` have the same listeners, and the same security protocols for the controller
    /// and inter-broker listeners. A running node cannot change any of these.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        let mut in_use = self.controller_names.iter().chain([&self.inter_broker]);
        self.all.len() == other.all.len()
            && self.all.iter().all(|listener| other.all.contains(listener))
            && in_use.all(|name| self.protocols.get(name) == other.protocols.get(name))
    }

    pub(crate) fn new(r: &Resolved) -> Result<Self, ConfigError> {
        let protocols = protocols(r)?;
        let controller_names: Vec<String> = r.list("controller.listener.names").to_vec();
        let all = endpoints(r.list("listeners"), &protocols, true)?;
        let advertised_entries = r.value("advertised.listeners").and_then(|v| v.as_list());
        let configured = advertised_entries.map(|entries| endpoints(entries, &protocols, false)).transpose()?;
        let is_controller = |l: &&Listener| controller_names.contains(&l.name);
        let advertised = configured.as_ref().unwrap_or(&all).iter().filter(|l| !is_controller(l)).cloned().collect();
        let advertised_controller =
            advertised_controllers(r, &controller_names, configured.as_deref().unwrap_or_default(), &all)?;
        let (inter_broker, inter_broker_protocol) = inter_broker(r, &protocols)?;
        Ok(Self {
            all,
            controller_names,
            advertised,
            advertised_controller,
            inter_broker,
            inter_broker_protocol,
            protocols,
        })
    }
}

/// Reads `listener.security.protocol.map`. If that key is not set, controller listeners default to PLAINTEXT, provided
/// that no listener is named `SSL`, `SASL_SSL` or `SASL_PLAINTEXT`.
fn protocols(r: &Resolved) -> Result<BTreeMap<String, SecurityProtocol>, ConfigError> {
    let mut map = BTreeMap::new();
    for (name, protocol) in csv_map(PROTOCOL_MAP, r.text(PROTOCOL_MAP).unwrap_or_default())? {
        map.insert(name.to_uppercase(), protocol_named(&protocol, PROTOCOL_MAP)?);
    }
    if r.raw.contains_key(PROTOCOL_MAP) {
        return Ok(map);
    }
    let secure = |name: &str| ["SSL", "SASL_SSL", "SASL_PLAINTEXT"].contains(&name);
    let controllers = r.list("controller.listener.names");
    let mut listeners = Vec::new();
    for entry in r.list("listeners") {
        let (name, _) = entry
            .split_once(':')
            .ok_or_else(|| ConfigError::Rule(format!("Unable to parse a listener name from {entry}")))?;
        listeners.push(name.to_uppercase());
    }
    if !controllers.iter().any(|name| secure(name)) && !listeners.iter().any(|name| secure(name)) {
        map.extend(controllers.iter().map(|name| (name.clone(), SecurityProtocol::Plaintext)));
    }
    Ok(map)
}

fn protocol_named(name: &str, key: &str) -> Result<SecurityProtocol, ConfigError> {
    SecurityProtocol::from_name(name)
        .ok_or_else(|| ConfigError::Rule(format!("Invalid security protocol `{name}` defined in {key}")))
}

/// Parses `key:value` pairs (`Csv.parseCsvMap`). They are split at the last colon, so that keys may be IPv6 addresses.
/// The error for an entry without a colon mimics the `substring` exception that Kafka reports on Java 25.
pub(crate) fn csv_map(key: &str, text: &str) -> Result<Vec<(String, String)>, ConfigError> {
    // Ignore trailing commas, as Java's `String.split` does.
    let text = text.trim_end_matches(|c: char| c == ',' || c.is_ascii_whitespace());
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let pair = |entry: &str| {
        let (name, value) = entry.rsplit_once(':').ok_or_else(|| {
            ConfigError::Rule(format!(
                "Error parsing configuration property '{key}': Range [0, -1) out of bounds for length {}",
                entry.len()
            ))
        })?;
        Ok((name.trim().to_owned(), value.trim().to_owned()))
    };
    text.split(',').map(|entry| pair(entry.trim())).collect()
}

fn endpoints(
    entries: &[String],
    protocols: &BTreeMap<String, SecurityProtocol>,
    distinct_ports: bool,
) -> Result<Vec<Listener>, ConfigError> {
    let shown = format!("[{}]", entries.join(", "));
    let fail = |why: String| ConfigError::Rule(format!("Error creating broker listeners from '{shown}': {why}"));
    let mut found: Vec<Listener> = Vec::with_capacity(entries.len());
    for entry in entries {
        let (name, host, port) = address::listener(entry).map_err(fail)?;
        let protocol =
            *protocols.get(&name).ok_or_else(|| fail(format!("No security protocol defined for listener {name}")))?;
        found.push(Listener { name, protocol, host, port });
    }
    for (at, one) in found.iter().enumerate() {
        let earlier = found.get(..at).unwrap_or_default();
        if earlier.iter().any(|other| other.name == one.name) {
            return Err(fail(format!("Each listener must have a different name, listeners: {shown}")));
        }
    }
    if distinct_ports {
        check_ports(&found, &shown).map_err(fail)?;
    }
    Ok(found)
}

/// Requires distinct ports, except that an IPv4 and an IPv6 listener may share one (KIP-797). Port 0 is exempt, as it
/// means any free port.
fn check_ports(listeners: &[Listener], shown: &str) -> Result<(), String> {
    let ip = |l: &Listener| l.host.as_deref().and_then(|host| host.parse::<IpAddr>().ok());
    for one in listeners.iter().filter(|l| l.port != 0) {
        let same_port: Vec<&Listener> = listeners.iter().filter(|l| l.port == one.port).collect();
        let addresses: Vec<IpAddr> = same_port.iter().filter_map(|l| ip(l)).collect();
        let port = one.port;
        match (same_port.len() - addresses.len(), addresses.as_slice()) {
            (2.., _) => return Err(format!("Each listener must have a different port, listeners: {shown}")),
            (0, [one, other]) if one.is_ipv4() != other.is_ipv4() => {}
            (_, [_, _]) => {
                return Err(format!(
                    "If you have two listeners on the same port then one needs to be IPv4 and the other IPv6, listeners: {shown}, port: {port}"
                ));
            }
            (1, []) | (0, [_]) => {}
            _ => {
                return Err(format!(
                    "Each listener must have a different port unless exactly one listener has an IPv4 address and the other IPv6 address, listeners: {shown}, port: {port}"
                ));
            }
        }
    }
    Ok(())
}

fn inter_broker(
    r: &Resolved,
    protocols: &BTreeMap<String, SecurityProtocol>,
) -> Result<(String, SecurityProtocol), ConfigError> {
    const NAME: &str = "inter.broker.listener.name";
    const PROTOCOL: &str = "security.inter.broker.protocol";
    let Some(name) = r.text(NAME) else {
        let protocol = protocol_named(r.text(PROTOCOL).unwrap_or_default(), PROTOCOL)?;
        return Ok((protocol.name().to_owned(), protocol));
    };
    if r.raw.contains_key(PROTOCOL) {
        return Err(ConfigError::Rule(format!("Only one of {NAME} and {PROTOCOL} should be set.")));
    }
    let name = name.to_uppercase();
    match protocols.get(&name) {
        Some(protocol) => Ok((name, *protocol)),
        None => {
            Err(ConfigError::Rule(format!("Listener with name {name} defined in {NAME} not found in {PROTOCOL_MAP}.")))
        }
    }
}

/// Returns the advertised controller endpoints. A listener that is missing from `advertised.listeners` is advertised
/// with its address from `listeners`.
fn advertised_controllers(
    r: &Resolved,
    names: &[String],
    advertised: &[Listener],
    all: &[Listener],
) -> Result<Vec<Listener>, ConfigError> {
    let node_id = r.long("node.id");
    let mut own_address: Option<HostPort> = None;
    for entry in r.list("controller.quorum.voters") {
        let voter = address::Voter::parse(entry)?;
        if Some(i64::from(voter.id)) == node_id {
            own_address = Some(voter.address);
        }
    }
    let mut found = Vec::new();
    for (at, name) in names.iter().enumerate() {
        let upper = name.to_uppercase();
        if let Some(listener) = advertised.iter().find(|l| l.name == upper && names.contains(&l.name)) {
            found.push(listener.clone());
            continue;
        }
        let Some(listener) = all.iter().find(|l| l.name == upper && names.contains(&l.name)) else { continue };
        let mut listener = listener.clone();
        if listener.host.as_deref().is_none_or(|host| host == "0.0.0.0") {
            // A wildcard cannot be advertised. For the first controller listener, use this node's address in
            // `controller.quorum.voters`, if it is listed. Otherwise leave the host unset, which advertises the
            // machine's host name.
            let voter_address = own_address.clone().filter(|_| at == 0);
            listener.port = voter_address.as_ref().map_or(listener.port, |address| address.port);
            listener.host = voter_address.map(|address| address.host);
        }
        found.push(listener);
    }
    Ok(found)
}

/// Reads `max.connections.per.ip.overrides`: the maximum number of connections by host.
pub(crate) fn ip_overrides(r: &Resolved) -> Result<BTreeMap<String, i32>, ConfigError> {
    const KEY: &str = "max.connections.per.ip.overrides";
    let mut map = BTreeMap::new();
    for (host, limit) in csv_map(KEY, r.text(KEY).unwrap_or_default())? {
        // The error mimics the message of Java's `NumberFormatException`.
        let limit = limit.parse().map_err(|_| ConfigError::Rule(format!("For input string: \"{limit}\"")))?;
        map.insert(host, limit);
    }
    let invalid: Vec<&str> = map.keys().map(String::as_str).filter(|host| !valid_host(host)).collect();
    match invalid.is_empty() {
        true => Ok(map),
        false => Err(ConfigError::Rule(format!("{KEY} contains invalid addresses : {}", invalid.join(",")))),
    }
}
