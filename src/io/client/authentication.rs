//! SASL authentication to another node (`SaslClientAuthenticator`).

use std::fmt;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use host::clock::{Instant, monotonic};
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use kafka_protocol::protocol::StrBytes;
use model::ErrorCode;
use security::{KerberosLogin, Mechanism, SaslClient};
use wire::client::{ClientRequest, decode_response, encode_request};

use crate::token_login::TokenLogin;
use crate::{RequestSender, ResponseReceiver};

/// Percentage of the session lifetime after which this node re-authenticates. Kafka's clients choose a random value
/// from 85 to 95.
const REAUTHENTICATION_PERCENT: u64 = 85;

/// The credentials that this node authenticates with.
#[derive(Clone)]
pub enum Login {
    /// PLAIN or SCRAM; or OAUTHBEARER, with a token that is never renewed as the password.
    Password {
        /// The SASL mechanism.
        mechanism: Mechanism,
        /// The name of the user.
        user: String,
        /// The password.
        password: String,
    },
    /// SCRAM with a delegation token (`tokenauth=true`).
    DelegationToken {
        /// The SASL mechanism.
        mechanism: Mechanism,
        /// The id of the token.
        id: String,
        /// The HMAC of the token, in Base64.
        hmac: String,
    },
    /// OAUTHBEARER.
    Token(Arc<TokenLogin>),
    /// GSSAPI.
    Kerberos(KerberosLogin),
    /// No credentials are configured, so every login fails. A broker that is alone needs none.
    Missing {
        /// The SASL mechanism.
        mechanism: Mechanism,
        /// What the configuration lacks.
        reason: String,
    },
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({}, {}, credentials [hidden])", self.mechanism().name(), self.user())
    }
}

/// The client's state during one SASL exchange.
enum Exchange {
    /// PLAIN, SCRAM or OAUTHBEARER, whose messages are computed without I/O.
    Pure(SaslClient),
    Kerberos(kerberos::SaslClient),
}

impl Login {
    /// Authenticates to the node at `host`. The connection must have no request in flight. Returns the time at which to
    /// re-authenticate, or `None` if the session never expires (KIP-368).
    ///
    /// # Errors
    /// The connection broke, this node cannot obtain a token or ticket, or the other node rejects the login; the
    /// message gives the reason.
    pub(crate) async fn authenticate(
        &self,
        host: &str,
        requests: &RequestSender,
        responses: &mut ResponseReceiver,
    ) -> io::Result<Option<Instant>> {
        let since = monotonic();
        let mechanism = self.mechanism().name();
        let handshake = SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(mechanism));
        let response = call(requests, responses, &handshake).await?;
        if response.error_code == ErrorCode::IllegalSaslState.code() {
            return Err(rejected("its listener does not use SASL: check security.protocol".to_owned()));
        }
        if response.error_code != 0 {
            let enabled: Vec<&str> = response.mechanisms.iter().map(|name| name.as_str()).collect();
            return Err(rejected(format!("{mechanism} is not among its SASL mechanisms ({})", enabled.join(", "))));
        }
        let (mut exchange, first) = self.start(host).await?;
        let mut next = Some(first);
        let mut lifetime_ms = 0;
        while let Some(token) = next {
            let request = SaslAuthenticateRequest::default().with_auth_bytes(token.into());
            let response = call(requests, responses, &request).await?;
            if response.error_code != 0 {
                let code = ErrorCode::from_code(response.error_code).map_or("an unknown error", ErrorCode::name);
                let message = response.error_message.unwrap_or_default();
                return Err(rejected(format!("{code} for {}: {message}", self.user())));
            }
            lifetime_ms = response.session_lifetime_ms.max(0).unsigned_abs();
            next = match &mut exchange {
                Exchange::Pure(client) => client.respond(&response.auth_bytes).map_err(|error| error.to_string()),
                Exchange::Kerberos(client) => {
                    client.respond(&response.auth_bytes).await.map_err(|error| error.to_string())
                }
            }
            .map_err(rejected)?;
        }
        Ok((lifetime_ms > 0).then(|| since.plus_ms(lifetime_ms / 100 * REAUTHENTICATION_PERCENT)))
    }

    /// Starts a SASL exchange, and returns it along with the first SASL message to send.
    async fn start(&self, host: &str) -> io::Result<(Exchange, Vec<u8>)> {
        let (mechanism, user, password) = match self {
            Self::Password { mechanism, user, password } => (*mechanism, user.clone(), password.clone()),
            Self::DelegationToken { mechanism, id, hmac } => (*mechanism, id.clone(), hmac.clone()),
            Self::Token(login) => (Mechanism::OAuthBearer, String::new(), login.token().await?),
            Self::Missing { reason, .. } => return Err(io::Error::new(ErrorKind::PermissionDenied, reason.clone())),
            Self::Kerberos(login) => {
                let started = kerberos::SaslClient::new(login, host).await;
                let (client, token) = started.map_err(|error| {
                    io::Error::new(ErrorKind::PermissionDenied, format!("no Kerberos ticket for {host}: {error}"))
                })?;
                return Ok((Exchange::Kerberos(client), token));
            }
        };
        let client = SaslClient::new(mechanism, user, password, host::random::uuid().to_string());
        let client = match self {
            Self::DelegationToken { .. } => client.with_delegation_token(),
            Self::Token(login) => client.with_extensions(&login.extensions),
            _ => client,
        };
        let token = client.first_token();
        Ok((Exchange::Pure(client), token))
    }

    fn mechanism(&self) -> Mechanism {
        match self {
            Self::Password { mechanism, .. }
            | Self::DelegationToken { mechanism, .. }
            | Self::Missing { mechanism, .. } => *mechanism,
            Self::Token(_) => Mechanism::OAuthBearer,
            Self::Kerberos(_) => Mechanism::Gssapi,
        }
    }

    /// Returns this node's user name, for error messages.
    fn user(&self) -> &str {
        match self {
            Self::Password { user, .. } | Self::DelegationToken { id: user, .. } => user,
            Self::Token(_) => "the user of the token",
            Self::Kerberos(login) => &login.principal,
            Self::Missing { .. } => "no user",
        }
    }
}

async fn call<R: ClientRequest>(
    requests: &RequestSender,
    responses: &mut ResponseReceiver,
    request: &R,
) -> io::Result<R::Response> {
    let version = request.version();
    let frame = encode_request(request, version, 0, "").map_err(io::Error::other)?;
    requests.send(&frame).await?;
    let response = responses.next().await?;
    decode_response::<R>(response, version, 0).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

fn rejected(reason: String) -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, format!("the node rejects the login: {reason}"))
}
