//! Public keys, and the verification of signatures in certificates, handshakes and tokens.
//!
//! `ring` verifies what it can. The RustCrypto crates verify the rest: the curve P-521, ECDSA with SHA-512, and RSA-PSS
//! with a salt that is not as long as the hash, which is OpenSSL's default.

use p521::ecdsa::signature::hazmat::PrehashVerifier;
use ring::signature::{self as fast, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use rsa::{BoxedUint, Pss};
use rustls::SignatureScheme;
use sha2::digest::FixedOutputReset;
use sha2::{Digest, Sha256, Sha384, Sha512};

/// The hash functions that may be signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hash {
    /// SHA-256.
    Sha256,
    /// SHA-384.
    Sha384,
    /// SHA-512.
    Sha512,
}

/// The curves of ECDSA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Curve {
    /// secp256r1.
    P256,
    /// secp384r1.
    P384,
    /// secp521r1.
    P521,
}

/// How a signature is made and written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    /// RSA with the padding of PKCS #1 version 1.5.
    RsaPkcs1(Hash),
    /// RSA-PSS, with the length of the salt in bytes.
    RsaPss(Hash, usize),
    /// ECDSA on any curve, written in DER.
    Ecdsa(Hash),
    /// ECDSA with the hash that belongs to the curve, written as two numbers of fixed length (RFC 7518).
    EcdsaFixed(Curve),
    /// Ed25519.
    Ed25519,
}

/// What an RSA key may sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RsaUse {
    Any,
    /// A key of the type RSASSA-PSS. It may prescribe the hash.
    Pss(Option<Hash>),
}

/// A public key that is strong enough.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey(pub(crate) Kind);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8>, usage: RsaUse },
    Ec(Curve, Vec<u8>),
    Ed25519(Vec<u8>),
}

/// The schemes for keys of the type RSASSA-PSS (RFC 8446). rustls negotiates them only in TLS 1.3.
pub(crate) const PSS_KEY_SCHEMES: [(SignatureScheme, Hash); 3] = [
    (SignatureScheme::Unknown(0x0809), Hash::Sha256),
    (SignatureScheme::Unknown(0x080a), Hash::Sha384),
    (SignatureScheme::Unknown(0x080b), Hash::Sha512),
];

/// Returns the schemes with which a peer may sign a handshake, the preferred one first.
pub(crate) fn handshake_schemes() -> Vec<SignatureScheme> {
    let named = [
        SignatureScheme::ECDSA_NISTP384_SHA384,
        SignatureScheme::ECDSA_NISTP256_SHA256,
        SignatureScheme::ECDSA_NISTP521_SHA512,
        SignatureScheme::ED25519,
        SignatureScheme::RSA_PSS_SHA512,
        SignatureScheme::RSA_PSS_SHA384,
        SignatureScheme::RSA_PSS_SHA256,
        SignatureScheme::RSA_PKCS1_SHA512,
        SignatureScheme::RSA_PKCS1_SHA384,
        SignatureScheme::RSA_PKCS1_SHA256,
    ];
    named.into_iter().chain(PSS_KEY_SCHEMES.map(|(scheme, _)| scheme)).collect()
}

impl Hash {
    fn pick<T>(self, sha256: T, sha384: T, sha512: T) -> T {
        match self {
            Self::Sha256 => sha256,
            Self::Sha384 => sha384,
            Self::Sha512 => sha512,
        }
    }

    fn of(self, message: &[u8]) -> ring::digest::Digest {
        ring::digest::digest(self.pick(&ring::digest::SHA256, &ring::digest::SHA384, &ring::digest::SHA512), message)
    }

    /// Returns RSA-PSS with a salt that is as long as this hash.
    pub fn with_pss(self) -> Algorithm {
        Algorithm::RsaPss(self, self.pick(32, 48, 64))
    }
}

impl Curve {
    fn hash(self) -> Hash {
        match self {
            Self::P256 => Hash::Sha256,
            Self::P384 => Hash::Sha384,
            Self::P521 => Hash::Sha512,
        }
    }

    /// Returns the length of a coordinate in bytes.
    fn size(self) -> usize {
        self.hash().pick(32, 48, 66)
    }
}

fn without_leading_zeros(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|byte| **byte == 0).count()..]
}

/// Returns the number of bits of a big-endian number.
pub(crate) fn bits(number: &[u8]) -> usize {
    let number = without_leading_zeros(number);
    number.first().map_or(0, |first| number.len() * 8 - first.leading_zeros() as usize)
}

