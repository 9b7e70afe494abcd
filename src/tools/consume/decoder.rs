//! Decodes keys and values for `ottla consume`, and says what it cannot decode.

use std::collections::BTreeSet;

use client::consumer::ConsumedRecord;
use decoding::{Decoder, MAX_DECODED_BYTES, SchemaError, SchemaRegistry, Undecoded};

use super::filter::Filter;
use super::sides::{Decoders, Side};
use crate::report::note;

/// The maximum number of notes about what could not be decoded.
const MAX_NOTES: usize = 20;

/// Decodes records, and tells on stderr, once for each cause, what it has to leave as it is. It blocks while a new
/// schema is downloaded.
#[derive(Debug)]
pub struct RecordDecoder {
    pub decoders: Decoders,
    registry: Option<SchemaRegistry>,
    noted: BTreeSet<String>,
    has_failed: bool,
}

/// Checks the address of a registry.
pub fn url(text: &str) -> Result<String, &'static str> {
    let has_scheme = text.starts_with("http://") || text.starts_with("https://");
    has_scheme.then(|| text.to_owned()).ok_or("it must start with http:// or https://")
}

impl RecordDecoder {
    pub fn new(decoders: Decoders, url: Option<String>) -> Self {
        let registry = url.map(|url| SchemaRegistry::new(Some(url)));
        Self { decoders, registry, noted: BTreeSet::new(), has_failed: false }
    }

    /// Returns true if a record meets the conditions of `filter`.
    pub fn matches(&mut self, record: &ConsumedRecord<'_>, filter: &Filter) -> bool {
        filter.matches(&record.record, |side, _| self.decode(record, side, "searched"))
    }

    /// Returns the text to print for the key and for the value, each unless it stays as it is stored.
    pub fn texts(&mut self, record: &ConsumedRecord<'_>) -> [Option<String>; 2] {
        Side::BOTH.map(|side| {
            let is_wanted = self.registry.is_some() || self.decoders.of(side) != Decoder::Auto;
            if is_wanted { self.decode(record, side, "printed") } else { None }
        })
    }

    /// Returns true if something was not decoded as the user had asked.
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn decode(&mut self, record: &ConsumedRecord<'_>, side: Side, verb: &str) -> Option<String> {
        let mut warning = None;
        let decoded = self.decoders.decode(side, side.of(&record.record)?, MAX_DECODED_BYTES, |id| {
            let schema = self.registry.as_ref().ok_or(SchemaError::NoRegistry)?.load(id)?;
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
            Err(Undecoded::Schema(_, SchemaError::NoRegistry)) => "it seems to need --schema-registry".to_owned(),
            Err(error) => {
                self.has_failed = true;
                error.to_string()
            }
        };
        self.tell(record, format!("the {} is {verb} as stored: {cause}", side.name()));
        None
    }

    fn tell(&mut self, record: &ConsumedRecord<'_>, problem: String) {
        if self.noted.len() < MAX_NOTES && self.noted.insert(problem.clone()) {
            note(format!("{}-{} at offset {}: {problem}", record.topic, record.partition, record.offset));
        }
    }
}
