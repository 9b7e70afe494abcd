//! CreateDelegationToken and DescribeDelegationToken v1 to v3, RenewDelegationToken and ExpireDelegationToken v1 and v2
//! (KIP-48).

use controller::{ChangeDelegationToken, CreateDelegationToken, Event, Reply};
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use model::acl::{AclOperation, ResourceType};
use model::{ErrorCode, KafkaPrincipal};
use requests::text::text;
use requests::{FileSlice, describe_delegation_tokens, may_request_tokens};
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

impl Handle<CreateDelegationTokenRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: CreateDelegationTokenRequest,
    ) -> HandlerResponse<CreateDelegationTokenResponse, FileSlice> {
        let requester = context.session().principal.clone();
        let owner = request.owner_principal_name.filter(|name| !name.is_empty()).map(|name| KafkaPrincipal {
            principal_type: request.owner_principal_type.unwrap_or_default().to_string(),
            name: name.to_string(),
        });
        let owner = owner.unwrap_or_else(|| requester.clone());
        let renewers: Vec<KafkaPrincipal> = request
            .renewers
            .iter()
            .map(|it| KafkaPrincipal {
                principal_type: it.principal_type.to_string(),
                name: it.principal_name.to_string(),
            })
            .collect();
        let response = CreateDelegationTokenResponse::default()
            .with_principal_type(text(owner.principal_type.as_str()))
            .with_principal_name(text(owner.name.as_str()));
        let response = match context.names_token_requester() {
            true => response
                .with_token_requester_principal_type(text(requester.principal_type.as_str()))
                .with_token_requester_principal_name(text(requester.name.as_str())),
            false => response,
        };
        let rights = self.authorization(context);
        let is_authorized =
            owner == requester || rights.allows(AclOperation::CreateTokens, ResourceType::User, &owner.to_string());
        let error = match () {
            () if !may_request_tokens(context.session()) => ErrorCode::DelegationTokenRequestNotAllowed,
            () if !rights.may_shed_groups() => ErrorCode::DelegationTokenRequestNotAllowed,
            () if !is_authorized => ErrorCode::DelegationTokenAuthorizationFailed,
            () if renewers.iter().any(|it| it.principal_type != "User") => ErrorCode::InvalidPrincipalType,
            () if !self.tokens.is_enabled() => ErrorCode::DelegationTokenAuthDisabled,
            () => ErrorCode::None,
        };
        let result = match error {
            ErrorCode::None => {
                let token_id = host::random::uuid().to_string();
                let max_lifetime_ms = request.max_lifetime_ms;
                let event = CreateDelegationToken { token_id, owner, requester, renewers, max_lifetime_ms };
                match self.submit_for(context, Event::CreateDelegationToken(event)).await {
                    Ok(Reply::DelegationToken(result)) => result,
                    other => Err(submit_error(context, &other).code),
                }
            }
            error => Err(error),
        };
        match result {
            Err(error) => response
                .with_error_code(error.code())
                .with_issue_timestamp_ms(-1)
                .with_expiry_timestamp_ms(-1)
                .with_max_timestamp_ms(-1),
            Ok(token) => response
                .with_issue_timestamp_ms(token.issue_timestamp.0)
                .with_expiry_timestamp_ms(token.expiration_timestamp.0)
                .with_max_timestamp_ms(token.max_timestamp.0)
                .with_hmac(self.tokens.hmac(&token.token_id))
                .with_token_id(text(token.token_id)),
        }
        .into()
    }
}

impl Handle<RenewDelegationTokenRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: RenewDelegationTokenRequest,
    ) -> HandlerResponse<RenewDelegationTokenResponse, FileSlice> {
        // A login with a token belongs to no user group. So if a DENY ACL applies to one of the client's user groups,
        // the client could use a token to escape that ACL. Such a client may not create a token. It may not renew its
        // own token either, which it may have created before the ACL existed.
        if self.is_own_token(context, &request.hmac) && !self.authorization(context).may_shed_groups() {
            let error = ErrorCode::DelegationTokenRequestNotAllowed.code();
            return RenewDelegationTokenResponse::default().with_error_code(error).with_expiry_timestamp_ms(-1).into();
        }
        let (error, expiry) =
            self.change_token(context, &request.hmac, request.renew_period_ms, Event::RenewDelegationToken).await;
        RenewDelegationTokenResponse::default().with_error_code(error.code()).with_expiry_timestamp_ms(expiry).into()
    }
}

impl Handle<ExpireDelegationTokenRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: ExpireDelegationTokenRequest,
    ) -> HandlerResponse<ExpireDelegationTokenResponse, FileSlice> {
        let (error, expiry) = self
            .change_token(context, &request.hmac, request.expiry_time_period_ms, Event::ExpireDelegationToken)
            .await;
        ExpireDelegationTokenResponse::default().with_error_code(error.code()).with_expiry_timestamp_ms(expiry).into()
    }
}

impl Handle<DescribeDelegationTokenRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeDelegationTokenRequest,
    ) -> HandlerResponse<DescribeDelegationTokenResponse, FileSlice> {
        describe_delegation_tokens(context, &self.authorization(context), &self.tokens, &self.image(), request).into()
    }
}

impl ControllerNode {
    /// Returns true if the client owns the token that has this HMAC, or has created it.
    fn is_own_token(&self, context: &Context, hmac: &[u8]) -> bool {
        let image = self.image();
        let Some(id) = self.tokens.find(&image, hmac) else { return false };
        let client = context.session().principal.to_string();
        image.delegation_tokens.get(&id).is_some_and(|token| token.owner == client || token.requester == client)
    }

    /// Asks the controller to renew or expire the token that has this HMAC. Returns the error code and the expiry
    /// timestamp for the response.
    async fn change_token(
        &self,
        context: &Context,
        hmac: &[u8],
        period_ms: i64,
        to_event: fn(ChangeDelegationToken) -> Event,
    ) -> (ErrorCode, i64) {
        if !may_request_tokens(context.session()) {
            return (ErrorCode::DelegationTokenRequestNotAllowed, -1);
        }
        if !self.tokens.is_enabled() {
            return (ErrorCode::DelegationTokenAuthDisabled, 0);
        }
        let requester = context.session().principal.clone();
        let token_id = self.tokens.find(&self.image(), hmac);
        match self.submit_for(context, to_event(ChangeDelegationToken { token_id, requester, period_ms })).await {
            Ok(Reply::DelegationTokenExpiration(Ok(expiry))) => (ErrorCode::None, expiry.0),
            Ok(Reply::DelegationTokenExpiration(Err(error))) => (error, 0),
            other => (submit_error(context, &other).code, 0),
        }
    }
}
