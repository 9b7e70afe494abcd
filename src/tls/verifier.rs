//! Certificate verification. As in Java, a peer's certificate is accepted if it is in the trust store, even if it is
//! marked as a CA. Self-signed certificates from `openssl req -x509` are marked that way.
//!
//! For any other certificate, rustls searches for a path. It is given only the issuers that [`path_rules`] permits.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use x509_cert::Version;
use x509_cert::der::{Decode, Encode};
use x509_cert::ext::pkix::NameConstraints;

use crate::distinguished_name::{distinguished_name, fallback_host_name};
use crate::path_rules::{self, Certificate, Role};

/// The certificates of a trust store.
#[derive(Debug)]
struct Trust {
    certificates: Vec<CertificateDer<'static>>,
    /// The subjects of `certificates`. They tell a client which of its certificates to present.
    subjects: Vec<DistinguishedName>,
    /// The certificates that may issue others.
    anchors: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// Verifies the certificates of clients.
#[derive(Debug)]
struct ClientVerifier {
    trust: Trust,
    is_required: bool,
    /// Searches for a path to an anchor; `None` if there are no anchors.
    paths: Option<Arc<dyn ClientCertVerifier>>,
}

/// Verifies the certificates of other nodes.
#[derive(Debug)]
struct ServerVerifier {
    trust: Trust,
    /// True if host name verification is enabled.
    checks_names: bool,
}

/// Returns the verifier for client certificates. A client certificate is optional unless `is_required`.
pub(crate) fn of_clients(
    trusted: Vec<CertificateDer<'static>>,
    is_required: bool,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, Error> {
    let trust = Trust::new(trusted, &provider)?;
    let build = || WebPkiClientVerifier::builder_with_provider(trust.anchors.clone(), provider).build();
    let paths = (!trust.anchors.is_empty()).then(build).transpose();
    let paths = paths.map_err(|error| Error::General(error.to_string()))?;
    Ok(Arc::new(ClientVerifier { trust, is_required, paths }))
}

/// Returns the verifier for server certificates, used when connecting to other nodes.
pub(crate) fn of_servers(
    trusted: Vec<CertificateDer<'static>>,
    checks_names: bool,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    Ok(Arc::new(ServerVerifier { trust: Trust::new(trusted, &provider)?, checks_names }))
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

impl Trust {
    fn new(certificates: Vec<CertificateDer<'static>>, provider: &CryptoProvider) -> Result<Self, Error> {
        let (mut all, mut anchors) = (RootCertStore::empty(), RootCertStore::empty());
        for certificate in &certificates {
            all.add(certificate.clone())?;
            if path_rules::check_anchor(certificate).is_ok() {
                anchors.add(certificate.clone())?;
            }
        }
        let algorithms = provider.signature_verification_algorithms;
        Ok(Self { certificates, subjects: all.subjects(), anchors: anchors.into(), algorithms })
    }

    /// Verifies a peer's certificate. `find_path` searches for a path through the intermediates that it is given.
    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
        find_path: impl FnOnce(&[CertificateDer<'_>]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let rejected = |reason| Error::General(format!("the peer's certificate is rejected: {reason}"));
        let leaf = path_rules::parse(certificate).map_err(rejected)?;
        if leaf.tbs_certificate().version() == Version::V1 {
            return Err(version_1_error());
        }
        if self.certificates.contains(certificate) {
            return check_validity(&leaf, now);
        }
        path_rules::check_leaf(&leaf, role).map_err(rejected)?;
        let is_permitted = |issuer: &&CertificateDer<'_>| path_rules::check_intermediate(issuer, &leaf).is_ok();
        let permitted: Vec<_> = intermediates.iter().filter(is_permitted).cloned().collect();
        find_path(&permitted).map_err(|error| match error {
            Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
                self.unfit_issuer(&leaf, intermediates).unwrap_or(error)
            }
            error => error,
        })
    }

    /// Explains a missing path, if the peer's chain names an issuer that [`path_rules`] does not permit.
    fn unfit_issuer(&self, leaf: &Certificate, intermediates: &[CertificateDer<'_>]) -> Option<Error> {
        let explain = |issuer: &[u8], reason: &str| {
            Some(Error::General(format!(
                "{} may not issue the peer's certificate: {reason}",
                distinguished_name(issuer)?
            )))
        };
        let sent = intermediates.iter().find_map(|it| explain(it, path_rules::check_intermediate(it, leaf).err()?));
        sent.or_else(|| {
            let top = intermediates.last().and_then(|it| path_rules::parse(it).ok());
            let name = top.as_ref().unwrap_or(leaf).tbs_certificate().issuer().to_der().ok()?;
            let (anchor, _) = self.certificates.iter().zip(&self.subjects).find(|(_, it)| it.as_ref() == name)?;
            explain(anchor, path_rules::check_anchor(anchor).err()?)
        })
    }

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
        is_match && intermediates.iter().all(is_unconstrained) && self.certificates.iter().all(is_unconstrained)
    }
}

fn check_validity(certificate: &Certificate, now: UnixTime) -> Result<(), Error> {
    let validity = certificate.tbs_certificate().validity();
    match now.as_secs() {
        now if now < validity.not_before.to_unix_duration().as_secs() => Err(CertificateError::NotValidYet.into()),
        now if now > validity.not_after.to_unix_duration().as_secs() => Err(CertificateError::Expired.into()),
        _ => Ok(()),
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.subjects
    }

    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.verify(certificate, intermediates, Role::Client, now, |permitted| {
            let paths = self.paths.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            paths.verify_client_cert(certificate, permitted, now).map(drop)
        })?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.trust.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.trust.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let trust = &self.trust;
        trust.verify(certificate, intermediates, Role::Server, now, |permitted| {
            let parsed = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(&parsed, &trust.anchors, permitted, now, trust.algorithms.all)
        })?;
        if self.checks_names && !trust.matches_common_name(certificate, intermediates, name) {
            verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.trust.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.trust.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}
