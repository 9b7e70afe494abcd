//! The HTTP server of a node, for metrics, health checks and the console. Implement [`Pages`], bind a
//! [`host::net::Listener`], and pass both to [`serve`].

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt;
use std::io::Write as _;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use host::net::{Listener, Stream};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{
    ACCEPT_ENCODING, ALLOW, AUTHORIZATION, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE,
    HOST, HeaderName, HeaderValue, ORIGIN, REFERRER_POLICY, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use hyper::http::uri::Authority;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::Semaphore;

pub use hyper::StatusCode;

/// The maximum number of open connections; further ones wait to be accepted.
const MAX_CONNECTIONS: usize = 256;
/// The maximum number of open connections from one address, so that no client can starve the health checks. Connections
/// over this limit are closed at once.
const MAX_CONNECTIONS_PER_ADDRESS: usize = 32;
/// The timeout for receiving a request's headers, and for receiving a form's body.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of a form's body.
const MAX_FORM_BYTES: usize = 64 << 10;
/// Time limit for a connection, so that slow clients do not hold all connection slots forever.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(300);
/// Backoff after a failed accept, as when the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Pages of at least this size are compressed, if the client accepts gzip.
const COMPRESSED_BYTES: usize = 16 << 10;
/// Security headers for HTML pages: no external resources, no scripts, no framing, and no caching.
const HTML_HEADERS: [(HeaderName, &str); 3] = [
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; style-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The status. [`StatusCode::UNAUTHORIZED`] asks the client for a user and a password.
    pub status: StatusCode,
    /// The value of the `Content-Type` header.
    pub content_type: &'static str,
    /// The content.
    pub body: Bytes,
}

impl Page {
    /// Returns a page that consists of one line of plain text.
    pub fn text(status: StatusCode, text: &str) -> Self {
        Self { status, content_type: "text/plain; charset=utf-8", body: format!("{text}\n").into() }
    }
}

impl Request {
    fn new(request: &hyper::Request<Incoming>) -> Self {
        let header = |name| request.headers().get(name).and_then(|value| value.to_str().ok());
        let query = request.uri().query().unwrap_or_default();
        Self {
            path: request.uri().path().to_owned(),
            parameters: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
            credentials: header(AUTHORIZATION).and_then(credentials),
            host: header(HOST)
                .and_then(|host| Some(host.parse::<Authority>().ok()?.host().to_owned()))
                .unwrap_or_default(),
            is_form: false,
        }
    }

    /// Reads the fields of a form. Only same-origin forms are accepted, to prevent cross-site request forgery: browsers
    /// attach the user's credentials to forms submitted from any website.
    ///
    /// # Errors
    /// The form is cross-origin, is too large, or does not arrive in time.
    async fn read_form(&mut self, request: hyper::Request<Incoming>) -> Result<(), StatusCode> {
        let header = |name| request.headers().get(name).and_then(|value| value.to_str().ok());
        let origin = header(ORIGIN).and_then(|origin| origin.split_once("://")).map(|(_, authority)| authority);
        if origin.is_none() || origin != header(HOST) {
            return Err(StatusCode::FORBIDDEN);
        }
        let body = Limited::new(request.into_body(), MAX_FORM_BYTES).collect();
        let body = host::task::timeout(HEAD_TIMEOUT, body).await.map_err(|_| StatusCode::REQUEST_TIMEOUT)?;
        let body = body.map_err(|_| StatusCode::PAYLOAD_TOO_LARGE)?.to_bytes();
        self.parameters.extend(form_urlencoded::parse(&body).into_owned());
        self.is_form = true;
        Ok(())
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
pub async fn serve(listener: Arc<Listener>, pages: Arc<dyn Pages>) {
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let mut connections = host::task::JoinSet::new();
    let mut addresses = BTreeMap::<IpAddr, Weak<()>>::new();
    loop {
        // Wait for a free connection slot. This cannot fail, because the semaphore is never closed.
        let Ok(slot) = slots.clone().acquire_owned().await else { return };
        while connections.try_join_next().is_some() {}
        match listener.accept().await {
            Ok(stream) => {
                addresses.retain(|_, open| open.strong_count() > 0);
                let open = addresses.entry(stream.peer_addr().ip()).or_default();
                if open.strong_count() >= MAX_CONNECTIONS_PER_ADDRESS {
                    continue;
                }
                let address_slot = open.upgrade().unwrap_or_default();
                *open = Arc::downgrade(&address_slot);
                let served = serve_connection(stream, pages.clone());
                connections.spawn(async move {
                    let _ = host::task::timeout(CONNECTION_TIMEOUT, served).await;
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
    let service = service_fn(|request| respond(request, pages.clone()));
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT);
    if let Err(error) = server.serve_connection(TokioIo::new(stream.into_io()), service).await {
        tracing::debug!(%peer, %error, "an HTTP connection failed");
    }
}

async fn respond(
    request: hyper::Request<Incoming>,
    pages: Arc<dyn Pages>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let accepted = request.headers().get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let accepts_gzip = accepted.contains("gzip");
    let is_form = *request.method() == Method::POST && pages.takes_forms(request.uri().path());
    if !is_form && ![Method::GET, Method::HEAD].contains(request.method()) {
        let mut response = Response::new(Full::default());
        *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return Ok(response);
    }
    let mut page_request = Request::new(&request);
    let page = match if is_form { page_request.read_form(request).await } else { Ok(()) } {
        Ok(()) => pages.page(page_request).await,
        Err(status) => Some(Page::text(status, "the form is not from this site, is too large, or arrived too slowly")),
    };
    let page = page.unwrap_or_else(|| Page::text(StatusCode::NOT_FOUND, "there is no such page"));
    let is_compressed = accepts_gzip && page.body.len() >= COMPRESSED_BYTES;
    let body = if is_compressed { compress(page.body).await } else { page.body };
    let mut response = Response::new(Full::new(body));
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
    if page.status == StatusCode::UNAUTHORIZED {
        headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"Kafka\", charset=\"UTF-8\""));
    }
    Ok(response)
}

/// Compresses a page on a blocking thread.
async fn compress(body: Bytes) -> Bytes {
    let compress = move || {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        // Ignore the result: writing to memory cannot fail.
        let _ = encoder.write_all(&body);
        encoder.finish().unwrap_or_default()
    };
    host::task::blocking(compress).await.unwrap_or_default().into()
}
