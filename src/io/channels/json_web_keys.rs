//! A cache of the JSON web keys (JWKS) that verify OAUTHBEARER tokens (`RefreshingHttpsJwks`,
//! `JwksFileVerificationKeyResolver`).

#[cfg(test)]
mod tests;
mod web_key;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use config::NodeConfig;
use host::clock::{Instant, monotonic};
use host::task::{StopSignal, Worker, compiled_once};
use host::troubles::Trouble;
use parking_lot::Mutex;
use security::bearer_token::{Claims, TokenRejection};
use serde_json::Value;
use tls::https::Endpoint;
use tracing::{info, warn};
use web_key::{SignedToken, WebKey};

use crate::{SaslListener, TokenRules};

/// Minimum interval between fetches of the keys, in milliseconds. Without this limit, every token with an unknown key
/// id would trigger a fetch.
const MIN_INTERVAL_MS: u64 = 10_000;

/// The JWKS URL and its refresh interval.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeySource {
    /// `sasl.oauthbearer.jwks.endpoint.url`.
    pub(crate) endpoint: Endpoint,
    /// `sasl.oauthbearer.jwks.endpoint.refresh.ms`.
    pub(crate) refresh_ms: u64,
}

/// The cached keys of each source.
#[derive(Default)]
pub struct JsonWebKeys(Mutex<BTreeMap<KeySource, Cached>>);

struct Cached {
    set: Arc<KeySet>,
    /// Refreshes the keys, unless they are in a file.
    _refresher: Option<Worker>,
}

/// The keys of one source.
struct KeySet {
    source: KeySource,
    keys: ArcSwap<Vec<WebKey>>,
    /// When a client last made this node fetch the keys. Locked during that fetch.
    last_attempt: Arc<tokio::sync::Mutex<Option<Instant>>>,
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

impl KeySource {
    fn file(&self) -> Option<&str> {
        self.endpoint.url.strip_prefix("file:").map(|path| path.trim_start_matches("//"))
    }
}

impl JsonWebKeys {
    /// Starts to fetch the keys of the controller listeners, or of the others. Does not wait for them, so a node can
    /// start while the authorization server is down.
    pub fn new(config: &NodeConfig, is_controller: bool) -> Self {
        let (keys, listeners) = (Self::default(), &config.listeners);
        for listener in listeners.all.iter().filter(|listener| listener.protocol.has_sasl()) {
            let is_for_controller = listeners.controller_names.iter().any(|it| it.eq_ignore_ascii_case(&listener.name));
            if is_for_controller == is_controller
                && let Ok(sasl) = SaslListener::new(config, &listener.name)
                && let Some(TokenRules::Signed(source, _)) = &sasl.token_rules
            {
                keys.set(source);
            }
        }
        keys
    }

    /// Fetches the keys if the cache lacks the token's key. A `file:` URL is reread even if the cache has the key.
    #[compiled_once]
    pub async fn prepare(&self, source: &KeySource, token: &str) {
        let Ok(token) = SignedToken::parse(token) else { return };
        let set = self.set(source);
        let is_known = || source.file().is_none() && set.keys.load().iter().any(|key| key.may_have_signed(&token));
        if is_known() {
            return;
        }
        let mut last_attempt = set.last_attempt.clone().lock_owned().await;
        let is_recent = source.file().is_none() && last_attempt.is_some_and(|last| last.elapsed_ms() < MIN_INTERVAL_MS);
        if !is_recent && !is_known() {
            // A task of its own completes and counts the attempt even if this call is cancelled.
            let attempt = host::task::spawn(async move {
                set.refresh().await;
                *last_attempt = Some(monotonic());
            });
            let _ = attempt.await;
        }
    }

    /// Verifies the signature of a token, and returns its claims.
    ///
    /// # Errors
    /// The token is malformed, no key matches its header, or its signature is invalid.
    pub fn verify(&self, source: &KeySource, token: &str) -> Result<Claims, TokenRejection> {
        let token = SignedToken::parse(token).map_err(TokenRejection::new)?;
        let keys = self.set(source).keys.load_full();
        let mut candidates = keys.iter().filter(|key| key.may_have_signed(&token)).peekable();
        if candidates.peek().is_none() {
            let url = &source.endpoint.url;
            return Err(TokenRejection::new(format!("{url} has no key with the id {:?}", token.key_id)));
        }
        token.verify(candidates).map_err(TokenRejection::new)
    }

    fn set(&self, source: &KeySource) -> Arc<KeySet> {
        let mut sets = self.0.lock();
        let cached = sets.entry(source.clone()).or_insert_with(|| {
            let set =
                Arc::new(KeySet { source: source.clone(), keys: ArcSwap::default(), last_attempt: Arc::default() });
            let refreshed = set.clone();
            let start = || Worker::restarted("JWKS refresh", move |stop| refreshed.clone().keep_fresh(stop));
            Cached { set, _refresher: source.file().is_none().then(start) }
        });
        cached.set.clone()
    }
}

impl KeySet {
    async fn keep_fresh(self: Arc<Self>, stop: StopSignal) {
        loop {
            let wait_ms = tokio::select! {
                biased;
                () = stop.wait() => return,
                is_fresh = self.refresh() => if is_fresh { self.source.refresh_ms } else { 0 },
            };
            if !stop.sleep(Duration::from_millis(wait_ms.max(MIN_INTERVAL_MS))).await {
                return;
            }
        }
    }

    /// Replaces the keys. If that fails, keeps the old ones and returns false.
    #[compiled_once]
    async fn refresh(&self) -> bool {
        let (url, fetched) = (&self.source.endpoint.url, self.fetch().await);
        match &fetched {
            Ok(_) if self.source.file().is_some() => {}
            Ok(keys) => info!(url, keys = keys.len(), "fetched the JWKS for OAUTHBEARER"),
            Err(error) => warn!(url, reason = error.to_string(), "failed to fetch the JWKS for OAUTHBEARER"),
        }
        match &fetched {
            Ok(_) => Trouble::IdentityProvider.end("its JWKS"),
            Err(error) => Trouble::IdentityProvider.recurs("its JWKS", error, Duration::from_secs(60)),
        }
        fetched.map(|keys| self.keys.store(Arc::new(keys))).is_ok()
    }

    /// Fetches the keys, and skips those that cannot be used.
    async fn fetch(&self) -> Result<Vec<WebKey>, FetchError> {
        let text = match self.source.file().map(str::to_owned) {
            Some(path) => {
                host::task::blocking(move || host::fs::read_to_string(&path)).await.map_err(std::io::Error::other)??
            }
            None => self.source.endpoint.get().await.map_err(FetchError::Download)?,
        };
        let document: Value = serde_json::from_str(text.trim_start_matches('\u{feff}'))?;
        let keys = document.get("keys").and_then(Value::as_array).ok_or(FetchError::NoKeys)?;
        let usable = |key: &Value| {
            WebKey::parse(key).unwrap_or_else(|reason| {
                let (url, id) = (&self.source.endpoint.url, &key["kid"]);
                tls::warn_once(format!("{url}: the key {id} is skipped: {reason}"));
                None
            })
        };
        Ok(keys.iter().filter_map(usable).collect())
    }
}
