//! This node's OAUTHBEARER token, refreshed before it expires (`OAuthBearerRefreshingLogin`).

use std::io;
use std::sync::Arc;

use host::troubles::Trouble;
use model::Timestamp;
use parking_lot::Mutex;
use security::bearer_login::{BearerToken, RefreshRules, TokenRequest, UnsecuredTokens};
use tls::https::Endpoint;
use tokio::sync::OwnedMutexGuard;
use tracing::{info, warn};

/// Backoff in milliseconds after a failed refresh, while the current token is still valid.
const RETRY_MS: i64 = 10_000;

/// The source of this node's tokens (`JwtRetriever`).
#[derive(Clone, Debug, PartialEq)]
pub enum TokenSource {
    /// This node creates unsigned tokens itself.
    Unsecured(UnsecuredTokens),
    /// The path of a token file, which another program keeps up to date.
    File(String),
    /// An authorization server's token endpoint, and the request to send to it.
    Endpoint(Box<Endpoint>, TokenRequest),
}

/// The current token. It is fetched lazily, when a connection needs it, so a node can start while the authorization
/// server is down.
#[derive(Debug)]
pub struct TokenLogin {
    source: TokenSource,
    rules: RefreshRules,
    /// The keys and values that are sent with the token (KIP-342).
    pub extensions: Vec<(String, String)>,
    /// The token and its refresh time, in milliseconds since the Unix epoch.
    current: Mutex<Option<(BearerToken, i64)>>,
    /// Locked during a refresh.
    refreshing: Arc<tokio::sync::Mutex<()>>,
}

impl TokenLogin {
    /// Creates the login without fetching a token yet.
    pub fn new(source: TokenSource, rules: RefreshRules) -> Self {
        Self { source, rules, extensions: Vec::new(), current: Mutex::default(), refreshing: Arc::default() }
    }

    /// Returns a token that has not expired. A cached token is returned at once. If that token is due for a refresh,
    /// the refresh runs in the background.
    ///
    /// # Errors
    /// The cached token is missing or has expired, and no unexpired token could be retrieved.
    pub(crate) async fn token(self: &Arc<Self>) -> io::Result<String> {
        if let Some((token, refresh_at_ms)) = self.cached() {
            if host::clock::now().0 >= refresh_at_ms
                && let Ok(guard) = Arc::clone(&self.refreshing).try_lock_owned()
            {
                host::task::spawn(Arc::clone(self).refresh(guard));
            }
            return Ok(token);
        }
        let guard = Arc::clone(&self.refreshing).lock_owned().await;
        if let Some((token, _)) = self.cached() {
            return Ok(token);
        }
        // Refresh in a separate task, which keeps running if the caller times out. The task caches the token for the
        // caller's next attempt.
        host::task::spawn(Arc::clone(self).refresh(guard)).await.map_err(io::Error::other)?
    }

    /// Returns the cached token and its refresh time, unless the token has expired.
    fn cached(&self) -> Option<(String, i64)> {
        let current = self.current.lock();
        let (token, refresh_at_ms) = current.as_ref()?;
        (host::clock::now().0 < token.expires_at_ms).then(|| (token.value.clone(), *refresh_at_ms))
    }

    /// Retrieves and caches a new token. If that fails, returns the old token, unless it has expired.
    async fn refresh(self: Arc<Self>, _refreshing: OwnedMutexGuard<()>) -> io::Result<String> {
        const OWN_TOKEN: &str = "its OAUTHBEARER token";
        let now = host::clock::now();
        let reason = match self.retrieve(now).await {
            Ok(token) if token.expires_at_ms > now.0 => {
                let random = host::random::below(1 << 20) as f64 / f64::from(1 << 20);
                let refresh_at_ms = self.rules.refresh_at_ms(&token, now, random);
                info!(seconds = (token.expires_at_ms - now.0) / 1_000, "this node has a new OAUTHBEARER token");
                Trouble::IdentityProvider.end(OWN_TOKEN);
                return Ok(self.current.lock().insert((token, refresh_at_ms)).0.value.clone());
            }
            Ok(_) => "the retrieved token has already expired".to_owned(),
            Err(reason) => reason,
        };
        let now = host::clock::now();
        let mut current = self.current.lock();
        match &mut *current {
            Some((token, refresh_at_ms)) if now.0 < token.expires_at_ms => {
                warn!(reason, "this node cannot refresh its OAUTHBEARER token; keeping the current one");
                Trouble::IdentityProvider.begin(OWN_TOKEN, &reason);
                *refresh_at_ms = now.0 + RETRY_MS;
                Ok(token.value.clone())
            }
            _ => Err(io::Error::new(io::ErrorKind::PermissionDenied, format!("no token for OAUTHBEARER: {reason}"))),
        }
    }

