//! Downloads a schema and, transitively, those that it refers to.

use std::collections::BTreeSet;

use host::clock::{Instant, monotonic};
use serde::Deserialize;

use crate::schema::{Reference, Schema, SchemaError};
use crate::{Encoder, SchemaId, subject};

/// The maximum number of schemas that one schema refers to, directly or not.
const MAX_REFERENCES: usize = 1_000;
/// The maximum length of a chain of references.
const MAX_DEPTH: usize = 100;
/// No further reference is requested after this time.
const TIMEOUT_MS: u64 = 30_000;

/// Returns the document at a path of the registry, or `None` if there is none.
type Fetch<'a> = &'a dyn Fn(&str) -> Result<Option<String>, SchemaError>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    id: Option<i32>,
    subject: Option<String>,
    version: Option<i32>,
    rule_set: Option<serde_json::Value>,
    /// Absent for Avro.
    schema_type: Option<String>,
    schema: String,
    references: Option<Vec<Link>>,
}

#[derive(Deserialize)]
struct Link {
    name: String,
    subject: String,
    version: i32,
}

struct Download<'a> {
    fetch: Fetch<'a>,
    started: Instant,
    text_bytes: usize,
    /// The names of the references that have been requested. Each is requested only once, so cycles end.
    names: BTreeSet<String>,
    references: Vec<Reference>,
}

pub fn schema(id: SchemaId, topic: Option<&str>, fetch: Fetch<'_>) -> Result<Schema, SchemaError> {
    let mut download = Download::new(fetch);
    let root = match (id, topic) {
        (SchemaId::Number(id), Some(topic)) => download.get_for_topic(id, topic),
        (SchemaId::Number(_), None) => download.get(&format!("/schemas/ids/{id}")),
        (SchemaId::Guid(_), _) => download.get(&format!("/schemas/guids/{id}")),
    };
    let root = root?.ok_or(SchemaError::Unknown)?;
    let schema_type = root.schema_type.as_deref().unwrap_or("AVRO");
    // JSON can be decoded without its schema, so its references are not needed.
    if schema_type != "JSON" {
        download.follow(root.subject.as_deref().unwrap_or_default(), root.references.unwrap_or_default(), 0)?;
    }
    let mut schema = Schema::parse(schema_type, &root.schema, &download.references)?;
    schema.version = root.subject.zip(root.version);
    Ok(schema)
}

pub fn encoder(
    subject: &str,
    version: Option<i32>,
    message: Option<&str>,
    fetch: Fetch<'_>,
) -> Result<Encoder, SchemaError> {
    let mut download = Download::new(fetch);
    let version = version.map_or("latest".to_owned(), |version| version.to_string());
    let path = format!("/subjects/{}/versions/{version}", subject::escaped(subject));
    let root = download.get(&path)?.ok_or(SchemaError::Unknown)?;
    // Refuse a schema with rules. A rule may encrypt a field, and we must not write that field unencrypted.
    if root.rule_set.is_some_and(|set| ["domainRules", "encodingRules"].iter().any(|rules| set[rules][0].is_object())) {
        return Err(SchemaError::Unsuitable("it has rules, which only a serializer can run".to_owned()));
    }
    let id = root.id.ok_or_else(|| SchemaError::Unavailable("the response has no id".to_owned()))?;
    download.follow(root.subject.as_deref().unwrap_or(subject), root.references.unwrap_or_default(), 0)?;
    Encoder::new(id, root.schema_type.as_deref().unwrap_or("AVRO"), &root.schema, &download.references, message)
}

impl<'a> Download<'a> {
    fn new(fetch: Fetch<'a>) -> Self {
        Self { fetch, started: monotonic(), text_bytes: 0, names: BTreeSet::new(), references: Vec::new() }
    }

    /// Downloads the schema for an id that was found in a record of `topic`. A registry can have several contexts
    /// (namespaces of subjects), and the same id can stand for a different schema in each. We prefer a context in which
    /// the topic's key or value subject has this id, and otherwise use the default context.
    fn get_for_topic(&mut self, id: i32, topic: &str) -> Result<Option<Response>, SchemaError> {
        let path = |name: &str| format!("/schemas/ids/{id}?subject={}", subject::escaped(name));
        let name = format!("{topic}-value");
        match self.get(&path(&name)) {
            Ok(Some(found)) if found.subject.as_deref().is_some_and(|own| subject::split(own).1 == name) => {
                Ok(Some(found))
            }
            Err(SchemaError::NoRegistry) => Err(SchemaError::NoRegistry),
            _ => {
                self.text_bytes = 0;
                self.get(&path(&format!("{topic}-key")))
            }
        }
    }

    fn follow(&mut self, referrer: &str, links: Vec<Link>, depth: usize) -> Result<(), SchemaError> {
        if links.len() > MAX_REFERENCES {
            return Err(SchemaError::TooLarge("it refers to too many other schemas".into()));
        }
        for Link { name, subject, version } in links {
            if !self.names.insert(name.clone()) {
                continue;
            }
            if self.names.len() > MAX_REFERENCES || depth == MAX_DEPTH {
                return Err(SchemaError::TooLarge("it refers to too many other schemas".into()));
            }
            let subject = subject::referred(referrer, &subject);
            let missing = || SchemaError::invalid(format!("the registry has no version {version} of {subject}"));
            // A schema keeps working after the version that it refers to was soft-deleted.
            let version = if version < 0 { "latest".to_owned() } else { format!("{version}?deleted=true") };
            let path = format!("/subjects/{}/versions/{version}", subject::escaped(&subject));
            let response = self.get(&path)?.ok_or_else(missing)?;
            self.follow(&subject, response.references.unwrap_or_default(), depth + 1)?;
            self.references.push(Reference { name, text: response.schema });
        }
        Ok(())
    }

    fn get(&mut self, path: &str) -> Result<Option<Response>, SchemaError> {
        if self.started.elapsed_ms() > TIMEOUT_MS {
            return Err(SchemaError::Unavailable("it timed out".to_owned()));
        }
        let Some(body) = (self.fetch)(path)? else { return Ok(None) };
        let not_a_schema = |_| SchemaError::Unavailable("the response is not a schema".to_owned());
        let response: Response = serde_json::from_str(&body).map_err(not_a_schema)?;
        self.text_bytes += response.schema.len();
        if self.text_bytes > schemas::MAX_TOTAL_BYTES {
            let limit = schemas::MAX_TOTAL_BYTES >> 20;
            return Err(SchemaError::TooLarge(format!("with its references, it is longer than {limit} MiB").into()));
        }
        Ok(Some(response))
    }
}
