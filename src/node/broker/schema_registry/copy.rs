//! This broker's copy of the registry's state, built from the committed records of `_schemas` that it has read. If the
//! topic is emptied, the copy keeps the schemas that it had (see `registry/loss.rs`).

use std::sync::Arc;

use config::{Scope, TopicConfig, valid_overrides};
use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use metadata::{ConfigResource, Image};
use model::batch::{BatchError, Batches, ControlRecord, payload};
use model::{InternalTopic, NodeId, Offset, PartitionIndex};
use registry::{Code, Error, State};
use replicas::Partitions;
use replicas::remote::{Bound, MetadataReader, Position, Read, Source};
use replication::producers::END_OF_MIRROR;
use sorting::Collect as _;

use super::TOPIC;
use super::job::Failure;
use crate::internal_topics::controller;
use crate::peers::Connector;

const MAX_DECOMPRESSED_BYTES: usize = 64 << 20;
/// If this broker has not caught up with the leader of `_schemas` for this long, it rebuilds its state from the start
/// of the log. Compaction may have removed tombstones meanwhile, so just reading on could miss deletions.
const MAX_AGE_MS: u64 = 600_000;

/// The state at one position of the log.
#[derive(Clone, Default)]
pub struct View {
    pub state: State,
    pub position: Position,
    /// The leader that has confirmed the position; `None` while the topic does not exist.
    pub source: Option<Source>,
    /// The time at which the position was last known to be the end.
    current_at: Option<Instant>,
    /// True while the log is being read again from its start, until its end is reached.
    is_read_anew: bool,
    /// True if the topic was emptied or deleted, and `state` holds the schemas from before that loss.
    pub is_kept: bool,
}

impl View {
    pub fn is_same(&self, other: &Self) -> bool {
        (self.source, self.position) == (other.source, other.position)
    }

    fn emptied(&self, offset: Offset) -> Self {
        let position = Position { offset, last_epoch: None };
        Self { state: self.state.emptied(), position, is_read_anew: true, ..Self::default() }
    }

    /// Returns true if the topic exists but is empty, and this broker does not know that it ever had records.
    pub fn is_blank(&self) -> bool {
        self.source.is_some() && self.position.offset == Offset(0) && !self.is_kept
    }

    pub fn is_outdated(&self) -> bool {
        self.current_at.is_some_and(|at| at.elapsed_ms() > MAX_AGE_MS)
    }

    fn replay(mut self, bytes: &[u8]) -> Result<Self, BatchError> {
        for batch in Batches::new(bytes).map_while(Result::ok) {
            if batch.last_offset() < self.position.offset {
                continue;
            }
            batch.check_crc()?;
            for record in payload(&batch, MAX_DECOMPRESSED_BYTES)?.records() {
                let record = record?;
                if batch.is_control() {
                    if ControlRecord::of(&record).is_ok_and(|control| control.kind == END_OF_MIRROR) {
                        self.replay_stop_record();
                    }
                    continue;
                }
                let time = batch.timestamp_of(record.timestamp_delta);
                if !self.state.replay(record.key.unwrap_or_default(), record.value, time.0) {
                    let offset = batch.base_offset().plus(record.offset_delta.into());
                    tracing::warn!(%offset, "skipping a record of {TOPIC} that cannot be read");
                }
            }
            self.position = Position { offset: batch.next_offset(), last_epoch: Some(batch.leader_epoch()) };
        }
        Ok(self)
    }

    fn replay_stop_record(&mut self) {
        for context in self.state.contexts_without_room() {
            tracing::warn!(
                context,
                "the schema ids are too high to jump ahead, so the mirror's source may give out the same ids"
            );
        }
        self.state.replay_stop_record();
    }
}

pub struct SchemasCopy {
    connector: Connector,
    reader: MetadataReader,
    /// The latest view that has reached the end of the log.
    loaded: Mutex<Option<View>>,
    /// The view from which the next read of the log continues.
    reading: tokio::sync::Mutex<View>,
}

impl SchemasCopy {
    pub fn new(connector: &Connector, partitions: Arc<Partitions>) -> Self {
        let Connector { metadata, channel, .. } = connector.clone();
        let reader = MetadataReader::new(InternalTopic::Schemas, metadata, partitions, channel);
        Self { connector: connector.clone(), reader, loaded: Mutex::default(), reading: tokio::sync::Mutex::default() }
    }

    /// Returns a view that may be behind.
    pub fn loaded(&self) -> Option<View> {
        self.loaded.lock().clone()
    }

    /// Returns true if the topic has no leader, as far as this broker knows.
    pub fn is_leaderless(&self) -> bool {
        matches!(self.connector.metadata.with_image(source), Ok(Some(source)) if source.leader == NodeId::NONE)
    }

    /// Returns a view that includes every write that the leader acknowledged before this call.
    pub async fn current(&self) -> Result<View, Failure> {
        let Some(source) = self.connector.metadata.with_image(source)? else { return self.without_topic().await };
        tokio::select! {
            biased;
            view = self.read_to_end(source) => view,
            () = self.until_replaced(source) => Err(Failure::unavailable("its leader has changed")),
        }
    }

