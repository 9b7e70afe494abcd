//! Converts between the operations of the share coordinator and the messages of its five APIs, in both directions. All
//! five have a group id and a list of topics with their partitions, and differ only in the fields of a partition.

use model::{ApiError, ErrorCode, PartitionIndex, TopicId};
use share_state::{
    Delete, Initialize, PartitionState, Read, StateBatch, StateUpdate, Summarize, Summary, convert_batch,
};
use wire::client::ClientRequest;
use wire::messages::{
    delete_share_group_state as delete, initialize_share_group_state as initialize, read_share_group_state as read,
    read_share_group_state_summary as summary, write_share_group_state as write,
};

/// A value for each partition, by topic.
pub type ByTopic<T> = Vec<(TopicId, Vec<(PartitionIndex, T)>)>;

/// The response type of an operation's API.
pub type ResponseOf<T> = <<T as StateApi>::Request as kafka_protocol::protocol::Request>::Response;

/// An operation on a share partition, with the API that carries it.
pub trait StateApi: Clone + Send + Sync + 'static {
    type Request: ClientRequest<Response: Send + 'static> + Send + Sync + 'static;
    /// The result of a successful operation.
    type Output: Send + 'static;

    /// What the operation does, for error messages.
    const ACTION: &str;

    fn request(group: &str, operations: ByTopic<Self>) -> Self::Request;

    /// Returns the group id and the operations of a request.
    fn operations(request: Self::Request) -> (String, ByTopic<Self>);

    fn response(results: ByTopic<Result<Self::Output, ApiError>>) -> ResponseOf<Self>;

    fn results(response: ResponseOf<Self>) -> ByTopic<Result<Self::Output, ApiError>>;
}

/// Implements [`StateApi`]. The four closures convert the fields that a partition has besides its index and its error.
macro_rules! state_api {
    (
        $action:literal, $operation:ty => $output:ty,
        $api:ident::{$request:ident, $topic:ident, $response:ident, $result:ident};
        to request $to_request:expr; from request $from_request:expr;
        to response $to_response:expr; from response $from_response:expr;
    ) => {
        impl StateApi for $operation {
            type Request = $api::$request;
            type Output = $output;

            const ACTION: &str = $action;

            fn request(group: &str, operations: ByTopic<Self>) -> Self::Request {
                let fields: fn(Self) -> $api::PartitionData = $to_request;
                let topics = operations.into_iter().map(|(topic_id, partitions)| {
                    let partitions = partitions.into_iter();
                    let partitions = partitions.map(|(partition, it)| $api::PartitionData { partition, ..fields(it) });
                    $api::$topic { topic_id, partitions: partitions.collect(), ..Default::default() }
                });
                $api::$request { group_id: group.to_owned(), topics: topics.collect(), ..Default::default() }
            }

            fn operations(request: Self::Request) -> (String, ByTopic<Self>) {
                let operation: fn($api::PartitionData) -> Self = $from_request;
                let topics = request.topics.into_iter().map(|topic| {
                    (topic.topic_id, topic.partitions.into_iter().map(|it| (it.partition, operation(it))).collect())
                });
                (request.group_id, topics.collect())
            }

            fn response(results: ByTopic<Result<$output, ApiError>>) -> $api::$response {
                let fields: fn($output) -> $api::PartitionResult = $to_response;
                let partition = |(partition, result): (_, Result<$output, ApiError>)| match result {
                    Ok(output) => $api::PartitionResult { partition, ..fields(output) },
                    Err(ApiError { code, message }) => $api::PartitionResult {
                        partition,
                        error_code: code.code(),
                        error_message: message,
                        ..Default::default()
                    },
                };
                let results = results.into_iter().map(|(topic_id, partitions)| $api::$result {
                    topic_id,
                    partitions: partitions.into_iter().map(partition).collect(),
                    ..Default::default()
                });
                $api::$response { results: results.collect(), ..Default::default() }
            }

            fn results(response: $api::$response) -> ByTopic<Result<$output, ApiError>> {
                let output: fn($api::PartitionResult) -> $output = $from_response;
                let partition = |it: $api::PartitionResult| match ErrorCode::from_code(it.error_code)
                    .unwrap_or(ErrorCode::UnknownServerError)
                {
                    ErrorCode::None => (it.partition, Ok(output(it))),
                    code => (it.partition, Err(ApiError { code, message: it.error_message })),
                };
                let topics = response.results.into_iter();
                topics.map(|topic| (topic.topic_id, topic.partitions.into_iter().map(partition).collect())).collect()
            }
        }
    };
}

