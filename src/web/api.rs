//! An HTTP server for programs: any method, JSON bodies, and connections that stay open.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use host::net::{Listener, Stream};
use host::task::BoxFuture;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming};
use hyper::header::{
    AUTHORIZATION, CONNECTION, CONTENT_TYPE, HeaderName, HeaderValue, ORIGIN, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{CONNECTION_TIMEOUT, Credentials, HEAD_TIMEOUT, Page, StatusCode};

/// The maximum number of open connections in all, and from one address.
const MAX_CONNECTIONS: [usize; 2] = [4_096, 1_024];
/// The time after which a connection without a request is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// The limit for a request's line and headers.
const MAX_HEAD_BYTES: usize = 32_000;

/// Serves a connection that was accepted.
pub type ServeConnection<'a> = dyn Fn(Stream) -> BoxFuture<'static, ()> + Sync + 'a;

/// A connection, encrypted or not.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// Answers the requests of one connection.
pub trait Api: Sync {
    /// Returns the response. Only its status, type and body are sent.
    fn respond(&self, request: Request) -> BoxFuture<'_, Page>;
}

/// A request whose body has not been read yet.
pub struct Request(hyper::Request<Incoming>);

/// Why a body is not read.
pub enum BodyError {
    /// It exceeds the limit.
    TooLarge,
    /// It does not arrive in time, or the connection breaks.
    Incomplete,
}

impl Request {
    /// Returns the method.
    pub fn method(&self) -> &str {
        self.0.method().as_str()
    }

    /// Returns the path and the query, as they were sent.
    pub fn target(&self) -> &str {
        self.0.uri().path_and_query().map_or("/", |target| target.as_str())
    }

    fn header(&self, name: HeaderName) -> Option<&str> {
        self.0.headers().get(name).map(|value| value.to_str().unwrap_or_default())
    }

    /// Returns the user and the password of Basic authentication.
    pub fn credentials(&self) -> Option<Credentials> {
        crate::credentials(self.header(AUTHORIZATION)?)
    }

    /// Returns the token of Bearer authentication.
    pub fn bearer_token(&self) -> Option<&str> {
        let (scheme, token) = self.header(AUTHORIZATION)?.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
    }

    /// Returns true if any web page could have had a browser send this POST. For JSON, a browser asks the server first.
    pub fn may_be_forged(&self) -> bool {
        let media_type = self.header(CONTENT_TYPE).and_then(|value| value.split(';').next()).unwrap_or_default();
        self.method() == "POST" && self.header(ORIGIN).is_some() && !media_type.trim().ends_with("json")
    }

    /// Returns the length of the body, if it is declared.
    pub fn length(&self) -> Option<u64> {
        self.0.body().size_hint().exact()
    }

    /// Reads the body.
    ///
    /// # Errors
    /// See [`BodyError`].
    pub async fn body(self, max_bytes: usize) -> Result<Bytes, BodyError> {
        let (mut incoming, mut body) = (self.0.into_body(), Vec::new());
        let read = async move {
            while let Some(frame) = incoming.frame().await {
                body.extend_from_slice(&frame.map_err(|_| BodyError::Incomplete)?.into_data().unwrap_or_default());
                if body.len() > max_bytes {
                    return Err(BodyError::TooLarge);
                }
            }
            Ok(body.into())
        };
        host::task::timeout(HEAD_TIMEOUT, read).await.unwrap_or(Err(BodyError::Incomplete))
    }
}

/// Accepts connections until the future is dropped.
pub async fn accept(listener: &Listener, serve: &ServeConnection<'_>) {
    crate::accept(listener, MAX_CONNECTIONS, false, serve).await;
}

/// Answers requests until the connection ends.
pub fn answer(connection: Box<dyn Io>, api: &dyn Api) -> BoxFuture<'_, ()> {
    // Have the client close the connection, well before its time limit could cut a request off.
    let last_request = host::clock::monotonic().plus(CONNECTION_TIMEOUT / 2);
    let service = service_fn(move |request| async move {
        let page = api.respond(Request(request)).await;
        let mut response = hyper::Response::new(Full::new(page.body));
        *response.status_mut() = page.status;
        let headers = [
            (CONTENT_TYPE, page.content_type, true),
            (X_CONTENT_TYPE_OPTIONS, "nosniff", true),
            (WWW_AUTHENTICATE, "Basic realm=\"Kafka\", charset=\"UTF-8\"", page.status == StatusCode::UNAUTHORIZED),
            (CONNECTION, "close", host::clock::monotonic() >= last_request),
        ];
        for (name, value, _) in headers.into_iter().filter(|(.., is_sent)| *is_sent) {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        Ok::<_, Infallible>(response)
    });
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT).max_buf_size(MAX_HEAD_BYTES).writev(true);
    let served: BoxFuture<'_, _> = Box::pin(server.serve_connection(TokioIo::new(connection), service));
    Box::pin(async {
        if let Err(error) = served.await {
            tracing::debug!(%error, "an HTTP connection failed");
        }
    })
}
