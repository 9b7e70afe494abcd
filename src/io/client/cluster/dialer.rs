//! Opens connections to brokers, and explains why one fails.

use std::io::{self, ErrorKind};
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use host::clock::monotonic;
use host::task::compiled_once;
use kafka_protocol::messages::SaslHandshakeRequest;
use model::{ErrorCode, NodeId};
use wire::ApiKey;
use wire::client::{AnyRequest, AnyResponse, ClientRequest};

use super::Address;
use crate::error::ClientError;
use crate::frames::DnsTimeout;
use crate::{ChannelBuilder, Connection};

/// The head start that an address gets before the next one is tried too.
const HEAD_START: Duration = Duration::from_millis(250);
/// The default of [`Dialer::outage_timeout`] (`delivery.timeout.ms`).
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(120);

/// The settings of new connections.
#[derive(Clone, Debug)]
pub struct Dialer {
    /// TLS and SASL.
    pub channel: ChannelBuilder,
    /// `client.id`.
    pub client_id: String,
    /// Where the settings came from, in the caller's words and for the caller's messages.
    pub origin: Vec<String>,
    /// How long to retry while a leader or coordinator is unavailable, for work that should survive a broker's restart,
    /// such as producing.
    pub outage_timeout: Duration,
}

impl Dialer {
    /// Returns settings with the default client id.
    pub fn new(channel: ChannelBuilder) -> Self {
        Self { channel, client_id: "ottla".to_owned(), origin: Vec::new(), outage_timeout: OUTAGE_TIMEOUT }
    }

    /// Connects to the first address that responds. The attempts overlap, because a frozen broker accepts connections
    /// and would otherwise hold up the remaining addresses.
    ///
    /// # Errors
    /// No broker responds in time, or one rejects the login.
    #[compiled_once]
    pub async fn connect_to_any(
        &self,
        addresses: &[Address],
        timeout: Duration,
    ) -> Result<(Address, Connection), ClientError> {
        let (mut attempts, mut failures) = (FuturesUnordered::new(), Vec::new());
        let (mut untried, started) = (addresses.iter(), monotonic());
        loop {
            if let Some(address) = untried.next() {
                let left = started.plus(timeout).duration_since(monotonic());
                attempts.push(async move { (address, self.connect(address, left).await) });
            }
            let head_start = if untried.len() > 0 { HEAD_START.min(timeout / 10) } else { timeout };
            match host::task::timeout(head_start, attempts.next()).await {
                Ok(Some((address, Ok(connection)))) => return Ok((address.clone(), connection)),
                Ok(Some((_, Err(error @ ClientError::Login(_))))) => return Err(error),
                Ok(Some((_, Err(error)))) => failures.push(error.to_string()),
                Ok(None) => return Err(ClientError::Connection(failures.join("; "))),
                Err(_) => {}
            }
        }
    }

    /// Connects to a broker, logs in and negotiates versions.
    ///
    /// # Errors
    /// The broker does not respond in time, or rejects the login.
    #[compiled_once]
    pub async fn connect(&self, address: &Address, timeout: Duration) -> Result<Connection, ClientError> {
        let (Address { host, port }, deadline) = (address, monotonic().plus(timeout));
        let connected = async {
            let client_id = self.client_id.clone();
            let mut connection = Connection::connect(host, *port, &self.channel, -1, client_id, deadline).await?;
            connection.negotiate(deadline).await.map(|()| connection)
        };
        connected.await.map_err(|error| self.explain(address, &error, timeout))
    }

    /// As [`Dialer::connect`], with [`Connection::expect_node`].
    ///
    /// # Errors
    /// Also if the address leads to another broker.
    #[compiled_once]
    pub async fn connect_to_broker(
        &self,
        id: i32,
        address: &Address,
        timeout: Duration,
    ) -> Result<Connection, ClientError> {
        let deadline = monotonic().plus(timeout);
        let mut connection = self.connect(address, timeout).await?;
        connection.expect_node(NodeId(id), deadline).await.map_err(|error| self.explain(address, &error, timeout))?;
        Ok(connection)
    }

