//! SASL authentication on a connection (`SaslServerAuthenticator`; KIP-43, KIP-152, KIP-368).
//!
//! The client chooses a mechanism with SaslHandshake. Then it sends the tokens of the mechanism: in SaslAuthenticate
//! requests, or as frames without a header if it used SaslHandshake v0. Only ApiVersions may precede the
//! handshake. A client renews an expiring session by re-authenticating. After expiry, any request but SaslHandshake
//! closes the connection.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use channels::{SaslListener, ScramIdentity};
use host::clock::{Instant, monotonic};
use host::task::compiled_once;
use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use model::ErrorCode;
use net::{Closer, RequestOutcome};
use parking_lot::Mutex;
use security::{AuthenticatedUser, Evaluation, Mechanism, SaslError};
use wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use wire::{ApiKey, ApiRequestHandler, Context, Handle, HandlerResponse, Header, ServeResult, Session, Work};

use crate::client_ids::client_id;
use crate::connection::{close_after, to_net_outcome};
use crate::credentials::{ClientVerifier, Exchange};
use crate::refusals::{self, Refusal};
use crate::scram_logins::{self, ListedLogin};
use crate::text::{text, text_or_null};
use crate::{CredentialStore, FileSlice};

/// Minimum time between two re-authentications, in milliseconds (`KafkaChannel`). The first re-authentication may come
/// at any time: the client may have connected with a credential that was about to expire.
const MIN_REAUTHENTICATION_INTERVAL_MS: u64 = 1_000;

/// The size in bytes up to which a login frame is handled on the thread that also serves other clients. Larger frames
/// get a separate thread.
const MAX_INLINE_BYTES: usize = 16 << 10;

/// Authenticates the client of one connection.
pub(crate) struct Authenticator {
    verifier: ClientVerifier,
    closer: Closer,
    state: Mutex<State>,
}

struct State {
    step: Step,
    /// The last successful authentication.
    authenticated: Option<Authenticated>,
    /// Set if that authentication has used SCRAM.
    listed: Option<ListedLogin>,
}

enum Step {
    /// Waits for SaslHandshake.
    Handshake,
    /// Waits for a token.
    Tokens {
        mechanism: Mechanism,
        exchange: Exchange,
        /// True if tokens arrive in SaslAuthenticate requests, false if they arrive as raw frames.
        in_requests: bool,
    },
    Complete,
    /// The connection will be closed.
    Failed,
}

/// The kind of a received frame.
enum Received {
    /// SaslHandshake or SaslAuthenticate.
    Authentication,
    /// A token without a request header.
    RawToken,
    /// Any other request that the client may send now.
    OtherRequest,
    /// ApiVersions in the middle of the exchange.
    LateApiVersions,
    /// Any other request that the client may not send now.
    Unexpected,
}

struct Authenticated {
    mechanism: Mechanism,
    user: AuthenticatedUser,
    /// The time of the last re-authentication; `None` after the initial authentication.
    reauthenticated: Option<Instant>,
    /// The time at which the session expires unless the client re-authenticates; `None` if it never expires.
    expires: Option<Instant>,
}

/// Why a client is not authenticated. The message is logged, so it never quotes the credentials that the client sent.
#[derive(Debug, thiserror::Error)]
enum LoginError {
    #[error("no SASL mechanism was chosen")]
    NoMechanism,
    #[error("{0}")]
    Rejected(String),
    #[error("the authorization id is not the token's user")]
    OtherAuthorizationId { for_client: String },
    #[error("the listener has no OAuth keys yet")]
    NoKeys,
    #[error("Authentication failed during {step} due to invalid credentials with SASL mechanism {mechanism}")]
    InvalidCredentials { step: &'static str, mechanism: &'static str },
    #[error("the user or delegation token was deleted during the login")]
    Deleted,
    #[error("Cannot change principals during re-authentication from User.{before}: User.{after}")]
    ChangedPrincipal { before: String, after: String },
}

wire::apis!(Authenticator {
    ApiVersions(ApiVersionsRequest) 0..=5, throttle time |_, _| {};
    SaslHandshake(SaslHandshakeRequest) 0..=1, throttle time |_, _| {};
    SaslAuthenticate(SaslAuthenticateRequest) 0..=2, throttle time |_, _| {};
});

impl Authenticator {
    pub(crate) fn new(listener: Arc<SaslListener>, store: Arc<dyn CredentialStore>, closer: Closer) -> Self {
        let state = Mutex::new(State { step: Step::Handshake, authenticated: None, listed: None });
        Self { verifier: ClientVerifier { listener, store }, closer, state }
    }

