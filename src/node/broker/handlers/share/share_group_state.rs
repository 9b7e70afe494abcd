//! The APIs of the share coordinator, which brokers call: InitializeShareGroupState v0, ReadShareGroupState v0,
//! WriteShareGroupState v0 to v1, DeleteShareGroupState v0, ReadShareGroupStateSummary v0 to v1.

use std::sync::Arc;

use coordinator_runtime::coordinator_result;
use host::task::TimeSlice;
use machine::Call;
use model::acl::AclOperation;
use model::{ApiError, ErrorCode};
use requests::FileSlice;
use share_state::{Addressed, Delete, Initialize, Read, Request, Response, SharePartitionKey, StateUpdate, Summarize};
use wire::messages::delete_share_group_state::DeleteShareGroupStateRequest;
use wire::messages::initialize_share_group_state::InitializeShareGroupStateRequest;
use wire::messages::read_share_group_state::ReadShareGroupStateRequest;
use wire::messages::read_share_group_state_summary::ReadShareGroupStateSummaryRequest;
use wire::messages::write_share_group_state::WriteShareGroupStateRequest;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;
use crate::share::OwnStateHandler;
use crate::share::state_apis::{ResponseOf, StateApi};

type Handled<T> = HandlerResponse<ResponseOf<T>, FileSlice>;

impl OwnStateHandler for Node {}

impl Handle<InitializeShareGroupStateRequest> for Node {
    async fn handle(&self, context: &Context, request: InitializeShareGroupStateRequest) -> Handled<Initialize> {
        self.share_state::<Initialize>(context, request).await
    }
}

impl Handle<ReadShareGroupStateRequest> for Node {
    async fn handle(&self, context: &Context, request: ReadShareGroupStateRequest) -> Handled<Read> {
        self.share_state::<Read>(context, request).await
    }
}

impl Handle<WriteShareGroupStateRequest> for Node {
    async fn handle(&self, context: &Context, request: WriteShareGroupStateRequest) -> Handled<StateUpdate> {
        self.share.coordinators.writes.add(request.topics.iter().map(|topic| topic.partitions.len() as u64).sum());
        self.share_state::<StateUpdate>(context, request).await
    }
}

impl Handle<DeleteShareGroupStateRequest> for Node {
    async fn handle(&self, context: &Context, request: DeleteShareGroupStateRequest) -> Handled<Delete> {
        self.share_state::<Delete>(context, request).await
    }
}

impl Handle<ReadShareGroupStateSummaryRequest> for Node {
    async fn handle(&self, context: &Context, request: ReadShareGroupStateSummaryRequest) -> Handled<Summarize> {
        self.share_state::<Summarize>(context, request).await
    }
}

impl Node {
    /// Sends each partition's operation to its coordinator, and responds when all have replied.
    async fn share_state<T: StateApi>(&self, context: &Context, request: T::Request) -> Handled<T>
    where
        Addressed<T>: Call<Request, Response, Reply = Result<T::Output, ApiError>>,
    {
        let is_authorized = self.authorization(context).cluster(AclOperation::ClusterAction);
        let (group, topics) = T::operations(request);
        // Kafka's response to a request with an empty group id or an empty list has no results.
        if is_authorized && (group.is_empty() || topics.iter().any(|(_, operations)| operations.is_empty())) {
            return T::response(vec![]).into();
        }
        let (group, mut time_slice): (Arc<str>, _) = (group.into(), TimeSlice::default());
        let mut sent = Vec::with_capacity(topics.len());
        for (topic_id, operations) in topics {
            let mut pending = Vec::with_capacity(operations.len());
            for (partition, operation) in operations {
                time_slice.yield_if_over().await;
                let key = SharePartitionKey { group: group.clone(), topic_id, partition };
                pending.push(match is_authorized {
                    true => (partition, self.share.coordinators.send(key, operation)),
                    false => (partition, Err(ErrorCode::ClusterAuthorizationFailed)),
                });
            }
            sent.push((topic_id, pending));
        }
        HandlerResponse::from_future(async move {
            let mut topics = Vec::with_capacity(sent.len());
            for (topic, pending) in sent {
                let mut results = Vec::with_capacity(pending.len());
                for (partition, reply) in pending {
                    let reply = coordinator_result(reply).await;
                    results.push((partition, reply.unwrap_or_else(|error| Err(failure::<T>(error)))));
                }
                topics.push((topic, results));
            }
            T::response(topics).into()
        })
        .await
    }
}

/// Returns the error for an operation that failed before its coordinator could decide on it.
fn failure<T: StateApi>(error: ErrorCode) -> ApiError {
    match error {
        ErrorCode::ClusterAuthorizationFailed => ApiError::new(error, error.message()),
        _ => ApiError::new(error, format!("Unable to {}: {}", T::ACTION, error.message())),
    }
}
