//! An HTTP server for programs: any method, JSON bodies, and connections that stay open.

mod connections;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::net::{Listener, Stream};
use host::task::BoxFuture;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{
    AUTHORIZATION, CONNECTION, CONTENT_TYPE, HeaderName, HeaderValue, ORIGIN, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{ACCEPT_PAUSE, CONNECTION_TIMEOUT, Credentials, HEAD_TIMEOUT, Page, StatusCode};
use connections::Connections;
pub use connections::Slot;

/// The maximum number of open connections. Each buffers up to [`MAX_HEAD_BYTES`], so all together use at most about 64
/// MB.
const MAX_CONNECTIONS: usize = 2_048;
const MAX_CONNECTIONS_PER_ADDRESS: usize = 1_024;
/// The time after which a connection without a request is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// The limit for a request's line and headers.
const MAX_HEAD_BYTES: usize = 32_000;

/// Serves a connection that was accepted.
pub type ServeConnection<'a> = dyn Fn(Stream, Arc<Slot>) -> BoxFuture<'static, ()> + Sync + 'a;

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
    /// There is no memory for it at the moment.
    NoRoom,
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

    /// Returns true for a POST that any web page could have made a browser send (cross-site request forgery). A JSON
    /// request cannot be forged like this, because the browser first asks the server for permission.
    pub fn may_be_forged(&self) -> bool {
        let media_type = self.header(CONTENT_TYPE).and_then(|value| value.split(';').next()).unwrap_or_default();
        self.method() == "POST" && self.header(ORIGIN).is_some() && !media_type.trim().ends_with("json")
    }

    /// Reads the body. `has_room` is called with the number of bytes received so far, not with the declared length. So
    /// a client cannot reserve memory just by declaring a large body.
    ///
    /// # Errors
    /// See [`BodyError`].
    pub async fn body(
        self,
        max_bytes: usize,
        has_room: &mut (dyn FnMut(usize) -> bool + Send),
    ) -> Result<Bytes, BodyError> {
        let mut incoming = self.0.into_body();
        let read = async move {
            let mut length = 0;
            let mut body = Some(Vec::new());
            while let Some(frame) = incoming.frame().await {
                let data = frame.map_err(|_| BodyError::Incomplete)?.into_data().unwrap_or_default();
                length += data.len();
                if length > max_bytes {
                    return Err(BodyError::TooLarge);
                }
                // Keep reading a refused body, and discard it. If the connection were closed instead, the client would
                // not see the response.
                match &mut body {
                    Some(body) if has_room(length) => body.extend_from_slice(&data),
                    _ => body = None,
                }
            }
            body.map(Bytes::from).ok_or(BodyError::NoRoom)
        };
        host::task::timeout(HEAD_TIMEOUT, read).await.unwrap_or(Err(BodyError::Incomplete))
    }
}

/// Accepts connections until the future is dropped.
pub async fn accept(listener: &Listener, serve: &ServeConnection<'_>) {
    let mut open = Connections::new(MAX_CONNECTIONS, MAX_CONNECTIONS_PER_ADDRESS);
    let mut tasks = host::task::JoinSet::new();
    loop {
        while tasks.try_join_next().is_some() {}
        let stream = match listener.accept().await {
            Ok(stream) => stream,
            Err(error) => {
                tracing::warn!(%error, "cannot accept an HTTP connection");
                host::task::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Some(slot) = open.admit(stream.peer_addr().ip()) else { continue };
        let served = host::task::timeout(CONNECTION_TIMEOUT, serve(stream, slot.clone()));
        tasks.spawn(async move {
            tokio::select! {
                biased;
                _ = served => {}
                () = slot.evicted() => {}
            }
        });
    }
}

/// Answers requests until the connection ends.
pub fn answer<'a>(connection: Box<dyn Io>, slot: &'a Slot, api: &'a dyn Api) -> BoxFuture<'a, ()> {
    // Once half of the connection's time limit has passed, each response asks the client to close the connection. The
    // client then reconnects well before the limit could cut off a request.
    let last_request = host::clock::monotonic().plus(CONNECTION_TIMEOUT / 2);
    let service = service_fn(move |request| async move {
        slot.set_busy(true);
        let page = api.respond(Request(request)).await;
        slot.set_busy(false);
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