    /// Returns the next request's size limit, in bytes; `None` once the client is authenticated.
    pub(crate) fn request_max_bytes(&self) -> Option<i32> {
        let is_complete = matches!(self.state.lock().step, Step::Complete);
        (!is_complete).then_some(self.verifier.listener.max_receive_size)
    }

    /// Returns the user of the last successful authentication.
    pub(crate) fn user(&self) -> Option<AuthenticatedUser> {
        self.state.lock().authenticated.as_ref().map(|it| it.user.clone())
    }

    /// Returns the mechanism of the last successful authentication.
    pub(crate) fn mechanism(&self) -> Option<Mechanism> {
        self.state.lock().authenticated.as_ref().map(|it| it.mechanism)
    }

    /// Handles a frame of the SASL exchange, or closes the connection if the request is not allowed now. Returns `None`
    /// for an allowed request that is not part of the exchange; the caller must handle that request.
    pub(crate) async fn handle(&self, frame: &Bytes, session: &Arc<Session>) -> Option<RequestOutcome> {
        let api = frame.first_chunk().and_then(|key| ApiKey::try_from(i16::from_be_bytes(*key)).ok());
        let received = self.state.lock().classify(api);
        match received {
            Received::OtherRequest => None,
            Received::RawToken => Some(in_turn(frame, self.handle_raw_token(frame, session)).await),
            Received::Authentication | Received::LateApiVersions => {
                Some(in_turn(frame, self.handle_request(frame, session)).await)
            }
            Received::Unexpected => {
                let reason = match self.user() {
                    None => "a request came before the login: check the client's security.protocol and sasl.mechanism",
                    Some(_) => "the session has expired, and the client has not logged in again",
                };
                refusals::note(Refusal::NoLogin, session, client_id(frame).unwrap_or_default(), &reason);
                Some(RequestOutcome::Close)
            }
        }
    }

    #[compiled_once]
    async fn handle_request(&self, frame: &Bytes, session: &Arc<Session>) -> RequestOutcome {
        let mut body = frame.clone();
        let header = Header::decode(APIS, &mut body).inspect_err(|error| refusals::of_header(session, frame, error));
        let Ok(header) = header else { return RequestOutcome::Close };
        let Ok(outcome) = dispatch(self, Context::new(header, session.clone()), body).await else {
            refusals::note(
                Refusal::Malformed,
                session,
                client_id(frame).unwrap_or_default(),
                &"a login cannot be decoded",
            );
            return RequestOutcome::Close;
        };
        let outcome = to_net_outcome(outcome);
        let has_failed = matches!(self.state.lock().step, Step::Failed);
        if has_failed { close_after(outcome) } else { outcome }
    }

    /// Evaluates a token without a request header. The response is the next token, also without a header.
    #[compiled_once]
    async fn handle_raw_token(&self, token: &[u8], session: &Session) -> RequestOutcome {
        match self.evaluate(token).await {
            Ok((token, _)) => {
                let mut frame = BytesMut::with_capacity(4 + token.len());
                frame.put_i32(token.len() as i32);
                frame.put_slice(&token);
                RequestOutcome::Ready(net::Response::Chunks(vec![net::Chunk::Bytes(frame.freeze())]))
            }
            Err(error) => {
                refusals::note(Refusal::Login, session, "", &error);
                let delay = self.verifier.listener.failure_delay;
                RequestOutcome::Later(Box::pin(async move {
                    host::task::sleep(delay).await;
                    net::Response::Close
                }))
            }
        }
    }

    /// Evaluates a token. Returns the token to send back, and the session lifetime in milliseconds, which is 0 if the
    /// session never expires or the exchange is not complete.
    async fn evaluate(&self, token: &[u8]) -> Result<(Vec<u8>, i64), LoginError> {
        // Move `step` out of the mutex, so that the lock is not held across the `await`. `Step::Failed` can safely
        // stand in for it, because the connection handles no other request meanwhile.
        let step = std::mem::replace(&mut self.state.lock().step, Step::Failed);
        let Step::Tokens { mechanism, mut exchange, in_requests } = step else {
            return Err(LoginError::NoMechanism);
        };
        let evaluation = self.verifier.evaluate(&mut exchange, token).await;
        let mut state = self.state.lock();
        match evaluation {
            Ok(Evaluation::Challenge(challenge)) => {
                state.step = Step::Tokens { mechanism, exchange, in_requests };
                Ok((challenge, 0))
            }
            Ok(Evaluation::Complete { token, user }) => {
                if matches!(mechanism, Mechanism::Scram(_)) {
                    state.listed = Some(self.list(&user)?);
                }
                state.complete(mechanism, user, &self.verifier.listener).map(|ms| (token, ms))
            }
            Err(SaslError::Rejected(reason)) => Err(LoginError::Rejected(reason)),
            Err(SaslError::OtherAuthorizationId(for_client)) => Err(LoginError::OtherAuthorizationId { for_client }),
            Err(SaslError::NoKeys) => Err(LoginError::NoKeys),
            Err(SaslError::InvalidCredentials) => {
                let step = if state.authenticated.is_some() { "re-authentication" } else { "authentication" };
                Err(LoginError::InvalidCredentials { step, mechanism: mechanism.name() })
            }
        }
    }

