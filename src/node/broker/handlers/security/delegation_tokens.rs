//! Delegation tokens (KIP-48, KIP-373). The broker handles DescribeDelegationToken v1 to v3 itself, and forwards the
//! requests to create, renew and expire tokens to the controller. Before forwarding, the broker checks that the
//! connection may request tokens, because the controller does not know the client's security protocol.

use kafka_protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use model::ErrorCode;
use requests::text::text;
use requests::{FileSlice, describe_delegation_tokens, may_request_tokens};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<CreateDelegationTokenRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: CreateDelegationTokenRequest,
    ) -> HandlerResponse<CreateDelegationTokenResponse, FileSlice> {
        if !may_request_tokens(context.session()) || !self.authorization(context).may_shed_groups() {
            let requester = &context.session().principal;
            let owner = request.owner_principal_name.filter(|name| !name.is_empty());
            let (principal_type, name) = match owner {
                Some(name) => (request.owner_principal_type.unwrap_or_default(), name),
                None => (text(requester.principal_type.as_str()), text(requester.name.as_str())),
            };
            let response = CreateDelegationTokenResponse::default()
                .with_error_code(ErrorCode::DelegationTokenRequestNotAllowed.code())
                .with_principal_type(principal_type)
                .with_principal_name(name)
                .with_issue_timestamp_ms(-1)
                .with_expiry_timestamp_ms(-1)
                .with_max_timestamp_ms(-1);
            return match context.names_token_requester() {
                true => response
                    .with_token_requester_principal_type(text(requester.principal_type.as_str()))
                    .with_token_requester_principal_name(text(requester.name.as_str())),
                false => response,
            }
            .into();
        }
        self.controllers.forward(context, request).await
    }
}

impl Handle<RenewDelegationTokenRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: RenewDelegationTokenRequest,
    ) -> HandlerResponse<RenewDelegationTokenResponse, FileSlice> {
        if !may_request_tokens(context.session()) {
            let error = ErrorCode::DelegationTokenRequestNotAllowed.code();
            return RenewDelegationTokenResponse::default().with_error_code(error).with_expiry_timestamp_ms(-1).into();
        }
        self.controllers.forward(context, request).await
    }
}

impl Handle<ExpireDelegationTokenRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ExpireDelegationTokenRequest,
    ) -> HandlerResponse<ExpireDelegationTokenResponse, FileSlice> {
        if !may_request_tokens(context.session()) {
            let error = ErrorCode::DelegationTokenRequestNotAllowed.code();
            return ExpireDelegationTokenResponse::default().with_error_code(error).with_expiry_timestamp_ms(-1).into();
        }
        self.controllers.forward(context, request).await
    }
}

impl Handle<DescribeDelegationTokenRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeDelegationTokenRequest,
    ) -> HandlerResponse<DescribeDelegationTokenResponse, FileSlice> {
        let (rights, published) = (self.authorization(context), self.published());
        describe_delegation_tokens(context, &rights, &self.security.tokens, &published.image, request).into()
    }
}
