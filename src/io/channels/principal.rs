//! The principals of clients with a certificate (`DefaultKafkaPrincipalBuilder`).

use config::{NodeConfig, Value};
use security::SslPrincipalMapper;

const RULES: &str = "ssl.principal.mapping.rules";

/// Why `ssl.principal.mapping.rules` is invalid.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{RULES}: {0}")]
pub struct MappingRulesError(String);

/// Why a client's certificate yields no principal.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// The subject cannot be read.
    #[error("the certificate's subject is malformed")]
    MalformedSubject,
    /// The listener's rules are invalid.
    #[error(transparent)]
    Rules(#[from] MappingRulesError),
    /// A rule cannot be evaluated for this distinguished name.
    #[error("{RULES}: a rule fails for {0}: {1}")]
    FailedRule(String, String),
    /// No rule matches this distinguished name.
    #[error("No rules apply to {0}")]
    NoRule(String),
}

/// Returns the principal name of the client with this certificate.
///
/// # Errors
/// The client must be rejected.
pub fn principal_of_certificate(
    mapper: &Result<SslPrincipalMapper, MappingRulesError>,
    certificate: &[u8],
) -> Result<String, CertificateError> {
    let name = tls::distinguished_name(certificate).ok_or(CertificateError::MalformedSubject)?;
    match mapper.as_ref().map_err(Clone::clone)?.name(&name) {
        Ok(principal) => principal.ok_or(CertificateError::NoRule(name)),
        Err(reason) => Err(CertificateError::FailedRule(name, reason)),
    }
}

/// Reads `ssl.principal.mapping.rules` of a listener.
///
/// # Errors
/// A rule is invalid.
pub fn principal_mapper(config: &NodeConfig, listener: &str) -> Result<SslPrincipalMapper, MappingRulesError> {
    let rules = config.listener_value(listener, RULES).and_then(Value::as_str).unwrap_or_default();
    SslPrincipalMapper::new(rules).map_err(MappingRulesError)
}
