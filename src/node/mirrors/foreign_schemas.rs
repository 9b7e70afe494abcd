//! Refuses a new mirror whose records could be decoded with the wrong schemas.
//!
//! A record names its schema only by an id, and each registry counts its ids from 1. If the source's schemas stay
//! behind, the registry here answers with its own schema of that id, now or later. An order of `{"cents":450}` may then
//! read as `{"refunded":450}`, without any error. The records are not examined, because later ones may differ.

use client::ClientError;
use client::cluster::Cluster;
use client::leaders::{self, LATEST};
use mirroring::{PlannedTopic, SchemasOrigin, Tag};
use model::{ErrorCode, InternalTopic, TopicName};

use crate::promotion::source_offsets;
use crate::{Mirror, Result};

const SCHEMAS: &str = InternalTopic::Schemas.name();

impl Mirror {
    /// Fails if the source may have schemas that this cluster's registry will not get. `selected` are the topics that
    /// the new mirror selects.
    pub(crate) async fn check_schemas(&self, source: &mut Cluster, selected: &[PlannedTopic]) -> Result<()> {
        let published = self.all.metadata.published();
        let image = &published.image;
        let planned = selected.iter().find(|topic| topic.name == SCHEMAS);
        let will_copy = planned.is_some_and(|topic| topic.problem.is_none());
        let exists_here = image.topic(SCHEMAS).is_some();
        // A `_schemas` that belongs to no mirror also reveals a registry that runs outside of the brokers.
        let runs_registry = self.all.link.runs_registry() || (exists_here && Tag::of(image, SCHEMAS).is_none());
        if self.definition.settings.needs_no_schemas || will_copy || !runs_registry {
            return Ok(());
        }

        // Ask for the topic by name. A list of all topics silently leaves out those that the login may not describe.
        let name = TopicName::from(SCHEMAS);
        let listing = self.list(source, Some(vec![name.clone()])).await?;
        let Some(topic) = listing.topics.get(&name) else { return Ok(()) };
        let at_source = SchemasOrigin { cluster_id: listing.cluster_id.clone(), topic_id: topic.topic_id.into() };
        if SchemasOrigin::of(image).is_some_and(|origin| origin.is_same(&at_source)) {
            return Ok(());
        }
        let finding = match ErrorCode::from_code(topic.error_code) {
            Some(ErrorCode::UnknownTopicOrPartition) => return Ok(()),
            Some(ErrorCode::None) => {
                let partitions = Vec::from_iter(leaders::partitions_of(topic));
                let ends = source_offsets(source, &partitions, LATEST, false).await?;
                if partitions.iter().all(|partition| ends.get(partition) == Some(&0)) {
                    return Ok(());
                }
                "the source has schemas that the mirror will not copy".to_owned()
            }
            _ => format!(
                "the source may have schemas that the mirror will not copy (it answers {} for {SCHEMAS})",
                client::error::name(topic.error_code)
            ),
        };

        let mut text = format!(
            "{finding}, so this cluster's registry could decode the copied records with the wrong schemas. If the \
             records need no schemas from this cluster, add --without-schemas"
        );
        if !exists_here {
            text += &match planned.and_then(|topic| topic.problem.as_ref()) {
                Some(problem) => format!(". Otherwise let the mirror copy {SCHEMAS}, which fails because {problem}"),
                None => format!(
                    ". Otherwise mirror the schemas too: select them with `--topics {SCHEMAS}`, and let the login \
                     read that topic"
                ),
            };
        }
        text += ". To copy a topic once, with its schemas, use `ottla topic copy`";
        Err(ClientError::Invalid(text))
    }
}