state_api! {
    "initialize share group state", Initialize => (), initialize::{
        InitializeShareGroupStateRequest, InitializeStateData, InitializeShareGroupStateResponse, InitializeStateResult
    };
    to request |Initialize { state_epoch, start_offset }| {
        initialize::PartitionData { state_epoch, start_offset, ..Default::default() }
    };
    from request |it| Initialize { state_epoch: it.state_epoch, start_offset: it.start_offset };
    to response |()| Default::default();
    from response |_| ();
}

state_api! {
    "read share group state", Read => PartitionState, read::{
        ReadShareGroupStateRequest, ReadStateData, ReadShareGroupStateResponse, ReadStateResult
    };
    to request |Read(leader_epoch)| read::PartitionData { leader_epoch, ..Default::default() };
    from request |it| Read(it.leader_epoch);
    to response |PartitionState { state_epoch, start_offset, batches }| read::PartitionResult {
        state_epoch,
        start_offset,
        state_batches: batches.iter().map(|it| convert_batch!(it => read::StateBatch, ..Default::default())).collect(),
        ..Default::default()
    };
    from response |it| PartitionState {
        state_epoch: it.state_epoch,
        start_offset: it.start_offset,
        batches: it.state_batches.iter().map(|it| convert_batch!(it => StateBatch)).collect(),
    };
}

state_api! {
    "write share group state", StateUpdate => (), write::{
        WriteShareGroupStateRequest, WriteStateData, WriteShareGroupStateResponse, WriteStateResult
    };
    to request |StateUpdate { state_epoch, leader_epoch, start_offset, delivery_complete_count, batches }| {
        let batches = batches.iter().map(|it| convert_batch!(it => write::StateBatch, ..Default::default()));
        write::PartitionData {
            state_epoch,
            leader_epoch,
            start_offset,
            delivery_complete_count,
            state_batches: batches.collect(),
            ..Default::default()
        }
    };
    from request |it| StateUpdate {
        state_epoch: it.state_epoch,
        leader_epoch: it.leader_epoch,
        start_offset: it.start_offset,
        delivery_complete_count: it.delivery_complete_count,
        batches: it.state_batches.iter().map(|it| convert_batch!(it => StateBatch)).collect(),
    };
    to response |()| Default::default();
    from response |_| ();
}

state_api! {
    "delete share group state", Delete => (), delete::{
        DeleteShareGroupStateRequest, DeleteStateData, DeleteShareGroupStateResponse, DeleteStateResult
    };
    to request |Delete| Default::default();
    from request |_| Delete;
    to response |()| Default::default();
    from response |_| ();
}

state_api! {
    "read share group state summary", Summarize => Summary, summary::{
        ReadShareGroupStateSummaryRequest, ReadStateSummaryData, ReadShareGroupStateSummaryResponse,
        ReadStateSummaryResult
    };
    to request |Summarize| Default::default();
    from request |_| Summarize;
    to response |Summary { state_epoch, leader_epoch, start_offset, delivery_complete_count }| summary::PartitionResult {
        state_epoch, leader_epoch, start_offset, delivery_complete_count, ..Default::default()
    };
    from response |it| Summary {
        state_epoch: it.state_epoch,
        leader_epoch: it.leader_epoch,
        start_offset: it.start_offset,
        delivery_complete_count: it.delivery_complete_count,
    };
}
