//! The rules that Java applies to certificate paths and rustls does not (`PKIXValidator`, `EndEntityChecker`).
//!
//! rustls treats every trusted certificate as a CA, reads no key usage, and applies name constraints only to subject
//! alternative names. Each function here returns the reason for a rejection.

use std::net::IpAddr;

use x509_cert::Version;
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::Decode;
use x509_cert::der::asn1::{AnyRef, BitStringRef, ObjectIdentifier};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{NameConstraints, PolicyConstraints, SubjectAltName};

/// A certificate, parsed as leniently as Java does: for example, its serial number may exceed 20 bytes.
pub(crate) type Certificate = CertificateInner<Raw>;

use crate::distinguished_name::common_name;

const KEY_USAGE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.15");
const BASIC_CONSTRAINTS: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.19");
const NETSCAPE_TYPE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.113730.1.1");
const EMAIL_ADDRESS: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.1");

/// Bits of the key usage.
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_CERT_SIGN: u8 = 0x04;

const MALFORMED: &str = "it is malformed";

/// The side of a connection, with its bit in the Netscape certificate type.
#[derive(Clone, Copy)]
pub(crate) enum Role {
    Client = 0x80,
    Server = 0x40,
}

pub(crate) fn parse(certificate: &[u8]) -> Result<Certificate, &'static str> {
    Certificate::from_der(certificate).map_err(|_| MALFORMED)
}

/// Checks that a certificate of the trust store may issue others. Version 1 has no extensions that could say so, and
/// counts as a CA.
pub(crate) fn check_anchor(anchor: &[u8]) -> Result<(), &'static str> {
    let anchor = parse(anchor)?;
    if anchor.tbs_certificate().version() == Version::V1 { Ok(()) } else { check_ca(&anchor) }
}

/// Checks that a certificate that the peer sent may be in the path of `leaf`.
pub(crate) fn check_intermediate(intermediate: &[u8], leaf: &Certificate) -> Result<(), &'static str> {
    let intermediate = parse(intermediate)?;
    check_ca(&intermediate)?;
    let fields = intermediate.tbs_certificate();
    // Policies are not evaluated, so a CA that demands one is rejected.
    let policy = fields.get_extension::<PolicyConstraints>().map_err(|_| MALFORMED)?;
    if policy.is_some_and(|(_, policy)| policy.require_explicit_policy.is_some()) {
        return Err("it requires an explicit policy, which is not supported");
    }
    match fields.get_extension::<NameConstraints>().map_err(|_| MALFORMED)? {
        Some((_, constraints)) if !permits_subject(&constraints, leaf)? => {
            Err("its name constraints do not permit the subject")
        }
        _ => Ok(()),
    }
}

/// Checks that a certificate may identify this side of a connection.
pub(crate) fn check_leaf(leaf: &Certificate, role: Role) -> Result<(), &'static str> {
    if !allows(leaf, KEY_USAGE, DIGITAL_SIGNATURE) {
        return Err("its key usage lacks digitalSignature");
    }
    if !allows(leaf, NETSCAPE_TYPE, role as u8) {
        return Err("its Netscape certificate type does not allow this use");
    }
    Ok(())
}

fn check_ca(certificate: &Certificate) -> Result<(), &'static str> {
    // Read only the first field: `x509_cert` rejects path lengths above 255, which Java accepts.
    let fields = extension(certificate, BASIC_CONSTRAINTS).and_then(|value| Vec::<AnyRef<'_>>::from_der(value).ok());
    if fields.and_then(|fields| fields.first()?.decode_as::<bool>().ok()) != Some(true) {
        return Err("it is not a CA certificate");
    }
    if !allows(certificate, KEY_USAGE, KEY_CERT_SIGN) {
        return Err("its key usage lacks keyCertSign");
    }
    Ok(())
}

fn extension(certificate: &Certificate, id: ObjectIdentifier) -> Option<&[u8]> {
    let found = certificate.tbs_certificate().extensions()?.iter().find(|extension| extension.extn_id == id);
    found.map(|extension| extension.extn_value.as_bytes())
}

/// Returns true if an extension that lists usages is absent, or has `bit` in its first byte.
fn allows(certificate: &Certificate, id: ObjectIdentifier, bit: u8) -> bool {
    extension(certificate, id).is_none_or(|value| {
        BitStringRef::from_der(value).is_ok_and(|bits| bits.raw_bytes().first().is_some_and(|first| first & bit != 0))
    })
}

/// Applies name constraints to the parts of the subject that stand in for missing alternative names
/// (`NameConstraintsExtension.verify`). The subject matters most: it becomes a client's principal.
fn permits_subject(constraints: &NameConstraints, leaf: &Certificate) -> Result<bool, &'static str> {
    let names = leaf.tbs_certificate().get_extension::<SubjectAltName>().map_err(|_| MALFORMED)?;
    let names = names.map(|(_, names)| names.0).unwrap_or_default();
    let [permitted, excluded] = [&constraints.permitted_subtrees, &constraints.excluded_subtrees]
        .map(|subtrees| subtrees.iter().flatten().map(|subtree| &subtree.base).collect::<Vec<_>>());
    // `contains` returns `None` for a subtree of another kind of name.
    let permits = |contains: &dyn Fn(&GeneralName) -> Option<bool>| {
        let any = |subtrees: &[&GeneralName]| subtrees.iter().filter_map(|base| contains(base)).max();
        any(&permitted) != Some(false) && any(&excluded) != Some(true)
    };
    // Email constraints are not evaluated: they reject every address, as they do in rustls.
    let has_email = leaf.tbs_certificate().subject().iter().any(|attribute| attribute.oid == EMAIL_ADDRESS);
    let constrains_email = permitted.iter().chain(&excluded).any(|base| matches!(base, GeneralName::Rfc822Name(_)));
    if names.is_empty() && has_email && constrains_email {
        return Ok(false);
    }
    let Some(name) = common_name(leaf) else { return Ok(true) };
    Ok(match name.parse::<IpAddr>() {
        Ok(address) => {
            names.iter().any(|name| matches!(name, GeneralName::IpAddress(_)))
                || permits(&|base| match base {
                    GeneralName::IpAddress(subnet) => Some(is_in_subnet(address, subnet.as_bytes())),
                    _ => None,
                })
        }
        Err(_) => {
            !is_host_name(&name)
                || names.iter().any(|name| matches!(name, GeneralName::DnsName(_)))
                || permits(&|base| match base {
                    GeneralName::DnsName(domain) => Some(is_in_domain(&name, domain.as_str())),
                    _ => None,
                })
        }
    })
}

fn is_host_name(name: &str) -> bool {
    name.split('.').all(|label| {
        label.starts_with(|c: char| c.is_ascii_alphanumeric())
            && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    })
}

/// A domain with a leading dot contains only its subdomains, and an empty one contains all names.
fn is_in_domain(name: &str, domain: &str) -> bool {
    name.to_ascii_lowercase()
        .strip_suffix(&domain.to_ascii_lowercase())
        .is_some_and(|rest| rest.is_empty() || rest.ends_with('.') || domain.is_empty() || domain.starts_with('.'))
}

/// `subnet` is an address followed by its mask.
fn is_in_subnet(address: IpAddr, subnet: &[u8]) -> bool {
    let address = match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let (network, mask) = subnet.split_at(subnet.len() / 2);
    address.len() == network.len()
        && address.iter().zip(network).zip(mask).all(|((address, network), mask)| (address ^ network) & mask == 0)
}
