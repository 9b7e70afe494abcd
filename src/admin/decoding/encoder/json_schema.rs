//! Validates JSON with a JSON Schema. A `$ref` leads only to the references in the registry; nothing is downloaded.

mod outline;

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use jsonschema::{Draft, PatternOptions, Registry, Retrieve, Uri};
use serde_json::Value;

use super::tree::not_json;
use super::{EncodeError, Encoded};
use crate::schema::{Reference, SchemaError};
use outline::Outline;

/// The address of a schema without an `$id`.
const BASE_URI: &str = "json-schema:///";
/// The maximum size of a compiled pattern.
const MAX_PATTERN_BYTES: usize = 1 << 20;
/// The maximum number of times that one match of a pattern backtracks.
const MAX_BACKTRACKS: usize = 10_000;

#[derive(Debug)]
pub struct Validator {
    compiled: jsonschema::Validator,
    outline: Outline,
}

impl Validator {
    pub fn new(text: &str, references: &[Reference]) -> Result<Self, SchemaError> {
        let root: Value = serde_json::from_str(text).map_err(SchemaError::invalid)?;
        // As in Confluent's serializers, draft 7 is the default.
        let draft = match Draft::Draft7.detect(&root) {
            Draft::Unknown => Draft::Draft7,
            draft => draft,
        };
        let registry = Registry::new().draft(draft).retriever(References::new(references));
        let registry = registry.add(BASE_URI, draft.create_resource_ref(&root)).and_then(|registry| registry.prepare());
        let registry = registry.map_err(SchemaError::invalid)?;
        let outline = Outline::new(&registry)?;
        let patterns = PatternOptions::fancy_regex().size_limit(MAX_PATTERN_BYTES).backtrack_limit(MAX_BACKTRACKS);
        let options = jsonschema::options().with_draft(draft).with_registry(&registry).with_pattern_options(patterns);
        let compiled = options.offline().build(&root).map_err(SchemaError::invalid)?;
        Ok(Self { compiled, outline })
    }

    pub fn check(&self, text: &str, max_steps: usize) -> Encoded {
        let value = serde_json::from_str(text).map_err(not_json)?;
        if !self.outline.is_affordable(&value, max_steps) {
            return Err(EncodeError::too_complex());
        }
        let Err(error) = self.compiled.validate(&value) else { return Ok(()) };
        let steps = error.instance_path().as_str().rsplit('/').filter(|step| !step.is_empty());
        let steps = steps.map(|step| step.replace("~1", "/").replace("~0", "~"));
        Err(steps.fold(EncodeError::new(error.masked_with("it")), EncodeError::within))
    }
}

struct References {
    all: Vec<Reference>,
    /// How many more bytes of referenced schemas the validator may retrieve. Without this limit, a schema that refers
    /// to itself by a relative path would be retrieved for ever, under a new address each time.
    bytes_left: AtomicUsize,
}

impl References {
    const MAX_BYTES: usize = 4 << 20;

    fn new(all: &[Reference]) -> Self {
        Self { all: all.to_vec(), bytes_left: Self::MAX_BYTES.into() }
    }
}

impl Retrieve for References {
    /// Returns the referenced schema whose name matches the end of `uri`. The whole URI need not match, because the
    /// registry names a reference as its `$ref` is written, and that may be a relative URI.
    fn retrieve(&self, uri: &Uri<String>) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
        let is_named = |reference: &&Reference| {
            let name = reference.name.split('#').next().unwrap_or_default().trim_start_matches(['.', '/']);
            uri.as_str().strip_suffix(name).is_some_and(|base| base.is_empty() || base.ends_with('/'))
        };
        let found = self.all.iter().filter(is_named).max_by_key(|reference| reference.name.len());
        let text = &found.ok_or("it is not among the references")?.text;
        let left = self.bytes_left.load(Relaxed).checked_sub(uri.as_str().len() + text.len());
        self.bytes_left.store(left.ok_or("the references have no end")?, Relaxed);
        Ok(serde_json::from_str(text)?)
    }
}
