//! Fuzzes OAUTHBEARER tokens and the key sets that verify them. The input's parts are a JWKS, and a token's header,
//! claims and signature before their encoding. With only two parts, the second is the whole token.

/// The module that `channels` parses keys and tokens with.
#[path = "../../src/io/channels/json_web_keys/web_key.rs"]
mod web_key;

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use model::Timestamp;
use security::bearer_login::{BearerToken, TokenRequest};
use security::bearer_token::{SignedTokenRules, UnsecuredTokenRules, decode};
use serde_json::Value;
use web_key::{SignedToken, WebKey};

const NOW: Timestamp = Timestamp(1_700_000_000_000);

pub fn check(data: &[u8]) -> bool {
    let parts = super::parts(data);
    let (key_set, token) = match parts[..] {
        [key_set, token] => (key_set, String::from_utf8_lossy(token).into_owned()),
        [key_set, header, claims, signature] => {
            (key_set, [header, claims, signature].map(|part| BASE64.encode(part)).join("."))
        }
        _ => return false,
    };
    // A node reads these from an authorization server when it logs in itself.
    let _ = (BearerToken::new(&token), TokenRequest::token(&String::from_utf8_lossy(key_set)));
    let unsecured = UnsecuredTokenRules::new(&BTreeMap::new()).expect("the default rules should be valid");
    let (is_valid_unsigned, is_signed) = (unsecured.validate(&token, NOW).is_ok(), is_signed(key_set, &token));
    assert!(!(is_valid_unsigned && is_signed), "a token without a signature should not pass for a signed one");
    // Validate the claims whatever the signature, which the fuzzer cannot forge.
    has_valid_claims(&token) && (is_signed || is_valid_unsigned)
}

fn is_signed(key_set: &[u8], token: &str) -> bool {
    let key_set: Value = serde_json::from_slice(key_set).unwrap_or_default();
    let listed = key_set["keys"].as_array().into_iter().flatten();
    let keys: Vec<WebKey> = listed.filter_map(|key| WebKey::parse(key).ok().flatten()).collect();
    let Ok(token) = SignedToken::parse(token) else { return false };
    token.verify(keys.iter().filter(|key| key.may_have_signed(&token))).is_ok()
}

fn has_valid_claims(token: &str) -> bool {
    let Some(claims) = token.split('.').nth(1).and_then(decode) else { return false };
    let rules = SignedTokenRules {
        principal_claim: "sub".to_owned(),
        scope_claim: "scope".to_owned(),
        audiences: vec!["kafka".to_owned()],
        issuer: Some("issuer".to_owned()),
        ..SignedTokenRules::default()
    };
    let Ok(user) = rules.validate(&claims, NOW) else { return false };
    assert!(!user.name.is_empty() && user.expires_at_ms > Some(NOW.0), "{user:?} should have been rejected");
    true
}
