//! The subject of a certificate in Java's format (`X500Principal.getName`): RFC 2253, with the most specific part
//! first.

use std::collections::BTreeSet;

use x509_cert::attr::AttributeTypeAndValue;
use x509_cert::der::asn1::ObjectIdentifier;
use x509_cert::der::{Decode, Encode, Tag, Tagged};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use crate::path_rules::Certificate;

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");

/// The attributes that are written by name. All others are written as an OID, with their value in hexadecimal.
const NAMES: &[(&str, &str)] = &[
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// Returns the subject of a DER-encoded certificate; `None` if it is malformed.
pub fn distinguished_name(certificate: &[u8]) -> Option<String> {
    let certificate = Certificate::from_der(certificate).ok()?;
    let subject = certificate.tbs_certificate().subject();
    let part = |attributes: Vec<Option<String>>| Some(attributes.into_iter().collect::<Option<Vec<_>>>()?.join("+"));
    let parts = subject.iter_rdn().map(|attributes| part(attributes.iter().map(attribute).collect()));
    let mut parts = parts.collect::<Option<Vec<_>>>()?;
    parts.reverse();
    Some(parts.join(","))
}

/// Returns the subject alternative names of a DER certificate, each DER-encoded.
pub fn subject_alternative_names(certificate: &[u8]) -> BTreeSet<Vec<u8>> {
    let names = Certificate::from_der(certificate).ok().and_then(|certificate| {
        let extension = certificate.tbs_certificate().get_extension::<SubjectAltName>();
        extension.ok().flatten().map(|(_, names)| names.0)
    });
    names.into_iter().flatten().filter_map(|name| name.to_der().ok()).collect()
}

/// Returns the most specific common name (CN) of a DER certificate, for host name verification. Returns `None` if the
/// certificate has a DNS subject alternative name, which takes precedence over the CN.
pub(crate) fn fallback_host_name(certificate: &[u8]) -> Option<String> {
    let certificate = Certificate::from_der(certificate).ok()?;
    let names = certificate.tbs_certificate().get_extension::<SubjectAltName>().ok()?;
    if names.is_some_and(|(_, names)| names.0.iter().any(|name| matches!(name, GeneralName::DnsName(_)))) {
        return None;
    }
    common_name(&certificate)
}

/// Returns the most specific common name (CN) of a certificate.
pub(crate) fn common_name(certificate: &Certificate) -> Option<String> {
    let subject = certificate.tbs_certificate().subject();
    subject.iter().filter(|attribute| attribute.oid == COMMON_NAME).last().and_then(text)
}

fn attribute(attribute: &AttributeTypeAndValue) -> Option<String> {
    let oid = attribute.oid.to_string();
    let name = NAMES.iter().find(|(known, _)| *known == oid).map(|(_, name)| *name);
    match name.zip(text(attribute)) {
        Some((name, text)) => Some(format!("{name}={}", escape(&text))),
        None => {
            let value = attribute.value.to_der().ok()?;
            let hex: String = value.iter().map(|byte| format!("{byte:02x}")).collect();
            Some(format!("{}=#{hex}", name.unwrap_or(&oid)))
        }
    }
}

/// Returns the value as text, if it has one of the string types.
fn text(attribute: &AttributeTypeAndValue) -> Option<String> {
    let bytes = attribute.value.value();
    match attribute.value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String => String::from_utf8(bytes.to_vec()).ok(),
        Tag::TeletexString => Some(bytes.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let units: Vec<u16> = bytes.chunks_exact(2).map(|pair| u16::from_be_bytes([pair[0], pair[1]])).collect();
            String::from_utf16(&units).ok()
        }
        _ => None,
    }
}

/// Escapes special characters, and leading and trailing spaces.
fn escape(text: &str) -> String {
    let trimmed = text.trim_matches(|c: char| c == ' ' || c == '\r');
    let start = text.find(trimmed).unwrap_or(0);
    let mut escaped = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        let is_leading_or_trailing = at < start || at >= start + trimmed.len();
        if is_leading_or_trailing || ",=+<>#;\"\\".contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}
