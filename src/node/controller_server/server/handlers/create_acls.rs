//! CreateAcls v1 to v3 (KIP-140, KIP-290, `AclApis.handleCreateAcls`).

use controller::{ApiError, Event, Reply};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::{CreateAclsRequest, CreateAclsResponse};
use model::ErrorCode;
use model::acl::{Acl, AclOperation, AclPermissionType, CLUSTER, PatternType, ResourceType};
use requests::FileSlice;
use requests::text::text_or_null;
use wire::{Context, Handle, HandlerResponse};

use super::{no_authorizer, submit_error};
use crate::server::ControllerNode;

impl Handle<CreateAclsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: CreateAclsRequest,
    ) -> HandlerResponse<CreateAclsResponse, FileSlice> {
        let count = request.creations.len();
        let fail_all = |error: ApiError| respond((0..count).map(|_| Err(error.clone())));
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::Alter) {
            return fail_all(error).into();
        }
        if self.authorizer.is_none() {
            return fail_all(no_authorizer()).into();
        }
        let acls: Vec<Acl> = request.creations.into_iter().map(to_acl).collect();
        if !acls.iter().all(is_binding) {
            return fail_all(ApiError::code(ErrorCode::UnknownServerError)).into();
        }
        let checked: Vec<Result<(), ApiError>> = acls.iter().map(check_name).collect();
        let valid = acls.into_iter().zip(&checked).filter(|(_, result)| result.is_ok());
        let valid = valid.map(|(acl, _)| (host::random::uuid(), acl)).collect();
        match self.submit_for(context, Event::CreateAcls(valid)).await {
            Ok(Reply::CreateAcls(results)) => {
                let mut results = results.into_iter();
                respond(checked.into_iter().map(|it| it.and_then(|()| results.next().unwrap_or(Ok(()))))).into()
            }
            other => fail_all(submit_error(context, &other)).into(),
        }
    }
}

fn to_acl(creation: AclCreation) -> Acl {
    Acl {
        resource_type: ResourceType::from_code(creation.resource_type),
        resource_name: creation.resource_name.to_string(),
        pattern_type: PatternType::from_code(creation.resource_pattern_type),
        principal: creation.principal.to_string(),
        host: creation.host.to_string(),
        operation: AclOperation::from_code(creation.operation),
        permission_type: AclPermissionType::from_code(creation.permission_type),
    }
}

/// Returns false if the ACL uses ANY or MATCH, which are valid only in filters. As in Apache Kafka, one such ACL fails
/// the whole request, without an error message.
fn is_binding(acl: &Acl) -> bool {
    acl.resource_type != ResourceType::Any
        && !matches!(acl.pattern_type, PatternType::Any | PatternType::Match)
        && acl.operation != AclOperation::Any
        && acl.permission_type != AclPermissionType::Any
}

fn check_name(acl: &Acl) -> Result<(), ApiError> {
    let invalid = |message: &str| Err(ApiError::new(ErrorCode::InvalidRequest, message));
    if acl.resource_type == ResourceType::Cluster && acl.resource_name != CLUSTER {
        return invalid("The only valid name for the CLUSTER resource is kafka-cluster");
    }
    if acl.resource_name.is_empty() { invalid("Invalid empty resource name") } else { Ok(()) }
}

fn respond(results: impl Iterator<Item = Result<(), ApiError>>) -> CreateAclsResponse {
    let results = results.map(|result| {
        let response = AclCreationResult::default();
        match result {
            Ok(()) => response.with_error_message(Some(Default::default())),
            Err(error) => response.with_error_code(error.code.code()).with_error_message(text_or_null(error.message)),
        }
    });
    CreateAclsResponse::default().with_results(results.collect())
}
