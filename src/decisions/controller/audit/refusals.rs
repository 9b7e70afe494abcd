//! Finds the refused parts of a request in its reply.

use model::ErrorCode;

use super::{AuditedChange, audited_name, quota_name};
use crate::{ApiError, Reply};

/// The errors that are not logged, because clients get them in their ordinary work, and simply go on or retry.
const ROUTINE: [ErrorCode; 4] = [
    ErrorCode::TopicAlreadyExists,
    ErrorCode::ElectionNotNeeded,
    ErrorCode::LeaderNotAvailable,
    ErrorCode::ThrottlingQuotaExceeded,
];

pub(super) fn of(reply: &Reply) -> Vec<AuditedChange> {
    let mut refusals = Refusals::default();
    match reply {
        Reply::Limited { reply, .. } => return of(reply),
        Reply::CreateTopics(Ok(topics)) => {
            topics.iter().for_each(|topic| refusals.add(&topic.result, || format!("topic {}", topic.name)));
        }
        Reply::DeleteTopics(Ok(topics)) => {
            for topic in topics {
                let name = || topic.name.clone().unwrap_or_else(|| topic.id.to_string());
                refusals.add(&topic.result, || format!("topic {}", name()));
            }
        }
        Reply::CreatePartitions(topics) => {
            topics.iter().for_each(|(name, result)| refusals.add(result, || format!("topic {name}")));
        }
        Reply::AlterConfigs(resources) => {
            resources.iter().for_each(|(resource, result)| refusals.add(result, || audited_name(resource)));
        }
        Reply::ElectLeaders(topics) => topics.iter().for_each(|it| refusals.add_partitions(&it.topic, &it.partitions)),
        Reply::AlterReassignments(topics) => {
            topics.iter().for_each(|it| refusals.add_partitions(&it.topic, &it.partitions));
        }
        Reply::AlterScramCredentials(users) => {
            users.iter().for_each(|(name, result)| refusals.add(result, || format!("user {name}")));
        }
        Reply::AlterClientQuotas(entities) => {
            entities.iter().for_each(|(entity, result)| refusals.add(result, || quota_name(entity)));
        }
        Reply::CreateAcls(results) => results.iter().for_each(|result| refusals.add(result, || "acl".to_owned())),
        Reply::DeleteAcls(Ok(results)) => results.iter().for_each(|result| refusals.add(result, || "acl".to_owned())),
        Reply::DelegationToken(Err(code)) | Reply::DelegationTokenExpiration(Err(code)) => {
            refusals.add_error(&ApiError::code(*code), || "token".to_owned());
        }
        Reply::CreateTopics(Err(error))
        | Reply::DeleteTopics(Err(error))
        | Reply::DeleteAcls(Err(error))
        | Reply::UpdateFeatures(Err(error))
        | Reply::UnregisterBroker(Err(error))
        | Reply::UnregisterController(Err(error)) => refusals.add_error(error, || "cluster".to_owned()),
        _ => {}
    }
    refusals.0
}

#[derive(Default)]
struct Refusals(Vec<AuditedChange>);

impl Refusals {
    /// The maximum number of refusals. A request may have far more invalid entries than are worth logging.
    const MAX: usize = 1_000;

    fn add<T>(&mut self, result: &Result<T, ApiError>, resource: impl FnOnce() -> String) {
        if let Err(error) = result {
            self.add_error(error, resource);
        }
    }

    fn add_error(&mut self, error: &ApiError, resource: impl FnOnce() -> String) {
        if !ROUTINE.contains(&error.code) && self.0.len() < Self::MAX {
            self.0.push(AuditedChange { resource: resource(), refusal: Some(error.clone()), ..Default::default() });
        }
    }

    fn add_partitions(&mut self, topic: &str, partitions: &[(model::PartitionIndex, Result<(), ApiError>)]) {
        for (index, result) in partitions {
            self.add(result, || format!("partition {topic}-{index}"));
        }
    }
}
