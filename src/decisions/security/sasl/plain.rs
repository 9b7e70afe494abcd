//! PLAIN (RFC 4616, `PlainSaslServer`): one token with an authorization id, the user's name and the password.

use subtle::ConstantTimeEq;

use super::{Credentials, SaslError};

/// Returns the name of the authenticated user.
pub(super) fn evaluate(token: &[u8], credentials: &impl Credentials) -> Result<String, SaslError> {
    let reject = |reason: String| Err(SaslError::Rejected(reason));
    let token = String::from_utf8_lossy(token);
    // A valid token has three parts. Stop splitting at four, which is enough to detect that there are too many.
    let parts: Vec<&str> = token.splitn(4, '\0').collect();
    let [authorization_id, user, password] = parts[..] else {
        return reject(format!("Invalid SASL/PLAIN response: expected 3 tokens, got {}", parts.len()));
    };
    if user.is_empty() {
        return reject("Authentication failed: username not specified".to_owned());
    }
    if password.is_empty() {
        return reject("Authentication failed: password not specified".to_owned());
    }
    let expected = credentials.password(user);
    if !expected.is_some_and(|expected| expected.as_bytes().ct_eq(password.as_bytes()).into()) {
        return reject("Authentication failed: Invalid username or password".to_owned());
    }
    if !authorization_id.is_empty() && authorization_id != user {
        return reject(super::scram::OTHER_AUTHORIZATION_ID.to_owned());
    }
    Ok(user.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scram::{ScramCredential, ScramMechanism};

    struct Users;

    impl Credentials for Users {
        fn password(&self, user: &str) -> Option<String> {
            (user == "alice").then(|| "a b".to_owned())
        }

        fn scram(&self, _: ScramMechanism, _: &str) -> Option<ScramCredential> {
            None
        }
    }

    #[test]
    fn token_evaluation_matches_apache_kafka() {
        let evaluate = |token: &str| evaluate(token.as_bytes(), &Users).map_err(|error| error.to_string());
        assert_eq!(evaluate("\0alice\0a b"), Ok("alice".to_owned()));
        assert_eq!(evaluate("alice\0alice\0a b"), Ok("alice".to_owned()));
        for (token, reason) in [
            ("alice\0a b", "expected 3 tokens, got 2"),
            ("\0alice\0a b\0", "expected 3 tokens, got 4"),
            ("\0\0a b", "username not specified"),
            ("\0alice\0", "password not specified"),
            ("\0alice\0a", "Invalid username or password"),
            ("\0bob\0a b", "Invalid username or password"),
            ("bob\0alice\0a b", "different from username"),
        ] {
            let error = evaluate(token).unwrap_err();
            assert!(error.contains(reason), "{token:?}: {error}");
        }
    }
}
