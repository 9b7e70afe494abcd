//! Delegation tokens (KIP-48, KIP-373). The broker handles DescribeDelegationToken v1 to v3 itself, and forwards the
//! requests to create, renew and expire tokens to the controller. Before forwarding, the broker checks that the
//! connection may request tokens, because the controller does not know the client's security protocol.

use kafka_protocol::messages::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use metadata::records::DelegationTokenRecord;
use model::acl::{AclOperation, ResourceType};
use model::{ErrorCode, KafkaPrincipal};
use requests::FileSlice;
use requests::may_request_tokens;
use requests::text::text;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<CreateDelegationTokenRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: CreateDelegationTokenRequest,
    ) -> HandlerResponse<CreateDelegationTokenResponse, FileSlice> {
        if !may_request_tokens(context.session()) {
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
        let response = DescribeDelegationTokenResponse::default();
        if !may_request_tokens(context.session()) {
            return response.with_error_code(ErrorCode::DelegationTokenRequestNotAllowed.code()).into();
        }
        if !self.security.tokens.is_enabled() {
            return response.with_error_code(ErrorCode::DelegationTokenAuthDisabled.code()).into();
        }
        let owners = request.owners.map(|owners| {
            let owners = owners.iter().map(|it| format!("{}:{}", &*it.principal_type, &*it.principal_name));
            owners.collect::<Vec<String>>()
        });
        let (rights, caller) = (self.authorization(context), context.session().principal.to_string());
        let is_visible = |token: &DelegationTokenRecord| {
            let concerns = |principal: &String| {
                token.owner == *principal || token.requester == *principal || token.renewers.contains(principal)
            };
            owners.as_ref().is_none_or(|owners| owners.iter().any(concerns))
                && (concerns(&caller)
                    || rights.allows(AclOperation::Describe, ResourceType::DelegationToken, &token.token_id)
                    || rights.allows(AclOperation::DescribeTokens, ResourceType::User, &token.owner))
        };
        let published = self.published();
        let tokens = published.image.delegation_tokens.values().filter(|token| is_visible(token));
        let tokens = tokens.map(|token| self.describe_token(token, context));
        response.with_tokens(tokens.collect()).into()
    }
}

impl Node {
    fn describe_token(&self, token: &DelegationTokenRecord, context: &Context) -> DescribedDelegationToken {
        let (owner, requester) = (KafkaPrincipal::parse(&token.owner), KafkaPrincipal::parse(&token.requester));
        let renewers = token.renewers.iter().map(|renewer| {
            let renewer = KafkaPrincipal::parse(renewer);
            DescribedDelegationTokenRenewer::default()
                .with_principal_type(text(renewer.principal_type))
                .with_principal_name(text(renewer.name))
        });
        let described = DescribedDelegationToken::default()
            .with_principal_type(text(owner.principal_type))
            .with_principal_name(text(owner.name))
            .with_issue_timestamp(token.issue_timestamp.0)
            .with_expiry_timestamp(token.expiration_timestamp.0)
            .with_max_timestamp(token.max_timestamp.0)
            .with_token_id(text(token.token_id.as_str()))
            .with_hmac(self.security.tokens.hmac(&token.token_id))
            .with_renewers(renewers.collect());
        match context.names_token_requester() {
            true => described
                .with_token_requester_principal_type(text(requester.principal_type))
                .with_token_requester_principal_name(text(requester.name)),
            false => described,
        }
    }
}
