//! The server's side of SCRAM (RFC 5802, `ScramSaslServer`).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use subtle::ConstantTimeEq;

use super::{AuthenticatedUser, Credentials, Evaluation, SaslError};
use crate::scram::{MIN_ITERATIONS, ScramCredential, ScramMechanism};

pub(super) const OTHER_AUTHORIZATION_ID: &str =
    "Authentication failed: Client requested an authorization id that is different from username";

/// The server's state during one SCRAM exchange.
#[derive(Debug)]
pub struct ScramServer {
    mechanism: ScramMechanism,
    nonce: String,
    /// Set once the server-first message has been sent.
    challenge: Option<Box<Challenge>>,
}

#[derive(Debug)]
struct Challenge {
    user: AuthenticatedUser,
    credential: ScramCredential,
    /// The start of the RFC's `AuthMessage`: `client-first-message-bare,server-first-message`.
    messages: String,
}

impl ScramServer {
    pub(super) fn new(mechanism: ScramMechanism, nonce: String) -> Self {
        Self { mechanism, nonce, challenge: None }
    }

    pub(super) fn evaluate(&mut self, token: &[u8], credentials: &impl Credentials) -> Result<Evaluation, SaslError> {
        let message = std::str::from_utf8(token).map_err(|_| SaslError::InvalidCredentials)?;
        match self.challenge.take() {
            None => self.first(message, credentials),
            Some(challenge) => self.last(message, &challenge).ok_or(SaslError::InvalidCredentials),
        }
    }

    fn first(&mut self, message: &str, credentials: &impl Credentials) -> Result<Evaluation, SaslError> {
        let first = ClientFirst::parse(message).ok_or(SaslError::InvalidCredentials)?;
        // With `tokenauth=true`, the user name is a delegation token id, so look up the token's credential.
        let is_token = first.extensions.clone().any(|extension| extension.eq_ignore_ascii_case("tokenauth=true"));
        let found = match is_token {
            true => credentials.delegation_token(self.mechanism, &first.user),
            false => {
                let credential = credentials.scram(self.mechanism, &first.user);
                credential.map(|credential| (credential, AuthenticatedUser::new(first.user.clone())))
            }
        };
        let (credential, user) = found.ok_or(SaslError::InvalidCredentials)?;
        if !first.authorization_id.is_empty() && first.authorization_id != first.user {
            return Err(SaslError::Rejected(OTHER_AUTHORIZATION_ID.to_owned()));
        }
        if credential.iterations < MIN_ITERATIONS {
            return Err(SaslError::InvalidCredentials);
        }
        self.nonce.insert_str(0, first.nonce);
        let salt = BASE64.encode(&credential.salt);
        let response = format!("r={},s={salt},i={}", self.nonce, credential.iterations);
        let messages = format!("{},{response}", first.bare);
        self.challenge = Some(Box::new(Challenge { user, credential, messages }));
        Ok(Evaluation::Challenge(response.into_bytes()))
    }

    /// Verifies the client-final message. Returns `None` if it is malformed, or if its nonce or proof is wrong.
    fn last(&self, message: &str, challenge: &Challenge) -> Option<Evaluation> {
        let (without_proof, proof) = message.rsplit_once(",p=")?;
        let nonce = without_proof.split(',').nth(1)?.strip_prefix("r=")?;
        // Compare only the end of the nonce, because librdkafka before 2.6.1 repeats the client's part of the nonce at
        // its start. A replay is still impossible, since the nonce must include the server's random part.
        if !nonce.ends_with(&self.nonce) {
            return None;
        }
        let proof = BASE64.decode(proof).ok()?;
        let auth_message = format!("{},{without_proof}", challenge.messages);
        let client_signature = self.mechanism.hmac(&challenge.credential.stored_key, auth_message.as_bytes());
        if proof.len() != client_signature.len() {
            return None;
        }
        let client_key: Vec<u8> = proof.iter().zip(&client_signature).map(|(one, other)| one ^ other).collect();
        if !bool::from(self.mechanism.hash(&client_key).ct_eq(&challenge.credential.stored_key)) {
            return None;
        }
        let server_signature = self.mechanism.hmac(&challenge.credential.server_key, auth_message.as_bytes());
        let token = format!("v={}", BASE64.encode(server_signature)).into_bytes();
        Some(Evaluation::Complete { token, user: challenge.user.clone() })
    }
}

/// The first message of a client. Channel binding is not supported, as in Apache Kafka.
struct ClientFirst<'a> {
    authorization_id: String,
    user: String,
    nonce: &'a str,
    extensions: std::str::Split<'a, char>,
    /// The message without its GS2 header.
    bare: &'a str,
}

