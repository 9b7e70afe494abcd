//! Key stores and trust stores (`DefaultSslEngineFactory`): PEM files and values, PKCS#12 and JKS files.

use std::collections::BTreeSet;
use std::sync::Arc;

use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use parking_lot::Mutex;
use pkcs8::der::asn1::OctetStringRef;
use pkcs8::der::{Decode, Encode};
use pkcs8::{EncryptedPrivateKeyInfoRef, ObjectIdentifier, PrivateKeyInfoRef};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use sec1::EcPrivateKey;
use x509_cert::Certificate;

use crate::settings::Settings;
use crate::verifier::version_1;
use crate::{TlsError, jks, pem};

/// This node's private key and certificate chain.
pub(crate) struct KeyEntry {
    /// The certificate, followed by its issuers.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) key: PrivateKeyDer<'static>,
}

impl KeyEntry {
    /// Creates an entry. `key` is the private key in PKCS#8 format.
    fn new(chain: Vec<CertificateDer<'static>>, key: Vec<u8>) -> Self {
        let key_pair = chain.first().and_then(|certificate| with_public_key(&key, certificate));
        Self { chain, key: PrivateKeyDer::Pkcs8(key_pair.unwrap_or(key).into()) }
    }

    /// Checks that the key belongs to the certificate, and returns both for use in handshakes.
    pub(crate) fn into_resolver(self, provider: &CryptoProvider) -> Result<Arc<SingleCertAndKey>, rustls::Error> {
        let Some(v1_certificate) = self.chain.first().and_then(version_1) else {
            return Ok(Arc::new(CertifiedKey::from_der(self.chain, self.key, provider)?.into()));
        };
        // rustls can present an X.509 version 1 certificate, but cannot parse it, so compare the public keys here.
        let key = provider.key_provider.load_private_key(self.key)?;
        let expected = v1_certificate.tbs_certificate().subject_public_key_info().to_der().ok();
        if key.public_key().map(|found| found.to_vec()) != expected {
            return Err(rustls::InconsistentKeys::KeyMismatch.into());
        }
        Ok(Arc::new(CertifiedKey::new(self.chain, key).into()))
    }
}

/// Adds the certificate's public key to an EC private key: Java omits the public key, but `ring` needs it. Returns
/// `None` for other keys.
fn with_public_key(key: &[u8], certificate: &[u8]) -> Option<Vec<u8>> {
    const ELLIPTIC_CURVE: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
    let info = PrivateKeyInfoRef::from_der(key).ok().filter(|info| info.algorithm.oid == ELLIPTIC_CURVE)?;
    let certificate = Certificate::from_der(certificate).ok()?;
    let public_key = certificate.tbs_certificate().subject_public_key_info().subject_public_key.raw_bytes();
    let private_key = EcPrivateKey::from_der(info.private_key.as_bytes()).ok()?;
    let completed = EcPrivateKey { public_key: Some(public_key), ..private_key }.to_der().ok()?;
    PrivateKeyInfoRef::new(info.algorithm, OctetStringRef::new(&completed).ok()?).to_der().ok()
}

/// Loads this node's private key and certificate chain; `None` if no key store is configured.
pub(crate) fn key_entry(settings: &Settings<'_>) -> Result<Option<KeyEntry>, TlsError> {
    let is_pem = settings.text("ssl.keystore.type") == Some("PEM");
    let (location, password) = (settings.text("ssl.keystore.location"), settings.text("ssl.keystore.password"));
    let key_password = settings.text("ssl.key.password");
    let (key, chain) = (settings.text("ssl.keystore.key"), settings.text("ssl.keystore.certificate.chain"));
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
        (Some(key), Some(chain), None) => {
            of_pem(&[key, chain], key_password).map(Some).map_err(|why| settings.invalid(why))
        }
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
            let text = String::from_utf8_lossy(&read(path)?).into_owned();
            of_pem(&[&text], key_password).map(Some).map_err(|why| TlsError::Store(format!("{path}: {why}")))
        }
        (None, None, Some(path)) => {
            let password = password.ok_or_else(|| {
                settings.invalid("SSL key store is specified, but key store password is not specified.")
            })?;
            warn_if_public(path);
            let entry = of_store(&read(path)?, password, key_password.unwrap_or(password));
            entry.map(Some).map_err(|why| TlsError::Store(format!("{path}: {why}")))
        }
    }
}

