//! Parses the signed fields of a certificate, and the algorithms that they name. The fields are kept as the issuer
//! encoded them. Each error in this module is a text that says why the certificate cannot be used.

use x509_cert::der::asn1::{AnyRef, BitStringRef, ObjectIdentifier, UintRef};
use x509_cert::der::{Decode, Encode, Tagged};
use x509_cert::spki::{AlgorithmIdentifierRef, SubjectPublicKeyInfoRef};

use crate::signatures::{Algorithm, Curve, Hash, Kind, PublicKey, RsaUse};

pub(crate) const MALFORMED: &str = "it is malformed";
const WEAK_HASH: &str = "it is signed with SHA-1 or MD5, which can be forged";
const OTHER_ALGORITHM: &str = "it is signed with an algorithm that is not supported";
const RSASSA_PSS: &str = "1.2.840.113549.1.1.10";

/// A certificate of any version.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fields<'a> {
    /// The `TBSCertificate`.
    signed: AnyRef<'a>,
    algorithm: AnyRef<'a>,
    signature: AnyRef<'a>,
    pub(crate) serial_number: AnyRef<'a>,
    pub(crate) issuer: AnyRef<'a>,
    pub(crate) validity: AnyRef<'a>,
    pub(crate) subject: AnyRef<'a>,
    pub(crate) key_info: AnyRef<'a>,
}

impl<'a> Fields<'a> {
    pub(crate) fn parse(certificate: &'a [u8]) -> Result<Self, &'static str> {
        let [signed, algorithm, signature] = items::<AnyRef<'a>, 3>(certificate).ok_or(MALFORMED)?;
        let fields: Vec<AnyRef<'a>> = signed.decode_as().map_err(|_| MALFORMED)?;
        let has_version = fields.first().is_some_and(|first| first.tag().is_context_specific());
        match fields[usize::from(has_version)..] {
            [serial_number, inner, issuer, validity, subject, key_info, ..] if inner == algorithm => {
                Ok(Self { signed, algorithm, signature, serial_number, issuer, validity, subject, key_info })
            }
            _ => Err(MALFORMED),
        }
    }

    pub(crate) fn public_key(&self) -> Result<PublicKey, &'static str> {
        public_key(self.key_info)
    }

    pub(crate) fn signature_algorithm(&self) -> Result<Algorithm, &'static str> {
        let algorithm: AlgorithmIdentifierRef<'_> = self.algorithm.decode_as().map_err(|_| MALFORMED)?;
        Ok(match algorithm.oid.to_string().as_str() {
            "1.2.840.113549.1.1.11" => Algorithm::RsaPkcs1(Hash::Sha256),
            "1.2.840.113549.1.1.12" => Algorithm::RsaPkcs1(Hash::Sha384),
            "1.2.840.113549.1.1.13" => Algorithm::RsaPkcs1(Hash::Sha512),
            "1.2.840.10045.4.3.2" => Algorithm::Ecdsa(Hash::Sha256),
            "1.2.840.10045.4.3.3" => Algorithm::Ecdsa(Hash::Sha384),
            "1.2.840.10045.4.3.4" => Algorithm::Ecdsa(Hash::Sha512),
            "1.3.101.112" => Algorithm::Ed25519,
            RSASSA_PSS => match pss_parameters(algorithm.parameters.ok_or(MALFORMED)?)? {
                (hash, mask_hash, salt) if mask_hash == Some(hash) => Algorithm::RsaPss(hash, salt),
                _ => return Err(OTHER_ALGORITHM),
            },
            "1.2.840.113549.1.1.4" | "1.2.840.113549.1.1.5" | "1.2.840.10045.4.1" => return Err(WEAK_HASH),
            _ => return Err(OTHER_ALGORITHM),
        })
    }

    pub(crate) fn is_signed_by(&self, key: &PublicKey) -> bool {
        let signature = self.signature.decode_as::<BitStringRef<'_>>().ok().and_then(|bits| bits.as_bytes());
        match (self.signature_algorithm(), self.signed.to_der(), signature) {
            (Ok(algorithm), Ok(signed), Some(signature)) => key.has_signed(algorithm, &signed, signature),
            _ => false,
        }
    }
}

