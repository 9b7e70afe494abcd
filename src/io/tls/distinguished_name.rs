//! The subject of a certificate in Java's format (`X500Principal.getName`): RFC 2253, with the most specific part
//! first.

use std::collections::BTreeSet;

use sorting::Collect as _;
use x509_cert::attr::AttributeTypeAndValue;
use x509_cert::der::asn1::{AnyRef, ObjectIdentifier};
use x509_cert::der::{Decode, Encode, Tag, Tagged};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use crate::path_rules::Certificate;
use crate::x509::Fields;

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
    let mut parts = Vec::new();
    for attributes in subject(certificate)? {
        parts.push(attributes.iter().map(attribute).collect::<Option<Vec<_>>>()?.join("+"));
    }
    Some(parts.join(","))
}

/// Returns the parts of the subject, the most specific one first. The attributes of a part keep their order, as in
/// Java; `x509_cert` would sort them.
fn subject(certificate: &[u8]) -> Option<Vec<Vec<AttributeTypeAndValue>>> {
    let sets: Vec<AnyRef<'_>> = Fields::parse(certificate).ok()?.subject.decode_as().ok()?;
    sets.iter().rev().map(|set| AnyRef::new(Tag::Sequence, set.value()).ok()?.decode_as().ok()).collect()
}

/// Returns the subject alternative names of a DER certificate, each DER-encoded.
pub fn subject_alternative_names(certificate: &[u8]) -> BTreeSet<Vec<u8>> {
    let names = Certificate::from_der(certificate).ok().and_then(|certificate| {
        let extension = certificate.tbs_certificate().get_extension::<SubjectAltName>();
        extension.ok().flatten().map(|(_, names)| names.0)
    });
    names.into_iter().flatten().filter_map(|name| name.to_der().ok()).collect_set()
}

/// Returns the most specific common name (CN) of a DER certificate, for host name verification. Returns `None` if the
/// certificate has a DNS subject alternative name, which takes precedence over the CN.
pub(crate) fn fallback_host_name(certificate: &[u8]) -> Option<String> {
    let parsed = Certificate::from_der(certificate).ok()?;
    let names = parsed.tbs_certificate().get_extension::<SubjectAltName>().ok()?;
    if names.is_some_and(|(_, names)| names.0.iter().any(|name| matches!(name, GeneralName::DnsName(_)))) {
        return None;
    }
    common_name(certificate)
}

/// Returns the first common name (CN) of the most specific part that has one (`X500Name.findMostSpecificAttribute`).
pub(crate) fn common_name(certificate: &[u8]) -> Option<String> {
    text(subject(certificate)?.iter().flatten().find(|attribute| attribute.oid == COMMON_NAME)?)
}

fn attribute(attribute: &AttributeTypeAndValue) -> Option<String> {
    let oid = attribute.oid.to_string();
    let name = NAMES.iter().find(|(known, _)| *known == oid).map(|(_, name)| *name);
    match name.zip(text(attribute)) {
        Some((name, text)) => Some(format!("{name}={}", escape(&text))),
        None => {
            let hex = hex::encode(attribute.value.to_der().ok()?);
            Some(format!("{}=#{hex}", name.unwrap_or(&oid)))
        }
    }
}

/// Returns the value as text, if it has one of the string types.
fn text(attribute: &AttributeTypeAndValue) -> Option<String> {
    let bytes = attribute.value.value();
    match attribute.value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String => String::from_utf8(bytes.to_vec()).ok(),
        Tag::TeletexString | Tag::GeneralString => Some(bytes.iter().copied().map(char::from).collect()),
        Tag::BmpString => String::from_utf16be(bytes).ok(),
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
    escaped.replace('\0', "\\00")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(tag: Tag, content: &[u8]) -> Vec<u8> {
        AnyRef::new(tag, content).unwrap().to_der().unwrap()
    }

    /// Returns a certificate that has only a subject, whose parts consist of common names.
    fn certificate(tag: Tag, parts: &[&[&str]]) -> Vec<u8> {
        let name =
            |it: &&str| encoded(Tag::Sequence, &[COMMON_NAME.to_der().unwrap(), encoded(tag, it.as_bytes())].concat());
        let part = |names: &&[&str]| encoded(Tag::Set, &Vec::from_iter(names.iter().flat_map(name)));
        let subject = encoded(Tag::Sequence, &Vec::from_iter(parts.iter().flat_map(part)));
        let null = encoded(Tag::Null, &[]);
        let signed = encoded(Tag::Sequence, &[null.repeat(4), subject, null.clone()].concat());
        encoded(Tag::Sequence, &[signed, null.repeat(2)].concat())
    }

    #[test]
    fn several_common_names_keep_their_order_and_the_first_of_the_last_part_counts() {
        for [first, second] in [["a", "b"], ["b", "a"]] {
            let certificate = certificate(Tag::Utf8String, &[&["top"], &[first, second]]);
            assert_eq!(distinguished_name(&certificate).unwrap(), format!("CN={first}+CN={second},CN=top"));
            assert_eq!(common_name(&certificate).unwrap(), first);
        }
    }

    #[test]
    fn no_byte_of_a_name_is_lost() {
        for (tag, value, expected) in [
            (Tag::BmpString, "\0a", "CN=a"),
            (Tag::BmpString, "\0ab", "CN=#1e03006162"),
            (Tag::GeneralString, "a", "CN=a"),
            (Tag::Utf8String, "a\0", "CN=a\\00"),
            (Tag::Utf8String, " a\u{a0}", "CN=\\ a\u{a0}"),
        ] {
            assert_eq!(distinguished_name(&certificate(tag, &[&[value]])).unwrap(), expected);
        }
    }
}
