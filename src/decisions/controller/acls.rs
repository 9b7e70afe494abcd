//! ACLs (`AclControlManager`).

use std::collections::BTreeSet;

use metadata::records::{AccessControlEntryRecord, RemoveAccessControlEntryRecord};
use metadata::{Image, MetadataVersion};
use model::acl::{Acl, AclFilter, AclOperation, AclPermissionType, PatternType, ResourceType};
use model::{ErrorCode, Subnet, Uuid};

use crate::topics::{MAX_RECORDS, policy};
use crate::{ApiError, Decision, Reply, batch_too_large};

/// The maximum number of times that one DeleteAcls request compares a filter with an ACL.
const MAX_COMPARISONS: usize = 20_000_000;
/// The maximum total size of the repeated ACLs in a DeleteAcls reply. Repeats occur because the reply lists an ACL once
/// for each filter that matches it.
const MAX_REPEATED_BYTES: usize = 16 << 20;

/// Creates ACLs. Creating an ACL that already exists is not an error.
pub(crate) fn create_acls(image: &Image, acls: Vec<(Uuid, Acl)>) -> Decision {
    let (mut created, mut records) = (BTreeSet::new(), Vec::new());
    let mut results = Vec::with_capacity(acls.len());
    for (id, acl) in acls {
        let result = check(&acl).and_then(|()| check_host(image, &acl.host));
        let is_new = result.is_ok() && !image.acls.contains(&acl) && created.insert(acl.clone());
        results.push(result);
        if is_new {
            records.push(AccessControlEntryRecord::new(id, acl).into());
        }
    }
    if records.len() > MAX_RECORDS {
        let error = batch_too_large();
        return Decision::reply(Reply::CreateAcls(results.iter().map(|_| Err(error.clone())).collect()));
    }
    Decision::atomic(records, Reply::CreateAcls(results))
}

fn check(acl: &Acl) -> Result<(), ApiError> {
    let invalid = |message: String| Err(ApiError::new(ErrorCode::InvalidRequest, message));
    if !acl.resource_type.is_concrete() {
        return invalid(format!("Invalid resourceType {}", acl.resource_type.name()));
    }
    if !matches!(acl.pattern_type, PatternType::Literal | PatternType::Prefixed) {
        return invalid(format!("Invalid patternType {}", acl.pattern_type.name()));
    }
    if !acl.operation.is_concrete() {
        return invalid(format!("Invalid operation {}", acl.operation.name()));
    }
    if !acl.permission_type.is_concrete() {
        return invalid(format!("Invalid permissionType {}", acl.permission_type.name()));
    }
    if acl.resource_name.is_empty() {
        return invalid("Resource name should not be empty".to_owned());
    }
    if !acl.principal.contains(':') {
        return invalid(format!(
            "Could not parse principal from `{}` (no colon is present separating the principal type from the principal \
             name)",
            acl.principal
        ));
    }
    Ok(())
}

fn check_host(image: &Image, host: &str) -> Result<(), ApiError> {
    let invalid = |message: String| ApiError::new(ErrorCode::InvalidRequest, message);
    if host.is_empty() {
        return Err(invalid("Host pattern cannot be null or empty".to_owned()));
    }
    if !host.contains('/') {
        return Ok(());
    }
    if !image.metadata_version().is_some_and(MetadataVersion::has_subnet_acls) {
        let message = "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.";
        return Err(ApiError::new(ErrorCode::UnsupportedVersion, message));
    }
    host.parse::<Subnet>().map(drop).map_err(|error| invalid(format!("Invalid CIDR notation '{host}': {error}")))
}

/// Deletes the ACLs that match any of the filters. The reply lists the ACLs that each filter matched.
pub(crate) fn delete_acls(image: &Image, filters: &[AclFilter]) -> Decision {
    let reject = |error| Decision::reply(Reply::DeleteAcls(Err(error)));
    let (mut deleted, mut results) = (BTreeSet::new(), Vec::new());
    let (mut comparisons, mut repeated_bytes) = (0, 0);
    for filter in filters {
        if let Err(error) = check_filter(filter) {
            results.push(Err(error));
            continue;
        }
        let mut matching = Vec::new();
        for (acl, id) in image.acls.candidates(filter) {
            comparisons += 1;
            if filter.matches(acl) {
                if !deleted.insert(id) {
                    repeated_bytes += size_of::<Acl>() + acl.resource_name.len() + acl.principal.len() + acl.host.len();
                }
                matching.push(acl.clone());
            }
            if deleted.len() > MAX_RECORDS {
                let message = format!("Cannot remove more than {MAX_RECORDS} acls in a single delete operation.");
                return reject(ApiError::new(ErrorCode::InvalidRequest, message));
            }
            if comparisons > MAX_COMPARISONS || repeated_bytes > MAX_REPEATED_BYTES {
                return reject(policy("Too many filters in a single delete operation."));
            }
        }
        results.push(Ok(matching));
    }
    let records = deleted.into_iter().map(|id| RemoveAccessControlEntryRecord { id, ..Default::default() }.into());
    Decision::atomic(records.collect(), Reply::DeleteAcls(Ok(results)))
}

fn check_filter(filter: &AclFilter) -> Result<(), ApiError> {
    let invalid = |message: &str| Err(ApiError::new(ErrorCode::InvalidRequest, message));
    if filter.resource_type == ResourceType::Unknown || filter.pattern_type == PatternType::Unknown {
        return invalid("Unknown patternFilter.");
    }
    if filter.operation == AclOperation::Unknown || filter.permission_type == AclPermissionType::Unknown {
        return invalid("Unknown entryFilter.");
    }
    Ok(())
}
