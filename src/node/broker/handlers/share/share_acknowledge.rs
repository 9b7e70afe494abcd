//! ShareAcknowledge v1 and v2: accepts, releases, rejects or renews records, and may end the share session (KIP-932,
//! KIP-1222).

use std::collections::BTreeMap;

use model::{ApiError, ErrorCode};
use requests::FileSlice;
use share::{Acknowledgement, FINAL_EPOCH, SessionPartition};
use sorting::Collect as _;
use wire::messages::share_acknowledge::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeRequest, ShareAcknowledgeResponse,
    ShareAcknowledgeTopicResponse,
};
use wire::{Context, Handle, HandlerResponse};

use super::share_request::{LeaderHints, Parsed, ShareRequest, by_topic};
use crate::node::Node;

impl Handle<ShareAcknowledgeRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: ShareAcknowledgeRequest,
    ) -> HandlerResponse<ShareAcknowledgeResponse, FileSlice> {
        let (delivery, epoch) = (&self.share.delivery, request.share_session_epoch);
        let begun = ShareRequest::new(self, context, request.group_id.as_deref(), request.member_id.as_deref())
            .and_then(|begun| delivery.begin_acknowledge(&begun.key, epoch).map(|()| begun));
        let mut begun = match begun {
            Ok(begun) => begun,
            Err(error) => return ShareAcknowledgeResponse { error_code: error.code(), ..Default::default() }.into(),
        };
        let acknowledging = begun.acknowledge(parse(&request));
        if epoch == FINAL_EPOCH {
            delivery.close_session(&begun.key);
        }
        let Some(node) = self.me() else { return HandlerResponse::Close };
        let (context, lock_ms) = (context.clone(), begun.settings.rules.lock_ms);
        HandlerResponse::from_future(
            async move { response(&node, &context, acknowledging.stored().await, lock_ms).into() },
        )
        .await
    }
}

fn parse(request: &ShareAcknowledgeRequest) -> Parsed {
    let partitions = request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|it| (topic.topic_id, it)));
    let parsed = partitions.map(|(topic, partition)| {
        let batches = partition.acknowledgement_batches.iter();
        let batches = batches.map(|it| (it.first_offset.0, it.last_offset.0, &it.acknowledge_types[..]));
        ((topic, partition.partition_index), Acknowledgement::parse(batches, request.is_renew_ack))
    });
    parsed.collect_map()
}

fn response(
    node: &Node,
    context: &Context,
    results: BTreeMap<SessionPartition, Result<(), ApiError>>,
    acquisition_lock_timeout_ms: i32,
) -> ShareAcknowledgeResponse {
    let mut hints = LeaderHints::default();
    let partitions = results.into_iter().map(|(partition, result)| {
        let error = result.err().unwrap_or(ApiError::code(ErrorCode::None));
        let (leader_id, leader_epoch) = hints.hint(node, partition, error.code);
        let data = PartitionData {
            partition_index: partition.1,
            error_code: error.code.code(),
            error_message: error.message,
            current_leader: LeaderIdAndEpoch { leader_id, leader_epoch, ..Default::default() },
            ..Default::default()
        };
        (partition.0, data)
    });
    let responses = by_topic(partitions)
        .map(|(topic_id, partitions)| ShareAcknowledgeTopicResponse { topic_id, partitions, ..Default::default() })
        .collect();
    let node_endpoints = hints
        .endpoints(node, context)
        .map(|it| NodeEndpoint { node_id: it.node, host: it.host, port: it.port, rack: it.rack, ..Default::default() })
        .collect();
    ShareAcknowledgeResponse { acquisition_lock_timeout_ms, responses, node_endpoints, ..Default::default() }
}
