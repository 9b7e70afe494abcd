//! Verifies the signatures of tokens with `ring`, the cryptography that TLS uses. The providers that come with
//! `jsonwebtoken` would link a second implementation.

use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{ErrorKind, Result};
use jsonwebtoken::signature::{Error as SignatureError, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};
use ring::hmac;
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::UnsupportedAlgorithm.into()),
    verifier_factory: verifier,
    key_utils: KeyUtils::new_unimplemented(),
};

/// Makes `jsonwebtoken` verify with `ring`. Call it before a token is decoded.
pub(super) fn install() {
    // Only the first call has an effect.
    let _ = PROVIDER.install_default();
}

/// A key, with the algorithm that a token names.
struct Key(Algorithm, Material);

enum Material {
    Secret(hmac::Key),
    Point(UnparsedPublicKey<Vec<u8>>),
    Rsa(&'static RsaParameters, RsaPublicKeyComponents<Vec<u8>>),
}

fn verifier(algorithm: &Algorithm, key: &DecodingKey) -> Result<Box<dyn JwtVerifier>> {
    // The client chooses the algorithm. Without this check, it could use a public key as the secret of an HMAC.
    if key.family() != algorithm.family() {
        return Err(ErrorKind::InvalidAlgorithm.into());
    }
    let secret = |hash| key.try_get_as_bytes().map(|bytes| Material::Secret(hmac::Key::new(hash, bytes)));
    let point = |curve: &'static dyn VerificationAlgorithm| {
        key.try_get_as_bytes().map(|bytes| Material::Point(UnparsedPublicKey::new(curve, bytes.to_vec())))
    };
    let rsa = |parameters| match key.kind() {
        DecodingKeyKind::RsaModulusExponent { n, e } => {
            Ok(Material::Rsa(parameters, RsaPublicKeyComponents { n: n.clone(), e: e.clone() }))
        }
        DecodingKeyKind::SecretOrDer(_) => Err(ErrorKind::InvalidKeyFormat.into()),
    };
    let material = match algorithm {
        Algorithm::HS256 => secret(hmac::HMAC_SHA256),
        Algorithm::HS384 => secret(hmac::HMAC_SHA384),
        Algorithm::HS512 => secret(hmac::HMAC_SHA512),
        Algorithm::ES256 => point(&signature::ECDSA_P256_SHA256_FIXED),
        Algorithm::ES384 => point(&signature::ECDSA_P384_SHA384_FIXED),
        Algorithm::EdDSA => point(&signature::ED25519),
        Algorithm::RS256 => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
        Algorithm::RS384 => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
        Algorithm::RS512 => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
        Algorithm::PS256 => rsa(&signature::RSA_PSS_2048_8192_SHA256),
        Algorithm::PS384 => rsa(&signature::RSA_PSS_2048_8192_SHA384),
        Algorithm::PS512 => rsa(&signature::RSA_PSS_2048_8192_SHA512),
        _ => Err(ErrorKind::UnsupportedAlgorithm.into()),
    };
    Ok(Box::new(Key(*algorithm, material?)))
}

impl Verifier<Vec<u8>> for Key {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> std::result::Result<(), SignatureError> {
        let verified = match &self.1 {
            Material::Secret(key) => hmac::verify(key, message, signature),
            Material::Point(key) => key.verify(message, signature),
            Material::Rsa(parameters, key) => key.verify(parameters, message, signature),
        };
        verified.map_err(|_| SignatureError::new())
    }
}

impl JwtVerifier for Key {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use ring::rand::SystemRandom;
    use ring::signature::{EcdsaKeyPair, Ed25519KeyPair, KeyPair as _};

    use super::*;

    const MESSAGE: &[u8] = b"header.claims";

    fn assert_verifies(algorithm: Algorithm, key: &DecodingKey, signature: impl AsRef<[u8]>) {
        let (verifier, signature) = (verifier(&algorithm, key).unwrap(), signature.as_ref().to_vec());
        assert!(verifier.verify(MESSAGE, &signature).is_ok(), "{algorithm:?}");
        assert!(verifier.verify(b"header.changed", &signature).is_err(), "{algorithm:?}");
    }

    #[test]
    fn secrets_and_curves_verify_only_what_was_signed() {
        for (algorithm, hash) in [
            (Algorithm::HS256, hmac::HMAC_SHA256),
            (Algorithm::HS384, hmac::HMAC_SHA384),
            (Algorithm::HS512, hmac::HMAC_SHA512),
        ] {
            let signature = hmac::sign(&hmac::Key::new(hash, b"secret"), MESSAGE);
            assert_verifies(algorithm, &DecodingKey::from_secret(b"secret").unwrap(), signature);
        }
        let random = SystemRandom::new();
        for (algorithm, curve) in [
            (Algorithm::ES256, &signature::ECDSA_P256_SHA256_FIXED_SIGNING),
            (Algorithm::ES384, &signature::ECDSA_P384_SHA384_FIXED_SIGNING),
        ] {
            let private = EcdsaKeyPair::generate_pkcs8(curve, &random).unwrap();
            let pair = EcdsaKeyPair::from_pkcs8(curve, private.as_ref(), &random).unwrap();
            let key = DecodingKey::from_ec_der(pair.public_key().as_ref());
            assert_verifies(algorithm, &key, pair.sign(&random, MESSAGE).unwrap());
        }
        let pair = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
        assert_verifies(Algorithm::EdDSA, &DecodingKey::from_ed_der(pair.public_key().as_ref()), pair.sign(MESSAGE));
    }

    #[test]
    fn a_public_key_is_not_taken_for_a_secret() {
        for key in [DecodingKey::from_ec_der(&[4; 65]), DecodingKey::from_ed_der(&[4; 32])] {
            let error = verifier(&Algorithm::HS256, &key).err().unwrap();
            assert!(matches!(error.kind(), ErrorKind::InvalidAlgorithm));
        }
    }
}
