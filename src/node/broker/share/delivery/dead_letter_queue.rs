//! Writes dead letters to their topics (KIP-1191, `ShareGroupDLQStateManager`).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use controller_server::Controllers;
use host::troubles::Trouble;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{CreateTopicsRequest, ProduceRequest};
use metadata::{ConfigResource, Image};
use mirroring::Tag;
use model::{ErrorCode, NodeId, PartitionIndex};
use parking_lot::Mutex;
use replicas::ReplicaManager;
use replicas::read::{Batches, ReadFailure};
use requests::text::text;
use share::dead_letters::{self, DeadLetter, Envelope, Originals};
use tokio::sync::Semaphore;

use super::led_partition::LedPartition;
use super::log::{self, Search};
use super::settings::{DeadLetterSettings, is_true};
use crate::peers::{Connector, OwnHandler, Peers, leads};

/// The topic config that permits dead letters in a topic.
const ENABLE: &str = "errors.deadletterqueue.group.enable";
/// The most batches that are built or in flight at once.
const MAX_BATCHES: usize = 32;
/// The size of a read of original records. Its first batch may be larger.
const READ_BYTES: usize = 1 << 20;
const BACKOFF: Duration = Duration::from_millis(500);

/// The counters of one group.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub records: u64,
    pub requests: u64,
    pub failed_requests: u64,
}

pub(super) struct DeadLetterQueues {
    replicas: Arc<ReplicaManager>,
    controllers: Arc<Controllers>,
    peers: Peers<ProduceRequest>,
    batches: Semaphore,
    /// The counters by group. Only groups with a dead letter queue have an entry.
    pub counts: Mutex<BTreeMap<Arc<str>, Counts>>,
}

enum Failure {
    /// A leader or the controller is not available.
    Temporary,
    /// The dead letter queue is a mirror's read-only copy, and the letters wait until it is promoted.
    Mirrored { topic: String, mirror: String },
    /// The configuration of the group, the topic or the ACLs does not permit the write.
    Permanent(String),
}

/// A partition of a dead letter queue.
struct Destination {
    settings: DeadLetterSettings,
    partition: PartitionIndex,
    leader: NodeId,
    max_bytes: usize,
}

impl DeadLetterQueues {
    pub fn new(
        replicas: Arc<ReplicaManager>,
        connector: &Connector,
        own: Weak<dyn OwnHandler<ProduceRequest>>,
    ) -> Self {
        Self {
            replicas,
            controllers: connector.controllers.clone(),
            peers: Peers::new(connector, "dead-letters", own),
            batches: Semaphore::new(MAX_BATCHES),
            counts: Mutex::default(),
        }
    }

    pub fn on_metadata(&self, image: &Image) {
        self.counts.lock().retain(|group, _| DeadLetterSettings::of(image, group).is_some());
    }

    /// Writes one batch of dead letters, and returns the letters that need no further attempt:
    ///
    /// - on success, the letters that fitted into the batch, from the start of `letters`;
    /// - after a temporary failure, or while the letters wait for the promotion of a mirrored queue, none;
    /// - if the configuration does not permit the write, the letters that were refused.
    pub async fn send(&self, led: &LedPartition, mut letters: Vec<DeadLetter>) -> Vec<DeadLetter> {
        let sent = self.send_batch(led, &mut letters).await;
        if !sent.as_ref().is_ok_and(Vec::is_empty) {
            self.record(&led.key.group, sent.as_deref().ok());
        }
        let subject = format!("{} in group {}", led.replica.id, led.key.group);
        match sent {
            Ok(sent) => {
                Trouble::DeadLettersWaiting.end(&subject);
                Trouble::DeadLetters.end(subject);
                sent
            }
            Err(Failure::Temporary) => {
                host::task::sleep(BACKOFF).await;
                Vec::new()
            }
            Err(Failure::Mirrored { topic, mirror }) => {
                let command = format!("ottla mirror promote {mirror} --topic {topic}");
                let cause = format!("the topic {topic} is a mirror's copy until `{command}` opens it");
                Trouble::DeadLettersWaiting.recurs(subject, cause, BACKOFF);
                host::task::sleep(BACKOFF).await;
                Vec::new()
            }
            Err(Failure::Permanent(reason)) => {
                let (group, partition, records) = (&*led.key.group, &led.replica.id, count(&letters));
                Trouble::DeadLetters.recurs(subject, &reason, std::time::Duration::from_secs(150));
                tracing::warn!(group, %partition, records, reason, "archiving records without their dead letters");
                letters
            }
        }
    }

    fn record(&self, group: &Arc<str>, sent: Option<&[DeadLetter]>) {
        let mut counts = self.counts.lock();
        let counts = counts.entry(group.clone()).or_default();
        counts.requests += 1;
        counts.records += sent.map_or(0, count);
        counts.failed_requests += u64::from(sent.is_none());
    }

