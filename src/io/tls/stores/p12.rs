//! PKCS#12 files.

use p12_keystore::error::Error;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use pkcs8::der::asn1::{Any, AnyRef, ObjectIdentifier, OctetString};
use pkcs8::der::{Decode, Encode};
use pkcs12::pfx::Pfx;
use pkcs12::safe_bag::SafeContents;
use pkcs12::{AuthenticatedSafe, PKCS_12_KEY_BAG_OID, PKCS_12_PKCS8_KEY_BAG_OID};
use rustls::pki_types::CertificateDer;

use super::encrypted_key;
use crate::own_keys::KeyEntry;

/// The type of content that is not encrypted as a whole.
const DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");

/// Returns the private keys, in the order of their aliases.
pub(super) fn keys(file: &[u8], password: &str, key_password: &str) -> Result<Vec<KeyEntry>, String> {
    let open = |file: &[u8]| KeyStore::from_pkcs12(file, password, Pkcs12ImportPolicy::Strict);
    let store = match open(file) {
        // The keys have their own password, but the PKCS#12 library uses one password for both the file and its keys.
        // So decrypt the keys ourselves and try again. A wrong store password cannot be the cause here, because it
        // fails the earlier MAC check, with a different error.
        Err(Error::Pkcs5Error(_) | Error::UnpadError | Error::DerError(_) | Error::InvalidPrivateKey)
            if key_password != password =>
        {
            open(&with_decrypted_keys(file, key_password).map_err(|error| error.to_string())?)
        }
        other => other,
    };
    let store = store.map_err(explain)?;
    let entries = store.entries().filter_map(|(_, entry)| match entry {
        KeyStoreEntry::PrivateKeyChain(entry) => {
            Some(KeyEntry { key: entry.key().as_der().to_vec(), chain: entry.certs().iter().map(der_of).collect() })
        }
        _ => None,
    });
    Ok(entries.collect())
}

/// Returns the trusted certificates, and those of the keys.
pub(super) fn certificates(file: &[u8], password: Option<&str>) -> Result<Vec<CertificateDer<'static>>, String> {
    let open = |policy| KeyStore::from_pkcs12(file, password.unwrap_or_default(), policy).map_err(explain);
    // Java's `keytool` marks the certificates that are trusted, but OpenSSL does not. So in a file without keys, we
    // trust all certificates. In a file with a key, the unmarked certificates are the issuers of the key's certificate.
    // Java does not trust those, so we leave them out.
    let all = open(Pkcs12ImportPolicy::Raw)?;
    let store = if all.private_key_chain().is_some() { open(Pkcs12ImportPolicy::Strict)? } else { all };
    let certificates = store.entries().filter_map(|(_, entry)| match entry {
        KeyStoreEntry::Certificate(certificate) => Some(certificate),
        KeyStoreEntry::PrivateKeyChain(entry) => entry.certs().first(),
        KeyStoreEntry::Secret(_) => None,
    });
    Ok(certificates.map(der_of).collect())
}

fn der_of(certificate: &p12_keystore::Certificate) -> CertificateDer<'static> {
    certificate.as_der().to_vec().into()
}

fn explain(error: Error) -> String {
    match error {
        Error::MacError(_) => super::WRONG_PASSWORD.to_owned(),
        Error::Pkcs5Error(_) | Error::UnpadError => format!("its content cannot be decrypted: {error}"),
        Error::DerError(_) => format!("it is not a JKS, JCEKS or DER-encoded PKCS#12 file: {error}"),
        error => error.to_string(),
    }
}

/// Returns the file with its keys decrypted. The MAC is removed, because it no longer matches.
fn with_decrypted_keys(file: &[u8], key_password: &str) -> Result<Vec<u8>, Box<dyn std::error::Error>> {
    let unwrap = |content: &Any| content.decode_as::<OctetString>();
    let wrap = |content: Vec<u8>| Any::encode_from(&OctetString::new(content)?);
    let mut pfx = Pfx::from_der(file)?;
    let mut safes = AuthenticatedSafe::from_der(unwrap(&pfx.auth_safe.content)?.as_bytes())?;
    for safe in safes.iter_mut().filter(|safe| safe.content_type == DATA) {
        let mut bags = SafeContents::from_der(unwrap(&safe.content)?.as_bytes())?;
        for bag in &mut bags {
            // The library reads a bag's value with its enclosing tag, but expects the value without that tag for
            // writing.
            bag.bag_value = AnyRef::from_der(&bag.bag_value)?.value().to_vec();
            if bag.bag_id == PKCS_12_PKCS8_KEY_BAG_OID {
                (bag.bag_id, bag.bag_value) =
                    (PKCS_12_KEY_BAG_OID, encrypted_key::decrypt(&bag.bag_value, key_password)?);
            }
        }
        safe.content = wrap(bags.to_der()?)?;
    }
    (pfx.auth_safe.content, pfx.mac_data) = (wrap(safes.to_der()?)?, None);
    Ok(pfx.to_der()?)
}
