//! Verifies client credentials during SASL authentication (`AuthenticateCallbackHandler`).

use std::sync::Arc;

use channels::{JsonWebKeys, SaslListener, TokenRules};
use host::system::PerProcess;
use metadata::Image;
use model::KafkaPrincipal;
use parking_lot::Mutex;
use security::bearer_token::TokenRejection;
use security::scram::{ScramCredential, ScramMechanism};
use security::{AuthenticatedUser, Credentials, Evaluation, Mechanism, SaslError, SaslServer, bearer_token_in};
use tracing::info;

use crate::{DelegationTokens, ScramLogins};

/// Returns true if the reason for a rejected login may be logged. Only 100 reasons are logged per minute, because
/// anybody can cause rejections.
fn may_log() -> bool {
    static MINUTE_AND_LINES: PerProcess<Mutex<(i64, u64)>> = PerProcess::new(Mutex::default);
    let minute = host::clock::uptime().0 / 60_000;
    let shared = MINUTE_AND_LINES.get();
    let mut logged = shared.lock();
    *logged = (minute, if logged.0 == minute { logged.1 + 1 } else { 1 });
    logged.1 <= 100
}

/// Access to the credentials against which a node authenticates its clients.
pub trait CredentialStore: Send + Sync {
    /// Returns the metadata, which contains the SCRAM credentials and the delegation tokens.
    fn metadata(&self) -> Image;

    /// Returns the cache that derives the passwords and SCRAM credentials of delegation tokens.
    fn delegation_tokens(&self) -> &DelegationTokens;

    /// Returns the keys that verify OAUTHBEARER tokens.
    fn json_web_keys(&self) -> &JsonWebKeys;

    /// Returns the list of connections that depend on a credential in [`Self::metadata`].
    fn scram_logins(&self) -> &Arc<ScramLogins>;
}

/// Verifies the clients of a listener.
pub(crate) struct ClientVerifier {
    pub(crate) listener: Arc<SaslListener>,
    pub(crate) store: Arc<dyn CredentialStore>,
}

/// The state of a SASL exchange with a client.
pub(crate) enum Exchange {
    /// PLAIN, SCRAM or OAUTHBEARER: a pure state machine, without I/O.
    Pure(Box<SaslServer>),
    Kerberos(Box<kerberos::SaslServer>),
}

impl ClientVerifier {
    /// Starts an exchange; `None` if the listener has no configuration for the mechanism.
    pub(crate) fn exchange(&self, mechanism: Mechanism) -> Option<Exchange> {
        match SaslServer::new(mechanism, host::random::uuid().to_string()) {
            Some(server) => Some(Exchange::Pure(Box::new(server))),
            None => {
                let login = self.listener.kerberos.as_ref()?.login.clone();
                Some(Exchange::Kerberos(Box::new(kerberos::SaslServer::new(login))))
            }
        }
    }

    /// Evaluates the client's next SASL token.
    pub(crate) async fn evaluate(&self, exchange: &mut Exchange, token: &[u8]) -> Result<Evaluation, SaslError> {
        match exchange {
            Exchange::Pure(server) => {
                if let (SaslServer::OAuthBearer(_), Some(TokenRules::Signed(keys, _))) =
                    (&**server, &self.listener.token_rules)
                    && let Some(bearer_token) = bearer_token_in(token)
                {
                    self.store.json_web_keys().prepare(keys, bearer_token).await;
                    if !self.store.json_web_keys().has_had_keys(keys) {
                        return Err(SaslError::NoKeys);
                    }
                }
                server.evaluate(token, self)
            }
            Exchange::Kerberos(server) => match server.evaluate(token).await {
                Ok(kerberos::Evaluation::Challenge(token)) => Ok(Evaluation::Challenge(token)),
                Ok(kerberos::Evaluation::Complete { principal, default_realm }) => {
                    let user = self.short_name(&principal, &default_realm)?;
                    Ok(Evaluation::Complete { token: Vec::new(), user: AuthenticatedUser::new(user) })
                }
                Err(reason) => {
                    if may_log() {
                        info!(%reason, "rejected a Kerberos login");
                    }
                    Err(SaslError::InvalidCredentials)
                }
            },
        }
    }

    fn short_name(&self, principal: &str, default_realm: &str) -> Result<String, SaslError> {
        let rules = self.listener.kerberos.as_ref().ok_or(SaslError::InvalidCredentials)?;
        rules.short_namer.short_name(principal, default_realm).map_err(|reason| {
            info!(principal, reason, "a Kerberos principal has no short name");
            SaslError::Rejected(format!("Failed to set name for '{principal}' based on Kerberos authentication rules."))
        })
    }
}

impl Credentials for ClientVerifier {
    fn password(&self, user: &str) -> Option<String> {
        self.listener.password(user)
    }

    fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let metadata = self.store.metadata();
        let record = metadata.scram.get(&(mechanism as i8, user.to_owned()))?;
        Some(ScramCredential {
            salt: record.salt.clone(),
            stored_key: record.stored_key.clone(),
            server_key: record.server_key.clone(),
            iterations: record.iterations,
        })
    }

    fn delegation_token(
        &self,
        mechanism: ScramMechanism,
        token_id: &str,
    ) -> Option<(ScramCredential, AuthenticatedUser)> {
        let metadata = self.store.metadata();
        let token = metadata.delegation_tokens.get(token_id)?;
        let expires = token.expiration_timestamp.min(token.max_timestamp);
        let credential = self.store.delegation_tokens().credential(&metadata, mechanism, token_id);
        let user = AuthenticatedUser {
            name: KafkaPrincipal::parse(&token.owner).name,
            expires_at_ms: Some(expires.0),
            delegation_token: Some(token_id.to_owned()),
            // A token has no groups, because it could outlive its owner's membership in them. See
            // `Authorization::may_shed_groups`.
            groups: Default::default(),
        };
        (expires > host::clock::now()).then_some((credential?, user))
    }

    fn bearer_token(&self, token: &str) -> Result<AuthenticatedUser, TokenRejection> {
        let now = host::clock::now();
        let result = match &self.listener.token_rules {
            Some(TokenRules::Unsecured(rules)) => rules.validate(token, now),
            Some(TokenRules::Signed(keys, rules)) => {
                let claims = self.store.json_web_keys().verify(keys, token);
                claims.and_then(|claims| rules.validate(&claims, now))
            }
            None => Err(TokenRejection::new("OAUTHBEARER is not enabled")),
        };
        // Log the reason here: it is not sent to the client.
        result.inspect_err(|rejection| {
            if may_log() {
                info!(reason = rejection.reason, "rejected an OAUTHBEARER token");
            }
        })
    }
}