/// Loads the trusted certificates; `None` if no trust store is configured.
pub(crate) fn trusted(settings: &Settings<'_>) -> Result<Option<Vec<CertificateDer<'static>>>, TlsError> {
    let is_pem = settings.text("ssl.truststore.type") == Some("PEM");
    let (location, password) = (settings.text("ssl.truststore.location"), settings.text("ssl.truststore.password"));
    let certificates = match (settings.text("ssl.truststore.certificates"), location) {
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
        (Some(text), None) => certificates_of_pem(text).map_err(|why| settings.invalid(why))?,
        (None, None) => return Ok(None),
        (None, Some(path)) => {
            let file = read(path)?;
            let certificates = match is_pem {
                true => certificates_of_pem(&String::from_utf8_lossy(&file)),
                false => certificates_of_store(&file, password),
            };
            certificates.map_err(|why| TlsError::Store(format!("{path}: {why}")))?
        }
    };
    match certificates.is_empty() {
        true => Err(settings.invalid("the trust store has no certificates")),
        false => Ok(Some(certificates)),
    }
}

/// Warns once for each file, however many listeners and checks read it.
fn warn_if_public(path: &str) {
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if host::fs::is_public(path) && WARNED.lock().insert(path.to_owned()) {
        tracing::warn!(path, "all users of this machine can read the private key");
    }
}

fn read(path: &str) -> Result<Vec<u8>, TlsError> {
    host::fs::read(path).map_err(|error| TlsError::File { path: path.to_owned(), error })
}

/// Returns the private key and all certificates in these PEM texts. There must be exactly one key.
fn of_pem(texts: &[&str], password: Option<&str>) -> Result<KeyEntry, String> {
    let (mut keys, mut chain) = (Vec::new(), Vec::new());
    for text in texts {
        for (label, content) in pem::blocks(text).ok_or("the PEM text is malformed")? {
            match label {
                "CERTIFICATE" => chain.push(content.into()),
                "PRIVATE KEY" => keys.push(content),
                "ENCRYPTED PRIVATE KEY" => {
                    let password = password.ok_or("the private key is encrypted, but there is no ssl.key.password")?;
                    let encrypted = EncryptedPrivateKeyInfoRef::try_from(&content[..]);
                    let key = encrypted.and_then(|key| key.decrypt(password));
                    keys.push(
                        key.map_err(|error| format!("the private key cannot be decrypted: {error}"))?
                            .as_bytes()
                            .to_vec(),
                    );
                }
                "RSA PRIVATE KEY" | "EC PRIVATE KEY" => {
                    return Err(format!("{label}: convert the private key with `openssl pkcs8 -topk8`"));
                }
                _ => {}
            }
        }
    }
    if chain.is_empty() {
        return Err("there is no certificate".to_owned());
    }
    match <[Vec<u8>; 1]>::try_from(keys) {
        Ok([key]) => Ok(KeyEntry::new(chain, key)),
        Err(keys) => Err(format!("there are {} private keys instead of one", keys.len())),
    }
}

fn certificates_of_pem(text: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let blocks = pem::blocks(text).ok_or("the PEM text is malformed")?;
    Ok(blocks.into_iter().filter(|(label, _)| *label == "CERTIFICATE").map(|(_, content)| content.into()).collect())
}

/// Returns the first private key of a PKCS#12 or JKS file. As in Java, the format is detected from the content, not
/// from the configured store type.
fn of_store(file: &[u8], password: &str, key_password: &str) -> Result<KeyEntry, String> {
    if file.starts_with(&jks::MAGIC) {
        let entries = jks::parse(file, Some(password))?;
        let (key, chain) = entries.keys.into_iter().next().ok_or("it has no private key")?;
        let key = key.decrypt(key_password).ok_or("the password of the private key is incorrect")?;
        let chain = chain.into_iter().map(CertificateDer::from).collect();
        return Ok(KeyEntry::new(chain, key));
    }
    let store = KeyStore::from_pkcs12(file, password, Pkcs12ImportPolicy::Strict).map_err(|error| error.to_string())?;
    let (_, entry) = store.private_key_chain().ok_or("it has no private key with a certificate")?;
    let chain = entry.certs().iter().map(|certificate| certificate.as_der().to_vec().into()).collect();
    Ok(KeyEntry::new(chain, entry.key().as_der().to_vec()))
}

fn certificates_of_store(file: &[u8], password: Option<&str>) -> Result<Vec<CertificateDer<'static>>, String> {
    if file.starts_with(&jks::MAGIC) {
        let entries = jks::parse(file, password)?;
        let key_certificates = entries.keys.into_iter().filter_map(|(_, chain)| chain.into_iter().next());
        return Ok(entries.trusted.into_iter().chain(key_certificates).map(CertificateDer::from).collect());
    }
    let open = |policy| KeyStore::from_pkcs12(file, password.unwrap_or_default(), policy).map_err(|it| it.to_string());
    // OpenSSL does not mark certificates as trusted, so all count in a file without keys. In a file with a key, the
    // unmarked ones are the key's issuers, which Java does not trust.
    let all = open(Pkcs12ImportPolicy::Raw)?;
    let store = if all.private_key_chain().is_some() { open(Pkcs12ImportPolicy::Strict)? } else { all };
    let certificates = store.entries().filter_map(|(_, entry)| match entry {
        KeyStoreEntry::Certificate(certificate) => Some(certificate),
        KeyStoreEntry::PrivateKeyChain(entry) => entry.certs().first(),
        KeyStoreEntry::Secret(_) => None,
    });
    Ok(certificates.map(|certificate| certificate.as_der().to_vec().into()).collect())
}
