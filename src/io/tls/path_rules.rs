//! The rules for certificate paths in which Java differs from rustls (`PKIXValidator`, `EndEntityChecker`).
//!
//! rustls treats every trusted certificate as a CA, reads no key usage, and applies name constraints only to subject
//! alternative names. It also rejects extensions that Java accepts, so those are checked here and hidden from it. Each
//! check returns the reason for a rejection.

use std::collections::BTreeSet;
use std::net::IpAddr;

use x509_cert::Version;
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::Decode;
use x509_cert::der::asn1::{AnyRef, BitStringRef, ObjectIdentifier};
use x509_cert::ext::Extension;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{NameConstraints, PolicyConstraints, SubjectAltName};

use crate::distinguished_name::common_name;
use crate::x509::{Fields, MALFORMED};

/// A certificate, parsed as leniently as Java does: for example, its serial number may exceed 20 bytes.
pub(crate) type Certificate = CertificateInner<Raw>;

const KEY_USAGE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.15");
const SUBJECT_ALT_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.17");
const BASIC_CONSTRAINTS: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.19");
const NAME_CONSTRAINTS: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.30");
const CERTIFICATE_POLICIES: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.32");
const POLICY_MAPPINGS: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.33");
const POLICY_CONSTRAINTS: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.36");
const EXTENDED_KEY_USAGE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.37");
const INHIBIT_ANY_POLICY: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.54");
const NETSCAPE_TYPE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.113730.1.1");
const EMAIL_ADDRESS: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.1");

/// The extensions that a certificate may mark as critical. CRL distribution points are not among them: if critical,
/// that extension demands a revocation check, but rustls would accept the extension and ignore it.
const MAY_BE_CRITICAL: [ObjectIdentifier; 9] = [
    KEY_USAGE,
    SUBJECT_ALT_NAME,
    BASIC_CONSTRAINTS,
    NAME_CONSTRAINTS,
    CERTIFICATE_POLICIES,
    POLICY_MAPPINGS,
    POLICY_CONSTRAINTS,
    EXTENDED_KEY_USAGE,
    INHIBIT_ANY_POLICY,
];

/// Bits of the key usage.
const DIGITAL_SIGNATURE: u8 = 0x80;
const KEY_CERT_SIGN: u8 = 0x04;

/// Extended key usages.
const ANY_PURPOSE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.37.0");
const SERVER_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1");
const CLIENT_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.2");

/// The side of a connection, with its bit in the Netscape certificate type.
#[derive(Clone, Copy)]
pub(crate) enum Role {
    Client = 0x80,
    Server = 0x40,
}

/// The place of a certificate in a path.
#[derive(Clone, Copy)]
pub(crate) enum Position {
    Leaf,
    Issuer,
}

pub(crate) fn parse(certificate: &[u8]) -> Result<Certificate, &'static str> {
    let certificate = Certificate::from_der(certificate).map_err(|_| MALFORMED)?;
    let (mut seen, has_version_3) = (BTreeSet::new(), certificate.tbs_certificate().version() == Version::V3);
    let is_valid = extensions(&certificate).all(|extension| has_version_3 && seen.insert(extension.extn_id));
    if is_valid { Ok(certificate) } else { Err(MALFORMED) }
}

/// Returns the extensions that are left to rustls.
pub(crate) fn unchecked_extensions(certificate: &Certificate, position: Position) -> impl Iterator<Item = &Extension> {
    let checked = match position {
        // A peer's own certificate may be marked as a CA.
        Position::Leaf => [EXTENDED_KEY_USAGE, BASIC_CONSTRAINTS, NETSCAPE_TYPE].to_vec(),
        Position::Issuer => [EXTENDED_KEY_USAGE, POLICY_CONSTRAINTS].to_vec(),
    };
    // Any policy is accepted, so policies matter only if a CA requires one, and such a CA is rejected.
    let irrelevant = [CERTIFICATE_POLICIES, POLICY_MAPPINGS, INHIBIT_ANY_POLICY];
    extensions(certificate).filter(move |it| !checked.contains(&it.extn_id) && !irrelevant.contains(&it.extn_id))
}

/// Checks that a certificate of the trust store may issue other certificates. A certificate of version 1 has no
/// extensions that could say so, and counts as a CA.
pub(crate) fn check_anchor(anchor: &[u8]) -> Result<(), &'static str> {
    Fields::parse(anchor)?.public_key()?;
    let anchor = parse(anchor)?;
    if anchor.tbs_certificate().version() == Version::V1 { Ok(()) } else { check_ca(&anchor) }
}

/// Checks that a certificate that the peer sent may be in the path of `leaf`.
pub(crate) fn check_intermediate(intermediate: &[u8], leaf: &[u8], role: Role) -> Result<(), &'static str> {
    let intermediate = parse_for(intermediate, role)?;
    check_ca(&intermediate)?;
    let fields = intermediate.tbs_certificate();
    match fields.get_extension::<NameConstraints>().map_err(|_| MALFORMED)? {
        Some((_, constraints)) if !permits_subject(&constraints, leaf)? => {
            Err("its name constraints do not permit the subject")
        }
        _ => Ok(()),
    }
}

