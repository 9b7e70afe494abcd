//! Checks that a producer's records have the schemas that their topic demands.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use host::sync::Mutex;
use model::{ErrorCode, SchemaTag, TopicId, TopicName};
use registry::{State, tag_refusal};
use replicas::Partition;
use replicas::append::ProduceError;
use replicas::validation::{Validation, Validator};
use replication::validate::{MAX_TAGS, ValidationError};

use super::copy::View;
use super::job::Failure;
use super::{STALE_AFTER, SchemaRegistry};

const MAX_ADMITTED: usize = 100_000;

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

fn unreadable(error: ValidationError) -> ProduceError {
    refusal(error.code, error.message)
}

/// Validates a batch, and refuses it if a record lacks the id of a schema that is registered for the topic. This
/// refusal takes precedence over any other validation error. Those errors are reported later, by the append.
pub async fn validate_with_schemas(
    registry: Option<&SchemaRegistry>,
    partition: &Partition,
    records: &Bytes,
    validator: &mut Validator<'_>,
) -> Result<Validation, ProduceError> {
    let registry = registry.ok_or_else(|| undecided(&format!("its leader has no {}", config::REGISTRY_LISTENER)))?;
    if records.len() > partition.rules.load().max_message_bytes {
        return Err(ErrorCode::MessageTooLarge.into());
    }
    let mut validation = validator.validate(partition, records).await;
    // There are no tags if the topic has just stopped demanding schemas, or if the validation's thread has failed. In
    // the second case, the append refuses the batch.
    let Some(tags) = validation.tags.take() else { return Ok(validation) };
    let mut tags = tags.map_err(|error| unreadable(error.into()))?;
    if tags.len() > MAX_TAGS {
        return Err(refusal(ErrorCode::InvalidRecord, format!("a batch may have {MAX_TAGS} different schema ids")));
    }
    let sifted = host::task::timeout(STALE_AFTER, registry.sift(partition, &mut tags)).await;
    sifted.map_err(|_| undecided("the registry does not answer"))?.map_err(|failure| undecided(&failure.message()))?;
    let Some(first) = tags.first() else { return Ok(validation) };
    // The validation may hold a rebuilt batch. Free it, because the next pass may have to wait for a permit.
    drop(validation);
    let topic = &partition.id.topic;
    let mut error = refusal(ErrorCode::InvalidRecord, tag_refusal(*first, topic));
    for (index, tag) in validator.find_tagged_records(partition, records, tags).await.map_err(unreadable)? {
        error.records.push((index, Some(tag_refusal(tag, topic))));
    }
    registry.metrics.refused_batches.increment();
    Err(error)
}

impl SchemaRegistry {
    /// Removes the valid tags from `tags`, which leaves those that name no schema of the topic. Before it treats a
    /// schema id as unknown, it confirms with the leader of `_schemas` that this broker's copy of the registry is
    /// current.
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
            // Check that `_schemas` has not changed meanwhile. The brokers that still remember the schemas of an
            // emptied `_schemas` forget them as soon as the operator sets the registry's mode.
            if is_open(tags) && !self.copy.current().await?.is_same(&view) {
                return Err(Failure::unavailable("it has changed meanwhile"));
            }
        }
        Ok(())
    }
}
