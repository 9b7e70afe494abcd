//! Leader elections. They run when a broker's state changes, on request (ElectLeaders, KIP-460), and periodically.

use metadata::records::PartitionChangeRecord;
use metadata::{Image, Partition, Record, Topic};
use model::{ErrorCode, NodeId, PartitionIndex};

use crate::effective_config::ElectionDefaults;
use crate::message_budget::MessageBudget;
use crate::partition_change::{BrokerChange, Election, PartitionChange};
use crate::recovery::{compares_logs, running};
use crate::sessions::BrokerSessions;
use crate::topics::MAX_RECORDS;
use crate::{ApiError, Controller, Decision, ElectLeaders, ElectionKind, ElectionResult, Reply};

/// The maximum number of elections in one run of a periodic task (`MAX_ELECTIONS_PER_IMBALANCE`).
const MAX_ELECTIONS: usize = 1_000;

impl Controller {
    /// Appends the leader and ISR changes of all `affected` partitions to `records` (`generateLeaderAndIsrUpdates`).
    pub(crate) fn update_leaders(
        &mut self,
        image: &Image,
        broker_change: BrokerChange,
        records: &mut Vec<Record>,
        affected: impl Fn(&Partition) -> bool,
    ) {
        let defaults = self.effective_config.election_defaults(image);
        for topic in image.topics() {
            let mut settings = None;
            for (index, partition) in topic.partitions.iter().filter(|(_, partition)| affected(partition)) {
                let settings = *settings.get_or_insert_with(|| defaults.for_topic(image, topic));
                records.extend(
                    after_broker_change(image, &self.sessions, broker_change, settings, partition)
                        .record(topic.id, *index)
                        .map(Record::from),
                );
            }
        }
    }

    pub(crate) fn elect_leaders(&mut self, image: &Image, request: ElectLeaders) -> Decision {
        let defaults = self.effective_config.election_defaults(image);
        let mut records = Vec::new();
        let mut elect_one = |name: &str, index: PartitionIndex| {
            let found = find(image, name, index);
            let result = found.and_then(|(topic, partition)| {
                let record = elect(image, &defaults, self, topic, (index, partition), request.kind)?;
                if request.kind == ElectionKind::Preferred && self.sessions.awaits_peers(image, record.leader) {
                    let message = "The preferred leader has restarted, and not all brokers can reach it yet.";
                    return Err(ApiError::new(ErrorCode::PreferredLeaderNotAvailable, message));
                }
                let has_room = |id| self.sessions.has_room(image, topic.id, partition, id);
                if partition.leader != NodeId::NONE && has_room(partition.leader) && !has_room(record.leader) {
                    let message = "The disk of the preferred leader is full.";
                    return Err(ApiError::new(ErrorCode::PreferredLeaderNotAvailable, message));
                }
                let has_keys = |id| !self.sessions.lacks_oauth_keys(id);
                if partition.leader != NodeId::NONE && has_keys(partition.leader) && !has_keys(record.leader) {
                    let message = "The preferred leader has no OAuth keys, so clients cannot log in there.";
                    return Err(ApiError::new(ErrorCode::PreferredLeaderNotAvailable, message));
                }
                if records.len() >= MAX_RECORDS {
                    return Err(ApiError::code(ErrorCode::UnknownServerError)); // Too many metadata records.
                }
                records.push(Record::from(record));
                Ok(())
            });
            (index, result)
        };
        let results = match request.partitions {
            Some(topics) => {
                let mut messages = MessageBudget::new();
                let mut results = Vec::new();
                for (topic, indexes) in topics {
                    let elected = indexes.into_iter().map(|index| elect_one(&topic, index));
                    let partitions = elected.map(|(index, result)| (index, messages.fit(result))).collect();
                    results.push(ElectionResult { topic, partitions });
                }
                results
            }
            None => image
                .topics()
                .map(|topic| {
                    let all = topic.partitions.keys().map(|index| elect_one(&topic.name, *index));
                    let partitions = all.filter(|(_, result)| !is_not_needed(result)).collect();
                    ElectionResult { topic: topic.name.to_string(), partitions }
                })
                .collect(),
        };
        Decision::of(records, Reply::ElectLeaders(results))
    }

    /// Moves partition leadership back to the preferred replicas (`maybeBalancePartitionLeaders`). Returns true if
    /// [`MAX_ELECTIONS`] was reached and more elections may be needed.
    pub(crate) fn balance_leaders(&mut self, image: &Image, records: &mut Vec<Record>) -> bool {
        let defaults = self.effective_config.election_defaults(image);
        let initial_len = records.len();
        let low_on_space = self.reports.low_on_space(image);
        let may_move = |it: &Partition| !it.has_preferred_leader() || self.sessions.lacks_oauth_keys(it.leader);
        for topic in image.topics() {
            for (index, partition) in topic.partitions.iter().filter(|(_, it)| may_move(it)) {
                if records.len() - initial_len >= MAX_ELECTIONS {
                    return true;
                }
                // Keep the current leader if it has disk space and the preferred replica is low on space. As the
                // leader, the preferred replica would reject writes, and then hand the partition back.
                let is_low_on_space =
                    |id: &NodeId| low_on_space.contains(id) || self.sessions.shortage(partition, *id).is_some();
                let is_preferred_low = partition.replicas.first().is_some_and(is_low_on_space);
                if is_preferred_low && partition.leader != NodeId::NONE && !is_low_on_space(&partition.leader) {
                    continue;
                }
                let (min_isr, _) = defaults.for_topic(image, topic);
                let change = PartitionChange {
                    election: Election::Preferred,
                    sessions: Some(&self.sessions),
                    ..PartitionChange::new(image, partition, min_isr)
                };
                records.extend(change.record(topic.id, *index).map(Record::from));
            }
        }
        false
    }

