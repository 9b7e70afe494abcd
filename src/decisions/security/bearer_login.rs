//! The OAUTHBEARER tokens that this node uses to authenticate to other nodes (KIP-255, KIP-768).

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use model::{Timestamp, java_trim};
use serde_json::{Value, json};

use crate::bearer_token::{Claims, decode};

/// A token with which this node authenticates.
#[derive(Clone, PartialEq, Eq)]
pub struct BearerToken {
    /// The token, as it is sent.
    pub value: String,
    /// The time at which it was issued, in milliseconds since 1970.
    issued_at_ms: Option<i64>,
    /// The time at which it expires, in milliseconds since 1970.
    pub expires_at_ms: i64,
}

impl fmt::Debug for BearerToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BearerToken([hidden], expires at {})", self.expires_at_ms)
    }
}

impl BearerToken {
    /// Reads a token's issue and expiry times, without verifying its signature (`ClientJwtValidator`).
    ///
    /// # Errors
    /// The token is malformed, or has no expiry time.
    pub fn new(value: &str) -> Result<Self, String> {
        let value = java_trim(value);
        let claims = match value.split('.').collect::<Vec<_>>()[..] {
            [_, claims, _] => decode(claims),
            _ => None,
        };
        let claims = claims.ok_or("the token is malformed")?;
        let time = |name: &str| claims.get(name).and_then(Value::as_f64).map(|seconds| (seconds * 1_000.0) as i64);
        let expires_at_ms = time("exp").ok_or("the token has no exp claim")?;
        Ok(Self { value: value.to_owned(), issued_at_ms: time("iat"), expires_at_ms })
    }
}

/// The token refresh settings (`ExpiringCredentialRefreshConfig`).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RefreshRules {
    /// `sasl.login.refresh.window.factor`: the fraction of its lifetime after which a token is refreshed.
    pub window_factor: f64,
    /// `sasl.login.refresh.window.jitter`: the maximum random jitter added to that fraction.
    pub window_jitter: f64,
    /// `sasl.login.refresh.min.period.seconds`.
    pub min_period_seconds: i64,
    /// `sasl.login.refresh.buffer.seconds`: a token is refreshed at least this long before it expires.
    pub buffer_seconds: i64,
}

impl RefreshRules {
    /// Returns when to refresh a newly obtained token, in milliseconds since 1970. `random` is between 0 and 1.
    pub fn refresh_at_ms(&self, token: &BearerToken, now: Timestamp, random: f64) -> i64 {
        let (now, end) = (now.0, token.expires_at_ms);
        let fraction = self.window_factor + self.window_jitter * random;
        let refresh_from = |start: i64| start.saturating_add((end.saturating_sub(start) as f64 * fraction) as i64);
        let earliest = now.saturating_add(self.min_period_seconds.saturating_mul(1_000));
        let latest = end.saturating_sub(self.buffer_seconds.saturating_mul(1_000));
        match earliest > latest {
            // The remaining lifetime is less than `min_period_seconds` plus `buffer_seconds`, so ignore both settings.
            true => refresh_from(now),
            false => refresh_from(token.issued_at_ms.unwrap_or(now)).clamp(earliest, latest),
        }
    }
}

/// Creates unsigned tokens, for development and test clusters (`OAuthBearerUnsecuredLoginCallbackHandler`).
#[derive(Clone, Debug, PartialEq)]
pub struct UnsecuredTokens {
    claims: Claims,
    lifetime_seconds: f64,
}

impl UnsecuredTokens {
    /// Reads the options of the login module.
    ///
    /// # Errors
    /// The principal claim is not set, or a value is invalid.
    pub fn new(options: &BTreeMap<String, String>) -> Result<Self, String> {
        let mut claims = Claims::new();
        let mut lifetime_seconds = 3_600.0;
        let mut principal_claim = "sub";
        for (name, value) in options {
            let Some(option) = name.strip_prefix("unsecuredLogin") else { continue };
            let number = || value.parse::<f64>().map_err(|error| format!("{name}: {error}"));
            let (claim, value) = match option.split_once('_') {
                Some(("StringClaim", claim)) => (claim, json!(value)),
                Some(("NumberClaim", claim)) => (claim, json!(number()?)),
                Some(("ListClaim", claim)) => (claim, list(value)),
                None if option == "LifetimeSeconds" => {
                    lifetime_seconds = number()?.trunc();
                    continue;
                }
                None if option == "PrincipalClaimName" && !java_trim(value).is_empty() => {
                    principal_claim = java_trim(value);
                    continue;
                }
                _ => continue,
            };
            if ["iat", "exp"].contains(&claim) {
                return Err(format!("{name}: the claim {claim} cannot be set"));
            }
            claims.insert(claim.to_owned(), value);
        }
        match claims.get(principal_claim).and_then(Value::as_str).is_some_and(|user| !java_trim(user).is_empty()) {
            true => Ok(Self { claims, lifetime_seconds }),
            false => Err(format!("unsecuredLoginStringClaim_{principal_claim} must be set to this node's user name")),
        }
    }

    /// Returns a token that is issued now.
    pub fn token(&self, now: Timestamp) -> String {
        let mut claims = self.claims.clone();
        let now = now.0 as f64 / 1_000.0;
        claims.insert("iat".to_owned(), json!(now));
        claims.insert("exp".to_owned(), json!(now + self.lifetime_seconds));
        let encode = |value: Value| URL_SAFE_NO_PAD.encode(value.to_string());
        format!("{}.{}.", encode(json!({"alg": "none"})), encode(Value::Object(claims)))
    }
}

