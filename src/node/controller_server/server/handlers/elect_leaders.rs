//! ElectLeaders v0 to v2: runs preferred or unclean leader elections (KIP-183, KIP-460).

use std::time::Duration;

use controller::{ApiError, ElectLeaders, ElectionKind, Event, Reply};
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};
use model::acl::AclOperation;
use model::{ErrorCode, PartitionIndex};
use quorum::SubmitError;
use requests::FileSlice;
use requests::text::{text, text_or_null};
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

/// How many times an election is repeated while it waits for replicas to report their logs. With `REPORT_PAUSE` between
/// them, the attempts take longer than the default `broker.heartbeat.interval.ms`.
const REPORT_ATTEMPTS: u32 = 15;
const REPORT_PAUSE: Duration = Duration::from_millis(200);

impl Handle<ElectLeadersRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: ElectLeadersRequest,
    ) -> HandlerResponse<ElectLeadersResponse, FileSlice> {
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::Alter) {
            return reject(context, request, &error).into();
        }
        let kind = match request.election_type {
            0 => ElectionKind::Preferred,
            1 => ElectionKind::Unclean,
            other => {
                let error = ApiError::new(ErrorCode::InvalidRequest, format!("Unknown election type {other}"));
                let is_empty = request.topic_partitions.as_ref().is_some_and(Vec::is_empty);
                let response = reject(context, request, &error);
                return if is_empty { response.with_error_code(0) } else { response }.into();
            }
        };
        let partitions = request.topic_partitions.clone().map(|topics| {
            let indexes = |indexes: Vec<i32>| indexes.into_iter().map(PartitionIndex).collect();
            topics.into_iter().map(|topic| (topic.topic.to_string(), indexes(topic.partitions))).collect()
        });
        let results = match self.elect(context, ElectLeaders { kind, partitions }).await {
            Ok(Reply::ElectLeaders(results)) => results,
            other => return reject(context, request, &submit_error(context, &other)).into(),
        };
        let results = results.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|(index, result)| {
                let response = PartitionResult::default().with_partition_id(index.0);
                match result {
                    Ok(()) => response,
                    Err(error) => {
                        response.with_error_code(error.code.code()).with_error_message(text_or_null(error.message))
                    }
                }
            });
            ReplicaElectionResult::default()
                .with_topic(text(topic.topic).into())
                .with_partition_result(partitions.collect())
        });
        ElectLeadersResponse::default().with_replica_election_results(results.collect()).into()
    }
}

impl ControllerNode {
    /// Runs the elections. An unclean election fails if a running replica has not reported its log yet; such elections
    /// are repeated for a while.
    async fn elect(&self, context: &Context, request: ElectLeaders) -> Result<Reply, SubmitError> {
        let kind = request.kind;
        let mut reply = self.submit_for(context, Event::ElectLeaders(request)).await?;
        let Reply::ElectLeaders(results) = &mut reply else { return Ok(reply) };
        for _ in 0..REPORT_ATTEMPTS {
            let (mut partitions, mut outcomes) = (Vec::new(), Vec::new());
            for topic in results.iter_mut() {
                for (index, outcome) in &mut topic.partitions {
                    if outcome.as_ref().is_err_and(|error| error.code == ErrorCode::LeaderNotAvailable) {
                        partitions.push((topic.topic.clone(), vec![*index]));
                        outcomes.push(outcome);
                    }
                }
            }
            if outcomes.is_empty() {
                break;
            }
            host::task::sleep(REPORT_PAUSE).await;
            let again = self
                .submit_for(context, Event::ElectLeaders(ElectLeaders { kind, partitions: Some(partitions) }))
                .await;
            let Ok(Reply::ElectLeaders(again)) = again else { break };
            outcomes
                .into_iter()
                .zip(again.into_iter().flat_map(|it| it.partitions))
                .for_each(|(old, new)| *old = new.1);
        }
        Ok(reply)
    }
}

/// Returns a response with the same error for every requested partition. From v1 on, the response also has this error
/// at the top level.
fn reject(context: &Context, request: ElectLeadersRequest, error: &ApiError) -> ElectLeadersResponse {
    let (code, message) = (error.code.code(), text_or_null(error.message.clone()));
    let results = request.topic_partitions.unwrap_or_default().into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|index| {
            let result = PartitionResult::default().with_partition_id(index);
            result.with_error_code(code).with_error_message(message.clone())
        });
        ReplicaElectionResult::default().with_topic(topic.topic).with_partition_result(partitions.collect())
    });
    let response = ElectLeadersResponse::default().with_replica_election_results(results.collect());
    if context.has_election_error() { response.with_error_code(code) } else { response }
}
