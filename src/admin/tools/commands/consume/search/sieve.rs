//! Applies the filter of a search.
//!
//! The console runs searches inside a broker, where waiting for a schema registry between two records would block a
//! thread. So the filter only notes which schemas are missing, and they are loaded afterwards.

use std::collections::BTreeSet;

use decoding::{SchemaError, SchemaId, Undecoded};
use host::clock::{Instant, monotonic};
use model::batch::Record;

use super::{MAX_DECODED_BYTES, Search};

/// The maximum number of schemas that one search asks the registry for.
const MAX_LOADS: usize = 50;

/// How many records a search has read.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    /// All of them.
    pub records: u64,
    /// Those that were compared as they are stored, because they could not be decoded.
    pub undecoded: u64,
    /// Why the first of those was not decoded.
    pub cause: Option<Undecoded>,
}

/// Filters records using only the cached schemas, and collects the ids of the schemas that are missing.
pub struct Sieve<'a> {
    search: &'a Search,
    /// The schemas to load before the same records are read again.
    wanted: BTreeSet<SchemaId>,
    asked: BTreeSet<SchemaId>,
    pub tally: Tally,
}

impl<'a> Sieve<'a> {
    pub fn new(search: &'a Search) -> Self {
        Self { search, wanted: BTreeSet::new(), asked: BTreeSet::new(), tally: Tally::default() }
    }

    /// Returns true if a record matches. A record whose schema has yet to be loaded does not match.
    pub fn passes(&mut self, record: &Record<'_>) -> bool {
        let Search { filter, decoders, registry, .. } = self.search;
        let (mut must_wait, mut cause) = (false, None);
        let is_match = filter.matches(record, |side, stored, detail| {
            match decoders.decode(side, stored, MAX_DECODED_BYTES, detail, |id| registry.cached(id)) {
                Ok(text) => return text,
                Err(Undecoded::Schema(id, SchemaError::NotLoaded)) if self.want(id) => must_wait = true,
                Err(error) => cause = Some(error),
            }
            None
        });
        self.tally.records += 1;
        if let Some(cause) = cause {
            self.tally.undecoded += 1;
            self.tally.cause.get_or_insert(cause);
        }
        is_match && !must_wait
    }

    /// Returns true if the schema is going to be loaded.
    fn want(&mut self, id: SchemaId) -> bool {
        if self.asked.len() < MAX_LOADS && self.asked.insert(id) {
            self.wanted.insert(id);
        }
        self.wanted.contains(&id)
    }

    /// Loads the schemas that records have lacked. Returns true if there were any.
    pub async fn load_schemas(&mut self, deadline: Instant) -> bool {
        let wanted = std::mem::take(&mut self.wanted);
        for id in &wanted {
            if monotonic() < deadline {
                self.search.registry.get([*id]).await;
            }
        }
        !wanted.is_empty()
    }
}
