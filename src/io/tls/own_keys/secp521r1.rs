//! Signing and key exchange on the curve P-521, which `ring` lacks.

use std::sync::Arc;

use p521::SecretKey;
use p521::ecdsa::Signature;
use p521::ecdsa::signature::Signer as _;
use ring::rand::{SecureRandom, SystemRandom};
use rustls::crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme};

const SCHEME: SignatureScheme = SignatureScheme::ECDSA_NISTP521_SHA512;

#[derive(Clone, Debug)]
struct Key(p521::ecdsa::SigningKey);

pub(super) fn signing_key(scalar: &[u8]) -> Option<Arc<dyn SigningKey>> {
    Some(Arc::new(Key(p521::ecdsa::SigningKey::from_slice(scalar).ok()?)))
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&SCHEME).then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: Signature = self.0.try_sign(message).map_err(|error| Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SCHEME
    }
}

/// The key exchange group secp521r1. Our client offers it because, in TLS 1.2, a server presents a certificate on this
/// curve only to clients that offer the group.
#[derive(Debug)]
pub(crate) struct KeyExchange;

struct Started {
    secret: SecretKey,
    public: Box<[u8]>,
}

impl SupportedKxGroup for KeyExchange {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        // Use `ring` for the random bytes. `p521` has its own random source behind a Cargo feature. But that feature
        // would spread, through shared hash crates, to our crates that must do no I/O.
        let mut scalar = p521::elliptic_curve::zeroize::Zeroizing::new([0_u8; 66]);
        SystemRandom::new().fill(&mut scalar[..]).map_err(|_| Error::FailedToGetRandomBytes)?;
        // Keep 521 bits. Only about one in 2^260 such numbers is out of range for a key.
        scalar[0] &= 1;
        let secret = SecretKey::from_slice(&scalar[..]).map_err(|_| Error::FailedToGetRandomBytes)?;
        Ok(Box::new(Started { public: secret.public_key().to_sec1_bytes(), secret }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

impl ActiveKeyExchange for Started {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        // TLS permits only uncompressed points.
        let key = p521::PublicKey::from_sec1_bytes(peer).ok().filter(|_| peer.starts_with(&[4]));
        let shared = self.secret.diffie_hellman(&key.ok_or(PeerMisbehaved::InvalidKeyShare)?);
        Ok(SharedSecret::from(&shared.raw_secret_bytes()[..]))
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}
