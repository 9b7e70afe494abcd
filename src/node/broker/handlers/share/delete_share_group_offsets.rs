//! DeleteShareGroupOffsets v0: deletes the delivery state of an empty share group for some topics.

use std::collections::BTreeSet;

use coordinator_runtime::coordinator_result;
use groups::share::{DeleteShareGroupOffsets, TopicResult};
use model::acl::AclOperation;
use model::{ApiError, ErrorCode, TopicId};
use requests::FileSlice;
use requests::audit::Caller;
use sorting::Collect as _;
use wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, DeleteShareGroupOffsetsResponseTopic as Topic,
};
use wire::{Context, Handle, HandlerResponse};

use super::code_and_message;
use crate::handlers::audit;
use crate::handlers::audit::offsets::{log_deletion, share_offsets};
use crate::node::Node;

impl Handle<DeleteShareGroupOffsetsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteShareGroupOffsetsRequest,
    ) -> HandlerResponse<DeleteShareGroupOffsetsResponse, FileSlice> {
        let (rights, group) = (self.authorization(context), request.group_id);
        let names = request.topics.into_iter().map(|topic| topic.topic_name);
        let (topics, hidden): (BTreeSet<_>, BTreeSet<_>) =
            names.partition(|name| rights.topic(AclOperation::Read, name));
        if let Err(error) = self.admit_share_admin(&rights, AclOperation::Delete, &group) {
            return failed(ApiError::code(error)).into();
        }
        let mut old = share_offsets(self, &group, |name| topics.contains(name)).await;
        let pending = self.groups.send(&group, DeleteShareGroupOffsets { group: group.clone(), topics });
        if let Err(error) = &pending {
            return failed(ApiError::code(*error)).into();
        }
        let caller = Caller::of(context);
        audit::to_the_end(async move {
            let results = match coordinator_result(pending).await.map_err(ApiError::code).flatten() {
                Ok(results) => results,
                Err(error) => {
                    log_deletion(&caller, error.code, &group, &old);
                    return failed(error);
                }
            };
            let deleted = results.iter().filter(|it| it.error.is_none()).map(|it| &it.name).collect_set();
            old.retain(|(name, _), _| deleted.contains(name));
            if !deleted.is_empty() {
                log_deletion(&caller, ErrorCode::None, &group, &old);
            }
            let error = Some(ApiError::code(ErrorCode::TopicAuthorizationFailed));
            let hidden = hidden.into_iter().map(|name| TopicResult { name, id: TopicId::ZERO, error: error.clone() });
            let responses = hidden.chain(results).map(|TopicResult { name, id, error }| {
                let (error_code, error_message) = error.map(code_and_message).unwrap_or_default();
                Topic { topic_name: name, topic_id: id, error_code, error_message, ..Default::default() }
            });
            DeleteShareGroupOffsetsResponse { responses: responses.collect(), ..Default::default() }
        })
    }
}

fn failed(error: ApiError) -> DeleteShareGroupOffsetsResponse {
    let (error_code, error_message) = code_and_message(error);
    DeleteShareGroupOffsetsResponse { error_code, error_message, ..Default::default() }
}
