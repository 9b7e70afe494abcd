//! Delegation tokens (KIP-48, `DelegationTokenControlManager`).

use std::collections::BTreeSet;

use metadata::records::{DelegationTokenRecord, RemoveDelegationTokenRecord};
use metadata::{Image, MetadataVersion, Record};
use model::{ErrorCode, KafkaPrincipal, Timestamp};

use crate::{Controller, Decision, Reply};

/// The maximum number of expired tokens that one sweep removes.
const MAX_EXPIRED: usize = 1_000;

/// A CreateDelegationToken request.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateDelegationToken {
    /// A random id.
    pub token_id: String,
    /// The principal that the token is for.
    pub owner: KafkaPrincipal,
    /// The principal that sent the request.
    pub requester: KafkaPrincipal,
    /// The principals that may renew the token, besides its owner.
    pub renewers: Vec<KafkaPrincipal>,
    /// The maximum lifetime of the token, capped at `delegation.token.max.lifetime.ms`. If the value is zero or less,
    /// the token gets that configured maximum.
    pub max_lifetime_ms: i64,
}

/// A RenewDelegationToken or ExpireDelegationToken request.
#[derive(Clone, Debug, PartialEq)]
pub struct ChangeDelegationToken {
    /// The token id; `None` if no token matches the HMAC in the request.
    pub token_id: Option<String>,
    /// The principal that sent the request.
    pub requester: KafkaPrincipal,
    /// The requested time until the token expires. For RenewDelegationToken, zero or less means
    /// `delegation.token.expiry.time.ms`. For ExpireDelegationToken, a negative value removes the token at once.
    pub period_ms: i64,
}

impl Controller {
    pub(crate) fn create_delegation_token(
        &self,
        image: &Image,
        now: Timestamp,
        request: CreateDelegationToken,
    ) -> Decision {
        if !image.metadata_version().is_some_and(MetadataVersion::has_delegation_tokens) {
            return Decision::reply(Reply::DelegationToken(Err(ErrorCode::UnsupportedVersion)));
        }
        let config = &self.config.node.delegation_tokens;
        let requested = Some(request.max_lifetime_ms).filter(|ms| *ms > 0).unwrap_or(i64::MAX);
        let max_timestamp = after(now, config.max_lifetime_ms.min(requested));
        let token = DelegationTokenRecord {
            owner: request.owner.to_string(),
            requester: request.requester.to_string(),
            renewers: request.renewers.iter().map(ToString::to_string).collect(),
            issue_timestamp: now,
            max_timestamp,
            expiration_timestamp: max_timestamp.min(after(now, config.expiry_time_ms)),
            token_id: request.token_id,
            ..Default::default()
        };
        Decision::atomic(vec![token.clone().into()], Reply::DelegationToken(Ok(token)))
    }

    pub(crate) fn renew_delegation_token(
        &self,
        image: &Image,
        now: Timestamp,
        request: &ChangeDelegationToken,
    ) -> Decision {
        let token = match changeable(image, request) {
            Ok(token) if !is_expired(token, now) => token,
            Ok(_) => return failed(ErrorCode::DelegationTokenExpired),
            Err(error) => return failed(error),
        };
        let requested = Some(request.period_ms).filter(|ms| *ms > 0).unwrap_or(i64::MAX);
        expire_at(token, after(now, self.config.node.delegation_tokens.expiry_time_ms.min(requested)))
    }
}

/// Changes when a token expires; a negative period removes it at once.
pub(crate) fn expire_delegation_token(image: &Image, now: Timestamp, request: &ChangeDelegationToken) -> Decision {
    match changeable(image, request) {
        Err(error) => failed(error),
        Ok(token) if request.period_ms < 0 => {
            Decision::atomic(vec![removal(token)], Reply::DelegationTokenExpiration(Ok(now)))
        }
        Ok(token) if is_expired(token, now) => failed(ErrorCode::DelegationTokenExpired),
        Ok(token) => expire_at(token, after(now, request.period_ms)),
    }
}

/// Returns the records that remove expired tokens.
pub(crate) fn expired_tokens(image: &Image, now: Timestamp) -> Vec<Record> {
    let expired = image.delegation_tokens.values().filter(|token| is_expired(token, now));
    expired.take(MAX_EXPIRED).map(|token| removal(token)).collect()
}

/// Returns the records that remove the tokens of these principals. A token that one of them has only requested for
/// another owner stays.
pub(crate) fn remove_tokens_of(image: &Image, owners: &BTreeSet<String>) -> Vec<Record> {
    let owned = image.delegation_tokens.values().filter(|token| owners.contains(&token.owner));
    owned.map(|token| removal(token)).collect()
}

fn changeable<'a>(image: &'a Image, request: &ChangeDelegationToken) -> Result<&'a DelegationTokenRecord, ErrorCode> {
    let token = request.token_id.as_ref().and_then(|id| image.delegation_tokens.get(id));
    let token = token.ok_or(ErrorCode::DelegationTokenNotFound)?;
    let requester = request.requester.to_string();
    match token.owner == requester || token.renewers.contains(&requester) {
        true => Ok(token),
        false => Err(ErrorCode::DelegationTokenOwnerMismatch),
    }
}

fn expire_at(token: &DelegationTokenRecord, time: Timestamp) -> Decision {
    let time = time.min(token.max_timestamp);
    let record = DelegationTokenRecord { expiration_timestamp: time, ..token.clone() };
    Decision::atomic(vec![record.into()], Reply::DelegationTokenExpiration(Ok(time)))
}

fn failed(error: ErrorCode) -> Decision {
    Decision::reply(Reply::DelegationTokenExpiration(Err(error)))
}

fn removal(token: &DelegationTokenRecord) -> Record {
    RemoveDelegationTokenRecord { token_id: token.token_id.clone(), ..Default::default() }.into()
}

fn is_expired(token: &DelegationTokenRecord, now: Timestamp) -> bool {
    token.max_timestamp < now || token.expiration_timestamp < now
}

fn after(now: Timestamp, ms: i64) -> Timestamp {
    Timestamp(now.0.saturating_add(ms))
}
