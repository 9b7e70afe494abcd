//! An HTTP(S) client, used to fetch OAUTHBEARER tokens, the keys that verify them (JWKS), and schemas.

mod connector;
mod proxy;
mod resolver;
mod stream;

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use host::task::compiled_once;
use percent_encoding::percent_decode_str;
use tracing::warn;
use ureq::config::ConfigBuilder;
use ureq::http::{Request, Response};
use ureq::typestate::AgentScope;
use ureq::{Agent, AsSendBody, Body};

use crate::TlsError;
use crate::client::client_config;
use crate::settings::JavaProperties;
pub use crate::settings::LoginOptions;
pub use stream::WebTls;

/// The maximum size of a response body.
const MAX_BYTES: u64 = 1 << 20;
/// The maximum size of a response body for a [`RestApi`], which may get long lists.
const MAX_API_BYTES: u64 = 32 << 20;
/// The maximum number of characters quoted from an error response.
const MAX_REASON: usize = 300;
const TIMEOUT: Duration = Duration::from_secs(10);
/// The statuses after which a request is not repeated (`HttpJwtRetriever`).
const FINAL_STATUSES: [u16; 17] = [400, 401, 402, 403, 404, 405, 406, 407, 409, 410, 411, 412, 413, 414, 415, 501, 505];

/// A URL of an authorization server, and how to reach it. As in Java, a proxy is used only if a system property in
/// `KAFKA_OPTS` names one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    /// An `http` or `https` URL.
    pub url: String,
    /// The trust store and the key store. The trust store defaults to the system's.
    pub tls: LoginOptions,
    /// The wait after the first failure. It doubles with each further one.
    pub retry_backoff: Duration,
    /// The time after which no further attempt starts.
    pub retry_limit: Duration,
    /// The time that an attempt has to connect.
    pub connect_timeout: Option<Duration>,
    /// The time that an attempt has for the response. Without either timeout, an attempt has ten seconds in all.
    pub read_timeout: Option<Duration>,
}

/// A failed request.
struct Failure {
    reason: String,
    /// True if another attempt would fail too.
    is_final: bool,
}

impl From<ureq::Error> for Failure {
    fn from(error: ureq::Error) -> Self {
        let is_final = match &error {
            // Errors of TLS and of its settings.
            ureq::Error::Io(error) => error.kind() == ErrorKind::InvalidData,
            ureq::Error::BadUri(_) | ureq::Error::Http(_) | ureq::Error::RequireHttpsOnly(_) => true,
            error => matches!(error, ureq::Error::BodyExceedsLimit(_)),
        };
        Self { reason: error.to_string(), is_final }
    }
}

impl Endpoint {
    /// Fetches the document.
    ///
    /// # Errors
    /// The last attempt has failed, or the document is larger than 1 MiB.
    #[compiled_once]
    pub async fn get(&self) -> Result<String, String> {
        self.with_retries(JavaProperties::of_process(), get).await
    }

    /// Sends a form with POST, and returns the response body.
    ///
    /// # Errors
    /// As for [`Self::get`].
    #[compiled_once]
    pub async fn post(&self, authorization: String, form: String) -> Result<String, String> {
        let post = move |agent: &Agent, url: &str| {
            let request = agent.post(url).header("Accept", "application/json").header("Cache-Control", "no-cache");
            let request = request.header("Authorization", &authorization);
            request.content_type("application/x-www-form-urlencoded").send(&form)
        };
        self.with_retries(JavaProperties::of_process(), post).await
    }

    /// Loads the stores that a request would use. Opens no connection.
    ///
    /// # Errors
    /// The URL is an `https` URL, and a store cannot be used.
    pub fn check_stores(&self) -> Result<(), TlsError> {
        if is_https(&self.url) {
            client_config(&self.tls, true, &JavaProperties::of_process()).map(drop)
        } else {
            Ok(())
        }
    }

    async fn with_retries(
        &self,
        java: JavaProperties,
        request: impl Fn(&Agent, &str) -> Result<Response<Body>, ureq::Error> + Clone + Send + 'static,
    ) -> Result<String, String> {
        let config = match self.connect_timeout.or(self.read_timeout) {
            None => config(&self.url),
            Some(_) => {
                let [connect, read] = [self.connect_timeout, self.read_timeout].map(|it| it.unwrap_or(TIMEOUT));
                let config = config(&self.url).timeout_connect(Some(connect)).timeout_recv_response(Some(read));
                config.timeout_global(Some(connect + read))
            }
        };
        let config = config.proxy(proxy::for_url(&self.url, &java)?).build();
        let agent = connector::agent(config, self.tls.clone(), java);
        let (start, mut backoff) = (host::clock::monotonic(), self.retry_backoff);
        loop {
            let (agent, url, request) = (agent.clone(), self.url.clone(), request.clone());
            let attempt = host::task::blocking(move || body(request(&agent, &url)?)).await;
            let failure = match attempt.map_err(|error| error.to_string())? {
                Ok(body) => return Ok(body),
                Err(failure) => failure,
            };
            let wait = backoff.min(self.retry_limit.saturating_sub(Duration::from_millis(start.elapsed_ms())));
            if failure.is_final || wait.is_zero() {
                return Err(failure.reason);
            }
            if backoff == self.retry_backoff {
                warn!(
                    url = self.url,
                    reason = failure.reason,
                    "a request to the authorization server failed; retrying"
                );
            }
            host::task::sleep(wait).await;
            backoff = backoff.saturating_mul(2);
        }
    }
}