    /// Lists a SCRAM login, so that the connection is closed when its user or token is deleted. Fails if that has
    /// happened since the first step of the exchange, which has read the credential.
    fn list(&self, user: &AuthenticatedUser) -> Result<ListedLogin, LoginError> {
        let identity = match &user.delegation_token {
            Some(id) => ScramIdentity::Token(id.clone()),
            None => ScramIdentity::User(user.name.clone()),
        };
        let store = &self.verifier.store;
        let listed = store.scram_logins().add(identity.clone(), self.closer.clone());
        if !scram_logins::exists(&identity, &store.metadata()) {
            return Err(LoginError::Deleted);
        }
        Ok(listed)
    }

    /// Returns a response that is sent after a delay, to slow down password guessing.
    fn delayed<T: Send + 'static>(&self, response: T) -> HandlerResponse<T, FileSlice> {
        let delay = self.verifier.listener.failure_delay;
        HandlerResponse::Later(Box::pin(async move {
            host::task::sleep(delay).await;
            HandlerResponse::Now(response)
        }))
    }
}

/// Runs a step of a login without holding up other clients: it first yields to other tasks, and handles a large frame
/// as CPU-bound work. Logins can be costly, because anybody can send many tokens or large ones, and each token's
/// signature may have to be verified against every known key.
async fn in_turn<T>(frame: &[u8], step: impl Future<Output = T>) -> T {
    host::task::yield_now().await;
    if frame.len() > MAX_INLINE_BYTES { Box::pin(host::task::cpu_bound(step)).await } else { step.await }
}

impl State {
    /// Classifies the next frame by its API key. A SaslHandshake starts a re-authentication, if that is allowed now.
    fn classify(&mut self, api: Option<ApiKey>) -> Received {
        if api == Some(ApiKey::SaslHandshake) && self.may_authenticate_again() {
            self.step = Step::Handshake;
        }
        match (&self.step, api) {
            (Step::Complete, _) if !self.is_expired() => Received::OtherRequest,
            (Step::Handshake, Some(ApiKey::ApiVersions)) => Received::OtherRequest,
            (Step::Handshake, Some(ApiKey::SaslHandshake)) => Received::Authentication,
            (Step::Tokens { in_requests: true, .. }, Some(ApiKey::SaslAuthenticate)) => Received::Authentication,
            (Step::Tokens { in_requests: true, .. }, Some(ApiKey::ApiVersions)) => {
                self.step = Step::Failed;
                Received::LateApiVersions
            }
            (Step::Tokens { in_requests: false, .. }, _) => Received::RawToken,
            _ => Received::Unexpected,
        }
    }

    /// Completes a successful authentication. Returns the lifetime of the session in milliseconds; 0 if it never
    /// expires.
    fn complete(
        &mut self,
        mechanism: Mechanism,
        user: AuthenticatedUser,
        listener: &SaslListener,
    ) -> Result<i64, LoginError> {
        if let Some(before) = self.authenticated.as_ref().filter(|before| before.user.name != user.name) {
            return Err(LoginError::ChangedPrincipal { before: before.user.name.clone(), after: user.name });
        }
        let credential_ms = user.expires_at_ms.map(|end| (end - host::clock::now().0).max(1));
        let max_ms = Some(listener.max_reauth_ms(mechanism)).filter(|ms| *ms > 0);
        let lifetime_ms = credential_ms.into_iter().chain(max_ms).min().unwrap_or(0);
        let now = monotonic();
        let expires = (lifetime_ms > 0).then(|| now.plus_ms(lifetime_ms.unsigned_abs()));
        let reauthenticated = self.authenticated.is_some().then_some(now);
        self.authenticated = Some(Authenticated { mechanism, user, reauthenticated, expires });
        self.step = Step::Complete;
        Ok(lifetime_ms)
    }

