//! DeleteAcls v1 to v3 (KIP-140, KIP-290, `AclApis.handleDeleteAcls`).

use controller::{ApiError, Event, Reply};
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use kafka_protocol::messages::{DeleteAclsRequest, DeleteAclsResponse};
use model::acl::{Acl, AclFilter, AclOperation, AclPermissionType, PatternType, ResourceType};
use requests::FileSlice;
use requests::text::{owned_or_none, text, text_or_null};
use wire::{Context, Handle, HandlerResponse};

use super::{no_authorizer, submit_error};
use crate::server::ControllerNode;

impl Handle<DeleteAclsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteAclsRequest,
    ) -> HandlerResponse<DeleteAclsResponse, FileSlice> {
        let count = request.filters.len();
        let reject = |error| DeleteAclsResponse::default().with_filter_results(vec![failed(error); count]);
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::Alter) {
            return reject(error).into();
        }
        if self.authorizer.is_none() {
            return reject(no_authorizer()).into();
        }
        let filters = request.filters.into_iter().map(to_filter).collect();
        match self.submit_for(context, Event::DeleteAcls(filters)).await {
            Ok(Reply::DeleteAcls(Ok(deleted))) => {
                let results = deleted.into_iter().map(|acls| match acls {
                    Err(error) => failed(error),
                    Ok(acls) => {
                        let acls = acls.into_iter().map(to_response).collect();
                        DeleteAclsFilterResult::default().with_error_message(None).with_matching_acls(acls)
                    }
                });
                DeleteAclsResponse::default().with_filter_results(results.collect())
            }
            Ok(Reply::DeleteAcls(Err(error))) => reject(error),
            other => reject(submit_error(context, &other)),
        }
        .into()
    }
}

fn failed(error: ApiError) -> DeleteAclsFilterResult {
    let result = DeleteAclsFilterResult::default().with_error_code(error.code.code());
    result.with_error_message(text_or_null(error.message))
}

fn to_filter(filter: DeleteAclsFilter) -> AclFilter {
    AclFilter {
        resource_type: ResourceType::from_code(filter.resource_type_filter),
        resource_name: owned_or_none(filter.resource_name_filter),
        pattern_type: PatternType::from_code(filter.pattern_type_filter),
        principal: owned_or_none(filter.principal_filter),
        host: owned_or_none(filter.host_filter),
        operation: AclOperation::from_code(filter.operation),
        permission_type: AclPermissionType::from_code(filter.permission_type),
    }
}

fn to_response(acl: Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl::default()
        .with_error_message(None)
        .with_resource_type(acl.resource_type.code())
        .with_resource_name(text(acl.resource_name))
        .with_pattern_type(acl.pattern_type.code())
        .with_principal(text(acl.principal))
        .with_host(text(acl.host))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission_type.code())
}