    /// Like [`Self::current`], but first fetches the latest metadata from the controller. So the result is up to date
    /// even if this broker's metadata was stale, and named a former leader or lacked the topic.
    pub async fn confirmed(&self) -> Result<View, Failure> {
        controller::catch_up(&self.connector.controllers).await.map_err(Failure::unavailable)?;
        self.current().await
    }

    pub async fn until_replaced(&self, known: Source) {
        self.connector.controllers.until_applied(|image| source(image) != Ok(Some(known))).await;
    }

    async fn read_to_end(&self, source: Source) -> Result<View, Failure> {
        let end = self.reader.offset(source, Bound::End).await.map_err(Failure::unavailable)?;
        let mut view = self.reading.lock().await;
        // Check that the leader of `_schemas` has not changed while we waited. Another task may meanwhile have advanced
        // `view` with records from the new leader. The former leader lacks those records, so we must not continue to
        // read from it.
        if self.connector.metadata.with_image(self::source)? != Some(source) {
            return Err(Failure::unavailable("its leader has changed"));
        }
        if view.is_outdated() || view.source.is_some_and(|known| known.topic_id != source.topic_id) {
            *view = view.emptied(Offset(0));
        }
        while view.source != Some(source) || view.position.offset < end {
            let next = self.read_on(view.clone(), source).await?;
            if next.is_same(&view) {
                return Err(Failure::unavailable(format!("nothing can be read at offset {}", view.position.offset)));
            }
            *view = next;
        }
        Ok(self.publish(&mut view))
    }

    /// Returns the registry's state while `_schemas` does not exist. That state may still have schemas from before the
    /// topic was deleted: an Apache Kafka controller allows the deletion even while a registry uses the topic.
    async fn without_topic(&self) -> Result<View, Failure> {
        if self.loaded.lock().is_none() {
            return Ok(View::default());
        }
        let mut view = self.reading.lock().await;
        if self.connector.metadata.with_image(source)?.is_some() {
            return Err(Failure::unavailable("it is being created"));
        }
        *view = view.emptied(Offset(0));
        Ok(self.publish(&mut view))
    }

    /// Starts to answer requests from `read`, the state after reading `_schemas` to its end, and returns that state. If
    /// the topic turns out to have lost its schemas, keeps and returns the previous state instead.
    fn publish(&self, read: &mut View) -> View {
        let was_read_anew = std::mem::take(&mut read.is_read_anew);
        read.current_at = Some(monotonic());
        let former = self.loaded().unwrap_or_default();
        let is_kept = if former.is_kept {
            !read.state.supersedes(&former.state)
        } else {
            was_read_anew && read.state.has_lost(&former.state)
        };
        if is_kept && !former.is_kept {
            tracing::warn!(
                "{TOPIC} has lost all schemas; serving them from memory, and refusing changes: see `ottla cluster health`"
            );
        } else if former.is_kept && !is_kept {
            tracing::info!("following {TOPIC} again, and taking changes");
        }
        let state = if is_kept { former.state } else { read.state.clone() };
        let view = View { state, is_kept, ..read.clone() };
        *self.loaded.lock() = Some(view.clone());
        view
    }

    async fn read_on(&self, view: View, source: Source) -> Result<View, Failure> {
        let view = match self.reader.read(&[(source, view.position)]).await.pop() {
            Some(Read::Batches(bytes)) => {
                let replayed = host::task::blocking(move || view.replay(&bytes)).await;
                replayed.map_err(Failure::unavailable)?.map_err(Failure::unavailable)?
            }
            Some(Read::Diverged) => {
                if view.position.last_epoch.is_some() {
                    tracing::warn!("{TOPIC} has lost records; reading it again from its start");
                }
                view.emptied(self.reader.offset(source, Bound::Start).await.map_err(Failure::unavailable)?)
            }
            Some(Read::Failed(error)) => return Err(Failure::unavailable(error)),
            None => return Err(Failure::unavailable("an empty response")),
        };
        Ok(View { source: Some(source), ..view })
    }

    /// Fails if the topic's configuration would allow retention or an unclean election to delete schemas.
    pub fn check_policy(&self) -> Result<(), Error> {
        let published = self.connector.metadata.published();
        let own = published.image.config(&ConfigResource::topic(TOPIC)).into_iter().flatten();
        let own: config::Settings = own.map(|(key, value)| (key.clone(), value.clone())).collect_map();
        let effective = TopicConfig::new(&self.connector.metadata.config(), &valid_overrides(Scope::Topic, &own));
        let needed = if own.get("cleanup.policy").is_none_or(|policy| policy.trim() != "compact") {
            "cleanup.policy=compact"
        } else if effective.is_ok_and(|topic| topic.unclean_leader_election_enable) {
            "unclean.leader.election.enable=false"
        } else {
            return Ok(());
        };
        Err(Code::Store.with(format!("set {needed} on the topic {TOPIC}: it could lose schemas")))
    }
}

fn source(image: &Image) -> Result<Option<Source>, Error> {
    let (Some(topic), index) = (image.topic(TOPIC), PartitionIndex(0)) else { return Ok(None) };
    match (topic.partitions.get(&index), topic.partitions.size()) {
        (Some(only), 1) => {
            Ok(Some(Source { topic_id: topic.id, index, leader: only.leader, leader_epoch: only.leader_epoch }))
        }
        (_, count) => {
            Err(Code::Store.with(format!("the topic {TOPIC} has {count} partitions, and a registry needs one")))
        }
    }
}
