//! Validation of OAUTHBEARER tokens (KIP-255, KIP-768). Signatures are verified by the caller.

mod claim_path;
mod strimzi;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use base64::Engine as _;
use base64::alphabet::URL_SAFE;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use model::{Timestamp, java_trim};
use serde_json::Value;
use sorting::Collect as _;

use crate::AuthenticatedUser;

pub use self::claim_path::ClaimPath;
pub use self::strimzi::StrimziRules;

/// The claims in a token.
pub type Claims = serde_json::Map<String, Value>;

/// A base64url decoder that behaves like Java's.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &URL_SAFE,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// Why a token is rejected. Clients receive only the `Display` output, which omits the `reason` field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRejection {
    /// The list of all required scopes, if the token lacks any of them.
    missing_scope: Option<String>,
    /// The reason, for the log and the console. It never quotes the token.
    pub reason: String,
}

impl TokenRejection {
    /// Creates a rejection with the status `invalid_token`.
    pub fn new(reason: impl Into<String>) -> Self {
        Self { missing_scope: None, reason: reason.into() }
    }
}

impl fmt::Display for TokenRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.missing_scope {
            None => f.write_str(r#"{"status":"invalid_token"}"#),
            Some(scope) => write!(f, r#"{{"status":"insufficient_scope", "scope":"{scope}"}}"#),
        }
    }
}

/// The rules for unsigned tokens (`OAuthBearerUnsecuredValidatorCallbackHandler`). Anybody can forge such tokens, so
/// they are for tests only.
#[derive(Clone, Debug, PartialEq)]
pub struct UnsecuredTokenRules {
    principal_claim: String,
    scope_claim: String,
    required_scope: Vec<String>,
    clock_skew_ms: f64,
}

impl UnsecuredTokenRules {
    /// Reads the options of the login module.
    ///
    /// # Errors
    /// A value is invalid.
    pub fn new(options: &BTreeMap<String, String>) -> Result<Self, String> {
        let option = |name: &str| {
            let value = options.get(&format!("unsecuredValidator{name}")).map(|value| java_trim(value));
            value.filter(|value| !value.is_empty())
        };
        let clock_skew_ms = match option("AllowableClockSkewMs").map(str::parse::<u32>) {
            None => 0,
            Some(Ok(ms)) => ms,
            Some(Err(error)) => return Err(format!("unsecuredValidatorAllowableClockSkewMs: {error}")),
        };
        Ok(Self {
            principal_claim: option("PrincipalClaimName").unwrap_or("sub").to_owned(),
            scope_claim: option("ScopeClaimName").unwrap_or("scope").to_owned(),
            required_scope: option("RequiredScope")
                .unwrap_or_default()
                .split_ascii_whitespace()
                .map(str::to_owned)
                .collect(),
            clock_skew_ms: clock_skew_ms.into(),
        })
    }

    /// Validates a token, and returns its user.
    ///
    /// # Errors
    /// The token is invalid, expired, or lacks a scope.
    pub fn validate(&self, token: &str, now: Timestamp) -> Result<AuthenticatedUser, TokenRejection> {
        let parts: Vec<&str> = token.split('.').collect();
        let [header, claims, ""] = parts[..] else {
            return Err(invalid("an unsigned token must have three parts, and the last one must be empty"));
        };
        let header = decode(header).ok_or_else(|| invalid("the header is malformed"))?;
        let claims = decode(claims).ok_or_else(|| invalid("the claims are malformed"))?;
        if header.get("alg") != Some(&Value::from("none")) {
            return Err(invalid("the alg header of an unsigned token must be 'none'"));
        }
        let time = |name: &str| match claims.get(name) {
            None => Ok(None),
            Some(value) => value.as_f64().map(Some).ok_or_else(|| invalid(format!("{name} is not a number"))),
        };
        let (expires, issued) = (time("exp")?.ok_or_else(|| invalid("exp is missing"))?, time("iat")?);
        let user = claims.get(&self.principal_claim).and_then(Value::as_str).filter(|name| !java_trim(name).is_empty());
        let user = user.ok_or_else(|| invalid(format!("the {} claim holds no user name", self.principal_claim)))?;
        let scope = self.scope(&claims)?;

        let now = now.0 as f64;
        if issued.is_some_and(|issued| issued * 1_000.0 > now + self.clock_skew_ms) {
            return Err(invalid("the token was issued in the future"));
        }
        if now - self.clock_skew_ms >= expires * 1_000.0 {
            return Err(invalid("the token has expired"));
        }
        if issued.is_some_and(|issued| expires <= issued) {
            return Err(invalid("exp is not later than iat"));
        }
        if !self.required_scope.iter().all(|required| scope.contains(required.as_str())) {
            let missing_scope = Some(format!("[{}]", self.required_scope.join(", ")));
            return Err(TokenRejection { missing_scope, reason: "the token lacks a required scope".to_owned() });
        }
        let expires_at_ms = Some((expires * 1_000.0).round() as i64);
        Ok(AuthenticatedUser { expires_at_ms, ..AuthenticatedUser::new(user.to_owned()) })
    }

