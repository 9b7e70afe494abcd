//! This node's OAUTHBEARER token, refreshed before it expires (`OAuthBearerRefreshingLogin`).

use std::io;

use model::Timestamp;
use security::bearer_login::{BearerToken, RefreshRules, TokenRequest, UnsecuredTokens};
use tokio::sync::Mutex;
use tracing::{info, warn};

/// Backoff in milliseconds after a failed refresh, while the current token is still valid.
const RETRY_MS: i64 = 10_000;

/// The source of this node's tokens (`JwtRetriever`).
#[derive(Clone, Debug, PartialEq)]
pub enum TokenSource {
    /// This node creates unsigned tokens itself.
    Unsecured(UnsecuredTokens),
    /// The path of a file, which another program writes.
    File(String),
    /// The URL of an authorization server.
    Endpoint(String, TokenRequest),
}

/// The current token. It is fetched lazily, when a connection needs it, so a node can start while the authorization
/// server is down.
#[derive(Debug)]
pub struct TokenLogin {
    source: TokenSource,
    rules: RefreshRules,
    /// The token and its refresh time, in milliseconds since the Unix epoch. Locked during a refresh.
    current: Mutex<Option<(BearerToken, i64)>>,
}

impl TokenLogin {
    /// Creates the login without fetching a token yet.
    pub fn new(source: TokenSource, rules: RefreshRules) -> Self {
        Self { source, rules, current: Mutex::default() }
    }

    /// Returns a valid token.
    ///
    /// # Errors
    /// No valid token could be retrieved, and the cached token is missing or has expired.
    pub(crate) async fn token(&self) -> io::Result<String> {
        let mut current = self.current.lock().await;
        let now = host::clock::now();
        if let Some((token, refresh_at_ms)) = &*current
            && now.0 < *refresh_at_ms
        {
            return Ok(token.value.clone());
        }
        let reason = match self.retrieve(now).await {
            Ok(token) if token.expires_at_ms > now.0 => {
                let random = host::random::below(1 << 20) as f64 / f64::from(1 << 20);
                let refresh_at_ms = self.rules.refresh_at_ms(&token, now, random);
                info!(seconds = (token.expires_at_ms - now.0) / 1_000, "this node has a new token for OAUTHBEARER");
                return Ok(current.insert((token, refresh_at_ms)).0.value.clone());
            }
            Ok(_) => "it has expired".to_owned(),
            Err(reason) => reason,
        };
        match &mut *current {
            Some((token, refresh_at_ms)) if now.0 < token.expires_at_ms => {
                warn!(reason, "this node cannot replace its token for OAUTHBEARER yet");
                *refresh_at_ms = now.0 + RETRY_MS;
                Ok(token.value.clone())
            }
            _ => Err(io::Error::new(io::ErrorKind::PermissionDenied, format!("no token for OAUTHBEARER: {reason}"))),
        }
    }

    async fn retrieve(&self, now: Timestamp) -> Result<BearerToken, String> {
        let source = self.source.clone();
        let retrieved = host::task::blocking(move || match source {
            TokenSource::Unsecured(tokens) => Ok(tokens.token(now)),
            TokenSource::File(path) => host::fs::read_to_string(&path).map_err(|error| format!("{path}: {error}")),
            TokenSource::Endpoint(url, request) => {
                let response = tls::https::post(&url, &request.authorization, &request.body);
                response.and_then(|response| TokenRequest::token(&response)).map_err(|error| format!("{url}: {error}"))
            }
        });
        BearerToken::new(&retrieved.await.map_err(|error| error.to_string())??)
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
        let login = TokenLogin::new(TokenSource::File(path.display().to_string()), rules);
        let token = |seconds: i64| {
            let options = [("unsecuredLoginStringClaim_sub".to_owned(), "node".to_owned())];
            let issued_at = Timestamp(host::clock::now().0 + seconds * 1_000);
            UnsecuredTokens::new(&options.into()).unwrap().token(issued_at)
        };
        assert!(login.token().await.is_err(), "no file");
        std::fs::write(&path, token(-4_000)).unwrap();
        assert!(login.token().await.is_err(), "an old token");
        let (first, second) = (token(0), token(10));
        std::fs::write(&path, format!("{first}\n")).unwrap();
        assert_eq!(login.token().await.unwrap(), first);
        std::fs::write(&path, &second).unwrap();
        assert_eq!(login.token().await.unwrap(), second, "these rules replace it each time");
        std::fs::remove_file(&path).unwrap();
        assert_eq!(login.token().await.unwrap(), second, "it is still valid");
    }
}
