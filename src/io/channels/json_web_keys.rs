//! A cache of the JSON web keys (JWKS) that verify OAUTHBEARER tokens (`RefreshingHttpsJwks`,
//! `JwksFileVerificationKeyResolver`).
//!
//! Apache Kafka refuses to start if it cannot get the keys, so a rolling restart stops at the first misconfigured node.
//! An Ottla node does start, but reports the failure [`Trouble::OAuthKeys`] until it has keys. A rolling restart that
//! checks the cluster's health therefore also stops at that node.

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
use host::troubles::{Held, Trouble};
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
/// The first pause between fetches while a node has no keys yet. The pause doubles up to [`MIN_INTERVAL_MS`].
const FIRST_BACKOFF_MS: u64 = 250;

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
    _refresher: Worker,
}

/// The keys of one source.
struct KeySet {
    source: KeySource,
    keys: ArcSwap<Vec<WebKey>>,
    first_keys: Mutex<FirstKeys>,
    /// When a client last made this node fetch the keys. Locked during that fetch.
    last_attempt: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

/// Whether a source has supplied a usable key since the node started.
enum FirstKeys {
    /// No key has arrived yet. For each listener that needs the keys, holds the failure that the node reports.
    Awaited(BTreeMap<String, Option<Held>>),
    Arrived,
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
    #[error("the JWKS has no key that can verify a token")]
    NoUsableKey,
}

impl KeySource {
    fn file(&self) -> Option<&str> {
        self.endpoint.url.strip_prefix("file:").map(|path| path.trim_start_matches("//"))
    }

    /// Fetches the keys, and skips those that cannot be used.
    async fn fetch(&self) -> Result<Vec<WebKey>, FetchError> {
        let text = match self.file().map(str::to_owned) {
            Some(path) => host::task::blocking(move || host::fs::read_config_to_string(&path))
                .await
                .map_err(std::io::Error::other)??,
            None => self.endpoint.get().await.map_err(FetchError::Download)?,
        };
        let document: Value = serde_json::from_str(text.trim_start_matches('\u{feff}'))?;
        let keys = document.get("keys").and_then(Value::as_array).ok_or(FetchError::NoKeys)?;
        let usable = |key: &Value| {
            WebKey::parse(key).unwrap_or_else(|reason| {
                let (url, id) = (&self.endpoint.url, &key["kid"]);
                tls::warn_once(format!("{url}: the key {id} is skipped: {reason}"));
                None
            })
        };
        Ok(keys.iter().filter_map(usable).collect())
    }
}

/// Returns the listeners that take signed tokens, each with the source of its keys.
fn key_sources(config: &NodeConfig) -> Vec<(&str, KeySource)> {
    let mut sources = Vec::new();
    for listener in config.listeners.all.iter().filter(|listener| listener.protocol.has_sasl()) {
        if let Ok(sasl) = SaslListener::new(config, &listener.name)
            && let Some(TokenRules::Signed(source, _)) = sasl.token_rules
        {
            sources.push((listener.name.as_str(), *source));
        }
    }
    sources
}

/// Fetches the keys of each listener once, and returns a message for each listener that gets no keys.
pub async fn missing_keys(config: &NodeConfig) -> Vec<String> {
    let mut messages = Vec::new();
    for (listener, mut source) in key_sources(config) {
        source.endpoint.retry_limit = Duration::ZERO;
        let error = match source.fetch().await {
            Ok(keys) if keys.is_empty() => FetchError::NoUsableKey,
            Ok(_) => continue,
            Err(error) => error,
        };
        messages
            .push(format!("listener {listener} gets no OAuth keys ({error}): check the JWKS URL and its trust store"));
    }
    messages
}

impl JsonWebKeys {
    /// Starts to fetch the keys of the controller listeners if `is_controller`, and otherwise those of the other
    /// listeners. Does not wait for the keys, so a node can start while the authorization server is down.
    pub fn new(config: &NodeConfig, is_controller: bool) -> Self {
        let keys = Self::default();
        keys.configure(config, is_controller);
        keys
    }

