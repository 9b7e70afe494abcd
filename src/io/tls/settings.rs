//! The `ssl.*` settings of a listener or of a login module, and Java's system properties.

use std::collections::BTreeMap;

use config::{NodeConfig, Value};
use rustls::SupportedProtocolVersion;
use rustls::crypto::{CryptoProvider, ring};
use sorting::Collect as _;

use crate::TlsError;

/// A source of `ssl.*` settings.
pub(crate) trait SslSettings {
    /// Returns whose settings these are, for messages.
    fn owner(&self) -> String;

    /// Returns a string setting; `None` if it is not set and has no default.
    fn text(&self, key: &str) -> Option<&str>;

    fn list(&self, key: &str) -> Vec<&str>;

    /// Returns an error about the settings.
    fn invalid(&self, reason: &str) -> TlsError {
        TlsError::Settings(format!("{}: {reason}", self.owner()))
    }

    /// Returns an error about a store. `source` is its file or its key.
    fn unusable(&self, source: &str, reason: String) -> TlsError {
        TlsError::Store(format!("{}: {source}: {reason}", self.owner()))
    }

    /// Returns the protocol versions in `ssl.enabled.protocols`. An empty list enables both.
    fn protocols(&self) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
        let enabled = self.list("ssl.enabled.protocols");
        let known = [("TLSv1.2", &rustls::version::TLS12), ("TLSv1.3", &rustls::version::TLS13)];
        let found = known.into_iter().filter(|(name, _)| enabled.is_empty() || enabled.contains(name));
        let found: Vec<_> = found.map(|(_, version)| version).collect();
        match found.is_empty() {
            true => Err(self.invalid("ssl.enabled.protocols has neither TLSv1.2 nor TLSv1.3")),
            false => Ok(found),
        }
    }

    /// Returns a crypto provider limited to `ssl.cipher.suites`. An empty list enables all cipher suites.
    fn provider(&self) -> Result<CryptoProvider, TlsError> {
        #[allow(deprecated, reason = "`ring` lacks post-quantum algorithms, but so does Java's TLS")]
        let mut provider = ring::default_provider();
        let enabled = self.list("ssl.cipher.suites");
        if !enabled.is_empty() {
            provider.cipher_suites.retain(|suite| {
                let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
                enabled.contains(&name.as_str())
            });
            if provider.cipher_suites.is_empty() {
                return Err(self.invalid("none of ssl.cipher.suites is supported"));
            }
        }
        Ok(provider)
    }
}

/// The settings of one listener: listener-prefixed keys override node-wide keys.
pub(crate) struct Settings<'a> {
    pub(crate) config: &'a NodeConfig,
    pub(crate) listener: &'a str,
}

impl Settings<'_> {
    /// Returns a boolean setting; false if it is not set.
    pub(crate) fn flag(&self, key: &str) -> bool {
        self.config.listener_value(self.listener, key).and_then(Value::as_bool).unwrap_or(false)
    }

    /// Returns the `ssl.client.auth` that applies.
    pub(crate) fn client_auth(&self) -> &str {
        self.config.client_auth(self.listener)
    }

    /// Returns true if host name verification is enabled.
    pub(crate) fn checks_names(&self) -> bool {
        self.text("ssl.endpoint.identification.algorithm").is_some_and(|it| !it.is_empty())
    }

    /// Returns true if the listener has different `ssl.*` settings in `other`.
    pub(crate) fn differ_from(&self, other: &NodeConfig) -> bool {
        let prefix = format!("listener.name.{}.ssl.", self.listener.to_lowercase());
        let (own, other) = (self.config.settings(), other.settings());
        let mut keys = own.keys().chain(other.keys());
        keys.any(|key| (key.starts_with("ssl.") || key.starts_with(&prefix)) && own.get(key) != other.get(key))
    }
}

impl SslSettings for Settings<'_> {
    fn owner(&self) -> String {
        format!("listener {}", self.listener)
    }

    fn text(&self, key: &str) -> Option<&str> {
        self.config.listener_value(self.listener, key)?.as_str()
    }

    fn list(&self, key: &str) -> Vec<&str> {
        let list = self.config.listener_value(self.listener, key).and_then(Value::as_list);
        list.unwrap_or_default().iter().map(String::as_str).collect()
    }
}

/// The `ssl.*` options of a login module, for its connections to an authorization server (KIP-768).
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LoginOptions(BTreeMap<String, String>);

impl LoginOptions {
    /// Keeps the `ssl.*` options of a login module.
    pub fn new(options: &BTreeMap<String, String>) -> Self {
        let own = options.iter().filter(|(key, _)| key.starts_with("ssl."));
        Self(own.map(|(key, value)| (key.clone(), value.trim().to_owned())).collect_map())
    }
}

impl std::fmt::Debug for LoginOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The values include passwords.
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl SslSettings for LoginOptions {
    fn owner(&self) -> String {
        "the settings for HTTPS".to_owned()
    }

    fn text(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    fn list(&self, key: &str) -> Vec<&str> {
        self.text(key).unwrap_or_default().split(',').map(str::trim).filter(|item| !item.is_empty()).collect()
    }
}

/// The `-Dname=value` options that Apache Kafka's scripts would pass to Java.
#[derive(Clone, Default)]
pub(crate) struct JavaProperties(pub(crate) String);

impl JavaProperties {
    pub(crate) fn of_process() -> Self {
        Self(std::env::var("KAFKA_OPTS").unwrap_or_default())
    }

    /// Returns the last value of a property.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        config::java_properties(&self.0).filter(|(key, _)| *key == name).last().map(|(_, value)| value)
    }
}
