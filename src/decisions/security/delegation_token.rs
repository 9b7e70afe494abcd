//! The passwords of delegation tokens (KIP-48).

use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha512;

/// Returns the HMAC of a token (`DelegationTokenManager.createHmac`). The base64-encoded HMAC is the SCRAM password.
pub fn delegation_token_hmac(secret: &str, token_id: &str) -> Bytes {
    // Cannot fail: HMAC accepts keys of any length.
    let Ok(mac) = Hmac::<Sha512>::new_from_slice(secret.as_bytes()) else { return Bytes::new() };
    Bytes::copy_from_slice(&mac.chain_update(token_id).finalize().into_bytes())
}