/// Splits a list whose first character is the separator, such as `|read|write`.
fn list(value: &str) -> Value {
    let mut rest = value.chars();
    match rest.next() {
        Some(separator) if !rest.as_str().is_empty() => rest.as_str().split(separator).collect(),
        _ => json!([]),
    }
}

/// An OAuth token request with this node's client id and secret (`ClientSecretRequestFormatter`).
#[derive(Clone, PartialEq, Eq)]
pub struct TokenRequest {
    /// The value of the `Authorization` header.
    pub authorization: String,
    /// The form-encoded body.
    pub body: String,
}

impl fmt::Debug for TokenRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenRequest([hidden], {})", self.body)
    }
}

impl TokenRequest {
    /// Builds the request. Like Apache Kafka's brokers, it does not URL-encode the id, secret or scope.
    pub fn new(id: &str, secret: &str, scope: Option<&str>) -> Self {
        let authorization = format!("Basic {}", STANDARD.encode(format!("{}:{}", java_trim(id), java_trim(secret))));
        let scope = scope.map(java_trim).filter(|scope| !scope.is_empty()).map(|scope| format!("&scope={scope}"));
        Self { authorization, body: format!("grant_type=client_credentials{}", scope.unwrap_or_default()) }
    }

    /// Extracts the token from the token endpoint's response (`JwtResponseParser`).
    ///
    /// # Errors
    /// The response contains no token.
    pub fn token(response: &str) -> Result<String, String> {
        let response: Value = serde_json::from_str(response).map_err(|error| error.to_string())?;
        let tokens = ["access_token", "id_token"].into_iter().filter_map(|name| response.get(name)?.as_str());
        let mut tokens = tokens.map(java_trim).filter(|token| !token.is_empty());
        tokens.next().map(str::to_owned).ok_or_else(|| "the response has no access_token".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bearer_token::UnsecuredTokenRules;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn options(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| (format!("unsecured{name}"), (*value).to_owned())).collect()
    }

    #[test]
    fn generated_unsecured_tokens_pass_validation() {
        let all = options(&[
            ("LoginStringClaim_sub", "node"),
            ("LoginListClaim_scope", "|read|write"),
            ("LoginNumberClaim_n", "1.5"),
            ("LoginLifetimeSeconds", "10"),
            ("ValidatorRequiredScope", "read write"),
        ]);
        let token = UnsecuredTokens::new(&all).unwrap().token(NOW);
        let user = UnsecuredTokenRules::new(&all).unwrap().validate(&token, NOW).unwrap();
        assert_eq!((user.name.as_str(), user.expires_at_ms), ("node", Some(1_010_000)));
        assert_eq!(BearerToken::new(&token).unwrap().expires_at_ms, 1_010_000);
        for invalid in [
            options(&[]),
            options(&[("LoginStringClaim_sub", " ")]),
            options(&[("LoginStringClaim_sub", "a"), ("LoginNumberClaim_exp", "1")]),
            options(&[("LoginStringClaim_sub", "a"), ("LoginNumberClaim_n", "x")]),
            options(&[("LoginStringClaim_sub", "a"), ("LoginPrincipalClaimName", "user")]),
        ] {
            assert!(UnsecuredTokens::new(&invalid).is_err(), "{invalid:?}");
        }
    }

    #[test]
    fn tokens_are_refreshed_before_they_expire() {
        let rules =
            RefreshRules { window_factor: 0.8, window_jitter: 0.05, min_period_seconds: 60, buffer_seconds: 300 };
        let refresh = |issued: Option<i64>, lifetime_seconds: i64, random: f64| {
            let expires_at_ms = NOW.0 + lifetime_seconds * 1_000;
            let token = BearerToken { value: String::new(), issued_at_ms: issued, expires_at_ms };
            (rules.refresh_at_ms(&token, NOW, random) - NOW.0) / 1_000
        };
        assert_eq!(refresh(Some(NOW.0), 3_600, 0.0), 2_880);
        assert_eq!(refresh(None, 3_600, 1.0), 3_060);
        assert_eq!(refresh(None, 1_000, 0.0), 700, "the refresh should come `buffer_seconds` before expiry");
        assert_eq!(refresh(Some(0), 400, 0.0), 100, "the buffer should also apply to a token issued earlier");
        assert_eq!(refresh(Some(NOW.0 - 9_000_000), 400, 0.0), 60, "the minimum period should apply");
        assert_eq!(refresh(None, 100, 0.0), 80, "a short lifetime should disable the minimum period and buffer");
    }

    #[test]
    fn token_requests_match_apache_kafka() {
        let request = TokenRequest::new(" a", "b", Some("x:y "));
        assert_eq!(request.authorization, "Basic YTpi");
        assert_eq!(request.body, "grant_type=client_credentials&scope=x:y");
        assert_eq!(TokenRequest::new("a", "b", Some(" ")).body, "grant_type=client_credentials");
        assert_eq!(TokenRequest::token(r#"{"access_token": " ", "id_token": "t "}"#).as_deref(), Ok("t"));
        assert!(TokenRequest::token(r#"{"error": "x"}"#).is_err());
    }
}