    /// Builds and sends one batch. Once the batch is built, `letters` is reduced to the letters in it, so that a
    /// refusal of this batch does not affect the others.
    async fn send_batch(&self, led: &LedPartition, letters: &mut Vec<DeadLetter>) -> Result<Vec<DeadLetter>, Failure> {
        let Some(destination) = self.destination(led).await? else { return Ok(Vec::new()) };
        let _permit = self.batches.acquire().await;
        let (batch, covered) = self.build(led, letters, &destination).await?;
        letters.clone_from(&covered);
        let data = PartitionProduceData::default().with_index(destination.partition.0).with_records(Some(batch));
        let topic = TopicProduceData::default().with_name(text(&destination.settings.topic).into());
        let request = ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(self.replicas.metadata.config().server.request_timeout_ms)
            .with_topic_data(vec![topic.with_partition_data(vec![data])]);
        let has_moved =
            |image: &Image| !leads(image, destination.leader, &destination.settings.topic, destination.partition);
        let response =
            self.peers.send(destination.leader, request, &has_moved).await.map_err(|_| Failure::Temporary)?;
        let partition = response.responses.first().and_then(|topic| topic.partition_responses.first());
        let code = partition.map(|partition| partition.error_code);
        // Only a mirror's read-only copy refuses records with this code. This broker has seen that the topic is no
        // such copy, so the partition's leader has not yet learned of the promotion.
        if code == Some(ErrorCode::PolicyViolation.code()) {
            return Err(Failure::Temporary);
        }
        check(code, &destination.settings.topic)?;
        Ok(covered)
    }

    /// Checks the group's dead letter queue, and returns the partition to write to. Returns `None` if the topic had to
    /// be created first; the caller must then try again.
    async fn destination(&self, led: &LedPartition) -> Result<Option<Destination>, Failure> {
        let (config, published) = (self.replicas.metadata.config(), self.replicas.metadata.published());
        let settings = DeadLetterSettings::of(&published.image, &led.key.group)
            .ok_or_else(|| Failure::Permanent("the group has no dead letter queue".to_owned()))?;
        let (name, prefix) = (&settings.topic, &config.share_delivery.dead_letter_topic_prefix);
        let refuse = |reason: &str| Err(Failure::Permanent(format!("the topic {name} {reason}")));
        if name.starts_with("__") {
            return refuse("has the name of an internal topic");
        }
        if !name.starts_with(prefix) {
            return refuse(&format!("lacks the prefix {prefix} (errors.deadletterqueue.topic.name.prefix)"));
        }
        let Some(topic) = published.image.topic(name) else {
            if !config.share_delivery.dead_letter_auto_create {
                return refuse("does not exist, and errors.deadletterqueue.auto.create.topics.enable is false");
            }
            return self.create(name).await.map(|()| None);
        };
        let get = |key: &str| published.image.config(&ConfigResource::topic(name))?.get(key);
        if !get(ENABLE).is_some_and(|value| is_true(value)) {
            return refuse(&format!("does not have {ENABLE}=true"));
        }
        check_mirror(name, Tag::of(&published.image, name), Tag::of(&published.image, &led.replica.id.topic))?;
        let max_bytes = get("max.message.bytes").and_then(|value| value.trim().parse().ok());
        let max_bytes = usize::try_from(max_bytes.unwrap_or(config.server.message_max_bytes)).unwrap_or(0);
        let partition = PartitionIndex(led.key.partition.0 % (topic.partitions.size() as i32).max(1));
        let leader = topic.partitions.get(&partition).ok_or(Failure::Temporary)?.leader;
        Ok(Some(Destination { settings, partition, leader, max_bytes }))
    }

