//! Decodes keys and values for `ottla consume --schema-registry`.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use client::consumer::ConsumedRecord;
use decoding::{SchemaError, SchemaRegistry};

use crate::report::note;

/// The maximum number of notes about what could not be decoded.
const MAX_NOTES: usize = 20;

/// Decodes what names a schema, and tells on stderr, once for each schema and cause, what it has to leave as it is.
#[derive(Debug)]
pub struct Decoder {
    registry: SchemaRegistry,
    noted: Mutex<BTreeSet<String>>,
    has_failed: AtomicBool,
}

/// Checks the address of a registry.
pub fn url(text: &str) -> Result<String, &'static str> {
    let has_scheme = text.starts_with("http://") || text.starts_with("https://");
    has_scheme.then(|| text.to_owned()).ok_or("it must start with http:// or https://")
}

impl Decoder {
    pub fn new(url: String) -> Self {
        Self { registry: SchemaRegistry::new(Some(url)), noted: Mutex::default(), has_failed: AtomicBool::new(false) }
    }

    /// Returns the key and the value as JSON, each if it can be decoded. Blocks while a new schema is downloaded.
    pub fn decode(&self, record: &ConsumedRecord<'_>) -> [Option<String>; 2] {
        [("key", record.record.key), ("value", record.record.value)].map(|(part, bytes)| {
            let (id, payload) = decoding::schema_id(bytes?)?;
            let tell = |problem: String| {
                let mut noted = self.noted.lock().unwrap_or_else(PoisonError::into_inner);
                if noted.len() < MAX_NOTES && noted.insert(problem.clone()) {
                    note(format!("{}-{} at offset {}: {problem}", record.topic, record.partition, record.offset));
                }
            };
            let problem = match self.registry.load(id) {
                // A key that is a plain 64-bit number starts like one with a schema id.
                Err(SchemaError::Unknown) if part == "key" && payload.len() == 3 => return None,
                Err(error) => format!("schema {id} cannot be used: {error}"),
                Ok(schema) => match schema.decode(payload) {
                    Ok(json) => {
                        schema.warning().into_iter().for_each(|warning| tell(format!("schema {id}: {warning}")));
                        return Some(json);
                    }
                    Err(error) => format!("with schema {id}, {error}"),
                },
            };
            self.has_failed.store(true, Ordering::Relaxed);
            tell(format!("the {part} is printed as stored: {problem}"));
            None
        })
    }

    /// Returns true if something that names a schema was not decoded.
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }
}
