//! Signs JSON web tokens (RFC 7515), without the library with which the broker verifies them.

use anyhow::{Result, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use serde_json::{Value, json};

/// A key that signs tokens.
pub enum SigningKey {
    /// A private key on the curve P-256, in PKCS #8.
    Es256(Vec<u8>),
    /// The secret of an HMAC.
    Hs256(&'static [u8]),
}

impl SigningKey {
    /// Returns a token with these claims, whose header names the key `key_id`.
    ///
    /// # Errors
    /// The key is invalid.
    pub fn sign(&self, key_id: Option<&str>, claims: &Value) -> Result<String> {
        let mut header = json!({"typ": "JWT", "alg": if matches!(self, Self::Es256(_)) { "ES256" } else { "HS256" }});
        if let Some(id) = key_id {
            header["kid"] = id.into();
        }
        let message = [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = match self {
            Self::Es256(key) => {
                let random = SystemRandom::new();
                let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, key, &random);
                let pair = pair.map_err(|error| anyhow!("the signing key is invalid: {error}"))?;
                URL_SAFE_NO_PAD.encode(pair.sign(&random, message.as_bytes()).map_err(|_| anyhow!("signing failed"))?)
            }
            Self::Hs256(secret) => {
                URL_SAFE_NO_PAD.encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), message.as_bytes()))
            }
        };
        Ok(format!("{message}.{signature}"))
    }
}
