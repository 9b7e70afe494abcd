//! The entry points of the fuzz targets. They process untrusted bytes as a handshake or a node's startup does, but
//! without I/O.

use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use crate::own_keys::OwnKeys;
use crate::{stores, verifier};

/// Returns true if a node that trusts one certificate accepts a chain: from a client, or from the server `localhost`.
/// `now` is the time since 1970.
pub fn accepts_chain(trusted: &[u8], leaf: &[u8], issuers: &[&[u8]], now: Duration) -> bool {
    let trusted = vec![CertificateDer::from(trusted.to_vec())];
    let issuers: Vec<CertificateDer<'_>> = issuers.iter().map(|issuer| CertificateDer::from(*issuer)).collect();
    let (leaf, now) = (CertificateDer::from(leaf), UnixTime::since_unix_epoch(now));
    let Ok(host) = ServerName::try_from("localhost") else { return false };
    let as_client = verifier::of_clients(trusted.clone(), true).verify_client_cert(&leaf, &issuers, now);
    let as_server = verifier::of_servers(trusted, true).verify_server_cert(&leaf, &issuers, &host, &[], now);
    as_client.is_ok() || as_server.is_ok()
}

/// Returns true if a PKCS#12, JKS or JCEKS file has a usable key, or else only certificates.
pub fn is_usable_store(file: &[u8], password: &str, key_password: &str) -> bool {
    let certificates = stores::certificates_of_store(file, Some(password)).unwrap_or_default();
    match stores::of_store(file, password, key_password) {
        Ok(keys) if keys.is_empty() => certificates.iter().any(stores::is_well_formed),
        keys => keys.and_then(OwnKeys::new).is_ok(),
    }
}

/// Returns true if a PEM text has a usable key.
pub fn is_usable_pem(text: &str, key_password: &str) -> bool {
    OwnKeys::new(vec![stores::of_pem(&[text], Some(key_password))]).is_ok()
}
