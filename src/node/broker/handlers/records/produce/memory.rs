//! Estimates the memory of a Produce request that has been appended, and waits for its response.

use kafka_protocol::messages::produce_response::TopicProduceResponse;
use kafka_protocol::protocol::StrBytes;
use replicas::delayed_produce::DelayedProduce;
use wire::Context;

/// The memory that every waiting request takes: its task, its futures, and its entry in the connection's queue.
const BYTES_PER_REQUEST: usize = 2 << 10;

/// Returns the bytes that a request holds, given its response so far and the appends that it waits for.
pub(super) fn while_waiting<P>(
    context: &Context,
    responses: &[TopicProduceResponse],
    delayed: &[DelayedProduce<P>],
) -> usize {
    // A list that has grown step by step may be half empty. The quotas may hold another copy of the client id.
    let mut bytes = BYTES_PER_REQUEST + 2 * size_of_val(delayed) + 2 * context.header_size() + size_of_val(responses);
    for topic in responses {
        bytes += topic.name.len() + size_of_val(&*topic.partition_responses);
        for partition in &topic.partition_responses {
            bytes += length(partition.error_message.as_ref());
            for record in &partition.record_errors {
                bytes += size_of_val(record) + length(record.batch_index_error_message.as_ref());
            }
        }
    }
    bytes
}

fn length(message: Option<&StrBytes>) -> usize {
    message.map_or(0, |message| message.len())
}
