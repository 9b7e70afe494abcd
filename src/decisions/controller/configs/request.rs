//! Parsing of AlterConfigs and IncrementalAlterConfigs requests, and the checks that need no other state.

use std::collections::{BTreeMap, BTreeSet};

use config::Scope;
use metadata::{ConfigResource, ResourceType};
use model::ErrorCode;
use sorting::Collect as _;

use crate::{ApiError, ConfigChange};

/// An operation on one configuration key (`AlterConfigOp`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConfigOperation<'a> {
    Set(&'a str),
    Delete,
    Append(&'a str),
    Subtract(&'a str),
}

pub(super) fn scope(kind: ResourceType) -> Option<Scope> {
    match kind {
        ResourceType::TOPIC => Some(Scope::Topic),
        ResourceType::BROKER => Some(Scope::Broker),
        ResourceType::GROUP => Some(Scope::Group),
        ResourceType::CLIENT_METRICS => Some(Scope::ClientMetrics),
        _ => None,
    }
}

pub(super) fn unknown_type(kind: ResourceType) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, format!("Unknown resource type {}", kind.0))
}

pub(super) fn repeated<'a>(resources: impl Iterator<Item = &'a ConfigResource>) -> BTreeSet<&'a ConfigResource> {
    let mut seen = BTreeSet::new();
    resources.filter(|resource| !seen.insert(*resource)).collect_set()
}

pub(super) fn once(duplicates: &BTreeSet<&ConfigResource>, resource: &ConfigResource) -> Result<(), ApiError> {
    match duplicates.contains(resource) {
        true => Err(ApiError::new(ErrorCode::InvalidRequest, "Each resource must appear at most once.")),
        false => Ok(()),
    }
}

pub(super) fn parse<'a>(
    resource: &ConfigResource,
    changes: &'a [ConfigChange],
) -> Result<BTreeMap<&'a str, ConfigOperation<'a>>, ApiError> {
    let reject = |message: String| Err(ApiError::new(ErrorCode::InvalidRequest, message));
    let mut parsed = BTreeMap::new();
    let mut nulls = Vec::new();
    for ConfigChange { name, operation, value } in changes {
        let text = value.as_deref().unwrap_or_default();
        let change = match operation {
            0 => ConfigOperation::Set(text),
            1 => ConfigOperation::Delete,
            2 => ConfigOperation::Append(text),
            3 => ConfigOperation::Subtract(text),
            other if resource.kind == ResourceType::BROKER => {
                return reject(format!("Unknown operations type {other}"));
            }
            _ => return Err(ApiError::code(ErrorCode::UnknownServerError)),
        };
        if change != ConfigOperation::Delete && value.is_none() {
            nulls.push(name.as_str());
        }
        if parsed.insert(name.as_str(), change).is_some() {
            return reject("Error due to duplicate config keys".to_owned());
        }
    }
    if !nulls.is_empty() {
        return reject(format!("Null value not supported for : {}", nulls.join(", ")));
    }
    if scope(resource.kind).is_none() {
        return Err(unknown_type(resource.kind));
    }
    Ok(parsed)
}
