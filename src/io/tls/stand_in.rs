//! Lets rustls search for a path through certificates that Java accepts and rustls would not parse or verify.
//!
//! rustls gets a *stand-in* for each certificate: a generated certificate of version 3 with the same names, validity
//! and extensions, except for the extensions that [`path_rules`](crate::path_rules) checks. rustls builds the path from
//! the stand-ins, and checks validity, path lengths, name constraints and critical extensions.
//!
//! A stand-in has no real key or signature. Its key field holds the original's whole `SubjectPublicKeyInfo`, and its
//! signature field holds its position in the chain. When rustls asks [`StandIns`] to verify a signature, we use that
//! position to find the original certificate, and verify its real signature with the issuer's real key.
//!
//! Before rustls checks any signature, it tries every order of the issuers whose names match, which can take very long.
//! So we give rustls only the issuers that a chain of valid signatures links to a trusted CA. If even those can be
//! ordered in too many ways, we reject the certificate.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, ServerName, SignatureVerificationAlgorithm, UnixTime,
};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};
use sorting::Order as _;
use x509_cert::der::asn1::{AnyRef, BitStringRef};
use x509_cert::der::{self, Decode, Encode, SliceReader, Tag, TagNumber};

use crate::path_rules::{self, Position};
use crate::x509::{self, Fields};

/// The algorithm of all keys and signatures of stand-ins: the object identifier 2.999, which is reserved for examples.
const PLACEHOLDER: &[u8] = &[6, 2, 0x88, 0x37];
const VERSION_3: &[u8] = &[0xa0, 3, 2, 1, 2];
/// The most partial paths that a search may try. Five issuers that all have the same name make 325.
const MAX_PARTIAL_PATHS: usize = 400;

/// The stand-ins of a peer's certificate and of its possible issuers, in this order.
#[derive(Debug)]
pub(crate) struct StandIns<'a> {
    certificates: Vec<CertificateDer<'static>>,
    /// The signed part of each stand-in, with the original.
    originals: Vec<(Vec<u8>, Fields<'a>)>,
    /// The result of each verification, by the certificate's position and the issuer's key info.
    verified: Mutex<BTreeMap<(usize, Vec<u8>), bool>>,
}