/// Reads a sequence of exactly `N` items.
pub(crate) fn items<'a, T: Decode<'a>, const N: usize>(sequence: &'a [u8]) -> Option<[T; N]> {
    Vec::<T>::from_der(sequence).ok()?.try_into().ok()
}

/// Reads a `SubjectPublicKeyInfo`.
pub(crate) fn public_key(key_info: AnyRef<'_>) -> Result<PublicKey, &'static str> {
    let info: SubjectPublicKeyInfoRef<'_> = key_info.decode_as().map_err(|_| MALFORMED)?;
    let key = info.subject_public_key.as_bytes().ok_or(MALFORMED)?;
    let rsa = |usage| {
        let [modulus, exponent] = items::<UintRef<'_>, 2>(key).ok_or(MALFORMED)?;
        PublicKey::restricted_rsa(modulus.as_bytes(), exponent.as_bytes(), usage)
    };
    match info.algorithm.oid.to_string().as_str() {
        "1.2.840.113549.1.1.1" => rsa(RsaUse::Any),
        RSASSA_PSS => {
            let parameters = info.algorithm.parameters.filter(|it| !it.is_null()).map(pss_parameters).transpose()?;
            rsa(RsaUse::Pss(parameters.map(|(hash, ..)| hash)))
        }
        "1.2.840.10045.2.1" => {
            let curve = match info.algorithm.parameters_oid().map(|curve| curve.to_string()).as_deref() {
                Ok("1.2.840.10045.3.1.7") => Curve::P256,
                Ok("1.3.132.0.34") => Curve::P384,
                Ok("1.3.132.0.35") => Curve::P521,
                _ => return Err("its key is not on one of the named curves P-256, P-384 and P-521"),
            };
            Ok(PublicKey(Kind::Ec(curve, key.to_vec())))
        }
        "1.3.101.112" => Ok(PublicKey::ed25519(key)),
        "1.2.840.10040.4.1" => Err("its key is a DSA key, which is obsolete and which TLS 1.3 forbids"),
        _ => Err("its key is not an RSA, EC or Ed25519 key"),
    }
}

/// Reads the hash, the hash of the mask function and the length of the salt (RFC 4055). Both hashes default to SHA-1.
fn pss_parameters(parameters: AnyRef<'_>) -> Result<(Hash, Option<Hash>, usize), &'static str> {
    const MGF1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.8");
    let fields: Vec<AnyRef<'_>> = parameters.decode_as().map_err(|_| MALFORMED)?;
    let field = |number| fields.iter().find(|field| field.tag().number().0 == number).map(|field| field.value());
    let algorithm = |field| AlgorithmIdentifierRef::from_der(field).map_err(|_| MALFORMED);
    let hash = hash_of(algorithm(field(0).ok_or(WEAK_HASH)?)?).ok_or(OTHER_ALGORITHM)?;
    let mask = field(1).map(algorithm).transpose()?.filter(|mask| mask.oid == MGF1);
    let mask_hash = mask.and_then(|mask| hash_of(mask.parameters?.decode_as().ok()?));
    let salt = field(2).map_or(Ok(20), u16::from_der).map_err(|_| MALFORMED)?;
    Ok((hash, mask_hash, salt.into()))
}

fn hash_of(algorithm: AlgorithmIdentifierRef<'_>) -> Option<Hash> {
    match algorithm.oid.to_string().as_str() {
        "2.16.840.1.101.3.4.2.1" => Some(Hash::Sha256),
        "2.16.840.1.101.3.4.2.2" => Some(Hash::Sha384),
        "2.16.840.1.101.3.4.2.3" => Some(Hash::Sha512),
        _ => None,
    }
}