/// A client for a REST API, which keeps its connections open for later requests. Clones share these connections. The
/// system must trust the server's certificate. The proxy comes from `HTTPS_PROXY` and the related environment
/// variables.
#[derive(Clone)]
pub struct RestApi {
    /// The URL may contain a password.
    url: Arc<str>,
    agent: Agent,
}

impl RestApi {
    /// The number of connections that are kept open. Send at most this many requests at once.
    pub const CONNECTIONS: usize = 8;

    /// Creates a client for the API below `url`. It connects at the first request.
    pub fn at(url: &str) -> Self {
        let config = config(url).max_idle_connections_per_host(Self::CONNECTIONS).build();
        let agent = connector::agent(config, LoginOptions::default(), JavaProperties::default());
        Self { url: url.trim_end_matches('/').into(), agent }
    }

    /// Sends a request for `target`, a path with its query. Returns the status and the body of the response. This call
    /// blocks.
    ///
    /// # Errors
    /// There is no response in time, or it is larger than 32 MiB.
    pub fn call(
        &self,
        method: &str,
        target: &str,
        json: Option<&str>,
        timeout: Duration,
    ) -> Result<(u16, Vec<u8>), String> {
        let mut response = self.attempt(method, target, json, timeout);
        // A server may close an idle connection just as it is reused. Try again with a new client, which has no such
        // connections. Do not repeat a change, because it may have been made.
        if method == "GET" && response.as_ref().is_err_and(is_disconnect) {
            response = Self::at(&self.url).attempt(method, target, json, timeout);
        }
        response.map_err(|error| error.to_string())
    }

    fn attempt(
        &self,
        method: &str,
        target: &str,
        json: Option<&str>,
        timeout: Duration,
    ) -> Result<(u16, Vec<u8>), ureq::Error> {
        let url = format!("{}{target}", self.url);
        let request = match split_login(&url) {
            Some((url, authorization)) => Request::builder().uri(url).header("Authorization", authorization),
            None => Request::builder().uri(url),
        };
        let request = request.method(method);
        match json {
            Some(json) => self.run(request.header("Content-Type", "application/json").body(json), timeout),
            None => self.run(request.body(()), timeout),
        }
    }

    fn run(
        &self,
        request: ureq::http::Result<Request<impl AsSendBody>>,
        timeout: Duration,
    ) -> Result<(u16, Vec<u8>), ureq::Error> {
        let request = request?;
        let is_change = request.method() != "GET";
        let mut request = self.agent.configure_request(request).timeout_global(Some(timeout));
        if is_change {
            // Follow no redirects. A redirect would turn the request into a GET, whose success would not mean that the
            // change was made.
            request = request.max_redirects(0);
        }
        let mut response = self.agent.run(request.build())?;
        Ok((response.status().as_u16(), response.body_mut().with_config().limit(MAX_API_BYTES).read_to_vec()?))
    }
}

impl std::fmt::Debug for RestApi {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RestApi").finish_non_exhaustive()
    }
}

fn is_disconnect(error: &ureq::Error) -> bool {
    let ureq::Error::Io(error) = error else { return false };
    matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
}

fn is_https(url: &str) -> bool {
    url.split_once(':').is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("https"))
}

fn config(url: &str) -> ConfigBuilder<AgentScope> {
    // A redirect must not lead from HTTPS to HTTP.
    Agent::config_builder().timeout_global(Some(TIMEOUT)).http_status_as_error(false).https_only(is_https(url))
}

fn get(agent: &Agent, url: &str) -> Result<Response<Body>, ureq::Error> {
    match split_login(url) {
        Some((url, authorization)) => agent.get(url).header("Authorization", authorization).call(),
        None => agent.get(url).call(),
    }
}

fn body(mut response: Response<Body>) -> Result<String, Failure> {
    let body = response.body_mut().with_config().limit(MAX_BYTES).read_to_string()?;
    let status = response.status();
    if status.is_success() {
        return Ok(body);
    }
    let quoted: String = body.chars().take(MAX_REASON).collect();
    Err(Failure { reason: format!("{status} {quoted}"), is_final: FINAL_STATUSES.contains(&status.as_u16()) })
}

/// Removes `user:password@` from a URL. Returns the remaining URL and the header value for basic authentication. This
/// is not left to ureq, which would send the password without percent-decoding it.
fn split_login(url: &str) -> Option<(String, String)> {
    let (scheme, rest) = url.split_once("://")?;
    let (login, _) = rest.split(['/', '?', '#']).next()?.rsplit_once('@')?;
    let mut credentials: Vec<u8> = percent_decode_str(login).collect();
    credentials.extend((!login.contains(':')).then_some(b':'));
    Some((format!("{scheme}://{}", &rest[login.len() + 1..]), format!("Basic {}", STANDARD.encode(credentials))))
}

#[cfg(test)]
mod tests;
