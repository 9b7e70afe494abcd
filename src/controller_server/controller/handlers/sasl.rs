//! SaslHandshake 0 to 1 and SaslAuthenticate 0 to 2 from clients that need no authentication or are already
//! authenticated: both are rejected. [`requests::authentication`] handles the actual SASL exchange.

use kafka_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use requests::FileSlice;
use requests::authentication::{unexpected_authenticate, unexpected_handshake};
use wire::{Context, Handle, HandlerResponse};

use crate::controller::ControllerNode;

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
