//! Checks that a producer's records have the schemas that their topic demands.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use host::sync::Mutex;
use model::batch::{Batch, BatchError, payload};
use model::{ErrorCode, TopicId, TopicName};
use registry::{SchemaTag, State};
use replicas::Partition;
use replicas::append::ProduceError;
use replication::validate::{Rules, ValidationError};

use super::copy::View;
use super::job::Failure;
use super::{STALE_AFTER, SchemaRegistry};

const MAX_ADMITTED: usize = 100_000;
/// The maximum number of different schema ids in a batch.
const MAX_TAGS: usize = 10_000;
/// The maximum number of records that a refusal names.
const MAX_NAMED: usize = 1_000;

/// A cache of the schema tags that were found valid in one view of the registry.
#[derive(Default)]
pub struct Admitted {
    known: Mutex<(View, BTreeSet<(TopicId, SchemaTag)>)>,
    /// A check may parse a schema, so only one runs at a time.
    checking: Arc<tokio::sync::Mutex<()>>,
}

impl Admitted {
    /// Removes from `tags` those that are valid in `view`.
    async fn sift(&self, view: View, partition: &Partition, tags: &mut BTreeSet<SchemaTag>) -> Result<(), Failure> {
        if let (known, admitted) = &*self.known.lock()
            && known.is_same(&view)
        {
            tags.retain(|tag| !admitted.contains(&(partition.topic_id, *tag)));
        }
        if !tags.iter().any(|tag| tag.has_id()) {
            return Ok(());
        }
        let open = Vec::from_iter(tags.iter().copied());
        let valid = self.find_valid(view.state.clone(), partition.id.topic.clone(), open).await?;
        self.admit(view, partition, valid, tags);
        Ok(())
    }

    /// Returns the tags that name a schema of the topic.
    pub(super) async fn find_valid(
        &self,
        state: State,
        topic: TopicName,
        mut tags: Vec<SchemaTag>,
    ) -> Result<Vec<SchemaTag>, Failure> {
        let turn = self.checking.clone().lock_owned().await;
        let valid = host::task::blocking(move || {
            let _turn = turn;
            tags.retain(|tag| state.admits(&topic, *tag));
            tags
        });
        valid.await.map_err(Failure::unavailable)
    }

    /// Removes the `valid` tags from `tags`, and remembers them until the view changes.
    fn admit(&self, view: View, partition: &Partition, valid: Vec<SchemaTag>, tags: &mut BTreeSet<SchemaTag>) {
        let mut kept = self.known.lock();
        if !kept.0.is_same(&view) || kept.1.len() > MAX_ADMITTED {
            *kept = (view, BTreeSet::new());
        }
        for tag in valid {
            tags.remove(&tag);
            kept.1.insert((partition.topic_id, tag));
        }
    }
}

fn refusal(error: ErrorCode, message: String) -> ProduceError {
    ProduceError { message: Some(message), ..error.into() }
}

/// Returns the error for a batch that cannot be checked now. All clients retry NOT_ENOUGH_REPLICAS, and know that
/// nothing was written.
fn undecided(cause: &str) -> ProduceError {
    refusal(ErrorCode::NotEnoughReplicas, format!("the topic demands a schema, which cannot be checked: {cause}"))
}

/// Visits the tags of the first batch, each with the index of its record. The append refuses a second batch.
fn visit_tags(
    records: &[u8],
    rules: &Rules,
    mut visit: impl FnMut(i32, SchemaTag) -> ControlFlow<()>,
) -> Result<(), BatchError> {
    let batch = Batch::first(records)?;
    batch.check_crc()?;
    for (index, record) in (0..).zip(payload(&batch, rules.max_decompressed_bytes)?.records()) {
        if SchemaTag::all_of(&record?, rules.schemas).try_for_each(|tag| visit(index, tag)).is_break() {
            break;
        }
    }
    Ok(())
}

fn go_on_if(condition: bool) -> ControlFlow<()> {
    if condition { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
}

/// Refuses a batch in which a record lacks the id of a schema that is registered for the topic.
pub async fn check_schemas(
    registry: Option<&SchemaRegistry>,
    partition: &Partition,
    records: &[u8],
) -> Result<(), ProduceError> {
    let registry = registry.ok_or_else(|| undecided(&format!("its leader has no {}", config::REGISTRY_LISTENER)))?;
    let (rules, mut tags) = (partition.rules.load_full(), BTreeSet::new());
    if records.len() > rules.max_message_bytes {
        return Err(ErrorCode::MessageTooLarge.into());
    }
    let unreadable = |error: BatchError| {
        let message = error.to_string();
        refusal(ValidationError::from(error).code, message)
    };
    visit_tags(records, &rules, |_, tag| {
        tags.insert(tag);
        go_on_if(tags.len() <= MAX_TAGS)
    })
    .map_err(unreadable)?;
    if tags.len() > MAX_TAGS {
        return Err(refusal(ErrorCode::InvalidRecord, format!("a batch may have {MAX_TAGS} different schema ids")));
    }
    let sifted = host::task::timeout(STALE_AFTER, registry.sift(partition, &mut tags)).await;
    sifted.map_err(|_| undecided("the registry does not answer"))?.map_err(|failure| undecided(&failure.message()))?;
    let Some(first) = tags.first() else { return Ok(()) };
    let mut error = refusal(ErrorCode::InvalidRecord, first.refusal(&partition.id.topic));
    visit_tags(records, &rules, |index, tag| {
        if tags.contains(&tag) && error.records.last().is_none_or(|(last, _)| *last != index) {
            error.records.push((index, Some(tag.refusal(&partition.id.topic))));
        }
        go_on_if(error.records.len() < MAX_NAMED)
    })
    .map_err(unreadable)?;
    registry.metrics.refused_batches.increment();
    Err(error)
}

impl SchemaRegistry {
    /// Removes the valid tags, so that only those remain that name no schema of the topic. Before it leaves a tag with
    /// an id, it confirms with the leader that this broker's copy is current.
    async fn sift(&self, partition: &Partition, tags: &mut BTreeSet<SchemaTag>) -> Result<(), Failure> {
        let is_open = |tags: &BTreeSet<SchemaTag>| tags.iter().any(|tag| tag.has_id());
        if let Some(view) = self.copy.loaded().filter(|view| !view.is_outdated()) {
            self.admitted.sift(view, partition, tags).await?;
        }
        if is_open(tags) {
            self.admitted.sift(self.copy.current().await?, partition, tags).await?;
        }
        if !is_open(tags) {
            return Ok(());
        }
        let view = self.copy.confirmed().await?;
        self.admitted.sift(view.clone(), partition, tags).await?;
        if !is_open(tags) {
            return Ok(());
        }
        // Producers do not retry a refusal, so the loss of `_schemas` must not cause a refusal.
        if view.state.is_being_restored() && !view.is_kept {
            return Err(Failure::unavailable("its schemas are being imported"));
        }
        if view.is_blank() {
            if let Some(keeper) = self.find_keeper().await {
                let valid = self.ask_for_valid_tags(keeper.node, &partition.id.topic, tags).await?;
                self.admitted.admit(view.clone(), partition, valid, tags);
            }
            // Check that the topic has not changed meanwhile, because the keepers forget their schemas as soon as the
            // operator sets the mode.
            if is_open(tags) && !self.copy.current().await?.is_same(&view) {
                return Err(Failure::unavailable("it has changed meanwhile"));
            }
        }
        Ok(())
    }
}
