//! The settings of the built-in schema registry.

use model::SecurityProtocol;

use crate::{ConfigError, HostPort, NodeConfig, address};

/// The key for the registry's address. Setting it turns the registry on.
pub const REGISTRY_LISTENER: &str = "ottla.schema.registry.listener";
/// The key that names the listener whose TLS and login settings the registry uses.
pub const REGISTRY_SECURITY: &str = "ottla.schema.registry.security";
/// The topic keys that require records to have a registered schema.
pub const SCHEMA_VALIDATION: [&str; 2] = ["confluent.key.schema.validation", "confluent.value.schema.validation"];

/// Where and to whom a broker serves the schema registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegistryConfig {
    /// [`REGISTRY_LISTENER`].
    pub address: HostPort,
    /// The listener of [`REGISTRY_SECURITY`]; empty if there is none.
    pub listener: String,
    /// That listener's protocol.
    pub protocol: SecurityProtocol,
}

impl RegistryConfig {
    /// Returns `None` if the registry is off. A node that is only a controller never serves the registry, even if it
    /// shares its configuration file with brokers.
    pub(crate) fn read(node: &NodeConfig) -> Result<Option<Self>, ConfigError> {
        let value = |key: &str| node.layers().file.get(key).map(|value| value.trim()).filter(|value| !value.is_empty());
        let Some(address) = value(REGISTRY_LISTENER).filter(|_| node.is_broker) else { return Ok(None) };
        let listeners = Vec::from_iter(node.listeners.broker());
        let unclear = || {
            let names = Vec::from_iter(listeners.iter().map(|listener| listener.name.as_str())).join(", ");
            ConfigError::Rule(format!(
                "{REGISTRY_SECURITY} must name the listener whose TLS and logins the schema registry has ({names}), or \
                 be none for a registry without either"
            ))
        };
        let chosen = match value(REGISTRY_SECURITY) {
            Some("none") => None,
            Some(name) => Some(listeners.iter().find(|it| it.name.eq_ignore_ascii_case(name)).ok_or_else(unclear)?),
            None if listeners.iter().all(|listener| listener.protocol == SecurityProtocol::Plaintext) => None,
            None if listeners.len() == 1 => listeners.first(),
            None => return Err(unclear()),
        };
        Ok(Some(Self {
            address: address::http_listener(REGISTRY_LISTENER, address)?,
            listener: chosen.map(|listener| listener.name.clone()).unwrap_or_default(),
            protocol: chosen.map_or(SecurityProtocol::Plaintext, |listener| listener.protocol),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn protocol(listeners: &str, security: &str) -> Option<SecurityProtocol> {
        let mut settings = crate::preset::single_node();
        settings.remove("advertised.listeners");
        let own = [
            ("listeners", &*format!("{listeners},CONTROLLER://localhost:9093")),
            ("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,OPEN:PLAINTEXT,USERS:SSL"),
            ("inter.broker.listener.name", listeners.split(':').next()?),
            (REGISTRY_LISTENER, "8081"),
            (REGISTRY_SECURITY, security),
        ];
        settings.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
        match NodeConfig::from_settings(settings) {
            Ok(node) => Some(node.registry.unwrap().protocol),
            Err(error) => {
                assert!(error.to_string().contains(REGISTRY_SECURITY), "{error}");
                None
            }
        }
    }

    #[test]
    fn a_secured_broker_has_an_open_registry_only_on_request() {
        let both = "OPEN://localhost:1,USERS://localhost:2";
        assert_eq!(protocol("OPEN://localhost:1", ""), Some(SecurityProtocol::Plaintext));
        assert_eq!(protocol("USERS://localhost:2", ""), Some(SecurityProtocol::Ssl));
        assert_eq!(protocol(both, "users"), Some(SecurityProtocol::Ssl));
        assert_eq!(protocol(both, "none"), Some(SecurityProtocol::Plaintext));
        assert_eq!([protocol(both, ""), protocol(both, "CONTROLLER")], [None, None]);
    }
}
