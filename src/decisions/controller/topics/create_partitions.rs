//! CreatePartitions.

use std::collections::BTreeSet;

use metadata::records::PartitionRecord;
use metadata::{Image, Record};
use model::{ErrorCode, InternalTopic, NodeId};

use super::{MAX_RECORDS, assignment, create::repeated, duplicate, policy};
use crate::default_replicas::Factor;
use crate::partition_quota::PartitionQuota;
use crate::placement::{Random, place};
use crate::rules::Size;
use crate::{ApiError, Controller, CreatePartitions, Decision, NewPartitions, Reply};

impl Controller {
    pub(crate) fn create_partitions(&mut self, image: &Image, request: CreatePartitions) -> Decision {
        let duplicates = repeated(request.topics.iter().map(|topic| topic.topic.as_str()));
        let low_on_space = self.reports.low_on_space(image);
        let mut random = Random::new(request.seed);
        let mut below_cap = self.partition_room(image);
        let mut records = Vec::new();
        let mut results: Vec<_> = duplicates.iter().map(|name| ((*name).to_owned(), Err(duplicate()))).collect();
        for topic in request.topics.iter().filter(|topic| !duplicates.contains(topic.topic.as_str())) {
            let room = MAX_RECORDS.saturating_sub(records.len());
            let result = crate::mirrors::check_growth(image, &topic.topic)
                .and_then(|()| self.check_growth(image, topic))
                .and_then(|()| {
                    new_partitions(image, &low_on_space, topic, room, &mut random, &mut self.partition_quota)
                })
                .and_then(|new| below_cap.take(&topic.topic, new.len()).map(|()| new))
                .map(|new| records.extend(new.into_iter().map(Record::from)));
            results.push((topic.topic.clone(), result));
        }
        if request.validate_only {
            records.clear();
        }
        Decision::atomic(records, Reply::CreatePartitions(results))
    }

    /// Refuses more partitions for an internal topic, and more than a rule allows.
    fn check_growth(&mut self, image: &Image, request: &NewPartitions) -> Result<(), ApiError> {
        let Some(topic) = image.topic(&request.topic) else { return Ok(()) };
        let before = Size::of(topic);
        let partitions = usize::try_from(request.count).unwrap_or_default();
        if partitions <= before.partitions {
            return Ok(());
        }
        if InternalTopic::named(&topic.name).is_some() {
            return Err(policy(&format!(
                "The topic {} cannot get more partitions: the brokers would look for its records in the wrong ones.",
                topic.name
            )));
        }
        self.check_new_size(image, topic, before, Size { partitions, ..before })
    }
}

pub(crate) fn new_partitions(
    image: &Image,
    low_on_space: &BTreeSet<NodeId>,
    request: &NewPartitions,
    room: usize,
    random: &mut Random,
    quota: &mut PartitionQuota,
) -> Result<Vec<PartitionRecord>, ApiError> {
    let topic = image.topic(&request.topic).ok_or_else(|| ApiError::code(ErrorCode::UnknownTopicOrPartition))?;
    let (current, wanted) = (topic.partitions.size(), i64::from(request.count));
    let reject = |message| Err(ApiError::new(ErrorCode::InvalidPartitions, message));
    if wanted == current as i64 {
        return reject(format!("Topic already has {current} partition(s)."));
    }
    if wanted < current as i64 {
        return reject(format!(
            "The topic {} currently has {current} partition(s); {wanted} would not be an increase.",
            request.topic
        ));
    }
    crate::schemas_topic::guard(image, &request.topic, "must have one partition")?;
    let additional = (wanted - current as i64) as usize;
    if let Some(given) = request.assignments.as_ref().filter(|given| given.len() != additional) {
        return Err(assignment::invalid(format!(
            "Attempted to add {additional} additional partition(s), but only {} assignment(s) were specified.",
            given.len()
        )));
    }
    quota.take(image, additional)?;
    if additional > room {
        // The request needs too many metadata records. Reject the topic as Kafka does, without an error message.
        return Err(ApiError::code(ErrorCode::UnknownServerError));
    }
    let factor = topic.partitions.values().next().map_or(1, |partition| partition.replicas.len());
    let replicas = match &request.assignments {
        Some(given) => {
            for (index, replicas) in given.iter().enumerate() {
                assignment::check_manual(image, replicas, &[], Some(factor))?;
                if assignment::active_replicas(image, replicas).is_empty() {
                    return Err(assignment::all_fenced(current + index));
                }
            }
            given.clone()
        }
        None => {
            place(image, low_on_space, additional, Factor::Named(i16::try_from(factor).unwrap_or(i16::MAX)), random)?
        }
    };
    let partition = |(index, replicas): (usize, Vec<_>)| {
        let isr = assignment::active_replicas(image, &replicas);
        if isr.is_empty() {
            return Err(assignment::none_active(factor as i16));
        }
        Ok(assignment::partition(image, topic.id, current + index, replicas, isr))
    };
    replicas.into_iter().enumerate().map(partition).collect()
}
