//! DeleteShareGroupOffsets v0: an empty share group forgets what it has been delivered from some topics.

use coordinator_runtime::coordinator_response;
use groups::share::{DeleteShareGroupOffsets, TopicResult};
use model::acl::AclOperation;
use model::{ApiError, ErrorCode, TopicId};
use requests::FileSlice;
use wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, DeleteShareGroupOffsetsResponseTopic as Topic,
};
use wire::{Context, Handle, HandlerResponse};

use super::code_and_message;
use crate::node::Node;

impl Handle<DeleteShareGroupOffsetsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteShareGroupOffsetsRequest,
    ) -> HandlerResponse<DeleteShareGroupOffsetsResponse, FileSlice> {
        let (rights, group) = (self.authorization(context), request.group_id);
        let names = request.topics.into_iter().map(|topic| topic.topic_name);
        let (topics, hidden) = names.partition(|name| rights.topic(AclOperation::Read, name));
        let admitted = self.admit_share_admin(&rights, AclOperation::Delete, &group);
        let pending =
            admitted.and_then(|()| self.groups.send(&group.clone(), DeleteShareGroupOffsets { group, topics }));
        coordinator_response(pending, |result| match result.map_err(ApiError::code).flatten() {
            Ok(results) => {
                let error = Some(ApiError::code(ErrorCode::TopicAuthorizationFailed));
                let hidden =
                    hidden.into_iter().map(|name| TopicResult { name, id: TopicId::ZERO, error: error.clone() });
                let responses = hidden.chain(results).map(|TopicResult { name, id, error }| {
                    let (error_code, error_message) = error.map(code_and_message).unwrap_or_default();
                    Topic { topic_name: name, topic_id: id, error_code, error_message, ..Default::default() }
                });
                DeleteShareGroupOffsetsResponse { responses: responses.collect(), ..Default::default() }
            }
            Err(error) => {
                let (error_code, error_message) = code_and_message(error);
                DeleteShareGroupOffsetsResponse { error_code, error_message, ..Default::default() }
            }
        })
    }
}