/// Checks that a certificate may identify this side of a connection.
pub(crate) fn check_leaf(leaf: &[u8], role: Role) -> Result<(), &'static str> {
    let leaf = &parse_for(leaf, role)?;
    let has_critical_names = extensions(leaf).any(|it| it.extn_id == SUBJECT_ALT_NAME && it.critical);
    if leaf.tbs_certificate().subject().iter().next().is_none() && !has_critical_names {
        return Err("it has neither a subject nor critical alternative names");
    }
    if !allows(leaf, KEY_USAGE, DIGITAL_SIGNATURE) {
        return Err("its key usage lacks digitalSignature");
    }
    if !allows(leaf, NETSCAPE_TYPE, role as u8) {
        return Err("its Netscape certificate type does not allow this use");
    }
    Ok(())
}

/// Parses a certificate of a peer's chain, and checks its algorithms and its extended key usage.
fn parse_for(certificate: &[u8], role: Role) -> Result<Certificate, &'static str> {
    let fields = Fields::parse(certificate)?;
    fields.public_key()?;
    fields.signature_algorithm()?;
    let certificate = parse(certificate)?;
    check_demands(&certificate)?;
    let (needed, reason) = match role {
        Role::Client => (CLIENT_AUTH, "its extended key usage lacks clientAuth"),
        Role::Server => (SERVER_AUTH, "its extended key usage lacks serverAuth"),
    };
    let is_allowed = extension(&certificate, EXTENDED_KEY_USAGE).is_none_or(|value| {
        // Compare bytes: `ObjectIdentifier` cannot hold some of the long identifiers that Windows CAs use.
        let is_sufficient = |purpose: &AnyRef<'_>| [&needed, &ANY_PURPOSE].map(AnyRef::from).contains(purpose);
        Vec::<AnyRef<'_>>::from_der(value).is_ok_and(|purposes| purposes.iter().any(is_sufficient))
    });
    if is_allowed { Ok(certificate) } else { Err(reason) }
}

/// Rejects a certificate that demands a check which is not implemented here (`PKIXMasterCertPathValidator`,
/// `PolicyChecker`).
fn check_demands(certificate: &Certificate) -> Result<(), &'static str> {
    for critical in extensions(certificate).filter(|it| it.critical) {
        if !MAY_BE_CRITICAL.contains(&critical.extn_id) {
            return Err("it has a critical extension that is not supported");
        }
        if critical.extn_id == CERTIFICATE_POLICIES {
            let policies = Vec::<Vec<AnyRef<'_>>>::from_der(critical.extn_value.as_bytes()).map_err(|_| MALFORMED)?;
            if policies.iter().any(|fields| fields.len() != 1) {
                return Err("its critical policies have qualifiers");
            }
        }
    }
    let policy = certificate.tbs_certificate().get_extension::<PolicyConstraints>().map_err(|_| MALFORMED)?;
    match policy.is_some_and(|(_, policy)| policy.require_explicit_policy.is_some()) {
        true => Err("it requires an explicit policy, which is not supported"),
        false => Ok(()),
    }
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

fn extensions(certificate: &Certificate) -> impl Iterator<Item = &Extension> {
    certificate.tbs_certificate().extensions().into_iter().flatten()
}

fn extension(certificate: &Certificate, id: ObjectIdentifier) -> Option<&[u8]> {
    let found = extensions(certificate).find(|extension| extension.extn_id == id);
    found.map(|extension| extension.extn_value.as_bytes())
}

/// Returns true if an extension that lists usages is absent, or has `bit` in its first byte.
fn allows(certificate: &Certificate, id: ObjectIdentifier, bit: u8) -> bool {
    extension(certificate, id).is_none_or(|value| {
        BitStringRef::from_der(value).is_ok_and(|bits| bits.raw_bytes().first().is_some_and(|first| first & bit != 0))
    })
}

/// Checks the common name and the email address in a certificate's subject against a CA's name constraints. As in Java,
/// the common name is checked only if there is no subject alternative name of its kind (DNS or IP), and the email
/// address only if there is none at all (`NameConstraintsExtension.verify`). The check matters because the subject
/// becomes a client's principal.
fn permits_subject(constraints: &NameConstraints, leaf: &[u8]) -> Result<bool, &'static str> {
    let (common_name, leaf) = (common_name(leaf), parse(leaf)?);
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
    let Some(name) = common_name else { return Ok(true) };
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
    let Some(start) = name.len().checked_sub(domain.len()) else { return false };
    let (rest, end) = name.as_bytes().split_at(start);
    end.eq_ignore_ascii_case(domain.as_bytes())
        && (rest.is_empty() || rest.ends_with(b".") || domain.is_empty() || domain.starts_with('.'))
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
