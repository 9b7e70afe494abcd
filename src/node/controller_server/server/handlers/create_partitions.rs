//! CreatePartitions v0 to v3 (KIP-195).

use controller::{ApiError, CreatePartitions, Event, NewPartitions, Reply};
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, NodeId};
use requests::FileSlice;
use requests::text::{text, text_or_null};
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

impl Handle<CreatePartitionsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: CreatePartitionsRequest,
    ) -> HandlerResponse<CreatePartitionsResponse, FileSlice> {
        let rights = self.authorization(context);
        let topics: Vec<NewPartitions> = request
            .topics
            .into_iter()
            .map(|topic| {
                let assignments = topic.assignments.map(|assignments| {
                    let replicas = |ids: Vec<kafka_protocol::messages::BrokerId>| {
                        ids.into_iter().map(|id| NodeId(id.0)).collect::<Vec<_>>()
                    };
                    assignments.into_iter().map(|assignment| replicas(assignment.broker_ids)).collect()
                });
                NewPartitions { topic: topic.name.to_string(), count: topic.count, assignments }
            })
            .collect();
        let denied = rights.denied_topics(AclOperation::Alter, topics.iter().map(|topic| topic.topic.as_str()));
        let topics: Vec<NewPartitions> = topics.into_iter().filter(|topic| !denied.contains(&topic.topic)).collect();
        let names: Vec<String> = topics.iter().map(|topic| topic.topic.clone()).collect();
        let event =
            CreatePartitions { topics, validate_only: request.validate_only, seed: host::random::below(u64::MAX) };
        let (reply, throttle_time) = self.submit_limited(context, Event::CreatePartitions(event)).await;
        let results = match reply {
            Ok(Reply::CreatePartitions(results)) => results,
            other => names.into_iter().map(|name| (name, Err(submit_error(context, &other)))).collect(),
        };
        let denied = denied.into_iter().map(|name| (name, Err(ApiError::code(ErrorCode::TopicAuthorizationFailed))));
        let results = denied.chain(results).map(|(name, result)| {
            let (error, message) = match result {
                Ok(()) => (0, None),
                Err(error) => (error.code.code(), error.message),
            };
            CreatePartitionsTopicResult::default()
                .with_name(text(name).into())
                .with_error_code(error)
                .with_error_message(text_or_null(message))
        });
        HandlerResponse::throttled(CreatePartitionsResponse::default().with_results(results.collect()), throttle_time)
    }
}
