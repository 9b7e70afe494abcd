//! The schemas of keys and values, from a Confluent-compatible schema registry such as Apicurio or Karapace.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use host::clock::{Instant, monotonic};
use serde_json::Value;

use crate::avro;

/// The maximum number of cached schemas.
const MAX_SCHEMAS: usize = 1_000;
/// The maximum number of schemas fetched for one page of the console.
const MAX_FETCHES: usize = 10;
/// The timeout for fetching all schemas of one page.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The backoff after a schema lookup fails or times out, in milliseconds.
const RETRY_MS: u64 = 60_000;

/// A schema registry client, with a cache by schema id.
pub struct SchemaRegistry {
    /// The address of the registry; `None` if there is none.
    url: Option<String>,
    schemas: Mutex<BTreeMap<i32, Entry>>,
    /// When a request to the registry last timed out.
    silent_since: Mutex<Option<Instant>>,
}

/// A schema.
#[derive(Debug)]
pub enum Schema {
    Avro(avro::Schema),
    Protobuf,
    /// JSON Schema: the values are JSON.
    Json,
}

/// A cache entry: a schema, or the time at which its lookup failed.
#[derive(Clone)]
enum Entry {
    Known(Arc<Schema>),
    Missing(Instant),
}

impl SchemaRegistry {
    /// Creates a client for the registry at this address, such as `http://registry:8081`.
    pub fn new(url: Option<String>) -> Self {
        Self {
            url: url.map(|url| url.trim_end_matches('/').to_owned()),
            schemas: Mutex::default(),
            silent_since: Mutex::default(),
        }
    }

    /// Returns the schemas with these ids. A schema is omitted if its lookup fails, or if the lookup is skipped because
    /// of a backoff or `MAX_FETCHES`.
    pub async fn get(&self, ids: impl IntoIterator<Item = i32>) -> BTreeMap<i32, Arc<Schema>> {
        let Some(url) = &self.url else { return BTreeMap::new() };
        let (mut found, mut fetches, deadline) = (BTreeMap::new(), 0, monotonic().plus(TIMEOUT));
        for id in ids {
            if found.contains_key(&id) {
                continue;
            }
            let entry = match self.schemas.lock().unwrap_or_else(PoisonError::into_inner).get(&id).cloned() {
                Some(Entry::Missing(since)) if since.elapsed_ms() >= RETRY_MS => None,
                entry => entry,
            };
            let entry = match entry {
                Some(entry) => entry,
                None if fetches == MAX_FETCHES || self.is_silent() => continue,
                None => {
                    fetches += 1;
                    let fetch = self.fetch(format!("{url}/schemas/ids/{id}"), id);
                    let Ok(entry) = host::task::timeout_at(deadline, fetch).await else {
                        tracing::warn!("a request to the schema registry timed out");
                        *self.silent_since.lock().unwrap_or_else(PoisonError::into_inner) = Some(monotonic());
                        continue;
                    };
                    entry
                }
            };
            if let Entry::Known(schema) = entry {
                found.insert(id, schema);
            }
        }
        found
    }

    /// Returns true during the backoff after a request to the registry timed out.
    fn is_silent(&self) -> bool {
        let since = *self.silent_since.lock().unwrap_or_else(PoisonError::into_inner);
        since.is_some_and(|since| since.elapsed_ms() < RETRY_MS)
    }

    async fn fetch(&self, url: String, id: i32) -> Entry {
        let response = host::task::blocking(move || tls::https::fetch(&url)).await;
        let schema = response.map_err(|error| error.to_string()).flatten().and_then(|response| parse(&response));
        let entry = match schema {
            Ok(schema) => Entry::Known(Arc::new(schema)),
            Err(error) => {
                tracing::warn!("cannot load schema {id} from the schema registry: {error}");
                Entry::Missing(monotonic())
            }
        };
        let mut schemas = self.schemas.lock().unwrap_or_else(PoisonError::into_inner);
        if schemas.len() >= MAX_SCHEMAS {
            schemas.pop_first();
        }
        schemas.insert(id, entry.clone());
        entry
    }
}

/// Parses a registry response. A missing schema type means Avro.
fn parse(response: &str) -> Result<Schema, String> {
    let response: Value = serde_json::from_str(response).map_err(|error| error.to_string())?;
    match response["schemaType"].as_str() {
        Some("PROTOBUF") => Ok(Schema::Protobuf),
        Some("JSON") => Ok(Schema::Json),
        Some("AVRO") | None => {
            let schema = response["schema"].as_str().ok_or("the response has no schema")?;
            avro::Schema::new(schema).map(Schema::Avro).map_err(|error| error.to_string())
        }
        Some(other) => Err(format!("schemas of type {other} are not supported")),
    }
}