impl PublicKey {
    /// Makes an RSA key of two big-endian numbers.
    ///
    /// # Errors
    /// The key is too short or too long.
    pub fn rsa(modulus: &[u8], exponent: &[u8]) -> Result<Self, &'static str> {
        Self::restricted_rsa(modulus, exponent, RsaUse::Any)
    }

    pub(crate) fn restricted_rsa(modulus: &[u8], exponent: &[u8], usage: RsaUse) -> Result<Self, &'static str> {
        let [modulus, exponent] = [modulus, exponent].map(|number| without_leading_zeros(number).to_vec());
        // Some generators make a 2048-bit key one bit too short, so count whole bytes, as `ring` does.
        match modulus.len() {
            ..256 => Err("its RSA key has fewer than 2048 bits, which is unsafe"),
            1025.. => Err("its RSA key has more than 8192 bits, which is not supported"),
            _ if !(2..=33).contains(&bits(&exponent)) => Err("the exponent of its RSA key is out of range"),
            _ => Ok(Self(Kind::Rsa { modulus, exponent, usage })),
        }
    }

    /// Makes an ECDSA key of two big-endian coordinates.
    ///
    /// # Errors
    /// A coordinate is too long for the curve.
    pub fn ec(curve: Curve, x: &[u8], y: &[u8]) -> Result<Self, &'static str> {
        let mut uncompressed = vec![4];
        for coordinate in [x, y].map(without_leading_zeros) {
            let padding = curve.size().checked_sub(coordinate.len()).ok_or("its point is not on the curve")?;
            uncompressed.extend(std::iter::repeat_n(&0, padding).chain(coordinate));
        }
        Ok(Self(Kind::Ec(curve, uncompressed)))
    }

    /// Makes an Ed25519 key.
    pub fn ed25519(key: &[u8]) -> Self {
        Self(Kind::Ed25519(key.to_vec()))
    }

    /// Returns true if this key has signed the message with this algorithm.
    pub fn has_signed(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        match (&self.0, algorithm) {
            (Kind::Rsa { modulus, exponent, usage }, _) => {
                let key = RsaPublicKeyComponents { n: &modulus[..], e: &exponent[..] };
                usage.allows(algorithm) && verify_rsa(&key, algorithm, message, signature).is_some()
            }
            (Kind::Ec(curve, point), _) => verify_ecdsa(*curve, point, algorithm, message, signature).is_some(),
            (Kind::Ed25519(key), Algorithm::Ed25519) => {
                UnparsedPublicKey::new(&fast::ED25519, key).verify(message, signature).is_ok()
            }
            (Kind::Ed25519(_), _) => false,
        }
    }

    /// Returns the algorithm of a handshake's signature; `None` if this key may not sign with the scheme.
    pub(crate) fn handshake_algorithm(&self, scheme: SignatureScheme, is_tls13: bool) -> Option<Algorithm> {
        match &self.0 {
            Kind::Rsa { usage: RsaUse::Pss(_), .. } => {
                PSS_KEY_SCHEMES.iter().find(|(known, _)| *known == scheme).map(|(_, hash)| hash.with_pss())
            }
            Kind::Rsa { usage: RsaUse::Any, .. } => match scheme {
                SignatureScheme::RSA_PSS_SHA256 => Some(Hash::Sha256.with_pss()),
                SignatureScheme::RSA_PSS_SHA384 => Some(Hash::Sha384.with_pss()),
                SignatureScheme::RSA_PSS_SHA512 => Some(Hash::Sha512.with_pss()),
                _ if is_tls13 => None,
                SignatureScheme::RSA_PKCS1_SHA256 => Some(Algorithm::RsaPkcs1(Hash::Sha256)),
                SignatureScheme::RSA_PKCS1_SHA384 => Some(Algorithm::RsaPkcs1(Hash::Sha384)),
                SignatureScheme::RSA_PKCS1_SHA512 => Some(Algorithm::RsaPkcs1(Hash::Sha512)),
                _ => None,
            },
            Kind::Ec(curve, _) => {
                let hash = match scheme {
                    SignatureScheme::ECDSA_NISTP256_SHA256 => Hash::Sha256,
                    SignatureScheme::ECDSA_NISTP384_SHA384 => Hash::Sha384,
                    SignatureScheme::ECDSA_NISTP521_SHA512 => Hash::Sha512,
                    _ => return None,
                };
                // In TLS 1.2, a scheme names only the hash.
                (!is_tls13 || hash == curve.hash()).then_some(Algorithm::Ecdsa(hash))
            }
            Kind::Ed25519(_) => (scheme == SignatureScheme::ED25519).then_some(Algorithm::Ed25519),
        }
    }
}

