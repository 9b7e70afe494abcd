//! The response to DescribeDelegationToken v1 to v3 (KIP-48, KIP-373).

use kafka_protocol::messages::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use kafka_protocol::messages::{DescribeDelegationTokenRequest, DescribeDelegationTokenResponse};
use metadata::Image;
use metadata::records::DelegationTokenRecord;
use model::acl::{AclOperation, ResourceType};
use model::{ErrorCode, KafkaPrincipal};
use wire::Context;

use crate::text::text;
use crate::{Authorization, DelegationTokens, may_request_tokens};

/// Lists the requested tokens that the client may see: those of which it is the owner, the requester or a renewer, and
/// those that its ACLs allow.
pub fn describe_delegation_tokens(
    context: &Context,
    rights: &Authorization,
    secrets: &DelegationTokens,
    image: &Image,
    request: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let response = DescribeDelegationTokenResponse::default();
    if !may_request_tokens(context.session()) {
        return response.with_error_code(ErrorCode::DelegationTokenRequestNotAllowed.code());
    }
    if !secrets.is_enabled() {
        return response.with_error_code(ErrorCode::DelegationTokenAuthDisabled.code());
    }
    let owners = request.owners.map(|owners| {
        let owners = owners.iter().map(|it| format!("{}:{}", &*it.principal_type, &*it.principal_name));
        owners.collect::<Vec<String>>()
    });
    let caller = context.session().principal.to_string();
    let is_visible = |token: &DelegationTokenRecord| {
        let concerns = |principal: &String| {
            token.owner == *principal || token.requester == *principal || token.renewers.contains(principal)
        };
        owners.as_ref().is_none_or(|owners| owners.iter().any(concerns))
            && (concerns(&caller)
                || rights.allows(AclOperation::Describe, ResourceType::DelegationToken, &token.token_id)
                || rights.allows(AclOperation::DescribeTokens, ResourceType::User, &token.owner))
    };
    let tokens = image.delegation_tokens.values().filter(|token| is_visible(token));
    let tokens = tokens.map(|token| describe_token(secrets, token, context));
    response.with_tokens(tokens.collect())
}

fn describe_token(
    secrets: &DelegationTokens,
    token: &DelegationTokenRecord,
    context: &Context,
) -> DescribedDelegationToken {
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
        .with_hmac(secrets.hmac(&token.token_id))
        .with_renewers(renewers.collect());
    match context.names_token_requester() {
        true => described
            .with_token_requester_principal_type(text(requester.principal_type))
            .with_token_requester_principal_name(text(requester.name)),
        false => described,
    }
}