/// Adds the stand-in of a trusted CA.
pub(crate) fn add_anchor(anchors: &mut RootCertStore, certificate: &CertificateDer<'_>) -> Result<(), Error> {
    let fields = Fields::parse(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let key_info = key_info(&fields).map_err(|_| CertificateError::BadEncoding)?;
    anchors.add(certificate.clone())?;
    if let Some(added) = anchors.roots.last_mut() {
        added.subject_public_key_info = key_info.into();
    }
    Ok(())
}

impl<'a> StandIns<'a> {
    pub(crate) fn new(leaf: &'a [u8], issuers: impl Iterator<Item = &'a [u8]>) -> Result<Self, Error> {
        let mut all = Self { certificates: Vec::new(), originals: Vec::new(), verified: Mutex::default() };
        all.push(leaf, Position::Leaf).ok_or(CertificateError::BadEncoding)?;
        for issuer in issuers {
            all.push(issuer, Position::Issuer).ok_or(CertificateError::BadEncoding)?;
        }
        Ok(all)
    }

    fn push(&mut self, original: &'a [u8], position: Position) -> Option<()> {
        let (fields, parsed) = (Fields::parse(original).ok()?, path_rules::parse(original).ok()?);
        let extensions = path_rules::unchecked_extensions(&parsed, position).map(|extension| extension.to_der());
        let signed = signed_part(&fields, &extensions.collect::<der::Result<Vec<_>>>().ok()?.concat()).ok()?;
        let index = BitStringRef::from_bytes(&[u8::try_from(self.originals.len()).ok()?]).ok()?.to_der().ok()?;
        let certificate = sequence(&[&signed[..], &sequence(PLACEHOLDER).ok()?, &index].concat()).ok()?;
        self.certificates.push(certificate.into());
        self.originals.push((signed, fields));
        Some(())
    }

    /// Searches for a path from the peer's certificate to one of `anchors`, which [`add_anchor`] has filled.
    pub(crate) fn find_path(&self, anchors: &RootCertStore, now: UnixTime) -> Result<(), Error> {
        let issuers = self.vouched_issuers(anchors);
        if self.partial_paths(&mut vec![0], &issuers) > MAX_PARTIAL_PATHS {
            return Err(Error::General("too many issuers of the peer's certificate have the same name".to_owned()));
        }
        let has_forged_issuer = self.verified.lock().keys().any(|(at, _)| !issuers.contains(at));
        let issuers = Vec::from_iter(issuers.iter().map(|issuer| self.certificates[*issuer].clone()));
        // Stand-ins have no extended key usage, so the search for servers serves for clients too.
        match verify_server_cert_signed_by_trust_anchor(&self.leaf()?, anchors, &issuers, now, &[self]) {
            Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) if has_forged_issuer => {
                Err(CertificateError::BadSignature.into())
            }
            result => result,
        }
    }

    /// Returns the positions of the issuer certificates that a chain of valid signatures links to a trusted CA in
    /// `anchors`. The search starts at the trusted CAs, so it never verifies a signature with a key that the peer has
    /// made up.
    fn vouched_issuers(&self, anchors: &RootCertStore) -> Vec<usize> {
        let mut vouched = Vec::new();
        let mut add_issued_by = |name: &[u8], key_info: &[u8], new: &mut Vec<usize>| {
            for at in 1..self.originals.len() {
                if self.original(at).issuer.value() == name && !vouched.contains(&at) && self.is_signed(at, key_info) {
                    vouched.push(at);
                    new.push(at);
                }
            }
        };
        let mut new = Vec::new();
        for anchor in &anchors.roots {
            let Ok(key_info) = original_key_info(&anchor.subject_public_key_info) else { continue };
            add_issued_by(&anchor.subject, key_info, &mut new);
        }
        while let Some(at) = new.pop() {
            let Ok(key_info) = self.original(at).key_info.to_der() else { continue };
            add_issued_by(self.original(at).subject.value(), &key_info, &mut new);
        }
        vouched.order();
        vouched
    }

    /// Counts the ways in which rustls could continue `path`. Stops soon after [`MAX_PARTIAL_PATHS`].
    fn partial_paths(&self, path: &mut Vec<usize>, issuers: &[usize]) -> usize {
        let identity = |at: usize| (self.original(at).subject, self.original(at).key_info);
        let wanted = self.original(path[path.len() - 1]).issuer;
        let mut count = 0;
        for &issuer in issuers {
            let is_loop = path.iter().any(|at| identity(*at) == identity(issuer));
            if self.original(issuer).subject == wanted && !is_loop && count <= MAX_PARTIAL_PATHS {
                path.push(issuer);
                count += 1 + self.partial_paths(path, issuers);
                path.pop();
            }
        }
        count
    }

    fn original(&self, at: usize) -> &Fields<'a> {
        &self.originals[at].1
    }

    fn is_signed(&self, at: usize, key_info: &[u8]) -> bool {
        *self.verified.lock().entry((at, key_info.to_vec())).or_insert_with(|| {
            let Ok(key_info) = AnyRef::from_der(key_info) else { return false };
            x509::public_key(key_info).is_ok_and(|key| self.original(at).is_signed_by(&key))
        })
    }

    /// Checks that the alternative names of the peer's certificate include a host.
    pub(crate) fn check_name(&self, name: &ServerName<'_>) -> Result<(), Error> {
        verify_server_name(&self.leaf()?, name)
    }

    fn leaf(&self) -> Result<ParsedCertificate<'_>, Error> {
        ParsedCertificate::try_from(&self.certificates[0])
    }
}

impl SignatureVerificationAlgorithm for StandIns<'_> {
    fn verify_signature(&self, key_info: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let [index] = *signature else { return Err(InvalidSignature) };
        let (signed, _) = self.originals.get(usize::from(index)).ok_or(InvalidSignature)?;
        match signed == message && self.is_signed(usize::from(index), key_info) {
            true => Ok(()),
            false => Err(InvalidSignature),
        }
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        AlgorithmIdentifier::from_slice(PLACEHOLDER)
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        AlgorithmIdentifier::from_slice(PLACEHOLDER)
    }
}

fn signed_part(original: &Fields<'_>, extensions: &[u8]) -> der::Result<Vec<u8>> {
    let mut fields = vec![
        VERSION_3.to_vec(),
        original.serial_number.to_der()?,
        sequence(PLACEHOLDER)?,
        original.issuer.to_der()?,
        original.validity.to_der()?,
        original.subject.to_der()?,
        sequence(&key_info(original)?)?,
    ];
    if !extensions.is_empty() {
        let tag = Tag::ContextSpecific { constructed: true, number: TagNumber(3) };
        fields.push(AnyRef::new(tag, &sequence(extensions)?)?.to_der()?);
    }
    sequence(&fields.concat())
}

/// Returns the content of a stand-in's `SubjectPublicKeyInfo`.
fn key_info(original: &Fields<'_>) -> der::Result<Vec<u8>> {
    Ok([sequence(PLACEHOLDER)?, BitStringRef::from_bytes(&original.key_info.to_der()?)?.to_der()?].concat())
}

/// Reverses [`key_info`].
fn original_key_info(stand_in: &[u8]) -> der::Result<&[u8]> {
    let mut reader = SliceReader::new(stand_in)?;
    AnyRef::decode(&mut reader)?;
    Ok(BitStringRef::decode(&mut reader)?.raw_bytes())
}

fn sequence(content: &[u8]) -> der::Result<Vec<u8>> {
    AnyRef::new(Tag::Sequence, content)?.to_der()
}
