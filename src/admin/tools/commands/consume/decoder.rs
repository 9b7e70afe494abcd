//! Decodes keys and values for `ottla consume`, and says what it cannot decode.

use std::collections::{BTreeMap, BTreeSet};

use client::consumer::ConsumedRecord;
use decoding::{Decoded, Decoder, Detail, Lookup, MAX_DECODED_BYTES, SchemaError, SchemaId, SchemaRegistry, Undecoded};

use super::filter::Filter;
use crate::frame::report::note;
use crate::frame::sides::{Decoders, Side};
use crate::queries::schema::client::RegistryClient;

/// The maximum number of notes about what could not be decoded.
const MAX_NOTES: usize = 20;

/// Binary data without a schema can look as if each record had a new schema id, which would cost a lookup per record.
/// After this many unknown ids in a row, in the keys or in the values of a topic, the cluster's built-in registry is
/// not asked about further ids.
const MAX_UNKNOWN: usize = 1_000;

/// Decodes records. A key or value that cannot be decoded is left as stored, and each cause of that is reported at most
/// once on stderr. Decoding blocks the thread while a new schema is downloaded.
#[derive(Debug)]
pub struct RecordDecoder {
    pub decoders: Decoders,
    client: RegistryClient,
    topics: BTreeMap<String, TopicSchemas>,
    noted: BTreeSet<String>,
    has_failed: bool,
}

#[derive(Debug)]
struct TopicSchemas {
    registry: SchemaRegistry,
    /// The number of unknown ids in a row, for keys and for values.
    unknown: [usize; 2],
}

impl RecordDecoder {
    pub fn new(decoders: Decoders, client: RegistryClient) -> Self {
        Self { decoders, client, topics: BTreeMap::new(), noted: BTreeSet::new(), has_failed: false }
    }

    /// Returns true if a record meets the conditions of `filter`.
    pub fn matches(&mut self, record: &ConsumedRecord<'_>, filter: &Filter) -> bool {
        filter.matches(&record.record, |side, _, detail| self.decode(record, side, detail, true))
    }

    /// Returns the decoded text of the key and of the value; `None` for one that is printed as it is stored.
    pub fn texts(&mut self, record: &ConsumedRecord<'_>, detail: Detail) -> [Option<Decoded>; 2] {
        Side::BOTH.map(|side| self.decode(record, side, detail, false))
    }

    /// Returns true if something was not decoded as the user had asked.
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn decode(&mut self, record: &ConsumedRecord<'_>, side: Side, detail: Detail, is_search: bool) -> Option<Decoded> {
        // The records of internal topics begin with a version number, which looks like the start of a schema id.
        if self.decoders.of(side) == Decoder::Auto && crate::queries::topic::is_internal(record.topic) {
            return None;
        }
        let (decoders, mut warning) = (self.decoders, None);
        let decoded = decoders.decode(side, side.stored(&record.record)?, MAX_DECODED_BYTES, detail, |id| {
            let schema = self.load(record.topic, side, id)?;
            warning = schema.warning().map(|warning| format!("schema {id}: {warning}"));
            Ok(schema)
        });
        let cause = match decoded {
            Ok(text) => {
                if let Some(warning) = warning {
                    self.tell(record, warning);
                }
                return text;
            }
            Err(Undecoded::Schema(_, SchemaError::NoRegistry)) if !is_search => return None,
            Err(Undecoded::Schema(_, SchemaError::NoRegistry)) => "it seems to need --schema-registry".to_owned(),
            Err(error) => {
                // If the cluster's built-in registry lacks the schema, the command does not fail. The user has not
                // asked for that registry, and the record may only look as if it had a schema id.
                self.has_failed |= !self.client.is_built_in() || matches!(error, Undecoded::Unfit(_));
                error.to_string()
            }
        };
        let verb = if is_search { "searched" } else { "printed" };
        self.tell(record, format!("the {} is {verb} as stored: {cause}", side.name()));
        None
    }

    fn load(&mut self, topic: &str, side: Side, id: SchemaId) -> Lookup {
        let new = || TopicSchemas { registry: self.client.schemas(topic), unknown: [0; 2] };
        let TopicSchemas { registry, unknown } = self.topics.entry(topic.to_owned()).or_insert_with(new);
        let unknown = &mut unknown[side as usize];
        match registry.cached(id) {
            Err(SchemaError::NotLoaded) if *unknown >= MAX_UNKNOWN && self.client.is_built_in() => {
                Err(SchemaError::Unknown)
            }
            Err(SchemaError::NotLoaded) => {
                let lookup = registry.load(id);
                *unknown = if matches!(lookup, Err(SchemaError::Unknown)) { *unknown + 1 } else { 0 };
                lookup
            }
            cached => cached.inspect(|_| *unknown = 0),
        }
    }

    fn tell(&mut self, record: &ConsumedRecord<'_>, problem: String) {
        if self.noted.len() < MAX_NOTES && self.noted.insert(problem.clone()) {
            note(format!("{}-{} at offset {}: {problem}", record.topic, record.partition, record.offset));
        }
    }
}