    /// Elects unclean leaders for leaderless partitions, in topics that allow unclean elections. Returns true if
    /// [`MAX_ELECTIONS`] was reached and more elections may be needed.
    pub(crate) fn elect_unclean_leaders(&mut self, image: &Image, records: &mut Vec<Record>) -> bool {
        let defaults = self.effective_config.election_defaults(image);
        let initial_len = records.len();
        for topic in image.topics() {
            let leaderless =
                topic.partitions.iter().filter(|(_, it)| it.leader == NodeId::NONE && !compares_logs(image, it));
            for (index, partition) in leaderless {
                let (_, unclean) = defaults.for_topic(image, topic);
                if !unclean {
                    break;
                }
                if records.len() - initial_len >= MAX_ELECTIONS {
                    return true;
                }
                let elected = elect(image, &defaults, self, topic, (*index, partition), ElectionKind::Unclean);
                records.extend(elected.ok().map(Record::from));
            }
        }
        false
    }
}

/// Returns whether the result is ELECTION_NOT_NEEDED. Such results are omitted if the request was for all partitions.
fn is_not_needed(result: &Result<(), ApiError>) -> bool {
    result.as_ref().is_err_and(|error| error.code == ErrorCode::ElectionNotNeeded)
}

/// Returns the change that a partition needs after `broker_change`: a removed broker leaves the ISR, and a leader is
/// elected if needed.
pub(crate) fn after_broker_change<'a>(
    image: &'a Image,
    sessions: &'a BrokerSessions,
    broker_change: BrokerChange,
    (min_isr, unclean): (usize, bool),
    partition: &'a Partition,
) -> PartitionChange<'a> {
    PartitionChange {
        broker_change,
        election: Election::allowing(unclean),
        sessions: Some(sessions),
        isr: partition.isr.iter().copied().filter(|id| !broker_change.removes(*id)).collect(),
        ..PartitionChange::new(image, partition, min_isr)
    }
}

fn find<'a>(image: &'a Image, name: &str, index: PartitionIndex) -> Result<(&'a Topic, &'a Partition), ApiError> {
    let unknown = |message| ApiError::new(ErrorCode::UnknownTopicOrPartition, message);
    let topic = image.topic(name).ok_or_else(|| unknown(format!("No such topic as {name}")))?;
    let partition = topic.partitions.get(&index);
    partition.map(|it| (topic, it)).ok_or_else(|| unknown(format!("No such partition as {name}-{index}")))
}

fn elect(
    image: &Image,
    defaults: &ElectionDefaults,
    Controller { reports, sessions, .. }: &Controller,
    topic: &Topic,
    (index, partition): (PartitionIndex, &Partition),
    kind: ElectionKind,
) -> Result<PartitionChangeRecord, ApiError> {
    let (needed, election, unavailable) = match kind {
        ElectionKind::Preferred => (
            !partition.has_preferred_leader(),
            Election::Preferred,
            ApiError::new(ErrorCode::PreferredLeaderNotAvailable, "The preferred leader was not available."),
        ),
        ElectionKind::Unclean => (
            partition.leader == NodeId::NONE,
            Election::Unclean,
            ApiError::new(
                ErrorCode::EligibleLeadersNotAvailable,
                "Eligible topic partition leaders are not available.",
            ),
        ),
    };
    if !needed {
        let message = "Leader election not needed for topic partition.";
        return Err(ApiError::new(ErrorCode::ElectionNotNeeded, message));
    }
    let (min_isr, _) = defaults.for_topic(image, topic);
    if kind == ElectionKind::Unclean && compares_logs(image, partition) && running(image, partition).next().is_some() {
        let not_yet =
            ApiError::new(ErrorCode::LeaderNotAvailable, "Not all running replicas have reported their logs yet.");
        let choice = reports.choose(image, (topic.id, index), partition, (min_isr, true)).ok_or(not_yet)?;
        return choice.record(image, (topic.id, index), partition, min_isr).ok_or(unavailable);
    }
    // A partition without a leader must not get one that may have died in an outage. If the partition has a leader, the
    // caller checks the sessions itself, so that it can say why the preferred replica is refused.
    let sessions = (partition.leader == NodeId::NONE).then_some(sessions);
    let change = PartitionChange { election, sessions, ..PartitionChange::new(image, partition, min_isr) };
    change.record(topic.id, index).ok_or(unavailable)
}
