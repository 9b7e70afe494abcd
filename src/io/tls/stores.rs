//! Key stores and trust stores (`DefaultSslEngineFactory`): PEM files and values, PKCS#12, JKS and JCEKS files.

mod encrypted_key;
pub(crate) mod inline;
mod jks;
mod p12;
mod pem;

use std::collections::BTreeSet;

use parking_lot::Mutex;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;

use crate::TlsError;
use crate::own_keys::{KeyEntry, OwnKeys};
use crate::settings::{JavaProperties, SslSettings};

/// The Java property that names the default trust store.
pub(crate) const JAVA_TRUST_STORE: &str = "javax.net.ssl.trustStore";

const WRONG_PASSWORD: &str = "it was tampered with, or the password is incorrect";

/// Loads this node's private keys and their certificate chains; `None` if no key store is configured.
pub(crate) fn own_keys(settings: &dyn SslSettings) -> Result<Option<OwnKeys>, TlsError> {
    read_keys(settings, OwnKeys::new)
}

/// Reads the key store. `choose` builds the result from the store's entries. It also returns a reason for each entry
/// that it has skipped.
fn read_keys<T>(
    settings: &dyn SslSettings,
    choose: impl Fn(Vec<Result<KeyEntry, String>>) -> Result<(T, Vec<String>), String>,
) -> Result<Option<T>, TlsError> {
    let is_pem = settings.text("ssl.keystore.type") == Some("PEM");
    let (location, password) = (settings.text("ssl.keystore.location"), settings.text("ssl.keystore.password"));
    let key_password = settings.text("ssl.key.password");
    let (key, chain) = (settings.text("ssl.keystore.key"), settings.text("ssl.keystore.certificate.chain"));
    let usable = |source: &str, entries: Result<Vec<_>, String>| {
        let (keys, skipped) = entries.and_then(&choose).map_err(|why| settings.unusable(source, why))?;
        for reason in skipped {
            warn_once(format!("{source}: an entry of the key store is skipped: {reason}"));
        }
        Ok(Some(keys))
    };
    match (key, chain, location) {
        (Some(_), ..) if !is_pem => {
            Err(settings.invalid("SSL private key can be specified only for PEM, but key store type is not PEM."))
        }
        (Some(_), _, Some(_)) => {
            Err(settings.invalid("Both SSL key store location and separate private key are specified."))
        }
        _ if is_pem && password.is_some() => Err(settings.invalid(
            "SSL key store password cannot be specified with PEM format, only key password may be specified.",
        )),
        (Some(key), Some(chain), None) => usable("ssl.keystore.key", Ok(vec![of_pem(&[key, chain], key_password)])),
        (Some(_), None, None) => {
            Err(settings.invalid("SSL private key is specified, but certificate chain is not specified."))
        }
        (None, Some(_), _) => {
            Err(settings.invalid("SSL certificate chain is specified, but private key is not specified"))
        }
        (None, None, None) if password.is_some() => {
            Err(settings.invalid("SSL key store is not specified, but key store password is specified."))
        }
        (None, None, None) => Ok(None),
        (None, None, Some(path)) if is_pem => {
            warn_if_public(path);
            usable(path, Ok(vec![of_pem(&[&String::from_utf8_lossy(&read(settings, path)?)], key_password)]))
        }
        (None, None, Some(path)) => {
            let password = password.ok_or_else(|| {
                settings.invalid("SSL key store is specified, but key store password is not specified.")
            })?;
            warn_if_public(path);
            usable(path, of_store(&read(settings, path)?, password, key_password.unwrap_or(password)))
        }
    }
}

/// Loads the trusted certificates; `None` if no trust store is configured.
pub(crate) fn trusted(settings: &dyn SslSettings) -> Result<Option<Vec<CertificateDer<'static>>>, TlsError> {
    let is_pem = settings.text("ssl.truststore.type") == Some("PEM");
    let (location, password) = (settings.text("ssl.truststore.location"), settings.text("ssl.truststore.password"));
    let (source, certificates) = match (settings.text("ssl.truststore.certificates"), location) {
        (Some(_), _) if !is_pem => {
            return Err(settings
                .invalid("SSL trust store certs can be specified only for PEM, but trust store type is not PEM."));
        }
        (Some(_), Some(_)) => {
            return Err(
                settings.invalid("Both SSL trust store location and separate trust certificates are specified.")
            );
        }
        _ if is_pem && password.is_some() => {
            return Err(settings.invalid("SSL trust store password cannot be specified for PEM format."));
        }
        (Some(text), None) => ("ssl.truststore.certificates", certificates_of_pem(text)),
        (None, None) => return Ok(None),
        (None, Some(path)) if is_pem => (path, certificates_of_pem(&String::from_utf8_lossy(&read(settings, path)?))),
        (None, Some(path)) => (path, certificates_of_store(&read(settings, path)?, password)),
    };
    checked(settings, source, certificates).map(Some)
}

