//! Reads submitted forms, and rejects those of other sites (cross-site request forgery).

use http_body_util::{BodyExt as _, Limited};
use hyper::HeaderMap;
use hyper::body::Incoming;

use crate::{HEAD_TIMEOUT, Page, StatusCode};

/// The maximum size of a form's body.
pub const MAX_FORM_BYTES: usize = 256 << 10;

/// Returns the fields of a form. Only same-origin forms are accepted, because browsers attach the user's credentials to
/// forms submitted from any website.
///
/// # Errors
/// The form is cross-origin, is too large, or does not arrive in time. The error is the page to respond with.
#[expect(clippy::result_large_err, reason = "the caller returns the page as it is")]
pub async fn read(request: hyper::Request<Incoming>) -> Result<Vec<(String, String)>, Page> {
    if !is_same_origin(request.headers()) {
        let message = "the form is not from this site; a proxy must pass on the Host header, or set X-Forwarded-Host";
        return Err(Page::text(StatusCode::FORBIDDEN, message));
    }
    let body = host::task::timeout(HEAD_TIMEOUT, Limited::new(request.into_body(), MAX_FORM_BYTES).collect()).await;
    let body = body.map_err(|_| Page::text(StatusCode::REQUEST_TIMEOUT, "the form arrived too slowly"))?;
    let body = body.map_err(|_| Page::text(StatusCode::PAYLOAD_TOO_LARGE, "the form is larger than 256 KiB"))?;
    Ok(form_urlencoded::parse(&body.to_bytes()).into_owned().collect())
}

/// Returns true if a request comes from a page of this site. Browsers say so in `Sec-Fetch-Site`, but send that header
/// only over HTTPS and to localhost. Without it, `Origin` must name the host that the browser called: either `Host`, or
/// `X-Forwarded-Host` behind a proxy. A web page cannot forge these headers.
fn is_same_origin(headers: &HeaderMap) -> bool {
    let header = |name| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    if let Some(site) = header("sec-fetch-site") {
        return site == "same-origin";
    }
    let Some((_, origin)) = header("origin").and_then(|origin| origin.split_once("://")) else { return false };
    let forwarded = header("x-forwarded-host").and_then(|hosts| hosts.split(',').next()).map(str::trim);
    [header("host"), forwarded].into_iter().flatten().any(|host| host.eq_ignore_ascii_case(origin))
}
