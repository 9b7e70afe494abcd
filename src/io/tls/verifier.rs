//! Certificate verification. As in Java, a peer's certificate is accepted if it is in the trust store, even if it is
//! marked as a CA. Self-signed certificates from `openssl req -x509` are marked that way.
//!
//! For any other certificate, rustls searches for a path to a trusted CA. We give rustls only the issuers that Java's
//! rules ([`path_rules`]) permit, and we replace each certificate with a simplified one that rustls can parse
//! ([`StandIns`]).

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use x509_cert::der::Decode;
use x509_cert::ext::pkix::NameConstraints;

use crate::distinguished_name::{distinguished_name, fallback_host_name};
use crate::path_rules::{self, Certificate, Role};
use crate::signatures::handshake_schemes;
use crate::stand_in::{self, StandIns};
use crate::x509::Fields;

/// The most certificates that a peer may send (`jdk.tls.maxCertificateChainLength`).
pub(crate) const MAX_CHAIN: usize = 10;

/// The certificates of a trust store.
#[derive(Debug)]
struct Trust {
    certificates: Vec<CertificateDer<'static>>,
    /// The subjects of `certificates`. They tell a client which of its certificates to present.
    subjects: Vec<DistinguishedName>,
    /// The certificates that may issue others.
    anchors: RootCertStore,
}

/// Verifies the certificates of clients.
#[derive(Debug)]
struct ClientVerifier {
    trust: Trust,
    is_required: bool,
}

/// Verifies the certificates of other nodes.
#[derive(Debug)]
struct ServerVerifier {
    trust: Trust,
    /// True if host name verification is enabled.
    checks_names: bool,
}

/// Returns the verifier for client certificates. A client certificate is optional unless `is_required`.
pub(crate) fn of_clients(trusted: Vec<CertificateDer<'static>>, is_required: bool) -> Arc<dyn ClientCertVerifier> {
    Arc::new(ClientVerifier { trust: Trust::new(trusted), is_required })
}

/// Returns the verifier for server certificates, used when connecting to other nodes.
pub(crate) fn of_servers(trusted: Vec<CertificateDer<'static>>, checks_names: bool) -> Arc<dyn ServerCertVerifier> {
    Arc::new(ServerVerifier { trust: Trust::new(trusted), checks_names })
}

/// Checks a server's certificate, which is followed by its issuers, for any host name.
pub(crate) fn check_server(
    trusted: Vec<CertificateDer<'static>>,
    chain: &[CertificateDer<'_>],
    now: UnixTime,
) -> Result<(), Error> {
    let (certificate, intermediates) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
    Trust::new(trusted).verify(certificate, intermediates, Role::Server, now)
}

fn rejected(reason: &str) -> Error {
    Error::General(format!("the peer's certificate is rejected: {reason}"))
}

/// Verifies that a peer has the private key of its certificate.
fn verify_handshake(
    message: &[u8],
    certificate: &[u8],
    signature: &DigitallySignedStruct,
    is_tls13: bool,
) -> Result<HandshakeSignatureValid, Error> {
    let key = Fields::parse(certificate).and_then(|fields| fields.public_key()).map_err(rejected)?;
    let algorithm = key.handshake_algorithm(signature.scheme, is_tls13);
    match algorithm.is_some_and(|algorithm| key.has_signed(algorithm, message, signature.signature())) {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

impl Trust {
    fn new(certificates: Vec<CertificateDer<'static>>) -> Self {
        let (mut all, mut anchors) = (RootCertStore::empty(), RootCertStore::empty());
        all.add_parsable_certificates(certificates.iter().cloned());
        for certificate in certificates.iter().filter(|it| path_rules::check_anchor(it).is_ok()) {
            // A certificate that cannot be added issues no others.
            let _ = stand_in::add_anchor(&mut anchors, certificate);
        }
        Self { certificates, subjects: all.subjects(), anchors }
    }

    /// Verifies a peer's certificate.
    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<(), Error> {
        if intermediates.len() >= MAX_CHAIN {
            return Err(rejected(&format!("its chain has more than {MAX_CHAIN} certificates")));
        }
        let leaf = path_rules::parse(certificate).map_err(rejected)?;
        if self.certificates.contains(certificate) {
            return check_validity(&leaf, now);
        }
        path_rules::check_leaf(certificate, role).map_err(rejected)?;
        let issuers = intermediates.iter().map(|issuer| &issuer[..]);
        let permitted = issuers.filter(|issuer| path_rules::check_intermediate(issuer, certificate, role).is_ok());
        StandIns::new(certificate, permitted)?.find_path(&self.anchors, now).map_err(|error| match error {
            Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
                self.unfit_issuer(certificate, intermediates, role).unwrap_or(error)
            }
            error => error,
        })
    }

    /// Explains a missing path, if the peer's chain names an issuer that [`path_rules`] does not permit.
    fn unfit_issuer(&self, leaf: &[u8], intermediates: &[CertificateDer<'_>], role: Role) -> Option<Error> {
        let explain = |issuer: &[u8], reason: &str| {
            Some(Error::General(format!(
                "{:.500} may not issue the peer's certificate: {reason}",
                distinguished_name(issuer)?
            )))
        };
        let unfit = |it: &CertificateDer<'_>| explain(it, path_rules::check_intermediate(it, leaf, role).err()?);
        // A root that the peer has sent counts only if it is in the trust store, whatever its form.
        let is_root = |it: &CertificateDer<'_>| Fields::parse(it).is_ok_and(|fields| fields.issuer == fields.subject);
        intermediates.iter().filter(|it| !is_root(it)).find_map(unfit).or_else(|| {
            let top = intermediates.last().and_then(|it| Fields::parse(it).ok());
            let name = top.or(Fields::parse(leaf).ok())?.issuer;
            let is_named = |it: &&CertificateDer<'_>| Fields::parse(it).is_ok_and(|fields| fields.subject == name);
            let anchor = self.certificates.iter().find(is_named)?;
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
        // Reject the match if a CA that may be in the path has name constraints. rustls does not apply them to common
        // names, so such a CA could otherwise issue a certificate for any host.
        let is_unconstrained = |issuer: &CertificateDer<'_>| {
            Certificate::from_der(issuer)
                .is_ok_and(|it| matches!(it.tbs_certificate().get_extension::<NameConstraints>(), Ok(None)))
        };
        let chain = || std::iter::once(certificate).chain(intermediates).filter_map(|it| Fields::parse(it).ok());
        let mut constrained = self.anchors.roots.iter().filter(|anchor| anchor.name_constraints.is_some());
        is_match
            && intermediates.iter().all(is_unconstrained)
            && !constrained.any(|anchor| chain().any(|it| it.issuer.value() == &anchor.subject[..]))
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
        self.trust.verify(certificate, intermediates, Role::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, certificate, signature, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, certificate, signature, true)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        handshake_schemes()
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
        trust.verify(certificate, intermediates, Role::Server, now)?;
        if self.checks_names && !trust.matches_common_name(certificate, intermediates, name) {
            StandIns::new(certificate, std::iter::empty())?.check_name(name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, certificate, signature, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake(message, certificate, signature, true)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        handshake_schemes()
    }
}
