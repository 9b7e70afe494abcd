//! A client for a Confluent-compatible schema registry, such as Apicurio or Karapace, with a cache by schema id.

pub mod download;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use host::clock::{Instant, monotonic};

use crate::schema::{Schema, SchemaError};
use crate::{Encoder, SchemaId};

/// The maximum number of cached schemas.
const MAX_SCHEMAS: usize = 1_000;
/// The maximum memory for cached schemas.
const MAX_CACHED_BYTES: usize = 64 << 20;
/// The maximum number of schemas loaded for one page of the console.
const MAX_LOADS: usize = 100;
/// The timeout for loading all schemas of one page.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for one request to a registry at a URL.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The backoff after a lookup fails or times out, in milliseconds.
const RETRY_MS: u64 = 60_000;

/// A schema, or why it is missing.
pub type Lookup = Result<Arc<Schema>, SchemaError>;

/// The schemas of the values on a page, by schema id.
pub type Schemas = BTreeMap<SchemaId, Lookup>;

type Fetch = dyn Fn(&str) -> Result<Option<String>, SchemaError> + Send + Sync;

/// A schema registry. Clones share their cache.
#[derive(Clone)]
pub struct SchemaRegistry {
    fetch: Arc<Fetch>,
    /// The topic whose records are decoded. Its subjects show which context an id belongs to.
    topic: Option<Arc<str>>,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Default)]
struct Cache {
    /// The result of each lookup, with its time.
    entries: BTreeMap<SchemaId, (Lookup, Instant)>,
    /// The ids of the entries, the oldest first.
    order: VecDeque<SchemaId>,
    /// When a page last timed out waiting for the registry.
    silent_since: Option<Instant>,
    /// True once the cluster has answered that it has no registry.
    is_absent: bool,
}

impl SchemaRegistry {
    /// Creates a client for the registry at this address, such as `http://user:password@registry:8081`.
    pub fn at(url: &str) -> Self {
        let api = tls::https::RestApi::at(url);
        let fetch = move |path: &str| {
            let warn = |error: &String| tracing::warn!("a request to the schema registry failed: {error}");
            let document = match api.call("GET", path, None, REQUEST_TIMEOUT) {
                Ok((200..300, body)) => Ok(Some(String::from_utf8_lossy(&body).into_owned())),
                Ok((404, _)) => Ok(None),
                Ok((status, _)) => Err(format!("http status: {status}")),
                Err(error) => Err(error),
            };
            document.inspect_err(warn).map_err(SchemaError::Unavailable)
        };
        Self { fetch: Arc::new(fetch), topic: None, cache: Arc::default() }
    }

    /// Creates a client for the records of one topic. `fetch` blocks, and returns the document at a path, if it exists.
    pub fn for_topic(
        topic: &str,
        fetch: impl Fn(&str) -> Result<Option<String>, SchemaError> + Send + Sync + 'static,
    ) -> Self {
        Self { fetch: Arc::new(fetch), topic: Some(topic.into()), cache: Arc::default() }
    }

    /// Returns the encoder for a version of a subject, by default the latest. `message` chooses a Protobuf message.
    ///
    /// # Errors
    /// The schema cannot be downloaded or used.
    pub async fn encoder(
        &self,
        subject: &str,
        version: Option<i32>,
        message: Option<&str>,
    ) -> Result<Encoder, SchemaError> {
        let (fetch, subject, message) = (self.fetch.clone(), subject.to_owned(), message.map(str::to_owned));
        let load = host::task::blocking(move || download::encoder(&subject, version, message.as_deref(), &*fetch));
        load.await.map_err(SchemaError::invalid)?
    }

    /// Looks up the schemas for a page of the console, and waits only briefly for them. If there is no registry, the
    /// result is empty.
    pub async fn get(&self, ids: impl IntoIterator<Item = SchemaId>) -> Schemas {
        let (mut found, mut loads, deadline) = (Schemas::new(), 0, monotonic().plus(TIMEOUT));
        let timed_out = || Err(SchemaError::Unavailable("it timed out".to_owned()));
        for id in ids {
            if found.contains_key(&id) {
                continue;
            }
            let (cached, silent_since) = {
                let cache = self.cache();
                (cache.get(id), cache.silent_since)
            };
            let lookup = match cached {
                Some(lookup) => lookup,
                None if silent_since.is_some_and(|since| since.elapsed_ms() < RETRY_MS) => timed_out(),
                None if loads == MAX_LOADS || bytes(found.values()) > MAX_CACHED_BYTES => continue,
                None => {
                    loads += 1;
                    let registry = self.clone();
                    let load = host::task::blocking(move || registry.load(id));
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
            if !matches!(lookup, Err(SchemaError::NoRegistry)) {
                found.insert(id, lookup);
            }
        }
        found
    }

    /// Returns one schema, and blocks while it is downloaded.
    ///
    /// # Errors
    /// The lookup fails, or has failed within the last minute.
    pub fn load(&self, id: SchemaId) -> Result<Arc<Schema>, SchemaError> {
        if let Some(lookup) = self.cache().get(id) {
            return lookup;
        }
        let lookup = download::schema(id, self.topic.as_deref(), &*self.fetch).map(Arc::new);
        self.cache().insert(id, lookup.clone());
        lookup
    }

    /// Returns one schema without waiting for the registry.
    ///
    /// # Errors
    /// The schema is not in the cache, or its lookup has failed within the last minute.
    pub fn cached(&self, id: SchemaId) -> Lookup {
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
    fn get(&self, id: SchemaId) -> Option<Lookup> {
        if self.is_absent {
            return Some(Err(SchemaError::NoRegistry));
        }
        let (lookup, time) = self.entries.get(&id)?;
        (lookup.is_ok() || time.elapsed_ms() < RETRY_MS).then(|| lookup.clone())
    }

    fn insert(&mut self, id: SchemaId, lookup: Lookup) {
        self.is_absent = self.entries.is_empty() && matches!(lookup, Err(SchemaError::NoRegistry));
        if self.entries.insert(id, (lookup, monotonic())).is_none() {
            self.order.push_back(id);
        }
        // Always keep the newest schema, however large it is. Otherwise it would be loaded again for each record.
        while self.entries.len() > MAX_SCHEMAS
            || (self.entries.len() > 1 && bytes(self.entries.values().map(|(lookup, _)| lookup)) > MAX_CACHED_BYTES)
        {
            let Some(oldest) = self.order.pop_front() else { break };
            self.entries.remove(&oldest);
        }
    }
}

fn bytes<'a>(lookups: impl Iterator<Item = &'a Lookup>) -> usize {
    lookups.flatten().map(|schema| schema.bytes()).sum()
}
