//! The topology of a streams application, as its members send it (`StreamsTopology`).

use std::collections::{BTreeMap, BTreeSet};

use model::{ApiError, ErrorCode, TopicName};
use sorting::{Collect as _, Order as _};

use super::tasks::SubtopologyId;

/// The size limits of a topology. They are needed because deriving the partition counts takes quadratic time.
const MAX_SUBTOPOLOGIES: usize = 1_000;
const MAX_TOPICS: usize = 10_000;
/// The maximum length of a subtopology id, in bytes. It is limited because each member's records repeat the ids. Kafka
/// Streams itself uses short numbers as ids.
pub const MAX_ID_BYTES: usize = 255;

/// The subtopologies of an application, and their topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// The version of the topology, which the application chooses.
    pub epoch: i32,
    /// The subtopologies.
    pub subtopologies: Vec<Subtopology>,
}

/// A part of a topology that is connected to the others only by topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// The id.
    pub id: SubtopologyId,
    /// The user's topics that it reads.
    pub sources: Vec<TopicName>,
    /// Regular expressions for more such topics. They are not supported.
    pub source_patterns: Vec<String>,
    /// The topics that back its state stores.
    pub changelogs: Vec<InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sinks: Vec<TopicName>,
    /// The repartition topics that it reads.
    pub repartition_sources: Vec<InternalTopic>,
    /// The sets of topics that it joins.
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// A changelog or repartition topic, which the broker creates for the application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InternalTopic {
    /// The name.
    pub name: TopicName,
    /// The number of partitions; 0 if it follows from the topology.
    pub partitions: i32,
    /// The replication factor; 0 for the cluster's default.
    pub replication_factor: i16,
    /// The topic's configuration.
    pub configs: Vec<(String, String)>,
}

/// Topics that must have the same number of partitions, by their positions in the lists of their [`Subtopology`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopartitionGroup {
    /// Positions in `sources`.
    pub sources: Vec<i16>,
    /// Positions in `source_patterns`.
    pub source_patterns: Vec<i16>,
    /// Positions in `repartition_sources`.
    pub repartition_sources: Vec<i16>,
}

impl Subtopology {
    /// The topics that it reads.
    pub fn inputs(&self) -> impl Iterator<Item = &TopicName> {
        self.sources.iter().chain(self.repartition_sources.iter().map(|topic| &topic.name))
    }

    /// Its repartition sources and changelogs.
    pub fn internal_topics(&self) -> impl Iterator<Item = &InternalTopic> {
        self.repartition_sources.iter().chain(&self.changelogs)
    }

    /// The topics of a copartition group; `None` for a position that is out of range.
    pub(super) fn copartitioned<'a>(
        &'a self,
        group: &'a CopartitionGroup,
    ) -> impl Iterator<Item = Option<&'a TopicName>> {
        let sources = group.sources.iter().map(|at| self.sources.get(usize::try_from(*at).ok()?));
        let internal = |at: &i16| Some(&self.repartition_sources.get(usize::try_from(*at).ok()?)?.name);
        sources.chain(group.repartition_sources.iter().map(internal))
    }

    /// Returns true if two subtopologies are equal, ignoring the order of their lists of topics. Clients build these
    /// lists from sets, so the order is arbitrary (KAFKA-21302).
    fn is_same(&self, other: &Self) -> bool {
        self.sources.iter().collect_set() == other.sources.iter().collect_set()
            && self.source_patterns.iter().collect_set() == other.source_patterns.iter().collect_set()
            && self.repartition_sinks.iter().collect_set() == other.repartition_sinks.iter().collect_set()
            && sorted(&self.changelogs) == sorted(&other.changelogs)
            && sorted(&self.repartition_sources) == sorted(&other.repartition_sources)
            && self.copartitioned_sets() == other.copartitioned_sets()
    }

    fn copartitioned_sets(&self) -> BTreeSet<BTreeSet<&TopicName>> {
        self.copartition_groups.iter().map(|group| self.copartitioned(group).flatten().collect_set()).collect_set()
    }

    fn check(&self) -> Result<(), ApiError> {
        let id = &self.id;
        if id.len() > MAX_ID_BYTES {
            return Err(invalid(format!("A subtopology id is longer than {MAX_ID_BYTES} bytes.")));
        }
        if let Some(InternalTopic { name, partitions, .. }) = self.changelogs.iter().find(|it| it.partitions != 0) {
            let message = format!(
                "Changelog topic {name} must have an undefined partition count, but it is set to {partitions}."
            );
            return Err(invalid(message));
        }
        if let Some(InternalTopic { name, partitions, .. }) = self.internal_topics().find(|it| it.partitions < 0) {
            return Err(invalid(format!("Repartition topic {name} cannot have {partitions} partitions.")));
        }
        if self.copartition_groups.iter().flat_map(|group| self.copartitioned(group)).any(|topic| topic.is_none()) {
            return Err(invalid(format!("A copartition group of subtopology {id} refers to a topic that it lacks.")));
        }
        Ok(())
    }
}

