//! Remembers from which source this cluster's `_schemas` was copied.
//!
//! While the mirror exists, the topic's [`Tag`] says that. When the mirror is deleted, the origin is stored in a config
//! of its own, so that a later mirror of the same source can rely on the schemas too.

use metadata::Image;
use model::{InternalTopic, TopicId};

use crate::{Definition, Tag};

const SCHEMAS: &str = InternalTopic::Schemas.name();

/// The topic that this cluster's `_schemas` is or was a copy of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemasOrigin {
    /// The source's cluster id.
    pub cluster_id: String,
    /// The id of `_schemas` at the source; zero if it is not known.
    pub topic_id: TopicId,
}

impl SchemasOrigin {
    /// The config of `_schemas` that holds the origin. It has the prefix of the marks, which earlier releases protect.
    pub const KEY: &str = "ottla.mirror.starts.origin";

    /// Returns the origin, or `None` if this cluster has no `_schemas` that a mirror has brought.
    pub fn of(image: &Image) -> Option<Self> {
        if let Some(tag) = Tag::of(image, SCHEMAS) {
            let definition = Definition::of(image, tag.mirror).ok()?;
            return Some(Self { cluster_id: definition.source_cluster_id, topic_id: tag.source_id });
        }
        let (topic_id, cluster_id) = image.topic_config(SCHEMAS, Self::KEY)?.split_once(',')?;
        Some(Self { cluster_id: cluster_id.to_owned(), topic_id: topic_id.parse().ok()? })
    }

    /// Returns the value of [`Self::KEY`].
    pub fn to_text(&self) -> String {
        format!("{},{}", self.topic_id, self.cluster_id)
    }

    /// Returns true if both are the same topic, as far as their ids tell. The cluster id alone is not enough, because
    /// clusters that were started from one image may share it.
    pub fn is_same(&self, other: &Self) -> bool {
        let lacks_an_id = self.topic_id.is_zero() || other.topic_id.is_zero();
        self.cluster_id == other.cluster_id && (lacks_an_id || self.topic_id == other.topic_id)
    }
}
