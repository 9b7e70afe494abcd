//! Downloads a schema and, transitively, those that it refers to.

use std::collections::BTreeSet;

use host::clock::{Instant, monotonic};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use crate::schema::{Reference, Schema, SchemaError};

/// The maximum number of schemas that one schema refers to, directly or not.
const MAX_REFERENCES: usize = 100;
/// The maximum length of the text of a schema and its references.
const MAX_TEXT_BYTES: usize = 1 << 20;
/// No further reference is requested after this time.
const TIMEOUT_MS: u64 = 30_000;
/// The characters of a subject that are escaped in a URL.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Returns the document at a path of the registry, or `None` if there is none.
type Fetch<'a> = &'a dyn Fn(&str) -> Result<Option<String>, String>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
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
    /// The names of the references that were requested. A cycle ends here.
    names: BTreeSet<String>,
    references: Vec<Reference>,
}

pub fn schema(id: i32, fetch: Fetch<'_>) -> Result<Schema, SchemaError> {
    let mut download =
        Download { fetch, started: monotonic(), text_bytes: 0, names: BTreeSet::new(), references: Vec::new() };
    let root = download.get(&format!("/schemas/ids/{id}"))?.ok_or(SchemaError::Unknown)?;
    let schema_type = root.schema_type.as_deref().unwrap_or("AVRO");
    // JSON is read without its schema.
    if schema_type != "JSON" {
        download.follow(root.references.unwrap_or_default())?;
    }
    Schema::parse(schema_type, &root.schema, &download.references)
}

impl Download<'_> {
    fn follow(&mut self, links: Vec<Link>) -> Result<(), SchemaError> {
        if links.len() > MAX_REFERENCES {
            return Err(SchemaError::TooLarge("it refers to too many other schemas"));
        }
        for Link { name, subject, version } in links {
            if !self.names.insert(name.clone()) {
                continue;
            }
            if self.names.len() > MAX_REFERENCES {
                return Err(SchemaError::TooLarge("it refers to too many other schemas"));
            }
            let missing = || SchemaError::invalid(format!("the registry has no version {version} of {subject}"));
            // As a part of a path, these would name another resource.
            if matches!(subject.as_str(), "" | "." | "..") {
                return Err(missing());
            }
            // A schema keeps working after the version that it refers to was soft-deleted.
            let version = if version < 0 { "latest".to_owned() } else { format!("{version}?deleted=true") };
            let path = format!("/subjects/{}/versions/{version}", utf8_percent_encode(&subject, RESERVED));
            let response = self.get(&path)?.ok_or_else(missing)?;
            self.follow(response.references.unwrap_or_default())?;
            self.references.push(Reference { name, text: response.schema });
        }
        Ok(())
    }

    fn get(&mut self, path: &str) -> Result<Option<Response>, SchemaError> {
        if self.started.elapsed_ms() > TIMEOUT_MS {
            return Err(SchemaError::Unavailable("it timed out".to_owned()));
        }
        let Some(body) = (self.fetch)(path).map_err(SchemaError::Unavailable)? else { return Ok(None) };
        self.text_bytes += body.len();
        if self.text_bytes > MAX_TEXT_BYTES {
            return Err(SchemaError::TooLarge("with its references, it is longer than 1 MiB"));
        }
        let not_a_schema = |_| SchemaError::Unavailable("the response is not a schema".to_owned());
        serde_json::from_str(&body).map(Some).map_err(not_a_schema)
    }
}
