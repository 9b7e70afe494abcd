//! The keys with which this node signs handshakes, and the choice among them (`SunX509KeyManagerImpl`).

mod secp521r1;

use std::sync::Arc;

use pkcs8::PrivateKeyInfoRef;
use pkcs8::der::asn1::OctetStringRef;
use pkcs8::der::{Decode, Encode};
use rustls::client::ResolvesClientCert;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::{CertifiedKey, Signer, SigningKey};
use rustls::{SignatureAlgorithm, SignatureScheme};
use sec1::EcPrivateKey;
pub(crate) use secp521r1::KeyExchange;

use crate::signatures::{Curve, Hash, Kind, PSS_KEY_SCHEMES, PublicKey, RsaUse, bits, handshake_schemes};
use crate::x509::Fields;

const MISMATCH: &str = "the private key is malformed, or does not belong to the first certificate";

/// The usable entries of a key store. There is at least one.
#[derive(Debug)]
pub(crate) struct OwnKeys(Vec<Arc<CertifiedKey>>);

/// A private key in PKCS#8 format, with its certificate followed by the issuers.
pub(crate) struct KeyEntry {
    pub(crate) key: Vec<u8>,
    pub(crate) chain: Vec<CertificateDer<'static>>,
}

impl OwnKeys {
    /// Keeps the usable entries. Also returns, for each other entry, the reason why it cannot be used.
    pub(crate) fn new(entries: Vec<Result<KeyEntry, String>>) -> Result<(Self, Vec<String>), String> {
        let (mut usable, mut reasons) = (Vec::new(), Vec::new());
        for entry in entries {
            match entry.and_then(certified_key) {
                Ok(key) => usable.push(Arc::new(key)),
                Err(reason) => reasons.push(reason),
            }
        }
        match usable.is_empty() {
            true => Err(reasons.into_iter().next().unwrap_or("it has no private key with a certificate".to_owned())),
            false => Ok((Self(usable), reasons)),
        }
    }

    /// Returns the first entry's certificate, followed by its issuers.
    pub(crate) fn chain(&self) -> &[CertificateDer<'static>] {
        &self.0[0].cert
    }

    /// Returns the chains of all entries.
    pub(crate) fn chains(&self) -> impl Iterator<Item = &[CertificateDer<'static>]> {
        self.0.iter().map(|entry| &entry.cert[..])
    }

    /// Returns the first key that suits the signature schemes and CAs that the peer accepts. If no key does, returns
    /// the first key anyway, and leaves it to the peer to reject it.
    fn choose(&self, schemes: &[SignatureScheme], authorities: &[&[u8]]) -> Option<Arc<CertifiedKey>> {
        let is_known = |certificate: &CertificateDer<'_>| {
            let names = Fields::parse(certificate).into_iter().flat_map(|fields| [fields.issuer, fields.subject]);
            names.filter_map(|name| name.to_der().ok()).any(|name| authorities.contains(&&name[..]))
        };
        let suits = |entry: &&Arc<CertifiedKey>| {
            entry.key.choose_scheme(schemes).is_some() && (authorities.is_empty() || entry.cert.iter().any(is_known))
        };
        self.0.iter().find(suits).or(self.0.first()).cloned()
    }
}

impl ResolvesServerCert for OwnKeys {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.choose(hello.signature_schemes(), &[])
    }
}

impl ResolvesClientCert for OwnKeys {
    fn resolve(&self, authorities: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.choose(schemes, authorities)
    }

    fn has_certs(&self) -> bool {
        true
    }
}

fn certified_key(KeyEntry { key, chain }: KeyEntry) -> Result<CertifiedKey, String> {
    let certificate = chain.first().ok_or("there is no certificate")?;
    let public = Fields::parse(certificate).and_then(|fields| fields.public_key());
    let public = public.map_err(|reason| format!("the certificate cannot be used: {reason}"))?;
    if let Kind::Rsa { modulus, .. } = &public.0
        && ![256, 384, 512].contains(&modulus.len())
    {
        return Err(format!("the RSA key has {} bits, but only 2048, 3072 and 4096 are supported", bits(modulus)));
    }
    let key = signing_key(&key, &public).filter(|key| is_pair(key.as_ref(), &public)).ok_or(MISMATCH)?;
    Ok(CertifiedKey::new(chain, key))
}

fn signing_key(pkcs8: &[u8], public: &PublicKey) -> Option<Arc<dyn SigningKey>> {
    let info = PrivateKeyInfoRef::from_der(pkcs8).ok()?;
    let inner = info.private_key.as_bytes();
    match &public.0 {
        Kind::Rsa { usage, .. } => {
            let key = any_supported_type(&PrivateKeyDer::Pkcs1(inner.into())).ok()?;
            Some(if *usage == RsaUse::Any { key } else { Arc::new(PssKey(key, *usage)) })
        }
        Kind::Ec(Curve::P521, _) => secp521r1::signing_key(EcPrivateKey::from_der(inner).ok()?.private_key),
        Kind::Ec(_, point) => {
            // Java omits the public key, but `ring` needs it.
            let completed = EcPrivateKey { public_key: Some(point), ..EcPrivateKey::from_der(inner).ok()? };
            let completed = completed.to_der().ok()?;
            let info = PrivateKeyInfoRef::new(info.algorithm, OctetStringRef::new(&completed).ok()?);
            any_supported_type(&PrivateKeyDer::Pkcs8(info.to_der().ok()?.into())).ok()
        }
        Kind::Ed25519(_) => any_supported_type(&PrivateKeyDer::Pkcs8(pkcs8.into())).ok(),
    }
}

fn is_pair(private: &dyn SigningKey, public: &PublicKey) -> bool {
    const MESSAGE: &[u8] = b"a key pair";
    private.choose_scheme(&handshake_schemes()).is_some_and(|signer| {
        let signed = public.handshake_algorithm(signer.scheme(), true).zip(signer.sign(MESSAGE).ok());
        signed.is_some_and(|(algorithm, signature)| public.has_signed(algorithm, MESSAGE, &signature))
    })
}

/// A key of the type RSASSA-PSS. It signs like any RSA key, but under schemes of its own.
#[derive(Debug)]
struct PssKey(Arc<dyn SigningKey>, RsaUse);

#[derive(Debug)]
struct PssSigner(Box<dyn Signer>, SignatureScheme);

impl SigningKey for PssKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let suits =
            |(scheme, hash): &(SignatureScheme, Hash)| offered.contains(scheme) && self.1.allows(hash.with_pss());
        let (scheme, hash) = PSS_KEY_SCHEMES.into_iter().find(suits)?;
        let ordinary = match hash {
            Hash::Sha256 => SignatureScheme::RSA_PSS_SHA256,
            Hash::Sha384 => SignatureScheme::RSA_PSS_SHA384,
            Hash::Sha512 => SignatureScheme::RSA_PSS_SHA512,
        };
        Some(Box::new(PssSigner(self.0.choose_scheme(&[ordinary])?, scheme)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::RSA
    }
}

impl Signer for PssSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        self.0.sign(message)
    }

    fn scheme(&self) -> SignatureScheme {
        self.1
    }
}