/// Loads the certificates that are trusted if no trust store is configured. They come from the file in the Java
/// property `javax.net.ssl.trustStore`, or else from the operating system.
pub(crate) fn trusted_by_default(
    settings: &dyn SslSettings,
    java: &JavaProperties,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    if settings.text("ssl.truststore.password").is_some() {
        return Err(settings.invalid("SSL trust store is not specified, but trust store password is specified."));
    }
    if let Some(path) = java.get(JAVA_TRUST_STORE) {
        let password = java.get("javax.net.ssl.trustStorePassword").filter(|password| !password.is_empty());
        return checked(settings, path, certificates_of_store(&read(settings, path)?, password));
    }
    let mut system = rustls_native_certs::load_native_certs();
    system.certs.retain(is_well_formed);
    if system.certs.is_empty() {
        let cause = system.errors.first().map(|error| format!(": {error}")).unwrap_or_default();
        return Err(
            settings.invalid(&format!("there is no ssl.truststore.location, and the system trusts no CA{cause}"))
        );
    }
    Ok(system.certs)
}

fn checked(
    settings: &dyn SslSettings,
    source: &str,
    certificates: Result<Vec<CertificateDer<'static>>, String>,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let reason = match certificates {
        Ok(all) if all.is_empty() => "the trust store has no certificates".to_owned(),
        Ok(all) => match all.iter().position(|certificate| !is_well_formed(certificate)) {
            Some(index) => format!("certificate number {} is malformed", index + 1),
            None => return Ok(all),
        },
        Err(reason) => reason,
    };
    Err(settings.unusable(source, reason))
}

pub(crate) fn is_well_formed(certificate: &CertificateDer<'_>) -> bool {
    RootCertStore::empty().add(certificate.clone()).is_ok()
}

/// Logs a warning about a store or a key once, however often it is read.
pub fn warn_once(warning: String) {
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if WARNED.lock().insert(warning.clone()) {
        tracing::warn!("{warning}");
    }
}

fn warn_if_public(path: &str) {
    if host::fs::is_public(path) {
        warn_once(format!("{path}: all users of this machine can read the private key"));
    }
}

fn read(settings: &dyn SslSettings, path: &str) -> Result<Vec<u8>, TlsError> {
    host::fs::read_config(path).map_err(|error| TlsError::File {
        owner: settings.owner(),
        path: path.to_owned(),
        error,
    })
}

/// Returns the private key and all certificates in these PEM texts. There must be exactly one key.
pub(crate) fn of_pem(texts: &[&str], password: Option<&str>) -> Result<KeyEntry, String> {
    let (mut keys, mut chain) = (Vec::new(), Vec::new());
    for text in texts {
        for (label, content) in pem::blocks(text).ok_or("the PEM text is malformed")? {
            match label {
                "CERTIFICATE" => chain.push(content.into()),
                "PRIVATE KEY" => keys.push(content),
                "ENCRYPTED PRIVATE KEY" => {
                    let password = password.ok_or("the private key is encrypted, but there is no ssl.key.password")?;
                    keys.push(encrypted_key::decrypt(&content, password)?);
                }
                "RSA PRIVATE KEY" | "EC PRIVATE KEY" => {
                    return Err(format!("{label}: convert the private key with `openssl pkcs8 -topk8`"));
                }
                _ => {}
            }
        }
    }
    match <[Vec<u8>; 1]>::try_from(keys) {
        Ok([key]) => Ok(KeyEntry { key, chain }),
        Err(keys) => Err(format!("there are {} private keys instead of one", keys.len())),
    }
}

fn certificates_of_pem(text: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let blocks = pem::blocks(text).ok_or("the PEM text is malformed")?;
    Ok(blocks.into_iter().filter(|(label, _)| *label == "CERTIFICATE").map(|(_, content)| content.into()).collect())
}

/// Returns the private keys of a file. As in Java, the format is detected from the content, not from the configured
/// store type.
pub(crate) fn of_store(
    file: &[u8],
    password: &str,
    key_password: &str,
) -> Result<Vec<Result<KeyEntry, String>>, String> {
    if !jks::is_java_store(file) {
        return Ok(p12::keys(file, password, key_password)?.into_iter().map(Ok).collect());
    }
    let entries = jks::parse(file, Some(password))?.keys.into_iter().map(|(key, chain)| {
        let chain = chain.into_iter().map(CertificateDer::from).collect();
        Ok(KeyEntry { key: encrypted_key::decrypt(&key, key_password)?, chain })
    });
    Ok(entries.collect())
}

pub(crate) fn certificates_of_store(
    file: &[u8],
    password: Option<&str>,
) -> Result<Vec<CertificateDer<'static>>, String> {
    if !jks::is_java_store(file) {
        return p12::certificates(file, password);
    }
    let entries = jks::parse(file, password)?;
    let key_certificates = entries.keys.into_iter().filter_map(|(_, chain)| chain.into_iter().next());
    Ok(entries.trusted.into_iter().chain(key_certificates).map(CertificateDer::from).collect())
}
