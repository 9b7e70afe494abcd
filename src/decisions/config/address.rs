//! Addresses in Kafka's formats: `host:port`, `id@host:port` for voters, and `NAME://host:port` for listeners.

use std::fmt;

use model::SecurityProtocol;

use crate::ConfigError;

const VOTERS: &str = "controller.quorum.voters";
const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers";

/// A host and a port. Host names are not resolved.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// A name or an IP address; IPv6 without brackets.
    pub host: String,
    /// The port. For a listener, 0 means any free port.
    pub port: u16,
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// One entry of `controller.quorum.voters` (`QuorumConfig.parseVoterConnections`).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Voter {
    /// The controller's node id.
    pub id: i32,
    /// The address of its controller listener.
    pub address: HostPort,
}

impl Voter {
    /// Parses `id@host:port`.
    ///
    /// # Errors
    /// [`ConfigError::Rule`] with the entry and the expected format.
    pub fn parse(entry: &str) -> Result<Self, ConfigError> {
        let form = "Each entry should be in the form `{id}@{host}:{port}`.";
        let mut parts = entry.split('@');
        let (Some(id), Some(address), None) = (parts.next(), parts.next(), parts.next()) else {
            return Err(ConfigError::Rule(format!("Invalid configuration value for {VOTERS}. {form}")));
        };
        let id =
            id.parse().map_err(|_| ConfigError::Rule(format!("Failed to parse voter ID as an integer from {id}")))?;
        let failed = |what: &str| {
            ConfigError::Rule(format!(
                "Failed to parse host {what} from entry {entry} for the configuration {VOTERS}. {form}"
            ))
        };
        let (host, port) = split(address).ok_or_else(|| failed("name"))?;
        let port = port.parse().map_err(|_| failed("port"))?;
        Ok(Self { id, address: HostPort { host, port } })
    }
}

/// Parses one entry of `controller.quorum.bootstrap.servers`.
///
/// # Errors
/// [`ConfigError::Rule`] with the entry and the expected format.
pub fn bootstrap_server(entry: &str) -> Result<HostPort, ConfigError> {
    let failed = |what: &str| {
        ConfigError::Rule(format!(
            "Failed to parse host {what} from {entry} for the configuration {BOOTSTRAP}. Each entry should be in the form \"{{host}}:{{port}}\""
        ))
    };
    let (host, port) = split(entry).ok_or_else(|| failed("name"))?;
    Ok(HostPort { host, port: port.parse().map_err(|_| failed("port"))? })
}

/// Parses the address of an HTTP server: `HOST:PORT`, `:PORT` for all interfaces, or a bare `PORT` for loopback.
///
/// # Errors
/// [`ConfigError::Rule`] with the expected format.
pub fn http_listener(key: &str, value: &str) -> Result<HostPort, ConfigError> {
    let value = value.trim();
    let parsed = match value.parse() {
        Ok(port) => Some(HostPort { host: "127.0.0.1".to_owned(), port }),
        Err(_) => split(value).and_then(|(host, port)| {
            let host = if host.is_empty() { "0.0.0.0".to_owned() } else { host };
            Some(HostPort { host, port: port.parse().ok()? })
        }),
    };
    parsed.ok_or_else(|| ConfigError::Rule(format!("{key}: {value} is neither HOST:PORT nor a port")))
}

/// Splits an address into host and port (`Utils.getHost`, `Utils.getPort`). Removes a leading `scheme://`, and any
/// brackets around the host. The port follows the last colon and must consist of digits.
fn split(address: &str) -> Option<(String, &str)> {
    let rest = address.rsplit_once("://").map_or(address, |(_, rest)| rest);
    let (host, port) = rest.rsplit_once(':')?;
    let host = host.strip_prefix('[').unwrap_or(host);
    let host = host.strip_suffix(']').unwrap_or(host);
    let port_is_numeric = !port.is_empty() && port.bytes().all(|b| b.is_ascii_digit());
    (valid_host(host) && port_is_numeric).then(|| (host.to_owned(), port))
}

/// Returns whether the host has only characters that host names and IP addresses may have (`Utils.validHostPattern`).
pub(crate) fn valid_host(host: &str) -> bool {
    host.chars().all(|c| c.is_ascii_alphanumeric() || "-%._:".contains(c))
}

/// A listener: name, security protocol and address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The name in upper case, as in `listener.security.protocol.map`.
    pub name: String,
    /// The security protocol.
    pub protocol: SecurityProtocol,
    /// The host to bind or advertise; `None` binds all addresses and advertises the machine's host name.
    pub host: Option<String>,
    /// The port; 0 binds any free one.
    pub port: u16,
}

/// Parses `NAME://host:port` into name, host and port. The name is converted to upper case.
pub(crate) fn listener(entry: &str) -> Result<(String, Option<String>, u16), String> {
    let failed = || format!("Unable to parse {entry} to a broker endpoint");
    let (name, rest) = entry.rsplit_once("://").ok_or_else(failed)?;
    let (host, port) = rest.rsplit_once(':').ok_or_else(failed)?;
    let host = host.strip_prefix('[').unwrap_or(host);
    let host = host.strip_suffix(']').unwrap_or(host);
    if !valid_host(host) {
        return Err(failed());
    }
    let port = port.parse().map_err(|_| failed())?;
    Ok((name.to_uppercase(), (!host.is_empty()).then(|| host.to_owned()), port))
}
