//! ACLs (`AclControlManager`).

use std::collections::BTreeSet;

use metadata::Image;
use metadata::records::{AccessControlEntryRecord, RemoveAccessControlEntryRecord};
use model::acl::{Acl, AclFilter, AclOperation, AclPermissionType, PatternType, ResourceType};
use model::{ErrorCode, Uuid};

use crate::topics::{MAX_RECORDS, policy};
use crate::{ApiError, Decision, Reply};

/// Creates ACLs. Creating an ACL that already exists is not an error.
pub(crate) fn create_acls(image: &Image, acls: Vec<(Uuid, Acl)>) -> Decision {
    let (mut created, mut records) = (BTreeSet::new(), Vec::new());
    let mut results = Vec::with_capacity(acls.len());
    for (id, acl) in acls {
        let result = check(&acl);
        let is_new = result.is_ok() && !image.acls.contains(&acl) && created.insert(acl.clone());
        results.push(result);
        if is_new {
            records.push(AccessControlEntryRecord::new(id, acl).into());
        }
    }
    if records.len() > MAX_RECORDS {
        let error = policy("Unable to perform excessively large batch operation.");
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

/// Deletes the ACLs that match any of the filters. The reply lists the ACLs that each filter matched.
pub(crate) fn delete_acls(image: &Image, filters: &[AclFilter]) -> Decision {
    let mut deleted = BTreeSet::new();
    let results: Vec<Result<Vec<Acl>, ApiError>> = filters
        .iter()
        .map(|filter| {
            check_filter(filter)?;
            let matching = image.acls.iter().filter(|(acl, _)| filter.matches(acl));
            let matching = matching.take_while(|(_, id)| deleted.insert(*id) || deleted.len() <= MAX_RECORDS);
            Ok(matching.map(|(acl, _)| acl.clone()).collect())
        })
        .collect();
    if deleted.len() > MAX_RECORDS {
        let message = format!("Cannot remove more than {MAX_RECORDS} acls in a single delete operation.");
        return Decision::reply(Reply::DeleteAcls(Err(ApiError::new(ErrorCode::InvalidRequest, message))));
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