    /// Follows a change of the configuration: a dynamic `sasl.jaas.config` may name another source.
    pub fn configure(&self, config: &NodeConfig, is_controller: bool) {
        let is_for_controller =
            |name: &str| config.listeners.controller_names.iter().any(|it| it.eq_ignore_ascii_case(name));
        let mut needed = key_sources(config);
        needed.retain(|(listener, _)| is_for_controller(listener) == is_controller);
        for (listener, source) in &needed {
            if let FirstKeys::Awaited(outages) = &mut *self.set(source).first_keys.lock() {
                let outage = || Some(Trouble::OAuthKeys.hold(listener, "the first fetch has not ended"));
                outages.entry((*listener).to_owned()).or_insert_with(outage);
            }
        }
        self.0.lock().retain(|source, cached| match &mut *cached.set.first_keys.lock() {
            // Keep the keys of a JWKS URL even if no listener uses that URL any more. Connections that are already open
            // still need the keys, because they re-authenticate with their original settings.
            FirstKeys::Arrived => true,
            FirstKeys::Awaited(outages) => {
                outages.retain(|listener, _| needed.iter().any(|(name, its)| name == listener && its == source));
                !outages.is_empty()
            }
        });
    }

    /// Returns true if the source has supplied a usable key since the node started. Until then, no token can be
    /// verified.
    pub fn has_had_keys(&self, source: &KeySource) -> bool {
        self.set(source).has_had_keys()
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
            // Fetch in a separate task, so that the attempt is completed and counted even if this call is cancelled.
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
            return Err(TokenRejection::new(format!("{url} has no key for the token's kid and alg")));
        }
        token.verify(candidates).map_err(TokenRejection::new)
    }

    fn set(&self, source: &KeySource) -> Arc<KeySet> {
        let mut sets = self.0.lock();
        let cached = sets.entry(source.clone()).or_insert_with(|| {
            let set = Arc::new(KeySet {
                source: source.clone(),
                keys: ArcSwap::default(),
                first_keys: Mutex::new(FirstKeys::Awaited(BTreeMap::new())),
                last_attempt: Arc::default(),
            });
            let refreshed = set.clone();
            let refresher = Worker::restarted("JWKS refresh", move |stop| refreshed.clone().keep_fresh(stop));
            Cached { set, _refresher: refresher }
        });
        cached.set.clone()
    }
}

impl KeySet {
    fn has_had_keys(&self) -> bool {
        matches!(*self.first_keys.lock(), FirstKeys::Arrived)
    }

    async fn keep_fresh(self: Arc<Self>, stop: StopSignal) {
        let mut backoff_ms = FIRST_BACKOFF_MS;
        loop {
            let is_fresh = tokio::select! {
                biased;
                () = stop.wait() => return,
                is_fresh = self.refresh() => is_fresh,
            };
            let wait_ms = if !self.has_had_keys() {
                backoff_ms
            } else if self.source.file().is_some() {
                // Each login reads the file again.
                return;
            } else if is_fresh {
                self.source.refresh_ms.max(MIN_INTERVAL_MS)
            } else {
                MIN_INTERVAL_MS
            };
            backoff_ms = (2 * backoff_ms).min(MIN_INTERVAL_MS);
            if !stop.sleep(Duration::from_millis(wait_ms)).await {
                return;
            }
        }
    }

    /// Replaces the keys. If that fails, keeps the old ones and returns false.
    #[compiled_once]
    async fn refresh(&self) -> bool {
        let url = &self.source.endpoint.url;
        let error = match self.source.fetch().await {
            // An empty list is an error only before the first keys have arrived. Afterwards, it revokes the keys.
            Ok(keys) if keys.is_empty() && !self.has_had_keys() => FetchError::NoUsableKey,
            Ok(keys) => {
                if self.source.file().is_none() {
                    info!(url, keys = keys.len(), "fetched the JWKS for OAUTHBEARER");
                }
                self.keys.store(Arc::new(keys));
                *self.first_keys.lock() = FirstKeys::Arrived;
                Trouble::IdentityProvider.end("its JWKS");
                return true;
            }
            Err(error) => error,
        };
        warn!(url, reason = error.to_string(), "failed to fetch the JWKS for OAUTHBEARER");
        match &mut *self.first_keys.lock() {
            FirstKeys::Arrived => Trouble::IdentityProvider.recurs("its JWKS", error, Duration::from_secs(60)),
            FirstKeys::Awaited(outages) => {
                for (listener, outage) in outages {
                    Trouble::OAuthKeys.keep(outage, listener, &error);
                }
            }
        }
        false
    }
}
