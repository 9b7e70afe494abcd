//! Requests that a node sends to itself, by a function call instead of over a connection.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use config::Listeners;
use wire::client::ClientRequest;
use wire::{Api, ApiKey, Context, Handle, HandlerResponse, Session};

/// Returns the session for requests that a node sends to itself, as if they had arrived on `listener`.
pub fn own_session(listeners: &Listeners, listener: &str) -> Arc<Session> {
    let protocol = listeners.protocol(listener);
    let session = Session::new(IpAddr::V4(Ipv4Addr::LOCALHOST), listener.into(), protocol);
    Arc::new(Session { is_own: true, ..session })
}

/// Handles a request, and returns its response. Returns `None` if the handler gives no response, or gives one that is
/// already encoded.
pub async fn handle_own<N, R>(node: &N, session: &Arc<Session>, request: R) -> Option<R::Response>
where
    N: Handle<R>,
    R: ClientRequest,
{
    let context = Context::own(api_of::<R>()?, session.clone());
    final_response(node.handle(&context, request).await).await
}

/// Returns the API of request type `R`, limited to the version that this node sends.
pub fn api_of<R: ClientRequest>() -> Option<Api> {
    let key = ApiKey::try_from(R::KEY).ok()?;
    Some(Api { key, min: R::VERSION, max: R::VERSION, shape: R::RESPONSE_SHAPE })
}

/// Waits for the response of a handler, and returns it as [`handle_own`] does.
pub async fn final_response<T, S>(mut response: HandlerResponse<T, S>) -> Option<T> {
    loop {
        match response {
            HandlerResponse::Now(response) => return Some(response),
            HandlerResponse::Later(later) => response = later.await,
            HandlerResponse::Throttled(throttled, _) => response = *throttled,
            HandlerResponse::Chunks(_) | HandlerResponse::Nothing | HandlerResponse::Close => return None,
        }
    }
}
