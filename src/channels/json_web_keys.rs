//! A cache of the JSON web keys (JWKS) that verify OAUTHBEARER tokens (`RefreshingHttpsJwks`,
//! `JwksFileVerificationKeyResolver`).

mod signatures;

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use host::clock::{Instant, monotonic};
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{DecodingKey, Header, Validation, decode, decode_header};
use parking_lot::Mutex;
use security::bearer_token::{Claims, TokenRejection};
use tracing::{info, warn};

/// Minimum interval between fetches of the keys, in milliseconds. Without this limit, every token with an unknown key
/// id would trigger a fetch.
const MIN_INTERVAL_MS: u64 = 10_000;

/// The JWKS URL and its refresh interval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySource {
    /// `sasl.oauthbearer.jwks.endpoint.url`.
    pub(crate) url: String,
    /// `sasl.oauthbearer.jwks.endpoint.refresh.ms`.
    pub(crate) refresh_ms: u64,
}

/// The cached keys, by JWKS URL. Keys are not fetched until a client presents a token.
#[derive(Default)]
pub struct JsonWebKeys(Mutex<BTreeMap<String, Arc<KeySet>>>);

/// The keys of one URL.
#[derive(Default)]
struct KeySet {
    keys: ArcSwapOption<Keys>,
    /// The time of the last fetch attempt. Locked while the keys are fetched.
    last_attempt: tokio::sync::Mutex<Option<Instant>>,
}

struct Keys {
    keys: Vec<Jwk>,
    since: Instant,
}

/// Why a key set cannot be fetched.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("{0}")]
    Download(String),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("the JWKS has no list of keys")]
    NoKeys,
}

impl JsonWebKeys {
    /// Fetches the keys if the cache is stale or lacks the token's key. A `file:` URL is reread even if the cache is
    /// fresh and has the key.
    ///
    /// If the token's key is not cached, the client waits for the fetch. If the keys are only stale, one client waits
    /// for the refresh while the others keep using the cached keys.
    pub async fn prepare(&self, source: &KeySource, token: &str) {
        let Ok(header) = decode_header(token) else { return };
        let set = self.set(&source.url);
        let is_file = source.url.starts_with("file:");
        let (is_known, is_fresh) = set.keys.load().as_ref().map_or((false, false), |keys| {
            (keys.matching(&header).next().is_some(), keys.since.elapsed_ms() < source.refresh_ms)
        });
        if is_known && is_fresh && !is_file {
            return;
        }
        let mut last_attempt = match is_known {
            true => match set.last_attempt.try_lock() {
                Ok(last_attempt) => last_attempt,
                Err(_) => return,
            },
            false => set.last_attempt.lock().await,
        };
        if !is_file && last_attempt.is_some_and(|last| last.elapsed_ms() < MIN_INTERVAL_MS) {
            return;
        }
        let url = source.url.clone();
        let fetched = host::task::blocking(move || fetch(&url)).await;
        match fetched.unwrap_or_else(|error| Err(std::io::Error::other(error).into())) {
            Ok(keys) => {
                if !is_file {
                    info!(url = source.url, keys = keys.len(), "fetched the JWKS for OAUTHBEARER");
                }
                set.keys.store(Some(Arc::new(Keys { keys, since: monotonic() })));
            }
            Err(error) => {
                warn!(url = source.url, reason = error.to_string(), "failed to fetch the JWKS for OAUTHBEARER")
            }
        }
        *last_attempt = Some(monotonic());
    }

    /// Verifies the signature of a token, and returns its claims.
    ///
    /// # Errors
    /// The token is malformed, no key matches its header, or its signature is invalid.
    pub fn verify(&self, source: &KeySource, token: &str) -> Result<Claims, TokenRejection> {
        let header = decode_header(token).map_err(|error| TokenRejection::new(error.to_string()))?;
        let keys = self.set(&source.url).keys.load_full();
        let mut reason = format!("{} has no key with the id {:?}", source.url, header.kid);
        signatures::install();
        // Verify only the signature: the caller validates the claims.
        let mut validation = Validation::new(header.alg);
        validation.required_spec_claims.clear();
        (validation.validate_exp, validation.validate_aud) = (false, false);
        for key in keys.iter().flat_map(|keys| keys.matching(&header)) {
            let verified = DecodingKey::from_jwk(key).and_then(|key| decode::<Claims>(token, &key, &validation));
            match verified {
                Ok(token) => return Ok(token.claims),
                Err(error) => reason = error.to_string(),
            }
        }
        Err(TokenRejection::new(reason))
    }

    fn set(&self, url: &str) -> Arc<KeySet> {
        self.0.lock().entry(url.to_owned()).or_default().clone()
    }
}

impl Keys {
    /// Returns the keys that may have signed a token with this header.
    fn matching<'a>(&'a self, header: &'a Header) -> impl Iterator<Item = &'a Jwk> {
        self.keys.iter().filter(|key| {
            let common = &key.common;
            let algorithm_matches =
                common.key_algorithm.is_none_or(|algorithm| algorithm.to_string() == format!("{:?}", header.alg));
            let is_for_signatures = !matches!(common.public_key_use, Some(PublicKeyUse::Encryption));
            (header.kid.is_none() || common.key_id == header.kid) && algorithm_matches && is_for_signatures
        })
    }
}

/// Fetches the key set from a URL or file, skipping keys that cannot be parsed.
fn fetch(url: &str) -> Result<Vec<Jwk>, FetchError> {
    let text = match url.strip_prefix("file:") {
        Some(path) => host::fs::read_to_string(path.trim_start_matches("//"))?,
        None => tls::https::fetch(url).map_err(FetchError::Download)?,
    };
    let document: serde_json::Value = serde_json::from_str(&text)?;
    let keys = document.get("keys").and_then(serde_json::Value::as_array).ok_or(FetchError::NoKeys)?;
    Ok(keys.iter().filter_map(|key| serde_json::from_value(key.clone()).ok()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The key and the token of RFC 7515, appendix A.2.
    const KEY: &str = r#"{"keys": [{"kty": "RSA", "e": "AQAB", "alg": "RS256", "n": "ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm4d4QlL-yRT-SFd2lZS-pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-bSf63kpaSHSXndS5z5rexMdbBYUsLA9e-KXBdQOS-UTo7WTBEMa2R2CapHg665xsmtdVMTBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_h9iaGNj8q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXpoQ"}]}"#;
    const TOKEN: &str = "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ.cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W2Fp5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0GarZRmB_eSN9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw";

    #[tokio::test]
    async fn signatures_are_verified_with_keys_from_a_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let source = KeySource { url: format!("file://{}", file.path().display()), refresh_ms: 3_600_000 };
        let keys = JsonWebKeys::default();
        keys.prepare(&source, TOKEN).await;
        assert!(keys.verify(&source, TOKEN).unwrap_err().reason.contains("has no key"));
        std::fs::write(file.path(), KEY).unwrap();
        keys.prepare(&source, TOKEN).await;
        assert_eq!(keys.verify(&source, TOKEN).unwrap()["iss"], "joe");
        let changed = TOKEN.replace("eyJpc3MiOiJqb2Ui", "eyJpc3MiOiJqb2Uj");
        assert!(keys.verify(&source, &changed).is_err());
    }
}