    fn is_expired(&self) -> bool {
        let expires = self.authenticated.as_ref().and_then(|it| it.expires);
        expires.is_some_and(|expires| monotonic() >= expires)
    }

    /// Returns true if the session has an expiry time, and was not renewed within the last second.
    fn may_authenticate_again(&self) -> bool {
        let authenticated = self.authenticated.as_ref().filter(|it| it.expires.is_some());
        let long_ago = |since: Instant| since.elapsed_ms() >= MIN_REAUTHENTICATION_INTERVAL_MS;
        matches!(self.step, Step::Complete) && authenticated.is_some_and(|it| it.reauthenticated.is_none_or(long_ago))
    }
}

impl ApiRequestHandler for Authenticator {
    type Slice = FileSlice;

    async fn run(&self, _: ApiKey, _: usize, work: Work<'_, FileSlice>) -> ServeResult<FileSlice> {
        work.await
    }
}

impl Handle<ApiVersionsRequest> for Authenticator {
    async fn handle(&self, _: &Context, _: ApiVersionsRequest) -> HandlerResponse<ApiVersionsResponse, FileSlice> {
        crate::api_versions::error_response(ErrorCode::IllegalSaslState).into()
    }
}

impl Handle<SaslHandshakeRequest> for Authenticator {
    async fn handle(
        &self,
        context: &Context,
        request: SaslHandshakeRequest,
    ) -> HandlerResponse<SaslHandshakeResponse, FileSlice> {
        let names = self.verifier.listener.mechanisms.iter().map(|mechanism| text(mechanism.name()));
        let response = SaslHandshakeResponse::default().with_mechanisms(names.collect());
        let mut state = self.state.lock();
        let previous = state.authenticated.as_ref().map(|it| it.mechanism);
        let mut enabled = self.verifier.listener.mechanisms.iter().copied();
        let chosen = enabled.find(|mechanism| mechanism.name() == &*request.mechanism);
        let chosen = chosen.filter(|chosen| previous.is_none_or(|previous| previous == *chosen));
        match chosen.and_then(|chosen| Some((chosen, self.verifier.exchange(chosen)?))) {
            Some((mechanism, exchange)) => {
                state.step = Step::Tokens { mechanism, exchange, in_requests: context.authenticates_in_requests() };
                response.into()
            }
            None => {
                state.step = Step::Failed;
                let mechanism = Mechanism::from_name(&request.mechanism).map_or("an unknown one", Mechanism::name);
                let reason = format!("the SASL mechanism is not enabled, or has changed: {mechanism}");
                refusals::note(Refusal::Login, context.session(), context.client_id(), &reason);
                self.delayed(response.with_error_code(ErrorCode::UnsupportedSaslMechanism.code()))
            }
        }
    }
}

impl Handle<SaslAuthenticateRequest> for Authenticator {
    async fn handle(
        &self,
        context: &Context,
        request: SaslAuthenticateRequest,
    ) -> HandlerResponse<SaslAuthenticateResponse, FileSlice> {
        // On success, keep the default error message, which is empty rather than null.
        let response = SaslAuthenticateResponse::default();
        match self.evaluate(&request.auth_bytes).await {
            Ok((token, lifetime_ms)) => {
                response.with_auth_bytes(token.into()).with_session_lifetime_ms(lifetime_ms).into()
            }
            Err(error) => {
                refusals::note(Refusal::Login, context.session(), context.client_id(), &error);
                let reason = match error {
                    // Close the connection instead: clients treat an error code as final, but retry after a closed
                    // connection.
                    LoginError::NoKeys => return HandlerResponse::Close,
                    LoginError::OtherAuthorizationId { for_client } => for_client,
                    error => error.to_string(),
                };
                let response = response.with_error_code(ErrorCode::SaslAuthenticationFailed.code());
                self.delayed(response.with_error_message(text_or_null(Some(reason))))
            }
        }
    }
}

/// Responds to SaslHandshake on a connection that is already authenticated or does not use SASL
/// (`KafkaApis.handleSaslHandshakeRequest`).
pub fn unexpected_handshake() -> SaslHandshakeResponse {
    SaslHandshakeResponse::default().with_error_code(ErrorCode::IllegalSaslState.code())
}

/// Responds to SaslAuthenticate on a connection that is already authenticated or does not use SASL.
pub fn unexpected_authenticate() -> SaslAuthenticateResponse {
    let message = "SaslAuthenticate request received after successful authentication";
    let response = SaslAuthenticateResponse::default().with_error_code(ErrorCode::IllegalSaslState.code());
    response.with_error_message(Some(text(message)))
}
