//! SaslHandshake v0 to v1 and SaslAuthenticate v0 to v2 are rejected here: the client needs no authentication or is
//! already authenticated. [`requests::authentication`] handles these requests during authentication.

use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use requests::authentication::{unexpected_authenticate, unexpected_handshake};
use wire::{Context, Handle, HandlerResponse};

use crate::node::{FileSlice, Node};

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
