//! The `ssl.*` settings of a listener.

use std::sync::Arc;

use config::{NodeConfig, Value};
use rustls::SupportedProtocolVersion;
use rustls::crypto::{CryptoProvider, ring};

use crate::TlsError;

/// The settings of one listener: listener-prefixed keys override node-wide keys.
pub(crate) struct Settings<'a> {
    pub(crate) config: &'a NodeConfig,
    pub(crate) listener: &'a str,
}

impl Settings<'_> {
    /// Returns a string setting; `None` if it is not set and has no default.
    pub(crate) fn text(&self, key: &str) -> Option<&str> {
        self.config.listener_value(self.listener, key)?.as_str()
    }

    /// Returns a boolean setting; false if it is not set.
    pub(crate) fn flag(&self, key: &str) -> bool {
        self.config.listener_value(self.listener, key).and_then(Value::as_bool).unwrap_or(false)
    }

    fn list(&self, key: &str) -> &[String] {
        self.config.listener_value(self.listener, key).and_then(Value::as_list).unwrap_or_default()
    }

    /// Returns true if the listener has different `ssl.*` settings in `other`.
    pub(crate) fn differ_from(&self, other: &NodeConfig) -> bool {
        let prefix = format!("listener.name.{}.ssl.", self.listener.to_lowercase());
        let (own, other) = (self.config.settings(), other.settings());
        let mut keys = own.keys().chain(other.keys());
        keys.any(|key| (key.starts_with("ssl.") || key.starts_with(&prefix)) && own.get(key) != other.get(key))
    }

    /// Returns an error that names the listener.
    pub(crate) fn invalid(&self, reason: impl Into<String>) -> TlsError {
        TlsError::Settings(format!("listener {}: {}", self.listener, reason.into()))
    }

    /// Returns the protocol versions in `ssl.enabled.protocols`.
    pub(crate) fn protocols(&self) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
        let enabled = self.list("ssl.enabled.protocols");
        let known = [("TLSv1.2", &rustls::version::TLS12), ("TLSv1.3", &rustls::version::TLS13)];
        let found: Vec<_> =
            known.iter().filter(|(name, _)| enabled.iter().any(|it| it == name)).map(|(_, it)| *it).collect();
        match found.is_empty() {
            true => Err(self.invalid("ssl.enabled.protocols has neither TLSv1.2 nor TLSv1.3")),
            false => Ok(found),
        }
    }

    /// Returns a crypto provider limited to `ssl.cipher.suites`. An empty list enables all cipher suites.
    pub(crate) fn provider(&self) -> Result<Arc<CryptoProvider>, TlsError> {
        let mut provider = cryptography();
        let enabled = self.list("ssl.cipher.suites");
        if !enabled.is_empty() {
            provider.cipher_suites.retain(|suite| {
                let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
                enabled.contains(&name)
            });
            if provider.cipher_suites.is_empty() {
                return Err(self.invalid("none of ssl.cipher.suites is supported"));
            }
        }
        Ok(Arc::new(provider))
    }
}

/// Returns the crypto provider with all cipher suites.
#[allow(deprecated, reason = "`ring` is deprecated for lacking post-quantum algorithms, but Java's TLS lacks them too")]
pub(crate) fn cryptography() -> CryptoProvider {
    ring::default_provider()
}
