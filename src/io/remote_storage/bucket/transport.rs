//! The HTTP client under `object_store`. It gives up requests that make no progress, limits the size of responses, and
//! shortens error responses.

use std::error::Error;
use std::time::Duration;

use async_trait::async_trait;
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use hyper::header::{HeaderValue, RANGE, USER_AGENT};
use hyper::{Method, StatusCode};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioTimer;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

use super::connector::{Connector, Executor};
use super::progress::{Progress, WatchedBody};
use crate::backend::time_for;

/// The limit for a response that is not a range of an object.
const MAX_DOCUMENT: u64 = 16 << 20;
/// Amazon closes a connection after about 20 idle seconds.
const IDLE: Duration = Duration::from_secs(15);
/// The timeout is multiplied by this factor for the request that completes a multipart upload. Amazon says that joining
/// the parts can take minutes.
const COMPLETION_TIMEOUTS: u32 = 30;

#[derive(Clone, Debug)]
pub(super) struct Transport {
    client: Client<Connector, WatchedBody>,
    timeout: Duration,
}

impl Transport {
    pub(super) fn new(timeout: Duration) -> Self {
        let mut builder = Client::builder(Executor);
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE);
        Self { client: builder.build(Connector::default()), timeout }
    }

    async fn exchange(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let limit = requested_bytes(&request).unwrap_or(0).max(MAX_DOCUMENT);
        let completes_upload = is_call(&request, &Method::POST, "uploadId=");
        let may_hold_errors = completes_upload || is_call(&request, &Method::POST, "delete");
        let patience = match completes_upload || is_call(&request, &Method::PUT, "comp=blocklist") {
            true => self.timeout.saturating_mul(COMPLETION_TIMEOUTS),
            false => time_for(self.timeout, request.body().content_length() as u64),
        };
        let stalled = || HttpError::new_boxed(HttpErrorKind::Timeout, format!("no response for {patience:?}").into());

        let progress = Progress::new();
        let response = self.client.request(request.map(|body| progress.watch(body)));
        let response = progress.unless_stalled(patience, response).await.ok_or_else(stalled)?;
        let (mut head, mut body) = response.map_err(|error| failure(HttpErrorKind::Request, &error))?.into_parts();
        let mut bytes = Vec::with_capacity(body.size_hint().lower().min(limit) as usize);
        while let Some(frame) = host::task::timeout(patience, body.frame()).await.map_err(|_| stalled())? {
            let frame = frame.map_err(|error| failure(HttpErrorKind::Interrupted, &error))?;
            bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
            if bytes.len() as u64 > limit {
                let why = format!("the response has more than {limit} bytes");
                return Err(HttpError::new_boxed(HttpErrorKind::Decode, why.into()));
            }
        }
        // `object_store` finds such errors too, but not for Google's store, and it would quote the whole body.
        if may_hold_errors && head.status.is_success() && is_error(&String::from_utf8_lossy(&bytes)) {
            head.status = StatusCode::INTERNAL_SERVER_ERROR;
        }
        if !head.status.is_success() {
            bytes = reason(&String::from_utf8_lossy(&bytes)).into();
        }
        Ok(HttpResponse::from_parts(head, bytes.into()))
    }
}

fn is_call(request: &HttpRequest, method: &Method, parameter: &str) -> bool {
    let mut parameters = request.uri().query().unwrap_or_default().split('&');
    request.method() == method && parameters.any(|it| it.starts_with(parameter))
}

/// Returns true if a response's XML root element is `Error`. For a long call, S3 sends status 200 before it knows the
/// outcome, so a failure shows only in the body.
fn is_error(xml: &str) -> bool {
    let root = xml.split('<').skip(1).find(|tag| !tag.starts_with('?')).unwrap_or_default();
    root.split(['>', ' ']).next() == Some("Error")
}

/// Returns an error with the text of all causes, which hyper's own messages leave out.
fn failure(kind: HttpErrorKind, error: &(dyn Error + 'static)) -> HttpError {
    let causes = std::iter::successors(Some(error), |error| (*error).source());
    HttpError::new_boxed(kind, causes.map(ToString::to_string).collect::<Vec<_>>().join(": ").into())
}

/// Returns only the code and the message of an error response. The rest of the response may repeat the request,
/// including its session token.
fn reason(body: &str) -> String {
    let json: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
    let of_json = [&json["error"], &json["error"]["message"], &json["error_description"]];
    let of_xml = elements(body, "Code").take(1).chain(elements(body, "Message").take(1));
    let found = of_xml.chain(of_json.into_iter().filter_map(serde_json::Value::as_str));
    let lines: Vec<&str> = found.filter_map(|text| text.lines().next()).collect();
    lines.join(": ").chars().take(300).collect()
}

/// Returns the content of each XML element with this name.
pub(super) fn elements<'a>(xml: &'a str, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let (open, close) = (format!("<{name}>"), format!("</{name}>"));
    let found: Vec<&str> = xml.split(&open).skip(1).filter_map(|rest| Some(rest.split_once(&close)?.0)).collect();
    found.into_iter()
}

fn requested_bytes(request: &HttpRequest) -> Option<u64> {
    let (first, last) = request.headers().get(RANGE)?.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
    Some(last.parse::<u64>().ok()?.checked_sub(first.parse().ok()?)? + 1)
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let agent = HeaderValue::from_static(concat!("ottla/", env!("CARGO_PKG_VERSION")));
        request.headers_mut().entry(USER_AGENT).or_insert(agent);
        self.exchange(request).await
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}