    async fn create(&self, name: &str) -> Result<(), Failure> {
        let configs = [(ENABLE, "true"), ("message.timestamp.type", "CreateTime")]
            .map(|(key, value)| CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value))));
        let topic = CreatableTopic::default().with_name(text(name).into()).with_configs(configs.to_vec());
        let request = CreateTopicsRequest::default()
            .with_topics(vec![topic.with_num_partitions(-1).with_replication_factor(-1)])
            .with_timeout_ms(self.replicas.metadata.config().server.request_timeout_ms);
        let response = self.controllers.call(request).await.map_err(|_| Failure::Temporary)?;
        check(response.topics.first().map(|topic| topic.error_code), name)?;
        self.controllers.until_published(|_| self.replicas.metadata.topic_id(name).is_some()).await;
        Ok(())
    }

    async fn build(
        &self,
        led: &LedPartition,
        letters: &[DeadLetter],
        destination: &Destination,
    ) -> Result<(Bytes, Vec<DeadLetter>), Failure> {
        let wanted = letters.first().zip(letters.last()).map(|(first, last)| first.offsets.start..last.offsets.end);
        let (batches, end) = match wanted.filter(|_| destination.settings.copies_records) {
            None => (None, Originals::NONE.end),
            Some(wanted) => match log::locate(&self.replicas, &led.replica, wanted, READ_BYTES, false) {
                Ok(Search::Found(located)) => {
                    let end = located.read.batches.last().map_or(Originals::NONE.end, |last| last.offsets.end);
                    (Some(located.part(0..located.read.batches.len())), end)
                }
                Err(ReadFailure::BelowLogStart(start)) => (None, start),
                // The high watermark of a new leader may still be below these records.
                Ok(Search::Nothing) if led.replica.is_high_watermark_behind() => return Err(Failure::Temporary),
                Ok(Search::Nothing)
                | Err(ReadFailure::Error(ErrorCode::OffsetOutOfRange | ErrorCode::CorruptMessage)) => {
                    (None, Originals::NONE.end)
                }
                Ok(Search::Busy) | Err(ReadFailure::Error(_) | ReadFailure::Unavailable) => {
                    return Err(Failure::Temporary);
                }
            },
        };
        let (group, source, letters) = (led.key.group.clone(), led.replica.id.clone(), letters.to_vec());
        let max_bytes = destination.max_bytes;
        let built = host::task::blocking(move || {
            let batches = match batches {
                None => Bytes::new(),
                Some(Batches::Memory(bytes)) => bytes,
                Some(Batches::File(slice)) => slice.read_all().map_err(|_| Failure::Temporary)?,
            };
            let envelope = Envelope { group: &group, source: &source, max_bytes, now: host::clock::now() };
            dead_letters::build(envelope, &letters, &Originals { batches, end })
                .map_err(|error| Failure::Permanent(error.to_string()))
        });
        built.await.unwrap_or(Err(Failure::Temporary))
    }
}

fn count(letters: &[DeadLetter]) -> u64 {
    letters.iter().map(|letter| letter.offsets.end.0.abs_diff(letter.offsets.start.0)).sum()
}

/// Fails if the dead letter queue `topic` is a mirror's read-only copy. `queue` is the mirror's tag on that topic, and
/// `consumed` is the tag on the topic that the group reads.
///
/// The letters wait for the queue's promotion, unless the consumed topic is a read-only copy too. A second site may
/// read copies for years without promoting them, so waiting letters would stall the group for good. There the letters
/// are dropped; the rejected records are still in the copy and at the source.
fn check_mirror(topic: &str, queue: Option<Tag<'_>>, consumed: Option<Tag<'_>>) -> Result<(), Failure> {
    let Some(queue) = queue.filter(|tag| !tag.state.has_ended()) else { return Ok(()) };
    if consumed.is_some_and(|tag| !tag.state.has_ended()) {
        let reason = format!("the topic {topic} is a mirror's copy, and so is the topic that the group reads");
        return Err(Failure::Permanent(reason));
    }
    Err(Failure::Mirrored { topic: topic.to_owned(), mirror: queue.mirror.to_owned() })
}

/// Interprets the error code of a Produce or CreateTopics response.
fn check(code: Option<i16>, topic: &str) -> Result<(), Failure> {
    use ErrorCode as E;
    match code.and_then(E::from_code).unwrap_or(E::UnknownServerError) {
        E::None | E::TopicAlreadyExists => Ok(()),
        error @ (E::TopicAuthorizationFailed
        | E::ClusterAuthorizationFailed
        | E::MessageTooLarge
        | E::RecordListTooLarge
        | E::InvalidRecord
        | E::InvalidTimestamp
        | E::InvalidTopicException
        | E::InvalidRequest
        | E::InvalidConfig
        | E::InvalidPartitions
        | E::InvalidReplicationFactor
        | E::PolicyViolation) => Err(Failure::Permanent(format!("the topic {topic} cannot be written: {error}"))),
        _ => Err(Failure::Temporary),
    }
}

#[cfg(test)]
mod tests {
    use mirroring::State;
    use model::{Timestamp, TopicId};

    use super::*;

    fn tag(state: State) -> Tag<'static> {
        Tag {
            mirror: "m",
            state,
            source_id: TopicId::default(),
            since: Timestamp(0),
            horizon: Timestamp(0),
            may_lack_deletes: false,
            is_orphan: false,
            is_second_hand: false,
            source_durability: None,
        }
    }

    #[test]
    fn letters_wait_for_a_mirrored_queue_unless_the_group_reads_a_copy() {
        let outcome =
            |queue: Option<State>, consumed: Option<State>| check_mirror("dlq.jobs", queue.map(tag), consumed.map(tag));
        for queue in [Some(State::Mirroring), Some(State::Paused)] {
            for consumed in [None, Some(State::Stopping), Some(State::Stopped)] {
                assert!(matches!(outcome(queue, consumed), Err(Failure::Mirrored { .. })));
            }
            for consumed in [Some(State::Mirroring), Some(State::Paused)] {
                assert!(matches!(outcome(queue, consumed), Err(Failure::Permanent(_))));
            }
        }
        for queue in [None, Some(State::Stopped)] {
            assert!(outcome(queue, Some(State::Mirroring)).is_ok());
        }
    }
}