    fn scope<'a>(&self, claims: &'a Claims) -> Result<BTreeSet<&'a str>, TokenRejection> {
        let scopes = match claims.get(&self.scope_claim) {
            None => return Ok(BTreeSet::new()),
            Some(Value::Array(scopes)) => scopes.iter().filter_map(Value::as_str).collect(),
            Some(Value::String(scope)) => vec![scope.as_str()],
            Some(_) => return Err(TokenRejection::new(format!("{} is neither a string nor a list", self.scope_claim))),
        };
        Ok(scopes.into_iter().map(java_trim).filter(|scope| !scope.is_empty()).collect_set())
    }
}

fn invalid(reason: impl Into<String>) -> TokenRejection {
    TokenRejection::new(reason)
}

/// Decodes the header or the claims of a token.
pub fn decode(part: &str) -> Option<Claims> {
    serde_json::from_slice(&decode_bytes(part)?).ok()
}

/// Decodes base64url, with or without padding.
pub fn decode_bytes(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text).ok()
}

/// The rules for the claims of a token whose signature is valid (`BrokerJwtValidator`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SignedTokenRules {
    /// `sasl.oauthbearer.sub.claim.name`.
    pub principal_claim: String,
    /// `sasl.oauthbearer.scope.claim.name`.
    pub scope_claim: String,
    /// `sasl.oauthbearer.expected.audience`. If empty, tokens that name an audience are rejected.
    pub audiences: Vec<String>,
    /// `sasl.oauthbearer.allow.unverified.audience`. If `audiences` is empty, tokens may then name any audience.
    pub allows_any_audience: bool,
    /// `sasl.oauthbearer.expected.issuer`.
    pub issuer: Option<String>,
    /// `sasl.oauthbearer.clock.skew.seconds`.
    pub clock_skew_seconds: i64,
    /// Strimzi's rules, if the listener uses them. They replace Kafka's rules for the user name, the scope and the
    /// times.
    pub strimzi: Option<StrimziRules>,
    /// The option `ottla.groups.claim`.
    pub groups_claim: Option<ClaimPath>,
}

impl SignedTokenRules {
    /// Validates a token's claims, and returns its user.
    ///
    /// # Errors
    /// A claim is missing or invalid, or the token has expired.
    pub fn validate(&self, claims: &Claims, now: Timestamp) -> Result<AuthenticatedUser, TokenRejection> {
        self.check_audience(claims)?;
        for name in ["iss", "sub", "jti"] {
            if claim(claims, name).is_some_and(|value| !value.is_string()) {
                return Err(invalid(format!("{name} is not a string")));
            }
        }
        let issuer = claim(claims, "iss").and_then(Value::as_str);
        if let Some(expected) = &self.issuer
            && issuer != Some(expected.as_str())
        {
            return Err(invalid(format!(
                "iss is not {expected:?}, as sasl.oauthbearer.expected.issuer or oauth.valid.issuer.uri demands"
            )));
        }
        let mut user = match &self.strimzi {
            Some(rules) => rules.validate(claims, now)?,
            None => self.validate_as_kafka(claims, now)?,
        };
        if let Some(path) = &self.groups_claim {
            check_no_id_token(claims)?;
            user.groups = path.groups(claims)?;
        }
        Ok(user)
    }

