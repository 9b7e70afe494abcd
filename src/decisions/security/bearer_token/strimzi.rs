//! The rules in which Strimzi's OAuth library differs from Apache Kafka when it validates the claims of a token.

use model::Timestamp;
use serde_json::Value;

use super::{AuthenticatedUser, ClaimPath, Claims, TokenRejection, invalid};

/// How far the clock of the issuer may be ahead.
const CLOCK_SKEW_MS: i64 = 30_000;

/// The rules of a listener with Strimzi's options, apart from its issuer and audience.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StrimziRules {
    /// The claims that may hold the user's name, each with a prefix to put before that name. The first claim that has a
    /// name is used.
    pub names: Vec<(ClaimPath, String)>,
    /// `oauth.check.access.token.type`.
    pub checks_type: bool,
}

impl StrimziRules {
    pub(super) fn validate(&self, claims: &Claims, now: Timestamp) -> Result<AuthenticatedUser, TokenRejection> {
        let ms = |name: &str| claims.get(name)?.as_f64().map(|seconds| (seconds as i64).saturating_mul(1_000));
        let expires = ms("exp").ok_or_else(|| invalid("exp is missing, or not a number"))?;
        if now.0 > expires {
            return Err(invalid("the token has expired"));
        }
        if ms("nbf") > Some(now.0 + CLOCK_SKEW_MS) {
            return Err(invalid("the token is not valid yet"));
        }
        let kind = claims.get("typ").or_else(|| claims.get("token_type"));
        if self.checks_type && kind.and_then(Value::as_str) != Some("Bearer") {
            return Err(invalid("typ is not Bearer, which oauth.check.access.token.type requires"));
        }
        Ok(AuthenticatedUser { expires_at_ms: Some(expires), ..AuthenticatedUser::new(self.name(claims)?) })
    }

    fn name(&self, claims: &Claims) -> Result<String, TokenRejection> {
        for (path, prefix) in &self.names {
            match path.find(claims) {
                None => {}
                Some(Value::String(name)) if name.is_empty() => {}
                Some(Value::String(name)) if name.trim() == name => return Ok(format!("{prefix}{name}")),
                Some(Value::Number(id)) if !id.is_f64() => return Ok(format!("{prefix}{id}")),
                Some(_) => return Err(invalid("the user's name is no text, or has spaces around it")),
            }
        }
        Err(invalid("the token has no user name: check oauth.username.claim and oauth.fallback.username.claim"))
    }
}
