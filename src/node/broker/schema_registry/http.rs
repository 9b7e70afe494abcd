//! The registry's HTTP listener. It uses the TLS and login settings of one of the broker's listeners.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use channels::principal_of_certificate;
use host::clock::{Instant, monotonic};
use host::net::{BoundSocket, Listener, SocketOptions, Stream};
use host::sync::Mutex;
use host::task::{BoxFuture, Worker};
use registry::{Code, Error};
use security::{AuthenticatedUser, SaslError};
use tls::ServerTls;
use web::api::{Api, BodyError, Io, Request, Slot};
use web::{Credentials, Page, StatusCode};
use wire::own_fields::{RegistryAnswer, RegistryCall};

use super::job::Failure;
use super::memory::Share;
use super::{MAX_BODY_BYTES, SchemaRegistry, too_large};

const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// An answer up to this size is sent even if the memory budget for answers is used up. Otherwise a client whose change
/// has already been written could get an error instead of the confirmation.
const SHORT_ANSWER_BYTES: usize = 4 << 10;
/// The time for which a connection's password is not checked again. A SCRAM check takes milliseconds, which is too slow
/// for every request.
const LOGIN_MS: u64 = 5_000;

/// The registry's port, bound but not yet listening. Until the broker has started, connections are refused instead of
/// being left to wait, because a client tries its next registry URL only after an error.
pub struct BoundRegistry {
    registry: Arc<SchemaRegistry>,
    socket: BoundSocket,
    tls: Option<ServerTls>,
}

struct RegistryListener {
    registry: Arc<SchemaRegistry>,
    socket: Listener,
    tls: Option<ServerTls>,
}

/// An answer whose memory counts against the budget until it has been sent.
struct Unsent {
    body: Bytes,
    _share: Share,
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl BoundRegistry {
    pub async fn bind(registry: Arc<SchemaRegistry>) -> anyhow::Result<Self> {
        let config::RegistryConfig { address, listener, protocol } = &registry.config;
        let bound = async {
            let addresses = host::net::resolve(&address.host, address.port).await?;
            BoundSocket::bind(*addresses.first().ok_or(io::ErrorKind::NotFound)?, SocketOptions::default())
        };
        let socket = bound.await.with_context(|| format!("{}: {address}", config::REGISTRY_LISTENER))?;
        let shared = registry.connector.metadata.shared_config();
        let tls = protocol.has_tls().then(|| ServerTls::new(shared, listener)).transpose()?;
        Ok(Self { registry, socket, tls })
    }

    pub fn serve(self) -> anyhow::Result<Worker> {
        let Self { registry, socket, tls } = self;
        let socket = socket.listen().context(config::REGISTRY_LISTENER)?;
        let scheme = if tls.is_some() { "https" } else { "http" };
        tracing::info!("the schema registry is served on {scheme}://{}", socket.local_addr()?);
        let listener = Arc::new(RegistryListener { registry, socket, tls });
        Ok(Worker::restarted("schema registry", move |_| listener.clone().run()))
    }
}

impl RegistryListener {
    fn charged(&self, answer: RegistryAnswer) -> RegistryAnswer {
        if answer.body.len() <= SHORT_ANSWER_BYTES {
            return answer;
        }
        let mut share = self.registry.memory.answers.share();
        if !share.grow_to(answer.body.len()) {
            return Failure::from(Error::busy()).0;
        }
        RegistryAnswer { body: Bytes::from_owner(Unsent { body: answer.body, _share: share }), ..answer }
    }

    async fn run(self: Arc<Self>) {
        // Keep up with `_schemas` in a separate task. That work may write to the topic, and if the disk stalls, the
        // write would block this task and keep it from accepting connections.
        let (mut following, registry) = (host::task::JoinSet::new(), self.registry.clone());
        following.spawn(async move { host::task::restart_on_panic("schema registry", || registry.follow()).await });
        web::api::accept(&self.socket, &|stream, slot| Box::pin(self.clone().serve(stream, slot))).await;
    }

