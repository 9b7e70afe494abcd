//! The secrets of delegation tokens (KIP-48, `DelegationTokenCache`). The metadata has no secrets: each node derives a
//! token's HMAC (its password) and SCRAM credentials from `delegation.token.secret.key`.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use config::{NodeConfig, Value};
use metadata::Image;
use model::{KafkaPrincipal, SecurityProtocol};
use parking_lot::Mutex;
use security::delegation_token_hmac;
use security::scram::{MIN_ITERATIONS, ScramCredential, ScramMechanism};
use subtle::ConstantTimeEq;
use wire::Session;

/// The length of the salt of a credential, in bytes.
const SALT: usize = 16;

/// Derives and caches the secrets of the tokens in the metadata.
pub struct DelegationTokens {
    /// `delegation.token.secret.key`; `None` disables delegation tokens.
    secret: Option<String>,
    derived: Mutex<BTreeMap<String, Derived>>,
}

struct Derived {
    hmac: Bytes,
    credentials: BTreeMap<ScramMechanism, ScramCredential>,
}

impl DelegationTokens {
    /// Reads the configuration.
    pub fn new(config: &NodeConfig) -> Self {
        let secret = config.value("delegation.token.secret.key").and_then(Value::as_str);
        // Treat an empty key as unset, as Kafka does. With an empty key, anybody could compute a token's password from
        // the token id.
        let secret = secret.filter(|secret| !secret.is_empty()).map(str::to_owned);
        Self { secret, derived: Mutex::default() }
    }

    /// Returns true if delegation tokens are enabled.
    pub fn is_enabled(&self) -> bool {
        self.secret.is_some()
    }

    /// Returns the HMAC of a token; empty if delegation tokens are disabled.
    pub fn hmac(&self, token_id: &str) -> Bytes {
        self.secret.as_ref().map(|secret| delegation_token_hmac(secret, token_id)).unwrap_or_default()
    }

    /// Returns the id of the token with this HMAC.
    pub fn find(&self, image: &Image, hmac: &[u8]) -> Option<String> {
        // The HMAC is a password, so it is compared in constant time.
        let is_match = |derived: &mut Derived| bool::from(derived.hmac.ct_eq(hmac));
        image.delegation_tokens.keys().find(|id| self.with(image, id, is_match) == Some(true)).cloned()
    }

    /// Returns the SCRAM credential of a token; `None` if delegation tokens are disabled.
    pub fn credential(&self, image: &Image, mechanism: ScramMechanism, token_id: &str) -> Option<ScramCredential> {
        self.with(image, token_id, |derived| {
            let Derived { hmac, credentials } = derived;
            let credential = credentials.entry(mechanism).or_insert_with(|| {
                let salt = Bytes::copy_from_slice(&host::random::bytes::<SALT>());
                let password = mechanism.salted_password(&BASE64.encode(hmac), &salt, MIN_ITERATIONS);
                mechanism.credential(salt, &password, MIN_ITERATIONS)
            });
            credential.clone()
        })
    }

    /// Calls `work` with the secrets of a token. If the cache has more tokens than the metadata does, first evicts the
    /// tokens that no longer exist.
    fn with<T>(&self, image: &Image, token_id: &str, work: impl FnOnce(&mut Derived) -> T) -> Option<T> {
        let secret = self.secret.as_ref()?;
        let mut derived = self.derived.lock();
        if derived.len() > image.delegation_tokens.size() {
            derived.retain(|id, _| image.delegation_tokens.contains_key(id));
        }
        let new = || Derived { hmac: delegation_token_hmac(secret, token_id), credentials: BTreeMap::new() };
        Some(work(derived.entry(token_id.to_owned()).or_insert_with(new)))
    }
}

/// Returns true if the client may use the delegation token APIs (`KafkaApis.allowTokenRequests`). The client must have
/// authenticated with something other than a delegation token.
pub fn may_request_tokens(session: &Session) -> bool {
    let is_authenticated = match session.protocol {
        _ if session.is_forwarded => true,
        SecurityProtocol::Plaintext => false,
        SecurityProtocol::Ssl => session.principal != KafkaPrincipal::anonymous(),
        SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl => true,
    };
    is_authenticated && !session.is_token_authenticated
}

#[cfg(test)]
mod tests {
    use config::preset;

    use super::*;

    #[test]
    fn an_empty_secret_disables_delegation_tokens() {
        for (secret, is_enabled) in [("secret", true), ("", false)] {
            let mut settings = preset::single_node();
            settings.insert("delegation.token.secret.key".into(), secret.into());
            let config = NodeConfig::from_settings(settings).unwrap();
            assert_eq!(DelegationTokens::new(&config).is_enabled(), is_enabled, "{secret:?}");
        }
    }

    fn enabled() -> DelegationTokens {
        DelegationTokens { secret: Some("secret".to_owned()), derived: Mutex::default() }
    }

    #[test]
    fn computing_an_hmac_does_not_cache_it() {
        let tokens = enabled();
        assert_eq!(tokens.hmac("id"), delegation_token_hmac("secret", "id"));
        assert!(tokens.derived.lock().is_empty());
    }

    #[test]
    fn a_credential_lookup_evicts_the_secrets_of_removed_tokens() {
        let tokens = enabled();
        for id in ["removed", "next"] {
            assert!(tokens.credential(&Image::default(), ScramMechanism::Sha256, id).is_some());
        }
        assert!(!tokens.derived.lock().contains_key("removed"));
    }
}
