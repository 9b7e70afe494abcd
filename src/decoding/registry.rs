//! A client for a Confluent-compatible schema registry, such as Apicurio or Karapace, with a cache by schema id.

pub mod download;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use host::clock::{Instant, monotonic};

use crate::schema::{Schema, SchemaError};

/// The maximum number of cached schemas.
const MAX_SCHEMAS: usize = 1_000;
/// The maximum memory for cached schemas.
const MAX_CACHED_BYTES: usize = 64 << 20;
/// The maximum number of schemas loaded for one page of the console.
const MAX_LOADS: usize = 10;
/// The timeout for loading all schemas of one page.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The backoff after a lookup fails or times out, in milliseconds.
const RETRY_MS: u64 = 60_000;

/// A schema, or why it is missing.
pub type Lookup = Result<Arc<Schema>, SchemaError>;

/// The schemas of the values on a page, by schema id.
pub type Schemas = BTreeMap<i32, Lookup>;

/// A schema registry. Clones share their cache.
#[derive(Clone)]
pub struct SchemaRegistry {
    /// The address, which may contain a password; `None` if there is no registry.
    url: Option<Arc<str>>,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Default)]
struct Cache {
    /// The result of each lookup, with its time.
    entries: BTreeMap<i32, (Lookup, Instant)>,
    /// The ids of the entries, the oldest first.
    order: VecDeque<i32>,
    /// When a page last waited for the registry in vain.
    silent_since: Option<Instant>,
}

impl SchemaRegistry {
    /// Creates a client for the registry at this address, such as `http://user:password@registry:8081`.
    pub fn new(url: Option<String>) -> Self {
        Self { url: url.map(|url| url.trim_end_matches('/').into()), cache: Arc::default() }
    }

    /// Looks up the schemas for a page, which waits only briefly for them. Without a registry, the result is empty.
    pub async fn get(&self, ids: impl IntoIterator<Item = i32>) -> Schemas {
        let (mut found, mut loads, deadline) = (Schemas::new(), 0, monotonic().plus(TIMEOUT));
        let timed_out = || Err(SchemaError::Unavailable("it timed out".to_owned()));
        for id in ids {
            if self.url.is_none() || found.contains_key(&id) {
                continue;
            }
            let (cached, silent_since) = {
                let cache = self.cache();
                (cache.get(id), cache.silent_since)
            };
            let lookup = match cached {
                Some(lookup) => lookup,
                None if silent_since.is_some_and(|since| since.elapsed_ms() < RETRY_MS) => timed_out(),
                None if loads == MAX_LOADS => continue,
                None => {
                    loads += 1;
                    let registry = self.clone();
                    let warn = move |error: &SchemaError| tracing::warn!("schema {id} cannot be used: {error}");
                    let load = host::task::blocking(move || registry.load(id).inspect_err(warn));
                    // A load that takes too long for this page goes on, and fills the cache for the next one.
                    match host::task::timeout_at(deadline, load).await {
                        Ok(lookup) => lookup.unwrap_or_else(|panic| Err(SchemaError::invalid(panic))),
                        Err(_) => {
                            tracing::warn!("a request to the schema registry timed out");
                            self.cache().silent_since = Some(monotonic());
                            timed_out()
                        }
                    }
                }
            };
            found.insert(id, lookup);
        }
        found
    }

    /// Returns one schema, and blocks while it is downloaded.
    ///
    /// # Errors
    /// The lookup fails, or has failed within the last minute.
    pub fn load(&self, id: i32) -> Result<Arc<Schema>, SchemaError> {
        if let Some(lookup) = self.cache().get(id) {
            return lookup;
        }
        let url = self.url.as_deref().ok_or(SchemaError::NoRegistry)?;
        let lookup = download::schema(id, &|path| tls::https::fetch_if_exists(&format!("{url}{path}"))).map(Arc::new);
        self.cache().insert(id, lookup.clone());
        lookup
    }

    /// Returns one schema without waiting for the registry.
    ///
    /// # Errors
    /// The schema is not in the cache, or its lookup has failed within the last minute.
    pub fn cached(&self, id: i32) -> Lookup {
        if self.url.is_none() {
            return Err(SchemaError::NoRegistry);
        }
        self.cache().get(id).unwrap_or(Err(SchemaError::NotLoaded))
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl std::fmt::Debug for SchemaRegistry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SchemaRegistry").finish_non_exhaustive()
    }
}

impl Cache {
    fn get(&self, id: i32) -> Option<Lookup> {
        let (lookup, time) = self.entries.get(&id)?;
        (lookup.is_ok() || time.elapsed_ms() < RETRY_MS).then(|| lookup.clone())
    }

    fn insert(&mut self, id: i32, lookup: Lookup) {
        if self.entries.insert(id, (lookup, monotonic())).is_none() {
            self.order.push_back(id);
        }
        while self.entries.len() > MAX_SCHEMAS || self.bytes() > MAX_CACHED_BYTES {
            let Some(oldest) = self.order.pop_front() else { break };
            self.entries.remove(&oldest);
        }
    }

    fn bytes(&self) -> usize {
        self.entries.values().filter_map(|(lookup, _)| lookup.as_ref().ok()).map(|schema| schema.bytes()).sum()
    }
}
