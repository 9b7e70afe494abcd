//! The principals of clients with a certificate (`DefaultKafkaPrincipalBuilder`).

use config::{NodeConfig, Value};
use security::SslPrincipalMapper;

/// Returns the principal name of the client with this certificate.
pub fn principal_of_certificate(
    mapper: &Result<SslPrincipalMapper, String>,
    certificate: &[u8],
) -> Result<String, String> {
    let name = tls::distinguished_name(certificate).ok_or("the certificate's subject is malformed")?;
    mapper.as_ref().map_err(String::clone)?.name(&name).ok_or_else(|| format!("No rules apply to {name}"))
}

/// Reads `ssl.principal.mapping.rules` of a listener.
///
/// # Errors
/// A rule is invalid.
pub fn principal_mapper(config: &NodeConfig, listener: &str) -> Result<SslPrincipalMapper, String> {
    const RULES: &str = "ssl.principal.mapping.rules";
    let rules = config.listener_value(listener, RULES).and_then(Value::as_str).unwrap_or_default();
    SslPrincipalMapper::new(rules).map_err(|error| format!("{RULES}: {error}"))
}