    async fn serve(self: Arc<Self>, stream: Stream, slot: Arc<Slot>) {
        let address = stream.peer_addr().ip();
        let (io, certificate): (Box<dyn Io>, _) = match &self.tls {
            None => (Box::new(stream.into_io()), None),
            Some(tls) => match host::task::timeout(HANDSHAKE_TIMEOUT, tls.accept_io(stream)).await {
                Ok(Ok((io, certificate))) => (Box::new(io), certificate),
                Ok(Err(error)) => return tracing::debug!(%address, %error, "a TLS handshake failed"),
                Err(_) => return,
            },
        };
        web::api::answer(io, &slot, &Connection { listener: self, address, certificate, login: Mutex::default() })
            .await;
    }
}

struct Connection {
    listener: Arc<RegistryListener>,
    address: IpAddr,
    certificate: Option<Vec<u8>>,
    /// The last credentials that were accepted, and when they were checked.
    login: Mutex<Option<(Credentials, Instant)>>,
}

impl Api for Connection {
    fn respond(&self, request: Request) -> BoxFuture<'_, Page> {
        Box::pin(async {
            let answer = self.listener.charged(self.answer(request).await.unwrap_or_else(|failure| failure.0));
            let answer = self.listener.registry.metrics.counted(answer);
            let status = u16::try_from(answer.status).ok().and_then(|status| StatusCode::from_u16(status).ok());
            Page::new(status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR), CONTENT_TYPE, answer.body)
        })
    }
}

impl Connection {
    async fn answer(&self, request: Request) -> Result<RegistryAnswer, Failure> {
        let user = self.user(request.credentials(), request.bearer_token()).await?;
        if request.may_be_forged() {
            return Err(Code::WrongMediaType
                .with(format!("a browser must send the Content-Type {CONTENT_TYPE}"))
                .into());
        }
        let mut share = self.listener.registry.memory.bodies.share();
        let (method, target, address) =
            (request.method().to_owned(), request.target().to_owned(), self.address.to_string());
        let body =
            request.body(MAX_BODY_BYTES, &mut |bytes| share.grow_to(bytes)).await.map_err(|error| match error {
                BodyError::TooLarge => too_large(),
                BodyError::NoRoom => Error::busy(),
                BodyError::Incomplete => Code::BadRequest.with("the body has not arrived in time"),
            })?;
        let call = RegistryCall { method, target, body, user: user.name, address, ..RegistryCall::default() };
        self.listener.registry.answer(call.with_groups(&user.groups)).await
    }

    /// Authenticates the client in the same way as the broker's listener would.
    async fn user(&self, credentials: Option<Credentials>, token: Option<&str>) -> Result<AuthenticatedUser, Error> {
        let SchemaRegistry { config, connector, security, .. } = &*self.listener.registry;
        let node = connector.metadata.config();
        let refuse = |reason: &str| {
            tracing::info!(peer = %self.address, reason, "authentication failed at the schema registry");
            Code::Unauthenticated.with(reason)
        };
        if !config.protocol.has_sasl() {
            let Some(certificate) = &self.certificate else {
                return Ok(AuthenticatedUser::new("ANONYMOUS".to_owned()));
            };
            let name = principal_of_certificate(&security.logins.mapper(&node, &config.listener), certificate).ok();
            let is_disputed = node.is_disputed(&config.listener, config::Login::Certificate);
            return name
                .filter(|_| !is_disputed)
                .map(AuthenticatedUser::new)
                .ok_or_else(|| refuse("the certificate gives no principal"));
        }
        let sasl = security.logins.sasl(&node, &config.listener);
        let Some(credentials) = credentials else {
            let token =
                token.ok_or_else(|| Code::Unauthenticated.with("log in with Basic or Bearer authentication"))?;
            return requests::http_login(sasl, security.clone(), None, token).await.map_err(|error| match error {
                SaslError::NoKeys => Code::Timeout.with(format!("{error}; try again")),
                _ => refuse("the token is invalid"),
            });
        };
        if self.login.lock().as_ref().is_some_and(|(known, at)| *known == credentials && at.elapsed_ms() < LOGIN_MS) {
            return Ok(AuthenticatedUser::new(credentials.user));
        }
        let user = requests::http_login(sasl, security.clone(), Some(&credentials.user), &credentials.password).await;
        let user = user
            .ok()
            .filter(|user| user.name == credentials.user)
            .ok_or_else(|| refuse("the user or the password is wrong"))?;
        *self.login.lock() = Some((credentials, monotonic()));
        Ok(user)
    }
}
