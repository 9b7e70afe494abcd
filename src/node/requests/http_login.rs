//! Checks the credentials of an HTTP client by playing both sides of a SASL exchange, so that the same rules apply.

use std::sync::Arc;

use channels::SaslListener;
use security::AuthenticatedUser;
use security::{Evaluation, Mechanism, SaslClient};

use crate::CredentialStore;
use crate::credentials::ClientVerifier;

/// Returns the user who has this password by PLAIN or SCRAM, or without `user`, this OAUTHBEARER token.
pub async fn http_login(
    listener: Arc<SaslListener>,
    store: Arc<dyn CredentialStore>,
    user: Option<&str>,
    secret: &str,
) -> Option<AuthenticatedUser> {
    let verifier = ClientVerifier { listener, store };
    for mechanism in verifier.listener.mechanisms.iter().copied() {
        let user = match (mechanism, user) {
            (Mechanism::Plain | Mechanism::Scram(_), Some(user)) => user,
            (Mechanism::OAuthBearer, None) => "",
            _ => continue,
        };
        let client = SaslClient::new(mechanism, user.to_owned(), secret.to_owned(), host::random::uuid().to_string());
        if let Some(user) = host::task::cpu_bound(exchange(&verifier, mechanism, client)).await {
            return Some(user);
        }
    }
    host::task::sleep(verifier.listener.failure_delay).await;
    None
}

async fn exchange(
    verifier: &ClientVerifier,
    mechanism: Mechanism,
    mut client: SaslClient,
) -> Option<AuthenticatedUser> {
    let (mut server, mut token) = (verifier.exchange(mechanism)?, client.first_token());
    loop {
        match verifier.evaluate(&mut server, &token).await.ok()? {
            Evaluation::Challenge(challenge) => token = client.respond(&challenge).ok()??,
            Evaluation::Complete { user, .. } => return Some(user),
        }
    }
}
