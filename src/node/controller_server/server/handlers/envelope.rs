//! Envelope v0: a client's request, forwarded by a broker (KIP-590).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use host::task::BoxFuture;
use kafka_protocol::messages::{EnvelopeRequest, EnvelopeResponse};
use model::acl::AclOperation;
use model::{ErrorCode, own_tags};
use requests::FileSlice;
use wire::{Chunk, Context, EncodedResponse, Handle, HandlerResponse, Header, HeaderError, ServeResult, Session};

use crate::server::ControllerNode;
use crate::server::apis::{APIS, dispatch, is_forwardable};

/// The tag of an extra field in Envelope responses. The field holds the offset of the last metadata record that the
/// controller has applied.
///
/// The forwarding broker waits until its own metadata includes that record before it responds, so the client's next
/// read from that broker sees the change. Only Ottla's controllers send the field, and only Ottla's brokers read it.
pub const APPLIED: i32 = own_tags::APPLIED_OFFSET;

impl Handle<EnvelopeRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: EnvelopeRequest,
    ) -> HandlerResponse<EnvelopeResponse, FileSlice> {
        let response = EnvelopeResponse::default().with_response_data(None);
        // Until this node has caught up, it trusts no ACLs, and could deny the broker wrongly. The broker would take a
        // denial as final, but it retries after NOT_CONTROLLER.
        if !self.is_caught_up() {
            return response.with_error_code(ErrorCode::NotController.code()).into();
        }
        if !self.authorization(context).cluster(AclOperation::ClusterAction) {
            return response.with_error_code(ErrorCode::ClusterAuthorizationFailed.code()).into();
        }
        if !self.is_active() {
            return response.with_error_code(ErrorCode::NotController.code()).into();
        }
        match self.handle_forwarded(context, request).await {
            Ok(response_data) => {
                let mut applied = BytesMut::with_capacity(8);
                applied.put_i64(self.images.borrow().end.0 - 1);
                response
                    .with_response_data(Some(response_data))
                    .with_unknown_tagged_field(APPLIED, applied.freeze())
                    .into()
            }
            Err(error) => response.with_error_code(error.code()).into(),
        }
    }
}

impl ControllerNode {
    /// Dispatches the inner request. That request cannot be another Envelope, so this call never recurses further.
    fn dispatch(&self, context: Context, body: Bytes) -> BoxFuture<'_, ServeResult<FileSlice>> {
        Box::pin(dispatch(self, context, body))
    }

    async fn handle_forwarded(&self, context: &Context, request: EnvelopeRequest) -> Result<Bytes, ErrorCode> {
        let (context, body) = open(context, request)?;
        let got_not_controller = context.session().got_not_controller.clone();
        let mut outcome = self.dispatch(context, body).await.map_err(|_| ErrorCode::InvalidRequest)?;
        loop {
            if got_not_controller.load(Ordering::Relaxed) {
                return Err(ErrorCode::NotController);
            }
            match outcome {
                // Do not throttle the broker's connection: the forwarding broker throttles the client itself.
                EncodedResponse::Ready(chunks) | EncodedResponse::Throttled(chunks, _) => {
                    return without_length(chunks).ok_or(ErrorCode::UnknownServerError);
                }
                EncodedResponse::Later(later) => outcome = later.await,
                EncodedResponse::Nothing | EncodedResponse::Close | EncodedResponse::Unencodable(_) => {
                    return Err(ErrorCode::UnknownServerError);
                }
            }
        }
    }
}

/// Returns the context and the body of the inner request. The context's session has the principal and address of the
/// client, and the listener that the forwarding broker connected to (`EnvelopeUtils`).
fn open(context: &Context, envelope: EnvelopeRequest) -> Result<(Context, Bytes), ErrorCode> {
    let principal = envelope.request_principal.and_then(wire::decode_principal);
    let (principal, is_token_authenticated, groups) = principal.ok_or(ErrorCode::PrincipalDeserializationFailure)?;
    let mut body = envelope.request_data;
    let header = Header::decode(APIS, &mut body).map_err(|error| match error {
        HeaderError::UnknownVersion { .. } => ErrorCode::UnsupportedVersion,
        HeaderError::UnknownApi(_) | HeaderError::Malformed => ErrorCode::InvalidRequest,
    })?;
    if !is_forwardable(header.api.key) {
        return Err(ErrorCode::InvalidRequest);
    }
    let peer = address(&envelope.client_host_address).ok_or(ErrorCode::InvalidRequest)?;
    let broker = context.session();
    let session = Session {
        principal,
        is_token_authenticated,
        groups,
        is_forwarded: true,
        ..Session::new(peer, broker.listener.clone(), broker.protocol)
    };
    Ok((Context::new(header, Arc::new(session)), body))
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(|octets| IpAddr::V4(Ipv4Addr::from(octets)));
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(|octets| IpAddr::V6(Ipv6Addr::from(octets)))).ok()
}

/// Returns the response without its length field. Expects a single chunk of bytes, because responses of forwardable
/// APIs never contain file slices.
fn without_length(chunks: Vec<Chunk<FileSlice>>) -> Option<Bytes> {
    match <[Chunk<FileSlice>; 1]>::try_from(chunks) {
        Ok([Chunk::Bytes(mut frame)]) if frame.len() >= 4 => {
            frame.advance(4);
            Some(frame)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::CreateTopicsRequest;
    use model::{KafkaPrincipal, SecurityProtocol};
    use wire::ApiKey;

    use super::*;
    use crate::channel::envelope;

    #[test]
    fn a_forwarded_request_keeps_the_principal_and_address_of_its_client() {
        let api = APIS.iter().find(|api| api.key == ApiKey::CreateTopics).unwrap();
        let alice = KafkaPrincipal::user("alice");
        let client = Session::new([10, 0, 0, 7].into(), "CLIENTS".into(), SecurityProtocol::SaslSsl);
        let client = Context::own(*api, Arc::new(Session { principal: alice.clone(), ..client }));
        let broker = Session::new([10, 0, 0, 1].into(), "CONTROLLER".into(), SecurityProtocol::Ssl);
        let broker = Context::own(*api, Arc::new(broker));

        let (forwarded, _) = open(&broker, envelope(&client, &CreateTopicsRequest::default()).unwrap()).unwrap();
        let session = forwarded.session();
        assert_eq!((&session.principal, session.peer), (&alice, IpAddr::from([10, 0, 0, 7])));
        assert_eq!((&*session.listener, session.protocol), ("CONTROLLER", SecurityProtocol::Ssl));
    }
}
