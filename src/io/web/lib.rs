//! The HTTP server of a node, for metrics, health checks and the console. Implement [`Pages`], bind a
//! [`host::net::Listener`], and pass both to [`serve`].

pub mod api;
mod forms;
mod pieces;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use host::limits::Reserved;
use host::net::{Listener, Stream};
use host::task::compiled_once;
use hyper::body::Incoming;
use hyper::header::{
    ACCEPT, ACCEPT_ENCODING, ALLOW, AUTHORIZATION, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY,
    CONTENT_TYPE, COOKIE, HOST, HeaderName, HeaderValue, ORIGIN, REFERRER_POLICY, WWW_AUTHENTICATE,
    X_CONTENT_TYPE_OPTIONS,
};
use hyper::http::uri::Authority;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, watch};

pub use hyper::StatusCode;
pub use pieces::Pieces;

/// The maximum number of open connections; further ones wait to be accepted.
const MAX_CONNECTIONS: usize = 256;
/// The maximum number of open connections from one address, so that no client can starve the health checks. Connections
/// over this limit are closed at once.
const MAX_CONNECTIONS_PER_ADDRESS: usize = 32;
/// The timeout for receiving a request's headers, and for receiving a form's body.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for a connection, so that slow clients do not hold all connection slots forever.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(300);
/// Time limit for a connection with a reserved descriptor.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Backoff after a failed accept, as when the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Pages of at least this size are compressed, if the client accepts gzip.
const COMPRESSED_BYTES: usize = 16 << 10;
/// Security headers for HTML pages: no external resources, no inline scripts or styles, no framing, and no caching.
const HTML_HEADERS: [(HeaderName, &str); 3] = [
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    ),
    // Do not use `no-referrer`: it makes browsers hide a form's `Origin`, which the CSRF check needs.
    (REFERRER_POLICY, "same-origin"),
    (CACHE_CONTROL, "no-store"),
];

/// A request for a page.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The path, such as `/metrics`.
    pub path: String,
    /// The decoded query parameters, followed by the form fields if there are any.
    pub parameters: Vec<(String, String)>,
    /// The client's Basic authentication credentials, if it sent any (RFC 7617).
    pub credentials: Option<Credentials>,
    /// The host name that the client used to reach this server, without the port.
    pub host: String,
    /// True if the request is a same-origin form submission (POST). The form fields are in `parameters`.
    pub is_form: bool,
    /// True if the form was sent from an HTTPS page, and thus through a proxy.
    pub is_https: bool,
    /// The client's cookies.
    pub cookies: Cookies,
    /// The token that a login proxy has sent. It has not been verified.
    pub token: Option<AccessToken>,
    /// True if the request has the header `X-Forwarded-Access-Token`.
    pub is_from_login_proxy: bool,
    /// True if the client has connected to a loopback address of this machine.
    pub is_on_loopback: bool,
}

/// The value of `X-Forwarded-Access-Token`, or else the Bearer token of `Authorization`.
#[derive(Clone)]
pub struct AccessToken(pub String);

impl fmt::Debug for AccessToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// The `Cookie` header of a request.
#[derive(Clone, Default)]
pub struct Cookies(pub String);

impl Cookies {
    /// Returns the value of a cookie.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.split(';').find_map(|cookie| cookie.trim().strip_prefix(name)?.strip_prefix('='))
    }
}

impl fmt::Debug for Cookies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// A user with a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The name of the user.
    pub user: String,
    /// The password.
    pub password: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({}, password [hidden])", self.user)
    }
}

/// The result of [`Pages::page`].
pub type PageFuture<'a> = Pin<Box<dyn Future<Output = Option<Page>> + Send + 'a>>;

/// Provides the pages that a node serves.
pub trait Pages: Send + Sync + 'static {
    /// Returns the requested page; `None` if there is none.
    fn page(&self, request: Request) -> PageFuture<'_>;

    /// Returns true if the page at this path accepts form submissions (POST).
    fn takes_forms(&self, _path: &str) -> bool {
        false
    }
}