impl RsaUse {
    pub(crate) fn allows(self, algorithm: Algorithm) -> bool {
        match (self, algorithm) {
            (Self::Any, _) => true,
            (Self::Pss(prescribed), Algorithm::RsaPss(hash, _)) => prescribed.is_none_or(|it| it == hash),
            (Self::Pss(_), _) => false,
        }
    }
}

fn verify_rsa(
    key: &RsaPublicKeyComponents<&[u8]>,
    algorithm: Algorithm,
    message: &[u8],
    signature: &[u8],
) -> Option<()> {
    fn with_salt<D: Digest + FixedOutputReset>(
        key: &rsa::PublicKey,
        len: usize,
        hash: &[u8],
        signature: &[u8],
    ) -> bool {
        key.verify(Pss::<D>::new_with_salt(len), hash, signature).is_ok()
    }
    let parameters = match algorithm {
        Algorithm::RsaPkcs1(hash) => hash.pick(
            &fast::RSA_PKCS1_2048_8192_SHA256,
            &fast::RSA_PKCS1_2048_8192_SHA384,
            &fast::RSA_PKCS1_2048_8192_SHA512,
        ),
        Algorithm::RsaPss(hash, _) if algorithm == hash.with_pss() => {
            hash.pick(&fast::RSA_PSS_2048_8192_SHA256, &fast::RSA_PSS_2048_8192_SHA384, &fast::RSA_PSS_2048_8192_SHA512)
        }
        Algorithm::RsaPss(hash, salt) if salt < key.n.len() && signature.len() == key.n.len() => {
            let [n, e] = [key.n, key.e].map(BoxedUint::from_be_slice_vartime);
            let verify: fn(&rsa::PublicKey, usize, &[u8], &[u8]) -> bool =
                hash.pick(with_salt::<Sha256> as _, with_salt::<Sha384> as _, with_salt::<Sha512> as _);
            return verify(&rsa::PublicKey::new(n, e).ok()?, salt, hash.of(message).as_ref(), signature).then_some(());
        }
        _ => return None,
    };
    key.verify(parameters, message, signature).ok()
}

fn verify_ecdsa(curve: Curve, point: &[u8], algorithm: Algorithm, message: &[u8], signature: &[u8]) -> Option<()> {
    macro_rules! verify_on {
        ($curve:ident, $read:ident, $hash:expr) => {{
            let key = $curve::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
            let signature = $curve::ecdsa::Signature::$read(signature).ok()?;
            return key.verify_prehash($hash.of(message).as_ref(), &signature).ok();
        }};
    }
    let in_ring: &'static dyn VerificationAlgorithm = match (curve, algorithm) {
        (Curve::P256, Algorithm::Ecdsa(Hash::Sha256)) => &fast::ECDSA_P256_SHA256_ASN1,
        (Curve::P256, Algorithm::Ecdsa(Hash::Sha384)) => &fast::ECDSA_P256_SHA384_ASN1,
        (Curve::P256, Algorithm::Ecdsa(Hash::Sha512)) => verify_on!(p256, from_der, Hash::Sha512),
        (Curve::P256, Algorithm::EcdsaFixed(Curve::P256)) => &fast::ECDSA_P256_SHA256_FIXED,
        (Curve::P384, Algorithm::Ecdsa(Hash::Sha256)) => &fast::ECDSA_P384_SHA256_ASN1,
        (Curve::P384, Algorithm::Ecdsa(Hash::Sha384)) => &fast::ECDSA_P384_SHA384_ASN1,
        (Curve::P384, Algorithm::Ecdsa(Hash::Sha512)) => verify_on!(p384, from_der, Hash::Sha512),
        (Curve::P384, Algorithm::EcdsaFixed(Curve::P384)) => &fast::ECDSA_P384_SHA384_FIXED,
        (Curve::P521, Algorithm::Ecdsa(hash)) => verify_on!(p521, from_der, hash),
        (Curve::P521, Algorithm::EcdsaFixed(Curve::P521)) => verify_on!(p521, from_slice, Hash::Sha512),
        _ => return None,
    };
    UnparsedPublicKey::new(in_ring, point).verify(message, signature).ok()
}
