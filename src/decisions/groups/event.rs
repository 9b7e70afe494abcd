//! Events that drive the coordinator of one partition of `__consumer_offsets`.

use std::sync::Arc;

use model::{TopicId, TopicName};

use crate::consumer::ResolvedRegexes;
use crate::deleted_topics::DeletedTopics;
use crate::streams::StreamsSettings;
use crate::{LogStarts, Map, Request};

/// An input of the coordinator.
#[derive(Clone, Debug)]
pub enum Event {
    /// A request from a client.
    Request {
        /// The token that the response will carry.
        to: Token,
        /// The request.
        request: Request,
    },
    /// The partition has finished loading, so the coordinator starts the sessions of all members. Sent once, before any
    /// request.
    Loaded,
    /// The deadline returned by [`crate::Groups::next_deadline`] has passed. Each tick handles one timer, so another
    /// tick may be due immediately.
    Tick,
    /// The result of [`crate::Effect::RefreshRegexes`].
    RegexesResolved(ResolvedRegexes),
    /// The result of [`crate::Effect::ChangeShareState`].
    ShareStateChanged(crate::share::StateChanged),
    /// The topics of the cluster and the configurations of groups. Sent once after the partition is loaded, and
    /// whenever they change.
    ClusterView(Arc<ClusterView>),
    /// Topics were deleted, so their committed offsets are deleted too.
    TopicsDeleted(Vec<(TopicName, TopicId)>),
    /// Deletes leftover offsets of deleted topics. Offsets are left over if the coordinator was loading or could not
    /// write at the time of [`Event::TopicsDeleted`]. Sent once after the partition is loaded.
    DeleteOrphanedOffsets,
    /// Deletes expired offsets, offsets of deleted topics, and groups that are left empty. Sent every
    /// `offsets.retention.check.interval.ms`, with the log start offsets of the [`crate::OverduePartitions`], as far as
    /// they are known.
    Expire(LogStarts),
}

/// Identifies a request until its response is sent. The caller chooses the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Token(pub u64);

/// The token of a request of type `C`. Only that request's type of reply can be sent to it.
pub(crate) type ReplyTo<C> = machine::ForCall<C, Token>;

/// The part of the cluster's metadata that group coordination needs. Clones share their contents.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterView {
    /// Identifies this version of the topics. It holds the metadata offset at which the view was created, and the
    /// number of topic changes since then. The number alone would be ambiguous, because it restarts at 0 when the view
    /// is rebuilt.
    ///
    /// This field comes first because the derived `PartialEq` compares fields in order, and two different views usually
    /// differ here.
    changes: (i64, u64),
    topics: Map<TopicName, Topic>,
    names: Map<TopicId, TopicName>,
    deleted: DeletedTopics,
    /// The offset of the metadata image that this view reflects. ConsumerGroupRegularExpression records store this
    /// offset in their `version` field.
    pub version: i64,
    /// The metadata offset at the view's creation, and the number of topics created since.
    creations: (i64, u64),
    /// `group.share.assignment.interval.ms`, a dynamic configuration; `None` until it is known.
    pub share_assignment_interval_ms: Option<i32>,
    /// `group.consumer.assignment.interval.ms`, a dynamic configuration; `None` until it is known.
    pub consumer_assignment_interval_ms: Option<i32>,
    /// The configuration of streams groups that have no overrides. Some of these settings are dynamic.
    pub streams: StreamsSettings,
    /// Per-group configuration overrides, by group id (KIP-848).
    pub configs: Map<String, GroupConfig>,
}

/// A topic of the cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Topic {
    /// The topic id.
    pub id: TopicId,
    /// The racks of each partition's replicas, by partition index; replicas without a rack are omitted.
    pub racks: Arc<[Vec<Arc<str>>]>,
}

/// The configuration of one group; `None` means the broker's default.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupConfig {
    /// `share.session.timeout.ms`.
    pub share_session_timeout_ms: Option<i32>,
    /// `share.heartbeat.interval.ms`.
    pub share_heartbeat_interval_ms: Option<i32>,
    /// `share.assignment.interval.ms`.
    pub share_assignment_interval_ms: Option<i32>,
    /// `consumer.session.timeout.ms`.
    pub consumer_session_timeout_ms: Option<i32>,
    /// `consumer.heartbeat.interval.ms`.
    pub consumer_heartbeat_interval_ms: Option<i32>,
    /// `consumer.assignment.interval.ms`.
    pub consumer_assignment_interval_ms: Option<i32>,
    /// `streams.*`, completed with the broker's defaults.
    pub streams: Option<StreamsSettings>,
}

impl ClusterView {
    /// Creates a view without topics. `version` is the current offset of the metadata log. When the metadata changes,
    /// update the existing view instead of creating another: the coordinator treats a new view as if all topics had
    /// changed.
    pub fn new(version: i64) -> Self {
        Self { version, changes: (version, 0), creations: (version, 0), ..Self::default() }
    }

    /// Adds a topic, or changes it.
    pub fn insert(&mut self, name: TopicName, topic: Topic) {
        if self.topics.get(&name) == Some(&topic) {
            return;
        }
        if !self.names.contains_key(&topic.id) {
            self.creations.1 += 1;
            self.remove(&name); // Drop any earlier topic with the same name.
        }
        self.changes.1 += 1;
        self.names.insert_mut(topic.id, name.clone());
        self.topics.insert_mut(name, topic);
    }

    /// Removes a deleted topic.
    pub fn remove(&mut self, name: &str) {
        if let Some(id) = self.topics.get(name).map(|topic| topic.id) {
            self.names.remove_mut(&id);
            self.topics.remove_mut(name);
            self.changes.1 += 1;
            self.deleted.push(id);
        }
    }

    /// Returns the ids of recently deleted topics. A topic that is missing from [`ClusterView::topics`] is not
    /// necessarily deleted: it may have been created after the view was last updated.
    pub(crate) fn deleted_topics(&self) -> impl Iterator<Item = TopicId> {
        self.deleted.iter()
    }

    /// Returns a value that changes whenever any topic changes.
    pub(crate) fn changes(&self) -> (i64, u64) {
        self.changes
    }

    /// Returns a value that changes whenever a topic is created.
    pub(crate) fn creations(&self) -> (i64, u64) {
        self.creations
    }

    /// The topic with this name.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.get(name)
    }

    /// The name of the topic with this id.
    pub fn name(&self, id: TopicId) -> Option<&TopicName> {
        self.names.get(&id)
    }

    /// All topics, in the order of their names.
    pub fn topics(&self) -> impl Iterator<Item = (&TopicName, &Topic)> {
        self.topics.iter()
    }
}

impl Topic {
    /// The number of partitions.
    pub fn partitions(&self) -> i32 {
        self.racks.len() as i32
    }
}