    async fn retrieve(&self, now: Timestamp) -> Result<BearerToken, String> {
        let token = match self.source.clone() {
            TokenSource::Unsecured(tokens) => tokens.token(now),
            TokenSource::File(path) => {
                let read = move || host::fs::read_config_to_string(&path).map_err(|error| format!("{path}: {error}"));
                host::task::blocking(read).await.map_err(|error| error.to_string())??
            }
            TokenSource::Endpoint(endpoint, request) => {
                let response = endpoint.post(request.authorization, request.body).await;
                let token = response.and_then(|response| TokenRequest::token(&response));
                token.map_err(|error| format!("{}: {error}", endpoint.url))?
            }
        };
        BearerToken::new(token.trim_start_matches('\u{feff}'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_valid_token_is_used_until_it_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        let rules = RefreshRules { window_factor: 0.0, window_jitter: 0.0, min_period_seconds: 0, buffer_seconds: 0 };
        let login = Arc::new(TokenLogin::new(TokenSource::File(path.display().to_string()), rules));
        let token = |issued_in_seconds: i64| {
            let options = [("unsecuredLoginStringClaim_sub".to_owned(), "node".to_owned())];
            let issued_at = Timestamp(host::clock::now().0 + issued_in_seconds * 1_000);
            UnsecuredTokens::new(&options.into()).unwrap().token(issued_at)
        };
        assert!(login.token().await.is_err(), "a missing token file should be an error");
        std::fs::write(&path, token(-4_000)).unwrap();
        assert!(login.token().await.is_err(), "an expired token should be rejected");
        let (first, second) = (token(0), token(10));
        std::fs::write(&path, format!("{first}\n")).unwrap();
        assert_eq!(login.token().await.unwrap(), first);
        std::fs::write(&path, &second).unwrap();
        assert_eq!(login.token().await.unwrap(), first, "the cached token should be used during the refresh");
        drop(login.refreshing.lock().await);
        std::fs::remove_file(&path).unwrap();
        assert_eq!(login.token().await.unwrap(), second, "the refresh should have replaced the token");
        drop(login.refreshing.lock().await);
        assert_eq!(login.token().await.unwrap(), second, "a failed refresh should keep the valid token");
    }

    #[tokio::test]
    async fn a_slow_endpoint_does_not_delay_connections_while_the_token_is_valid() {
        // Listen but never accept, so that the token refresh hangs.
        let endpoint = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/token", endpoint.local_addr().unwrap());
        let request = TokenRequest { authorization: "Basic YTpi".to_owned(), body: String::new() };
        let rules = RefreshRules { window_factor: 0.0, window_jitter: 0.0, min_period_seconds: 0, buffer_seconds: 0 };
        let options = [("unsecuredLoginStringClaim_sub".to_owned(), "node".to_owned())];
        let token = UnsecuredTokens::new(&options.into()).unwrap().token(host::clock::now());
        let current = Mutex::new(Some((BearerToken::new(&token).unwrap(), 0)));
        let source = TokenSource::Endpoint(Box::new(Endpoint { url, ..Endpoint::default() }), request);
        let login = Arc::new(TokenLogin { current, ..TokenLogin::new(source, rules) });
        for _ in 0..2 {
            let found = host::task::timeout(std::time::Duration::from_secs(2), login.token()).await;
            assert_eq!(found.unwrap().unwrap(), token);
        }
    }
}