/// The status and content of an HTTP response.
#[derive(Debug)]
pub struct Page {
    /// The HTTP status. With [`StatusCode::UNAUTHORIZED`], the response also asks for Basic authentication. A browser
    /// that requests one of the [`Pages`] is not asked, so that it shows the page instead of its own password dialog.
    pub status: StatusCode,
    /// The value of the `Content-Type` header.
    pub content_type: &'static str,
    /// The content.
    pub body: Bytes,
    /// More content, which follows `body`. Only [`Pages`] may have it.
    pub pieces: Pieces,
    /// Further headers, with names in lower case.
    pub headers: Vec<(&'static str, String)>,
}

impl Page {
    /// Returns a page without further headers.
    pub fn new(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Self {
        Self { status, content_type, body: body.into(), pieces: Pieces::default(), headers: Vec::new() }
    }

    /// Returns a page that sends the browser on to `location`.
    pub fn redirect(location: &str) -> Self {
        Self::text(StatusCode::SEE_OTHER, location).with_header("location", location.to_owned())
    }

    /// Adds a header. The name must be in lower case.
    pub fn with_header(mut self, name: &'static str, value: String) -> Self {
        self.headers.push((name, value));
        self
    }

    /// Returns a page that consists of one line of plain text.
    pub fn text(status: StatusCode, text: &str) -> Self {
        Self::new(status, "text/plain; charset=utf-8", format!("{text}\n"))
    }
}

impl Request {
    fn new(request: &hyper::Request<Incoming>, is_on_loopback: bool) -> Self {
        let header = |name| request.headers().get(name).and_then(|value| value.to_str().ok());
        // Other programs on this host may have set cookies that are not ASCII.
        let cookies = request.headers().get_all(COOKIE).iter().map(|it| String::from_utf8_lossy(it.as_bytes()));
        let query = request.uri().query().unwrap_or_default();
        let forwarded = request.headers().get("x-forwarded-access-token").and_then(|value| value.to_str().ok());
        let token = forwarded.or_else(|| header(AUTHORIZATION)?.strip_prefix("Bearer "));
        Self {
            token: token.map(|token| AccessToken(token.to_owned())),
            is_from_login_proxy: forwarded.is_some(),
            path: request.uri().path().to_owned(),
            parameters: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
            credentials: header(AUTHORIZATION).and_then(credentials),
            host: header(HOST)
                .and_then(|host| Some(host.parse::<Authority>().ok()?.host().to_owned()))
                .unwrap_or_default(),
            is_form: false,
            is_on_loopback,
            is_https: header(ORIGIN).is_some_and(|origin| origin.starts_with("https://")),
            cookies: Cookies(cookies.collect::<Vec<_>>().join(";")),
        }
    }