impl Topology {
    /// All topics that the topology names, with repetitions. A client needs the right to describe them.
    pub fn topics(&self) -> impl Iterator<Item = &TopicName> {
        self.subtopologies.iter().flat_map(|it| {
            it.sources.iter().chain(&it.repartition_sinks).chain(it.internal_topics().map(|topic| &topic.name))
        })
    }

    /// The topics that must exist before tasks are assigned.
    pub(super) fn required_topics(&self) -> BTreeSet<&TopicName> {
        self.subtopologies
            .iter()
            .flat_map(|it| it.inputs().chain(it.changelogs.iter().map(|it| &it.name)))
            .collect_set()
    }

    /// The subtopology that reads each topic.
    pub(super) fn readers(&self) -> BTreeMap<TopicName, SubtopologyId> {
        self.subtopologies.iter().flat_map(|it| it.inputs().map(|topic| (topic.clone(), it.id.clone()))).collect_map()
    }

    /// Returns true if the topologies differ at most in the order of their lists.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let own = self.by_id();
        let others = other.by_id();
        self.epoch == other.epoch
            && own.keys().eq(others.keys())
            && own.values().zip(others.values()).all(|(own, other)| own.is_same(other))
    }

    pub(super) fn by_id(&self) -> BTreeMap<&SubtopologyId, &Subtopology> {
        self.subtopologies.iter().map(|it| (&it.id, it)).collect_map()
    }

    /// Checks the size of the topology and the names of its topics, before the client's rights to them are checked.
    ///
    /// # Errors
    /// STREAMS_INVALID_TOPOLOGY.
    pub fn check_topics(&self) -> Result<(), ApiError> {
        let groups = self.subtopologies.iter().flat_map(|it| &it.copartition_groups);
        let joined: usize = groups.map(|it| 1 + it.sources.len() + it.repartition_sources.len()).sum();
        if self.subtopologies.len() > MAX_SUBTOPOLOGIES || self.topics().count().max(joined) > MAX_TOPICS {
            let limits = format!("{MAX_SUBTOPOLOGIES} subtopologies and {MAX_TOPICS} topics");
            return Err(invalid(format!("The topology exceeds the limits of {limits}.")));
        }
        let named = |is_wrong: fn(&TopicName) -> bool| {
            let mut seen = BTreeSet::new();
            let wrong = self.topics().filter(|topic| is_wrong(topic) && seen.insert(*topic));
            let names: Vec<_> = wrong.take(10).map(|topic| model::cut(topic, 300)).collect();
            (!names.is_empty()).then(|| names.join(","))
        };
        if let Some(names) = named(TopicName::is_internal) {
            return Err(invalid(format!(
                "Use of Kafka internal topics {names} in a Kafka Streams topology is prohibited."
            )));
        }
        match named(|topic| TopicName::check(topic).is_err()) {
            Some(names) => Err(invalid(format!("Topic names {names} are not valid topic names."))),
            None => Ok(()),
        }
    }

    /// Checks what does not depend on the cluster's topics.
    pub(super) fn check(&self) -> Result<(), ApiError> {
        if self.epoch < 0 {
            return Err(invalid("Topology epoch must be non-negative."));
        }
        self.subtopologies.iter().try_for_each(Subtopology::check)?;
        let mut ids = BTreeSet::new();
        match self.subtopologies.iter().find(|it| !ids.insert(&it.id)) {
            Some(repeated) => Err(invalid(format!("The topology has more than one subtopology {}.", repeated.id))),
            None => Ok(()),
        }
    }
}

/// Returns the topics in the order of their names, each with its configuration in the order of the keys.
fn sorted(topics: &[InternalTopic]) -> Vec<InternalTopic> {
    let mut topics = topics.to_vec();
    topics.order_by(|a, b| a.name.cmp(&b.name));
    for topic in &mut topics {
        topic.configs.order_by(|a, b| a.0.cmp(&b.0));
    }
    topics
}

pub(super) fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::StreamsInvalidTopology, message.into())
}
