//! DeleteTopics, by name or by id.

use std::collections::BTreeSet;

use metadata::Image;
use metadata::records::RemoveTopicRecord;
use model::{ErrorCode, TopicId};
use sorting::Collect as _;

use super::{MAX_RECORDS, create::repeated, duplicate};
use crate::{ApiError, Controller, Decision, DeleteTopicResult, DeleteTopics, Reply, TopicRef, batch_too_large};

impl Controller {
    /// Deletes topics, unless `delete.topic.enable` is false. If the request is rejected as a whole, the handler
    /// repeats the error for each topic.
    pub(crate) fn delete_topics(&mut self, image: &Image, request: DeleteTopics) -> Decision {
        if !self.config.node.topics.delete_enable {
            let error = ApiError::code(ErrorCode::TopicDeletionDisabled);
            return Decision::reply(Reply::DeleteTopics(Err(error)));
        }
        let names = request.topics.iter().filter(|it| it.id.is_zero()).filter_map(|it| it.name.as_deref());
        let duplicate_names = repeated(names);
        let duplicate_ids = repeated_ids(&request.topics);
        let ids_also_named = named_and_by_id(image, &request.topics);
        let (mut reported, mut deleted) = (BTreeSet::new(), BTreeSet::new());
        let mut results = Vec::new();
        for topic in &request.topics {
            if topic.name.is_none() && ids_also_named.contains(&topic.id) {
                continue; // The request lists this topic both by id and by name. Only the named entry gets a result.
            }
            let duplicated = match &topic.name {
                Some(name) => topic.id.is_zero() && duplicate_names.contains(name.as_str()),
                None => duplicate_ids.contains(&topic.id),
            };
            if duplicated && !reported.insert(topic) {
                continue; // Report a duplicated topic only once.
            }
            let outcome = match duplicated {
                true => outcome(topic, Err(if topic.name.is_some() { duplicate() } else { duplicate_id() })),
                false => find(image, topic),
            };
            let outcome = match outcome.result {
                Ok(()) if ids_also_named.contains(&outcome.id) => {
                    DeleteTopicResult { result: Err(named_too()), ..outcome }
                }
                _ => outcome,
            };
            let outcome = match outcome.result {
                Ok(()) if !deleted.contains(&outcome.id) => {
                    let found = image.topic_by_id(outcome.id);
                    let (name, partitions) = found.map_or(("", 0), |it| (it.name.as_str(), it.partitions.size()));
                    let result = crate::schemas_topic::guard(image, name, "cannot be deleted")
                        .and_then(|()| crate::rules::check_deletion(image, name))
                        .and_then(|()| self.partition_quota.take(image, partitions));
                    DeleteTopicResult { result, ..outcome }
                }
                _ => outcome,
            };
            if outcome.result.is_ok() {
                deleted.insert(outcome.id);
            }
            results.push(outcome);
        }
        if deleted.len() > MAX_RECORDS {
            let error = batch_too_large();
            return Decision::reply(Reply::DeleteTopics(Err(error)));
        }
        let records = deleted.into_iter().map(|topic_id| RemoveTopicRecord { topic_id, ..Default::default() }.into());
        Decision::atomic(records.collect(), Reply::DeleteTopics(Ok(results)))
    }
}

fn find(image: &Image, topic: &TopicRef) -> DeleteTopicResult {
    let invalid_request = |message: &str| Err(ApiError::new(ErrorCode::InvalidRequest, message));
    match (&topic.name, topic.id) {
        (None, id) if id.is_zero() => outcome(topic, invalid_request("Neither topic name nor id were specified.")),
        (Some(name), id) if id.is_zero() => match image.topic(name) {
            Some(found) => DeleteTopicResult { name: Some(name.clone()), id: found.id, result: Ok(()) },
            None => outcome(topic, Err(topic.unknown_error())),
        },
        (None, id) => match image.topic_by_id(id) {
            Some(found) => DeleteTopicResult { name: Some(found.name.to_string()), id, result: Ok(()) },
            None => outcome(topic, Err(topic.unknown_error())),
        },
        (Some(_), _) => outcome(topic, invalid_request("You may not specify both topic name and topic id.")),
    }
}

fn outcome(topic: &TopicRef, result: Result<(), ApiError>) -> DeleteTopicResult {
    DeleteTopicResult { name: topic.name.clone(), id: topic.id, result }
}

fn repeated_ids(topics: &[TopicRef]) -> BTreeSet<TopicId> {
    let mut seen = BTreeSet::new();
    let ids = topics.iter().filter(|it| it.name.is_none() && !it.id.is_zero()).map(|it| it.id);
    ids.filter(|id| !seen.insert(*id)).collect_set()
}

/// Returns the topics that a request specifies both by name and by id (`ControllerApis.deleteTopics`).
fn named_and_by_id(image: &Image, topics: &[TopicRef]) -> BTreeSet<TopicId> {
    let ids: BTreeSet<TopicId> = topics.iter().filter(|it| it.name.is_none()).map(|it| it.id).collect_set();
    let names = topics.iter().filter(|it| it.id.is_zero()).filter_map(|it| it.name.as_deref());
    names.filter_map(|name| image.topic(name)).map(|topic| topic.id).filter(|id| ids.contains(id)).collect_set()
}

fn named_too() -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, "The provided topic name maps to an ID that was already supplied.")
}

fn duplicate_id() -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, "Duplicate topic id.")
}

impl TopicRef {
    /// Returns the error to report if the topic does not exist.
    pub fn unknown_error(&self) -> ApiError {
        match self.name {
            Some(_) => {
                ApiError::new(ErrorCode::UnknownTopicOrPartition, "This server does not host this topic-partition.")
            }
            None => ApiError::new(ErrorCode::UnknownTopicId, "This server does not host this topic ID."),
        }
    }
}