impl<'a> ClientFirst<'a> {
    fn parse(message: &'a str) -> Option<Self> {
        let (authorization_id, bare) = message.strip_prefix("n,")?.split_once(',')?;
        let authorization_id = match authorization_id {
            "" => String::new(),
            id => unescape(id.strip_prefix("a=")?)?,
        };
        let mut attributes = bare.split(',');
        let user = unescape(attributes.next()?.strip_prefix("n=")?).filter(|user| !user.is_empty())?;
        let nonce = attributes.next()?.strip_prefix("r=").filter(|nonce| !nonce.is_empty())?;
        Some(Self { authorization_id, user, nonce, extensions: attributes, bare })
    }
}

/// Escapes a name: `,` becomes `=2C`, and `=` becomes `=3D`.
pub(super) fn escape(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

fn unescape(name: &str) -> Option<String> {
    let mut parts = name.split('=');
    let mut unescaped = parts.next()?.to_owned();
    for part in parts {
        let (character, rest) = match part.strip_prefix("2C") {
            Some(rest) => (',', rest),
            None => ('=', part.strip_prefix("3D")?),
        };
        unescaped.push(character);
        unescaped.push_str(rest);
    }
    Some(unescaped)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    struct User;

    impl Credentials for User {
        fn password(&self, _: &str) -> Option<String> {
            None
        }

        /// The credential of the example in RFC 7677.
        fn scram(&self, mechanism: ScramMechanism, _: &str) -> Option<ScramCredential> {
            let salt = Bytes::from(BASE64.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap());
            let password = mechanism.salted_password("pencil", &salt, 4_096);
            Some(mechanism.credential(salt, &password, 4_096))
        }

        fn delegation_token(
            &self,
            mechanism: ScramMechanism,
            id: &str,
        ) -> Option<(ScramCredential, AuthenticatedUser)> {
            let user = AuthenticatedUser {
                expires_at_ms: Some(7),
                delegation_token: Some(id.to_owned()),
                ..AuthenticatedUser::new("owner".into())
            };
            (id == "token").then_some((self.scram(mechanism, id)?, user))
        }
    }

    #[test]
    fn the_example_from_rfc_7677_is_accepted() {
        let nonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0".to_owned();
        let mut server = ScramServer::new(ScramMechanism::Sha256, nonce);
        let first = server.evaluate(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO", &User).unwrap();
        let challenge = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        assert_eq!(first, Evaluation::Challenge(challenge.into()));
        let last = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                    p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        let token = b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=".to_vec();
        assert_eq!(
            server.evaluate(last.as_bytes(), &User),
            Ok(Evaluation::Complete { token, user: AuthenticatedUser::new("user".into()) })
        );
        assert_eq!(server.evaluate(last.as_bytes(), &User), Err(SaslError::InvalidCredentials), "a replay should fail");
    }

    #[test]
    fn a_delegation_token_authenticates_its_owner() {
        let login = |first: &[u8]| {
            let mut server = ScramServer::new(ScramMechanism::Sha256, "2".to_owned());
            server.evaluate(first, &User)?;
            Ok(server.challenge.unwrap().user)
        };
        assert_eq!(login(b"n,,n=token,r=1,tokenauth=true").unwrap().name, "owner");
        assert_eq!(login(b"n,,n=token,r=1"), Ok(AuthenticatedUser::new("token".into())));
        assert_eq!(login(b"n,,n=other,r=1,tokenauth=true"), Err(SaslError::InvalidCredentials));
    }

    #[test]
    fn malformed_messages_are_rejected() {
        for message in ["", "n,,", "y,,n=u,r=1", "n,,n=u", "n,,n=,r=1", "n,,n=u,r=", "n,,n=u=,r=1", "n,x,n=u,r=1"] {
            let mut server = ScramServer::new(ScramMechanism::Sha256, "2".to_owned());
            assert_eq!(server.evaluate(message.as_bytes(), &User), Err(SaslError::InvalidCredentials), "{message:?}");
        }
        for message in ["", "c=biws,r=12", "c=biws,r=12,p=", "c=biws,r=12,p=AAAA", "c=biws,r=1,p=AAAA", "p=,p="] {
            let mut server = ScramServer::new(ScramMechanism::Sha256, "2".to_owned());
            server.evaluate(b"n,,n=u,r=1", &User).unwrap();
            assert_eq!(server.evaluate(message.as_bytes(), &User), Err(SaslError::InvalidCredentials), "{message:?}");
        }
    }

    #[test]
    fn names_are_escaped() {
        for name in ["a", "a,b", "a=b", "=2C", "=,=", "ä"] {
            assert_eq!(unescape(&escape(name)).as_deref(), Some(name));
        }
        assert_eq!(unescape("a=2"), None);
    }
}
