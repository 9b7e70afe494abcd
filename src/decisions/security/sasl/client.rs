//! The client's side of an authentication (`ScramSaslClient`, `PlainSaslClient`, `OAuthBearerSaslClient`). This node
//! uses it to authenticate to other nodes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::scram::escape;
use super::{Mechanism, SaslError};
use crate::scram::{MAX_ITERATIONS, MIN_ITERATIONS, ScramMechanism};

/// The state of one SASL exchange. Send [`Self::first_token`], then [`Self::respond`] to each token from the server.
pub struct SaslClient {
    mechanism: Mechanism,
    user: String,
    password: String,
    nonce: String,
    /// True if `user` and `password` are the id and the HMAC of a delegation token.
    is_token: bool,
    /// The OAUTHBEARER extensions, already encoded for sending.
    extensions: String,
    /// The expected SCRAM server-final message, which proves that the server has the credential.
    expected: Option<Vec<u8>>,
}

impl SaslClient {
    /// Starts an authentication. `nonce` must be random and unique. For OAUTHBEARER, `password` is the bearer token.
    /// The GSSAPI client is in the `kerberos` crate.
    pub fn new(mechanism: Mechanism, user: String, password: String, nonce: String) -> Self {
        Self { mechanism, user, password, nonce, is_token: false, extensions: String::new(), expected: None }
    }

    /// Makes a SCRAM login use a delegation token (KIP-48). The user name is then the token's id, and the password is
    /// the token's HMAC.
    pub fn with_delegation_token(self) -> Self {
        Self { is_token: true, ..self }
    }

    /// Makes an OAUTHBEARER login send these keys and values (KIP-342).
    pub fn with_extensions(mut self, extensions: &[(String, String)]) -> Self {
        for (key, value) in extensions {
            self.extensions += &format!("{key}={value}\x01");
        }
        self
    }

    /// Returns the first token.
    pub fn first_token(&self) -> Vec<u8> {
        match self.mechanism {
            Mechanism::Plain => format!("\0{}\0{}", self.user, self.password),
            Mechanism::Scram(_) => format!("n,,{}", self.first_message()),
            Mechanism::OAuthBearer => format!("n,,\x01auth=Bearer {}\x01{}\x01", self.password, self.extensions),
            Mechanism::Gssapi => String::new(),
        }
        .into_bytes()
    }

    /// Returns the response to a token from the server, or `None` if the authentication is complete.
    ///
    /// # Errors
    /// The token is invalid, or the final SCRAM message fails to prove that the server has the user's credential.
    pub fn respond(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, SaslError> {
        let reject = |reason: &str| SaslError::Rejected(reason.to_owned());
        match (self.mechanism, &self.expected) {
            (Mechanism::Plain | Mechanism::Gssapi, _) => Ok(None),
            (Mechanism::OAuthBearer, _) if token.is_empty() => Ok(None),
            (Mechanism::OAuthBearer, _) => Err(reject(&String::from_utf8_lossy(token))),
            (Mechanism::Scram(mechanism), None) => {
                let proof = self.prove(mechanism, token);
                proof.map(Some).ok_or_else(|| reject("the server's challenge is invalid"))
            }
            (Mechanism::Scram(_), Some(expected)) if expected == token => Ok(None),
            (Mechanism::Scram(_), Some(_)) => Err(reject("the server does not have this user's credential")),
        }
    }

    fn first_message(&self) -> String {
        let extensions = if self.is_token { ",tokenauth=true" } else { "" };
        format!("n={},r={}{extensions}", escape(&self.user), self.nonce)
    }

    fn prove(&mut self, mechanism: ScramMechanism, challenge: &[u8]) -> Option<Vec<u8>> {
        let challenge = std::str::from_utf8(challenge).ok()?;
        let mut attributes = challenge.split(',');
        let nonce = attributes.next()?.strip_prefix("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = BASE64.decode(attributes.next()?.strip_prefix("s=")?).ok()?;
        let iterations = attributes.next()?.strip_prefix("i=")?.parse().ok()?;
        if !(MIN_ITERATIONS..=MAX_ITERATIONS).contains(&iterations) {
            return None;
        }
        let salted_password = mechanism.salted_password(&self.password, &salt, iterations);
        let credential = mechanism.credential(salt.into(), &salted_password, iterations);
        let without_proof = format!("c=biws,r={nonce}");
        let auth_message = format!("{},{challenge},{without_proof}", self.first_message());
        let client_signature = mechanism.hmac(&credential.stored_key, auth_message.as_bytes());
        let client_key = mechanism.client_key(&salted_password);
        let proof: Vec<u8> = client_key.iter().zip(client_signature).map(|(one, other)| one ^ other).collect();
        let server_signature = mechanism.hmac(&credential.server_key, auth_message.as_bytes());
        self.expected = Some(format!("v={}", BASE64.encode(server_signature)).into_bytes());
        Some(format!("{without_proof},p={}", BASE64.encode(proof)).into_bytes())
    }
}
