//! Client and server for the SASL mechanisms PLAIN (RFC 4616), SCRAM (RFC 5802) and OAUTHBEARER (RFC 7628).

mod client;
mod oauthbearer;
mod plain;
mod scram;

pub use client::SaslClient;
pub use oauthbearer::bearer_token_in;

use crate::bearer_token::TokenRejection;
use crate::scram::{ScramCredential, ScramMechanism};

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mechanism {
    /// A name and a password.
    Plain,
    /// A challenge-response exchange: the password is never sent.
    Scram(ScramMechanism),
    /// A token issued by an authorization server.
    OAuthBearer,
    /// A Kerberos ticket. The `kerberos` crate implements the exchange.
    Gssapi,
}

/// The stored credentials that the server uses to authenticate clients.
pub trait Credentials {
    /// Returns a user's PLAIN password; `None` if the user is unknown.
    fn password(&self, user: &str) -> Option<String>;

    /// Returns the SCRAM credential of a user.
    fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential>;

    /// Returns the SCRAM credential of a delegation token, and the user that the token authenticates.
    fn delegation_token(&self, _: ScramMechanism, _token_id: &str) -> Option<(ScramCredential, AuthenticatedUser)> {
        None
    }

    /// Validates an OAUTHBEARER token and returns its user.
    ///
    /// # Errors
    /// The token is rejected.
    fn bearer_token(&self, _token: &str) -> Result<AuthenticatedUser, TokenRejection> {
        Err(TokenRejection::new("OAUTHBEARER is not configured"))
    }
}

/// The result of an authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthenticatedUser {
    /// The name of the user.
    pub name: String,
    /// The expiry time of the credential, in milliseconds since 1970; `None` if it never expires.
    pub expires_at_ms: Option<i64>,
    /// The id of the delegation token, if the credential is one.
    pub delegation_token: Option<String>,
    /// The user's groups.
    pub groups: model::UserGroups,
}

impl AuthenticatedUser {
    /// Returns a user whose credential does not expire.
    pub fn new(name: String) -> Self {
        Self { name, expires_at_ms: None, delegation_token: None, groups: Default::default() }
    }
}

/// The server's side of one authentication (`SaslServer`).
#[derive(Debug)]
pub enum SaslServer {
    /// PLAIN, which needs no state because the client sends only one message.
    Plain,
    /// SCRAM.
    Scram(scram::ScramServer),
    /// OAUTHBEARER.
    OAuthBearer(oauthbearer::OAuthBearerServer),
}

/// The result of evaluating a client's SASL token.
#[derive(Debug, PartialEq, Eq)]
pub enum Evaluation {
    /// The client must respond to this challenge.
    Challenge(Vec<u8>),
    /// The client is authenticated.
    Complete {
        /// The last SASL token for the client. It may be empty, but must be sent.
        token: Vec<u8>,
        /// The user.
        user: AuthenticatedUser,
    },
}

/// Why an authentication fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SaslError {
    /// A failure whose reason is safe to send to the client.
    #[error("{0}")]
    Rejected(String),
    /// A failure whose reason is withheld from the client, because it could reveal which users exist.
    #[error("invalid credentials")]
    InvalidCredentials,
    /// An OAUTHBEARER client asks to act as another user. The error message quotes what the client sent, so it must be
    /// shown only to that client.
    #[error("{0}")]
    OtherAuthorizationId(String),
    /// The server has no keys to verify a token with yet. The client should try again.
    #[error("the listener has no OAuth keys yet")]
    NoKeys,
}

impl Mechanism {
    /// All mechanisms.
    pub const ALL: [Self; 5] = [
        Self::Plain,
        Self::Scram(ScramMechanism::Sha256),
        Self::Scram(ScramMechanism::Sha512),
        Self::OAuthBearer,
        Self::Gssapi,
    ];

    /// Returns the mechanism with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// Returns the name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(mechanism) => mechanism.name(),
            Self::OAuthBearer => "OAUTHBEARER",
            Self::Gssapi => "GSSAPI",
        }
    }

    /// Returns the Java class of the mechanism's login module, without the package.
    pub fn login_module(self) -> &'static str {
        match self {
            Self::Plain => "PlainLoginModule",
            Self::Scram(_) => "ScramLoginModule",
            Self::OAuthBearer => "OAuthBearerLoginModule",
            Self::Gssapi => "Krb5LoginModule",
        }
    }
}

impl SaslServer {
    /// Starts an authentication. `nonce` must be random and unique. Returns `None` for GSSAPI, which needs I/O and is
    /// implemented in the `kerberos` crate.
    pub fn new(mechanism: Mechanism, nonce: String) -> Option<Self> {
        match mechanism {
            Mechanism::Plain => Some(Self::Plain),
            Mechanism::Scram(mechanism) => Some(Self::Scram(scram::ScramServer::new(mechanism, nonce))),
            Mechanism::OAuthBearer => Some(Self::OAuthBearer(oauthbearer::OAuthBearerServer::default())),
            Mechanism::Gssapi => None,
        }
    }

    /// Evaluates the client's next SASL token.
    ///
    /// # Errors
    /// Authentication failed, which ends the exchange.
    pub fn evaluate(&mut self, token: &[u8], credentials: &impl Credentials) -> Result<Evaluation, SaslError> {
        match self {
            Self::Plain => {
                let user = plain::evaluate(token, credentials)?;
                Ok(Evaluation::Complete { token: Vec::new(), user: AuthenticatedUser::new(user) })
            }
            Self::Scram(server) => server.evaluate(token, credentials),
            Self::OAuthBearer(server) => server.evaluate(token, credentials),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    struct Alice;

    impl Credentials for Alice {
        fn password(&self, user: &str) -> Option<String> {
            (user == "alice").then(|| "secret".to_owned())
        }

        fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
            let password = self.password(user)?;
            let salt = Bytes::from_static(b"salt");
            let salted = mechanism.salted_password(&password, &salt, 4_096);
            Some(mechanism.credential(salt, &salted, 4_096))
        }
    }

    fn login(mechanism: Mechanism, user: &str, password: &str) -> Result<String, SaslError> {
        let mut client = SaslClient::new(mechanism, user.to_owned(), password.to_owned(), "client".to_owned());
        let mut server = SaslServer::new(mechanism, "server".to_owned()).unwrap();
        let mut token = client.first_token();
        loop {
            match server.evaluate(&token, &Alice)? {
                Evaluation::Challenge(challenge) => token = client.respond(&challenge).unwrap().unwrap(),
                Evaluation::Complete { token, user } => {
                    assert_eq!(client.respond(&token), Ok(None));
                    return Ok(user.name);
                }
            }
        }
    }

    #[test]
    fn only_the_right_password_authenticates() {
        for mechanism in [Mechanism::Plain, Mechanism::Scram(ScramMechanism::Sha512)] {
            assert_eq!(login(mechanism, "alice", "secret"), Ok("alice".to_owned()), "{mechanism:?}");
            let wrong = login(mechanism, "alice", "Secret").unwrap_err();
            assert_eq!(login(mechanism, "bob", "secret").unwrap_err(), wrong, "errors should hide which users exist");
        }
    }
}
