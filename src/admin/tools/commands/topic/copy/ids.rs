//! Finds the schema ids that the records of a topic use.

use client::consumer::Fetched;
use decoding::{SchemaId, Stored};

use super::batches::unreadable;
use super::range::{Placed, Times};
use crate::frame::error::ToolError;
use crate::frame::sides::Side;
use crate::queries::schema::client::{RegistryClient, url};
use crate::queries::schema::transfer::{TopicSchemas, UsedIds, has_subject};

/// More different ids than this are taken for binary data that happens to start with a zero byte.
const MAX_IDS: usize = 10_000;

/// The options for the schemas of a topic that is read from a cluster.
#[derive(Debug, clap::Args)]
pub struct SchemaArgs {
    /// The schema registry of the source; by default, the cluster's built-in registry if it has one.
    #[arg(long, value_name = "URL", value_parser = url)]
    pub schema_registry: Option<String>,
    /// The parts of the records that have schema ids, although there is no subject TOPIC-key or TOPIC-value.
    ///
    /// Use this option if the subjects are named after the records' types.
    #[arg(long, value_name = "PART,...", value_delimiter = ',')]
    schemas_in: Vec<Part>,
    /// Takes no schemas along, and leaves all schema ids as they are.
    #[arg(long, conflicts_with_all = ["schema_registry", "schemas_in"])]
    without_schemas: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    Keys,
    Values,
}

/// Collects the ids in the parts of the records that are known to have them.
pub struct IdScan {
    topic: String,
    in_keys: bool,
    in_values: bool,
    used: UsedIds,
    /// True until the first value has been looked at, if the values are not known to have ids.
    wants_sample: bool,
    /// True if that value starts like one with a schema id.
    has_suspect: bool,
}

impl IdScan {
    pub async fn new(registry: &RegistryClient, topic: &str, args: &SchemaArgs) -> Result<Self, ToolError> {
        let mut in_keys = args.schemas_in.contains(&Part::Keys);
        let mut in_values = args.schemas_in.contains(&Part::Values);
        if !args.without_schemas {
            in_keys |= has_subject(registry, &format!("{topic}-key")).await?;
            in_values |= has_subject(registry, &format!("{topic}-value")).await?;
        }
        let wants_sample = !in_values && !args.without_schemas;
        Ok(Self {
            topic: topic.to_owned(),
            in_keys,
            in_values,
            used: UsedIds::default(),
            wants_sample,
            has_suspect: false,
        })
    }

    /// Returns true if schemas travel with the topic.
    pub fn is_wanted(&self) -> bool {
        self.in_keys || self.in_values
    }

    /// Returns false if further records cannot change the result.
    pub fn needs_more(&self) -> bool {
        self.is_wanted() || self.wants_sample
    }

    pub fn add(&mut self, fetched: &Fetched, times: Times) -> Result<(), ToolError> {
        if !self.needs_more() {
            return Ok(());
        }
        for batch in fetched.batches()? {
            let mut visit = |placed: Placed<'_>| {
                self.add_record(&placed);
                Ok(())
            };
            times.visit(&batch, &fetched.range, &mut visit).map_err(|error| unreadable(fetched, error))?;
            if self.used.keys.len() + self.used.values.len() + self.used.guids.len() > MAX_IDS {
                return Err(ToolError::Usage(format!(
                    "the records of {} seem to have more than {MAX_IDS} schema ids: if they have none, add \
                     --without-schemas",
                    self.topic
                )));
            }
            if !self.needs_more() {
                break;
            }
        }
        Ok(())
    }

    fn add_record(&mut self, placed: &Placed<'_>) {
        let id_of = |side: Side| side.stored(&placed.record).and_then(Stored::split).map(|(id, _)| id);
        if self.wants_sample && placed.record.value.is_some() {
            self.wants_sample = false;
            self.has_suspect = id_of(Side::Value).is_some();
        }
        let UsedIds { keys, values, guids } = &mut self.used;
        for (side, has_ids, numbers) in [(Side::Key, self.in_keys, keys), (Side::Value, self.in_values, values)] {
            match id_of(side) {
                Some(SchemaId::Number(id)) if has_ids => drop(numbers.insert(id)),
                Some(guid @ SchemaId::Guid(_)) if has_ids => drop(guids.insert(guid.to_string())),
                _ => {}
            }
        }
    }

    /// Returns the schemas that travel with the records that were added.
    pub async fn finish(
        self,
        registry: &RegistryClient,
        warnings: &mut Vec<String>,
    ) -> Result<TopicSchemas, ToolError> {
        if self.has_suspect {
            warnings.push(format!(
                "the values of {0} seem to have schema ids, which another registry would misread. No schema travels \
                 with them, because the subject {0}-value was not found: see --schema-registry and --schemas-in",
                self.topic
            ));
        }
        if !self.is_wanted() {
            return Ok(TopicSchemas::default());
        }
        TopicSchemas::read(registry, &self.topic, self.used, warnings).await
    }
}
