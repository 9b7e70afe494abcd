//! The server's side of OAUTHBEARER (RFC 7628, `OAuthBearerSaslServer`). If the client's token is rejected, the server
//! sends an error challenge, and fails the authentication once the client has acknowledged the challenge.

use super::{Credentials, Evaluation, SaslError};

/// Separates the parts of the client's message. A message with only this character acknowledges an error challenge.
const SEPARATOR: char = '\x01';

/// The state of an exchange.
#[derive(Debug, Default)]
pub struct OAuthBearerServer {
    /// The error challenge that was sent to the client and has not been acknowledged yet.
    rejection: Option<String>,
}

impl OAuthBearerServer {
    pub(super) fn evaluate(&mut self, message: &[u8], credentials: &impl Credentials) -> Result<Evaluation, SaslError> {
        if let Some(reason) = self.rejection.take().filter(|_| message == [SEPARATOR as u8]) {
            return Err(SaslError::Rejected(reason));
        }
        let message = ClientMessage::parse(message).ok_or(SaslError::InvalidCredentials)?;
        match credentials.bearer_token(message.token) {
            Err(rejection) => {
                let reason = rejection.to_string();
                self.rejection = Some(reason.clone());
                Ok(Evaluation::Challenge(reason.into_bytes()))
            }
            Ok(user) if message.authorization_id.is_empty() || message.authorization_id == user.name => {
                Ok(Evaluation::Complete { token: Vec::new(), user })
            }
            Ok(user) => Err(SaslError::OtherAuthorizationId(format!(
                "Authentication failed: Client requested an authorization id ({}) that is different from the token's \
                 principal name ({})",
                message.authorization_id, user.name
            ))),
        }
    }
}

/// Extracts the bearer token from a client's initial response; `None` if the message is malformed.
pub fn bearer_token_in(message: &[u8]) -> Option<&str> {
    ClientMessage::parse(message).map(|message| message.token)
}

/// A client's initial response (`OAuthBearerClientInitialResponse`).
struct ClientMessage<'a> {
    authorization_id: &'a str,
    token: &'a str,
}

impl<'a> ClientMessage<'a> {
    fn parse(message: &'a [u8]) -> Option<Self> {
        let (authorization_id, rest) = std::str::from_utf8(message).ok()?.strip_prefix("n,")?.split_once(',')?;
        let authorization_id = match authorization_id {
            "" => "",
            id => id.strip_prefix("a=").filter(|id| is_name(id))?,
        };
        let pairs = rest.strip_prefix(SEPARATOR)?.strip_suffix(SEPARATOR)?.strip_suffix(SEPARATOR)?;
        let mut authorization = None;
        for pair in pairs.split(SEPARATOR) {
            let (key, value) = pair.split_once('=')?;
            let is_text = |c: char| matches!(c, ' '..='~' | '\t' | '\r' | '\n');
            if key.is_empty() || !key.chars().all(|c| c.is_ascii_alphabetic()) {
                return None;
            }
            if value.is_empty() || !value.chars().all(is_text) {
                return None;
            }
            if key == "auth" {
                authorization = Some(value);
            }
        }
        let (scheme, token) = authorization?.split_once(' ')?;
        let token = token.trim_start_matches(' ');
        let unpadded = token.trim_end_matches('=');
        let is_token_char = |c: char| c.is_ascii_alphanumeric() || "-_~+/.".contains(c);
        let is_valid = !unpadded.is_empty() && unpadded.chars().all(is_token_char);
        (is_valid && scheme.eq_ignore_ascii_case("bearer")).then_some(Self { authorization_id, token })
    }
}

/// Returns true if `name` is non-empty ASCII without NULs, and contains `=` only in the escapes `=2C` and `=3D`.
fn is_name(name: &str) -> bool {
    let is_plain = |part: &str| part.chars().all(|c| c.is_ascii() && c != '\0');
    let mut parts = name.split('=');
    !name.is_empty()
        && parts.next().is_some_and(is_plain)
        && parts.all(|part| (part.starts_with("2C") || part.starts_with("3D")) && is_plain(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_parsing_matches_apache_kafka() {
        let token = |message: &str| ClientMessage::parse(message.as_bytes()).map(|it| it.token.to_owned());
        for valid in [
            "n,,\x01auth=Bearer a.b-c==\x01\x01",
            "n,a=x=2Cy,\x01auth=bearer   a.b-c==\x01\x01",
            "n,,\x01traceId=1 2\x01auth=Bearer a.b-c==\x01\x01",
        ] {
            assert_eq!(token(valid).as_deref(), Some("a.b-c=="), "{valid:?}");
        }
        for invalid in [
            "",
            "n,,\x01\x01",
            "y,,\x01auth=Bearer a\x01\x01",
            "n,a=,\x01auth=Bearer a\x01\x01",
            "n,a=x=y,\x01auth=Bearer a\x01\x01",
            "n,,\x01auth=Bearer a\x01",
            "n,,\x01auth=Basic a\x01\x01",
            "n,,\x01auth=Bearer a=b\x01\x01",
            "n,,\x01auth=Bearer a\x01trace1=x\x01\x01",
            "n,,\x01auth=Bearer a\x01trace=\x01\x01",
        ] {
            assert_eq!(token(invalid), None, "{invalid:?}");
        }
    }
}