    /// Returns the user that an access token names, without verifying the signature. The result can be trusted only
    /// once the signature has been verified.
    ///
    /// # Errors
    /// As for [`Self::validate`], or the token is an ID token.
    pub fn claimed_user(&self, token: &str, now: Timestamp) -> Result<AuthenticatedUser, TokenRejection> {
        let claims = token.split('.').nth(1).and_then(decode).ok_or_else(|| invalid("the token is malformed"))?;
        check_no_id_token(&claims)?;
        self.validate(&claims, now)
    }

    fn validate_as_kafka(&self, claims: &Claims, now: Timestamp) -> Result<AuthenticatedUser, TokenRejection> {
        let expires = self.check_times(claims, now.0.div_euclid(1_000))?;
        self.check_scope(claims)?;
        let user = claim(claims, &self.principal_claim).and_then(Value::as_str).map(java_trim);
        let user = user.filter(|name| !name.is_empty());
        let user = user.ok_or_else(|| invalid(format!("the {} claim holds no user name", self.principal_claim)))?;
        let expires_at_ms = Some(expires.saturating_mul(1_000));
        Ok(AuthenticatedUser { expires_at_ms, ..AuthenticatedUser::new(user.to_owned()) })
    }

    fn check_audience(&self, claims: &Claims) -> Result<(), TokenRejection> {
        let audiences = match claim(claims, "aud") {
            _ if self.audiences.is_empty() && self.allows_any_audience => return Ok(()),
            None if self.audiences.is_empty() => return Ok(()),
            None => return Err(TokenRejection::new("aud is missing")),
            Some(Value::Array(audiences)) => audiences.as_slice(),
            Some(audience) => std::slice::from_ref(audience),
        };
        let is_expected = |audience: &Value| audience.as_str().is_some_and(|it| self.audiences.iter().any(|a| a == it));
        match audiences.iter().any(is_expected) && audiences.iter().all(Value::is_string) {
            true => Ok(()),
            false => {
                Err(TokenRejection::new("aud does not match sasl.oauthbearer.expected.audience or oauth.client.id"))
            }
        }
    }

    /// Validates `exp`, `iat` and `nbf`. Returns the expiry time, in seconds since 1970.
    fn check_times(&self, claims: &Claims, now: i64) -> Result<i64, TokenRejection> {
        let time = |name: &str| match claim(claims, name) {
            None => Ok(None),
            Some(value) => match value.as_i64().or_else(|| value.as_f64().map(|seconds| seconds as i64)) {
                Some(seconds) => Ok(Some(seconds)),
                None => Err(invalid(format!("{name} is not a number"))),
            },
        };
        let expires = time("exp")?.ok_or_else(|| invalid("exp is missing"))?;
        let issued = time("iat")?.ok_or_else(|| invalid("iat is missing"))?;
        let not_before = time("nbf")?.unwrap_or(i64::MIN);
        if now.saturating_sub(self.clock_skew_seconds) >= expires {
            return Err(invalid("the token has expired"));
        }
        if expires < issued || expires < not_before {
            return Err(invalid("exp is earlier than iat or nbf"));
        }
        if now.saturating_add(self.clock_skew_seconds) < not_before {
            return Err(invalid("the token is not valid yet"));
        }
        if expires < 0 || issued < 0 {
            return Err(invalid("exp or iat is negative"));
        }
        Ok(expires)
    }

    /// Checks that the scopes are distinct, non-empty strings. They are not used for authorization.
    fn check_scope(&self, claims: &Claims) -> Result<(), TokenRejection> {
        let scopes = match claim(claims, &self.scope_claim) {
            Some(Value::Array(scopes)) => scopes.as_slice(),
            Some(scope @ Value::String(_)) => std::slice::from_ref(scope),
            _ => return Ok(()),
        };
        let mut known = BTreeSet::new();
        let mut is_new = |scope: &str| !scope.is_empty() && known.insert(scope.to_owned());
        match scopes.iter().all(|scope| scope.as_str().is_some_and(|scope| is_new(java_trim(scope)))) {
            true => Ok(()),
            false => Err(TokenRejection::new(format!("{} is invalid", self.scope_claim))),
        }
    }
}

