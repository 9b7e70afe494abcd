//! Certificate verification. As in Java, a peer's certificate is accepted if it is in the trust store, even if it is
//! marked as a CA. Self-signed certificates from `openssl req -x509` are marked that way.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use x509_cert::der::Decode;
use x509_cert::ext::pkix::NameConstraints;
use x509_cert::{Certificate, Version};

use crate::distinguished_name::fallback_host_name;

/// Verifies the certificates of clients, or of other nodes.
#[derive(Debug)]
pub(crate) struct Verifier<V: ?Sized> {
    trusted: Vec<CertificateDer<'static>>,
    /// True if host name verification is enabled.
    checks_names: bool,
    /// The standard rustls verifier, which checks certificate chains and signatures.
    chains: Arc<V>,
}

fn roots(trusted: &[CertificateDer<'static>]) -> Result<Arc<RootCertStore>, Error> {
    let mut roots = RootCertStore::empty();
    trusted.iter().try_for_each(|certificate| roots.add(certificate.clone()))?;
    Ok(roots.into())
}

/// Returns the verifier for client certificates. A client certificate is optional unless `is_required`.
pub(crate) fn of_clients(
    trusted: Vec<CertificateDer<'static>>,
    is_required: bool,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, Error> {
    let builder = WebPkiClientVerifier::builder_with_provider(roots(&trusted)?, provider);
    let builder = if is_required { builder } else { builder.allow_unauthenticated() };
    let chains = builder.build().map_err(|error| Error::General(error.to_string()))?;
    Ok(Arc::new(Verifier { trusted, checks_names: false, chains }))
}

/// Returns the verifier for server certificates, used when connecting to other nodes.
pub(crate) fn of_servers(
    trusted: Vec<CertificateDer<'static>>,
    checks_names: bool,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    let builder = WebPkiServerVerifier::builder_with_provider(roots(&trusted)?, provider);
    let chains = builder.build().map_err(|error| Error::General(error.to_string()))?;
    Ok(Arc::new(Verifier { trusted, checks_names, chains }))
}

/// Returns the parsed certificate if it has X.509 version 1, which rustls cannot verify.
pub(crate) fn version_1(certificate: &CertificateDer<'_>) -> Option<Certificate> {
    Certificate::from_der(certificate).ok().filter(|it| it.tbs_certificate().version() == Version::V1)
}

fn version_1_error() -> Error {
    let reason = "the peer's certificate has X.509 version 1, which is not supported: issue it again as version 3, \
                  for example with a subjectAltName in `openssl x509 -req -extfile`";
    Error::General(reason.to_owned())
}

impl<V: ?Sized> Verifier<V> {
    /// Returns true if the certificate's common name matches the host name (compare Java's `HostnameChecker`). The
    /// common name counts only if the certificate has no DNS subject alternative names and no CA has name constraints.
    fn matches_common_name(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> bool {
        let (ServerName::DnsName(host), Some(common_name)) = (name, fallback_host_name(certificate)) else {
            return false;
        };
        let host: &str = host.as_ref();
        let is_match = match common_name.strip_prefix("*.") {
            Some(domain) => host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
            None => host.eq_ignore_ascii_case(&common_name),
        };
        // Reject the match if any CA has name constraints. rustls does not apply them to common names, so such a CA
        // could otherwise issue a certificate for any host.
        let is_unconstrained = |issuer: &CertificateDer<'_>| {
            Certificate::from_der(issuer)
                .is_ok_and(|it| matches!(it.tbs_certificate().get_extension::<NameConstraints>(), Ok(None)))
        };
        is_match && intermediates.iter().all(is_unconstrained) && self.trusted.iter().all(is_unconstrained)
    }

    /// Returns true if the certificate is in the trust store and within its validity period.
    fn is_trusted(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> bool {
        let is_valid = |certificate: &Certificate| {
            let validity = certificate.tbs_certificate().validity();
            let seconds =
                validity.not_before.to_unix_duration().as_secs()..=validity.not_after.to_unix_duration().as_secs();
            seconds.contains(&now.as_secs())
        };
        self.trusted.contains(certificate) && Certificate::from_der(certificate).is_ok_and(|it| is_valid(&it))
    }
}

impl ClientCertVerifier for Verifier<dyn ClientCertVerifier> {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chains.root_hint_subjects()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.chains.client_auth_mandatory()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.chains.verify_client_cert(certificate, intermediates, now) {
            Err(_) if version_1(certificate).is_some() => Err(version_1_error()),
            Err(_) if self.is_trusted(certificate, now) => Ok(ClientCertVerified::assertion()),
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}

impl ServerCertVerifier for Verifier<WebPkiServerVerifier> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        use CertificateError::{NotValidForName, NotValidForNameContext};
        let needs_alt_name = || self.checks_names && !self.matches_common_name(certificate, intermediates, name);
        match self.chains.verify_server_cert(certificate, intermediates, name, ocsp_response, now) {
            // Ignore a name error if host name verification is off or the common name matches. rustls checks the name
            // only after it has accepted the chain, so a name error implies a valid chain.
            Err(Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) if !needs_alt_name() => {
                Ok(ServerCertVerified::assertion())
            }
            Err(_) if version_1(certificate).is_some() => Err(version_1_error()),
            Err(_) if self.is_trusted(certificate, now) => {
                if needs_alt_name() {
                    let parsed = rustls::server::ParsedCertificate::try_from(certificate)?;
                    rustls::client::verify_server_name(&parsed, name)?;
                }
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
