//! Checks the credentials of an HTTP client. It runs both sides of a SASL exchange in this process, so that HTTP
//! clients are subject to the same rules as Kafka clients.

use std::sync::Arc;

use channels::SaslListener;
use security::AuthenticatedUser;
use security::{Evaluation, Mechanism, SaslClient, SaslError};

use crate::CredentialStore;
use crate::credentials::ClientVerifier;

/// Authenticates an HTTP client, and returns its user. With `user`, `secret` is a password for PLAIN or SCRAM. Without
/// `user`, it is an OAUTHBEARER token.
///
/// # Errors
/// The credentials are invalid, or there are no keys to verify the token with yet.
pub async fn http_login(
    listener: Arc<SaslListener>,
    store: Arc<dyn CredentialStore>,
    user: Option<&str>,
    secret: &str,
) -> Result<AuthenticatedUser, SaslError> {
    let verifier = ClientVerifier { listener, store };
    for mechanism in verifier.listener.mechanisms.iter().copied() {
        let user = match (mechanism, user) {
            (Mechanism::Plain | Mechanism::Scram(_), Some(user)) => user,
            (Mechanism::OAuthBearer, None) => "",
            _ => continue,
        };
        let client = SaslClient::new(mechanism, user.to_owned(), secret.to_owned(), host::random::uuid().to_string());
        match host::task::cpu_bound(exchange(&verifier, mechanism, client)).await {
            Ok(user) => return Ok(user),
            Err(SaslError::NoKeys) => return Err(SaslError::NoKeys),
            Err(_) => {}
        }
    }
    host::task::sleep(verifier.listener.failure_delay).await;
    Err(SaslError::InvalidCredentials)
}

async fn exchange(
    verifier: &ClientVerifier,
    mechanism: Mechanism,
    mut client: SaslClient,
) -> Result<AuthenticatedUser, SaslError> {
    let mut server = verifier.exchange(mechanism).ok_or(SaslError::InvalidCredentials)?;
    let mut token = client.first_token();
    loop {
        match verifier.evaluate(&mut server, &token).await? {
            Evaluation::Challenge(challenge) => {
                token = client.respond(&challenge)?.ok_or(SaslError::InvalidCredentials)?
            }
            Evaluation::Complete { user, .. } => return Ok(user),
        }
    }
}