/// Rejects an ID token, which only tells an application who has logged in, and grants no access. Keycloak and Cognito
/// mark their ID tokens with a claim.
fn check_no_id_token(claims: &Claims) -> Result<(), TokenRejection> {
    let says_id = |name| claim(claims, name).and_then(Value::as_str).is_some_and(|it| it.eq_ignore_ascii_case("id"));
    if says_id("typ") || says_id("token_use") {
        return Err(invalid("this is an ID token, not an access token"));
    }
    Ok(())
}

/// Returns a claim. A null claim counts as missing.
fn claim<'a>(claims: &'a Claims, name: &str) -> Option<&'a Value> {
    claims.get(name).filter(|value| !value.is_null())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn token(header: &Value, claims: &Value) -> String {
        format!("{}.{}.", BASE64.encode(header.to_string()), BASE64.encode(claims.to_string()))
    }

    #[test]
    fn tokens_without_a_signature_are_validated() {
        let options = BTreeMap::from([("unsecuredValidatorRequiredScope".to_owned(), "read write".to_owned())]);
        let rules = UnsecuredTokenRules::new(&options).unwrap();
        let validate = |claims: &Value| rules.validate(&token(&json!({"alg": "none"}), claims), NOW);
        let valid = json!({"sub": "alice", "exp": 1000.5, "iat": 999, "scope": ["write", "read", "x"]});
        let user = validate(&valid).unwrap();
        assert_eq!((user.name.as_str(), user.expires_at_ms), ("alice", Some(1_000_500)));
        for (key, value) in [
            ("exp", json!(1000)),
            ("exp", json!("2000")),
            ("iat", json!(1001)),
            ("sub", json!(" ")),
            ("sub", json!(1)),
            ("scope", json!(1)),
        ] {
            let mut claims = valid.clone();
            claims[key] = value;
            assert_eq!(validate(&claims).unwrap_err().to_string(), r#"{"status":"invalid_token"}"#, "{claims}");
        }
        let mut claims = valid.clone();
        claims["scope"] = json!("read write");
        let expected = r#"{"status":"insufficient_scope", "scope":"[read, write]"}"#;
        assert_eq!(validate(&claims).unwrap_err().to_string(), expected);
        for malformed in
            [token(&json!({"alg": "HS256"}), &valid), token(&json!({"alg": "none"}), &valid) + "x", "..".into()]
        {
            assert!(rules.validate(&malformed, NOW).is_err(), "{malformed}");
        }
    }

    #[test]
    fn claims_are_validated() {
        let rules = SignedTokenRules {
            principal_claim: "sub".into(),
            scope_claim: "scope".into(),
            audiences: vec!["kafka".into()],
            allows_any_audience: true,
            issuer: Some("idp".into()),
            clock_skew_seconds: 10,
            ..SignedTokenRules::default()
        };
        let validate = |claims: &Value| rules.validate(claims.as_object().unwrap(), NOW).map(|user| user.name);
        let valid = json!({"sub": " alice ", "exp": 991, "iat": 900, "iss": "idp", "aud": ["x", "kafka"], "nbf": 900});
        assert_eq!(validate(&valid), Ok("alice".to_owned()));
        for name in ["alice\u{a0}", "\u{3000}alice", "alice\u{85}"] {
            let mut claims = valid.clone();
            claims["sub"] = json!(name);
            assert_eq!(validate(&claims).as_deref(), Ok(name));
        }
        for (key, value) in [
            ("exp", json!(990)),
            ("exp", Value::Null),
            ("iat", json!(992)),
            ("nbf", json!(1011)),
            ("iss", json!("other")),
            ("aud", json!("x")),
            ("aud", json!(["kafka", 1])),
            ("sub", json!("")),
            ("jti", json!(1)),
            ("scope", json!(["a", "a"])),
        ] {
            let mut claims = valid.clone();
            claims[key] = value;
            assert!(validate(&claims).is_err(), "{claims}");
        }
        for allows_any_audience in [false, true] {
            let rules = SignedTokenRules { audiences: Vec::new(), allows_any_audience, ..rules.clone() };
            assert_eq!(rules.validate(valid.as_object().unwrap(), NOW).is_ok(), allows_any_audience);
        }
    }
}