    fn explain(&self, address: &Address, error: &io::Error, timeout: Duration) -> ClientError {
        let hint = match self.channel.tls {
            None => "if its listener uses TLS, set security.protocol to SSL or SASL_SSL",
            Some(_) => "its listener may not use TLS, or may require a client certificate: check security.protocol",
        };
        ClientError::Connection(match error.kind() {
            ErrorKind::PermissionDenied => return ClientError::Login(error.to_string()),
            ErrorKind::TimedOut if error.get_ref().is_some_and(|cause| cause.is::<DnsTimeout>()) => error.to_string(),
            _ if is_closed(error) => format!("{address} closed the connection; {hint}"),
            ErrorKind::InvalidData if self.channel.tls.is_none() => {
                format!("{address} did not respond like a Kafka broker: {error}; {hint}")
            }
            _ if error.to_string().contains(&address.to_string()) && error.kind() != ErrorKind::TimedOut => {
                error.to_string()
            }
            _ => format!("{address}: {}", reason(error, timeout)),
        })
    }

    /// Returns an explanation if a broker closes connections because the client has not logged in. To find out, sends a
    /// SASL handshake with an unknown mechanism, which such a broker answers with its list of mechanisms.
    pub async fn login_hint(&self, address: &Address, timeout: Duration) -> Option<String> {
        if self.channel.login.is_some() {
            return None;
        }
        let mut connection = self.connect(address, timeout).await.ok()?;
        let response = call(&mut connection, &SaslHandshakeRequest::default(), timeout).await.ok()?;
        let protocol = if self.channel.tls.is_some() { "SASL_SSL" } else { "SASL_PLAINTEXT" };
        let mechanisms = crate::protocol::joined(&response.mechanisms);
        (response.error_code == ErrorCode::UnsupportedSaslMechanism.code()).then(|| {
            format!(
                "{address} requires a login: set security.protocol={protocol}, sasl.mechanism (it has {mechanisms}) \
                 and sasl.jaas.config"
            )
        })
    }
}

/// Sends a request and returns its response.
///
/// # Errors
/// The broker does not respond in time, or is too old for the request.
pub async fn call<R: ClientRequest>(
    connection: &mut Connection,
    request: &R,
    timeout: Duration,
) -> Result<R::Response, ClientError> {
    call_any(connection, request, timeout).await.map(AnyResponse::into_typed::<R>)
}

/// As [`call`], for code that is compiled once for all APIs.
///
/// # Errors
/// As for [`call`].
#[compiled_once]
pub async fn call_any(
    connection: &mut Connection,
    request: &dyn AnyRequest,
    timeout: Duration,
) -> Result<AnyResponse, ClientError> {
    let response = connection.call_any(request, monotonic().plus(timeout)).await;
    response.map_err(|error| call_error(request.api_key(), &error, timeout))
}

pub(super) fn call_error(key: i16, error: &io::Error, timeout: Duration) -> ClientError {
    match error.kind() {
        ErrorKind::Unsupported => {
            let api = ApiKey::try_from(key).map_or_else(|()| format!("API {key}"), |key| format!("{key:?}"));
            ClientError::kafka(ErrorCode::UnsupportedVersion, format!("the broker cannot serve this {api}: {error}"))
        }
        // The request cannot be encoded, for example because a name is too long. A retry would not help.
        ErrorKind::InvalidInput => ClientError::Invalid(error.to_string()),
        _ => ClientError::Connection(reason(error, timeout)),
    }
}

fn reason(error: &io::Error, timeout: Duration) -> String {
    match error.kind() {
        ErrorKind::TimedOut => format!("no response within {:.1} s", timeout.as_secs_f64()),
        _ if is_closed(error) => "the broker closed the connection".to_owned(),
        _ => error.to_string(),
    }
}

fn is_closed(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
}
