//! SaslHandshake v0 to v1 and SaslAuthenticate v0 to v2. These handlers reject every request: they are only reached if
//! the client needs no authentication or is already authenticated. [`requests::authentication`] handles the actual SASL
//! exchange.

use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use requests::FileSlice;
use requests::authentication::{unexpected_authenticate, unexpected_handshake};
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

impl Handle<SaslHandshakeRequest> for ControllerNode {
    async fn handle(&self, _: &Context, _: SaslHandshakeRequest) -> HandlerResponse<SaslHandshakeResponse, FileSlice> {
        unexpected_handshake().into()
    }
}

impl Handle<SaslAuthenticateRequest> for ControllerNode {
    async fn handle(
        &self,
        _: &Context,
        _: SaslAuthenticateRequest,
    ) -> HandlerResponse<SaslAuthenticateResponse, FileSlice> {
        unexpected_authenticate().into()
    }
}