    /// Returns the value of a parameter; `None` if it is missing or empty.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        let found = self.parameters.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }
}

/// Parses the Basic credentials in an `Authorization` header.
fn credentials(header: &str) -> Option<Credentials> {
    let (scheme, encoded) = header.split_once(' ')?;
    let decoded = BASE64.decode(encoded.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let (user, password) = std::str::from_utf8(&decoded).ok()?.split_once(':')?;
    Some(Credentials { user: user.to_owned(), password: password.to_owned() })
}

/// Accepts connections and answers their requests, until the future is dropped.
#[compiled_once]
pub async fn serve(listener: Arc<Listener>, pages: Arc<dyn Pages>) {
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let mut connections = host::task::JoinSet::new();
    let mut addresses = BTreeMap::<IpAddr, Weak<()>>::new();
    loop {
        // Wait for a free connection slot. This cannot fail, because the semaphore is never closed.
        let Ok(slot) = slots.clone().acquire_owned().await else { return };
        while connections.try_join_next().is_some() {}
        match listener.accept_any().await {
            Ok((stream, reserved)) => {
                let time_limit = match reserved {
                    Reserved::No => CONNECTION_TIMEOUT,
                    Reserved::ForPeers => PROBE_TIMEOUT,
                    Reserved::ForOwnUse => continue,
                };
                addresses.retain(|_, open| open.strong_count() > 0);
                let open = addresses.entry(stream.peer_addr().ip()).or_default();
                if open.strong_count() >= MAX_CONNECTIONS_PER_ADDRESS {
                    continue;
                }
                let address_slot = open.upgrade().unwrap_or_default();
                *open = Arc::downgrade(&address_slot);
                let served = serve_connection(stream, pages.clone());
                connections.spawn(async move {
                    let _ = host::task::timeout(time_limit, served).await;
                    drop((slot, address_slot));
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept an HTTP connection");
                host::task::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn serve_connection(stream: Stream, pages: Arc<dyn Pages>) {
    let peer = stream.peer_addr();
    let is_on_loopback = stream.local_addr().is_ok_and(|address| address.ip().is_loopback());
    if let Err(error) = answer(stream.into_io(), is_on_loopback, pages).await {
        tracing::debug!(%peer, %error, "an HTTP connection failed");
    }
}

/// Answers the requests of one connection.
///
/// # Errors
/// The connection breaks, or a request is malformed or late.
pub async fn answer(
    connection: impl AsyncRead + AsyncWrite + Unpin,
    is_on_loopback: bool,
    pages: Arc<dyn Pages>,
) -> hyper::Result<()> {
    let holds_memory = watch::Sender::new(false);
    let service = service_fn(|request| respond(request, is_on_loopback, pages.clone(), holds_memory.clone()));
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
    tokio::select! {
        biased;
        result = server.serve_connection(TokioIo::new(connection), service) => result,
        () = pieces::stalled(&holds_memory) => Ok(()),
    }
}

async fn respond(
    request: hyper::Request<Incoming>,
    is_on_loopback: bool,
    pages: Arc<dyn Pages>,
    holds_memory: watch::Sender<bool>,
) -> Result<Response<Pieces>, Infallible> {
    let accepted = request.headers().get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let accepts_gzip = accepted.contains("gzip");
    let is_browser = request.headers().get(ACCEPT).is_some_and(|it| it.as_bytes().starts_with(b"text/html"));
    let is_form = *request.method() == Method::POST && pages.takes_forms(request.uri().path());
    if !is_form && ![Method::GET, Method::HEAD].contains(request.method()) {
        let mut response = Response::new(Pieces::default());
        *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return Ok(response);
    }
    let mut page_request = Request::new(&request, is_on_loopback);
    let page = match if is_form { forms::read(request).await } else { Ok(Vec::new()) } {
        Ok(fields) => {
            page_request.parameters.extend(fields);
            pages.page(Request { is_form, ..page_request }).await
        }
        Err(page) => Some(page),
    };
    let page = page.unwrap_or_else(|| Page::text(StatusCode::NOT_FOUND, "there is no such page"));
    let mut body = page.pieces;
    body.prepend(page.body);
    let is_compressed = accepts_gzip && body.bytes() >= COMPRESSED_BYTES;
    if is_compressed {
        body = host::task::blocking(move || body.compressed()).await.unwrap_or_default();
    }
    body.holds_memory = Some(holds_memory);
    let mut response = Response::new(body);
    *response.status_mut() = page.status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(page.content_type));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    if page.content_type.starts_with("text/html") {
        HTML_HEADERS.into_iter().for_each(|(name, value)| drop(headers.insert(name, HeaderValue::from_static(value))));
    }
    if is_compressed {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    for (name, value) in page.headers {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.append(name, value);
        }
    }
    if page.status == StatusCode::UNAUTHORIZED && !is_browser {
        headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"Kafka\", charset=\"UTF-8\""));
    }
    Ok(response)
}
