//! DeleteTopics v1 to v6: deletes topics by name or by id (KIP-4, KIP-516). If `delete.topic.enable` is false, every
//! deletion is rejected.

use std::collections::BTreeSet;
use std::time::Duration;

use controller::{ApiError, DeleteTopicResult, DeleteTopics, Event, Reply, TopicRef};
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, TopicId};
use requests::FileSlice;
use requests::text::text_or_null;
use sorting::Collect as _;
use wire::{Context, Handle, HandlerResponse};

use super::{not_controller, submit_error};
use crate::server::ControllerNode;

impl Handle<DeleteTopicsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteTopicsRequest,
    ) -> HandlerResponse<DeleteTopicsResponse, FileSlice> {
        let topics: Vec<TopicRef> = if context.topics_by_name_or_id() {
            let requested = request.topics.into_iter();
            requested
                .map(|topic| TopicRef {
                    name: topic.name.map(|name| name.to_string()),
                    id: TopicId::from(topic.topic_id),
                })
                .collect()
        } else {
            let requested = request.topic_names.into_iter();
            requested.map(|name| TopicRef { name: Some(name.to_string()), id: TopicId::ZERO }).collect()
        };
        let reject_all = |topics: Vec<TopicRef>, error: ApiError| {
            let topics = topics.into_iter();
            topics.map(|TopicRef { name, id }| DeleteTopicResult { name, id, result: Err(error.clone()) }).collect()
        };
        let mut throttle_time = Duration::ZERO;
        // Check `delete.topic.enable` before authorization, as Apache Kafka does.
        let results: Vec<DeleteTopicResult> = if !self.config.topics.delete_enable {
            let knows_error = context.knows_deletion_disabled();
            let error = if knows_error { ErrorCode::TopicDeletionDisabled } else { ErrorCode::InvalidRequest };
            reject_all(topics, ApiError::code(error))
        } else {
            let (topics, mut results) = self.deletable_topics(context, topics);
            let event = Event::DeleteTopics(DeleteTopics { topics: topics.clone() });
            let reply;
            (reply, throttle_time) = self.submit_limited(context, event).await;
            results.extend(match reply {
                Ok(Reply::DeleteTopics(Ok(deleted))) => deleted,
                Ok(Reply::DeleteTopics(Err(error))) => reject_all(topics, error),
                other => reject_all(topics, submit_error(context, &other)),
            });
            results
        };
        let responses = results.into_iter().map(|topic| {
            let (error, message) = match topic.result {
                Ok(()) => (0, None),
                Err(error) => (error.code.code(), error.message),
            };
            DeletableTopicResult::default()
                .with_name(text_or_null(topic.name).map(Into::into))
                .with_topic_id(topic.id.0)
                .with_error_code(error)
                .with_error_message(text_or_null(message))
        });
        HandlerResponse::throttled(DeleteTopicsResponse::default().with_responses(responses.collect()), throttle_time)
    }
}

impl ControllerNode {
    /// Checks the client's ACLs. Returns the topics to pass to the controller, and errors for the rest. An error
    /// includes the topic's name only if the client may describe the topic, or sent the name itself.
    ///
    /// A client with the Delete permission on the cluster may delete any topic. For other clients, topics that are
    /// missing from the committed metadata are rejected here. They must not reach the controller's state machine: it
    /// also sees topics whose creation is not committed yet, and would delete them without an ACL check.
    fn deletable_topics(&self, context: &Context, topics: Vec<TopicRef>) -> (Vec<TopicRef>, Vec<DeleteTopicResult>) {
        let rights = self.authorization(context);
        if rights.cluster_or_resource(AclOperation::Delete) {
            return (topics, Vec::new());
        }
        let is_active = self.is_active();
        let (image, mut denied) = (self.image(), Vec::new());
        let mut seen = BTreeSet::new();
        let duplicates: BTreeSet<TopicRef> = topics.iter().filter(|topic| !seen.insert(*topic)).cloned().collect_set();
        let unauthorized = |name: Option<String>, id| {
            let error = ApiError::new(ErrorCode::TopicAuthorizationFailed, "Topic authorization failed.");
            DeleteTopicResult { name, id, result: Err(error) }
        };
        let unknown = |topic: &TopicRef| {
            // The image of an inactive controller may be stale, so return NOT_CONTROLLER instead of "unknown topic".
            let error = if is_active { topic.unknown_error() } else { not_controller(context) };
            DeleteTopicResult { name: topic.name.clone(), id: topic.id, result: Err(error) }
        };
        let should_submit = |topic: &TopicRef| {
            // Skip authorization for duplicate and invalid entries: the controller rejects them.
            if duplicates.contains(topic) || topic.name.is_some() != topic.id.is_zero() {
                return true;
            }
            let name_from_id = image.topic_by_id(topic.id).map(|topic| topic.name.to_string());
            let Some(name) = topic.name.clone().or(name_from_id) else {
                denied.push(unknown(topic));
                return false;
            };
            let may_describe = rights.topic(AclOperation::Describe, &name);
            let exists = topic.name.is_none() || image.topic(&name).is_some();
            if may_describe && !exists {
                denied.push(unknown(topic));
                return false;
            }
            if may_describe && rights.topic(AclOperation::Delete, &name) {
                return true;
            }
            denied.push(unauthorized((may_describe || topic.name.is_some()).then_some(name), topic.id));
            false
        };
        (topics.into_iter().filter(should_submit).collect(), denied)
    }
}
