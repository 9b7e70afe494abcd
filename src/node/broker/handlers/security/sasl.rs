//! Rejects SaslHandshake v0 to v1 and SaslAuthenticate v0 to v2 from clients that need no authentication or are already
//! authenticated. During authentication or re-authentication, [`requests::authentication`] handles them instead.

use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use requests::FileSlice;
use requests::authentication::{unexpected_authenticate, unexpected_handshake};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<SaslHandshakeRequest> for Node {
    async fn handle(&self, _: &Context, _: SaslHandshakeRequest) -> HandlerResponse<SaslHandshakeResponse, FileSlice> {
        unexpected_handshake().into()
    }
}

impl Handle<SaslAuthenticateRequest> for Node {
    async fn handle(
        &self,
        _: &Context,
        _: SaslAuthenticateRequest,
    ) -> HandlerResponse<SaslAuthenticateResponse, FileSlice> {
        unexpected_authenticate().into()
    }
}
