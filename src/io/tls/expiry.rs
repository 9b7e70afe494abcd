//! Finds when a node's certificates and their issuers' certificates expire.

use std::fmt;

use rustls::pki_types::CertificateDer;
use sorting::Order as _;
use x509_cert::der::DateTime;

use crate::loaded::Stores;
use crate::verifier::MAX_CHAIN;
use crate::x509::Fields;
use crate::{distinguished_name, path_rules};

/// A warning appears this long before an expiry: four weeks. Renewal jobs commonly run 30 days ahead, so a working job
/// causes no warning.
const WARNING_SECONDS: u64 = 28 * 86_400;

/// The dates of a certificate.
pub(crate) struct Validity {
    subject: String,
    from: DateTime,
    until: DateTime,
    /// True if every peer checks this certificate's dates. That holds for the certificate of the node's first key, and
    /// for its issuer if that is an intermediate CA outside the trust store. It does not hold for other CAs: many peers
    /// ignore the dates of a CA that they trust, and may not need the certificates further up the chain.
    pub(crate) is_essential: bool,
}

impl Validity {
    fn of(certificate: &[u8], is_essential: bool) -> Option<Self> {
        let parsed = path_rules::parse(certificate).ok()?;
        let dates = parsed.tbs_certificate().validity();
        Some(Self {
            subject: distinguished_name(certificate).unwrap_or_default(),
            from: dates.not_before.to_date_time(),
            until: dates.not_after.to_date_time(),
            is_essential,
        })
    }

    /// Returns the expiry in seconds since 1970.
    pub(crate) fn end(&self) -> u64 {
        self.until.unix_duration().as_secs()
    }

    pub(crate) fn has_begun(&self) -> bool {
        now() >= self.from.unix_duration().as_secs()
    }

    pub(crate) fn has_ended(&self) -> bool {
        now() > self.end()
    }

    pub(crate) fn ends_soon(&self) -> bool {
        now() + WARNING_SECONDS > self.end()
    }
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { subject, from, until, .. } = self;
        if self.has_ended() {
            write!(f, "the certificate {subject} expired at {until}")
        } else if self.has_begun() {
            write!(f, "the certificate {subject} expires at {until}")
        } else {
            write!(f, "the certificate {subject} is not valid before {from}")
        }
    }
}

/// Returns the expiry of a certificate in seconds since 1970; `None` if the certificate is malformed.
pub(crate) fn end_of(certificate: &[u8]) -> Option<u64> {
    let parsed = path_rules::parse(certificate).ok()?;
    Some(parsed.tbs_certificate().validity().not_after.to_unix_duration().as_secs())
}

/// Returns the time in seconds since 1970.
pub(crate) fn now() -> u64 {
    host::clock::now().0.unsigned_abs() / 1_000
}

/// Returns the dates of each key's certificate and of its issuers, the earliest expiry first. The other CAs in the
/// trust store are left out, because CA bundles often include expired certificates.
pub(crate) fn of(stores: &Stores) -> Vec<Validity> {
    let Some(keys) = &stores.keys else { return Vec::new() };
    let mut found = Vec::new();
    for (entry, chain) in keys.chains().enumerate() {
        let mut next = chain.first();
        for depth in 0..MAX_CHAIN {
            let Some(certificate) = next else { break };
            let is_anchor = stores.trusted.contains(certificate) || is_self_issued(certificate);
            let is_essential = entry == 0 && (depth == 0 || (depth == 1 && !is_anchor));
            found.extend(Validity::of(certificate, is_essential));
            if is_anchor {
                break;
            }
            next = issuer(certificate, &stores.trusted).or_else(|| issuer(certificate, chain));
        }
    }
    found.order_by_key(Validity::end);
    found
}

pub(crate) fn is_self_issued(certificate: &[u8]) -> bool {
    Fields::parse(certificate).is_ok_and(|fields| fields.issuer == fields.subject)
}

/// Returns the certificate's issuer among `candidates`. If a CA was renewed with the same key, several match, and the
/// one that expires last is returned.
fn issuer<'a>(certificate: &[u8], candidates: &'a [CertificateDer<'static>]) -> Option<&'a CertificateDer<'static>> {
    let issued = Fields::parse(certificate).ok()?;
    let issuers = candidates.iter().filter(|candidate| {
        let Ok(fields) = Fields::parse(candidate) else { return false };
        fields.subject == issued.issuer && fields.public_key().is_ok_and(|key| issued.is_signed_by(&key))
    });
    issuers.max_by_key(|issuer| Some(Validity::of(issuer, false)?.end()))
}
