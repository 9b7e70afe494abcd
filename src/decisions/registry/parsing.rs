//! Resolves references, and parses schemas with them.

use std::collections::BTreeSet;
use std::sync::Arc;

use schemas::{Dependency, Format, Schema};

use crate::memory::parsed_bytes;
use crate::reads::Wanted;
use crate::request::Turn;
use crate::{Access, Code, Content, Guid, Result, State, Subject, Version};

/// The maximum number of schemas that one schema may refer to, directly or not.
const MAX_DEPENDENCIES: usize = 1_000;
/// The maximum length of a chain of references.
const MAX_DEPTH: usize = 100;

/// Caches the expensive results of a decision, in case the same request must be decided again.
#[derive(Default)]
pub struct Memo {
    /// The request's parsed schema, with the key under which it may be reused: the guids of its dependencies and of its
    /// content, and the checks that it has passed.
    parsed: Option<(Vec<Guid>, Checks, Arc<Schema>)>,
    /// About how much memory that schema takes.
    parsed_bytes: usize,
    /// The stored versions that were found compatible. The flag is true if the request's schema can read the version,
    /// and false if the version can read the request's schema.
    pub(crate) compatible: BTreeSet<(Guid, bool)>,
}

/// How strictly a schema is checked, from least to most. A schema that passes one level also passes the earlier levels.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Checks {
    Stored,
    Unvalidated,
    All,
}

/// The schema of a request, in the form in which it would be stored.
pub(crate) struct Candidate {
    pub(crate) content: Content,
    pub(crate) schema: Arc<Schema>,
    /// True if `content` is the normal form.
    pub(crate) is_normalized: bool,
}

#[derive(Default)]
struct Dependencies<'a> {
    in_order: Vec<Dependency<'a>>,
    guids: Vec<Guid>,
    names: BTreeSet<&'a str>,
}

impl<'a> Dependencies<'a> {
    fn of(state: &'a State, subject: &Subject, content: &'a Content) -> Result<Self> {
        let mut found = Self::default();
        found.add(state, subject, content, 0)?;
        Ok(found)
    }

    /// Returns the memory for parsing a schema with these dependencies.
    fn parsed_bytes(&self, content: &Content) -> usize {
        parsed_bytes(content.text.len() + self.in_order.iter().map(|it| it.text.len()).sum::<usize>())
    }

    fn add(&mut self, state: &'a State, subject: &Subject, content: &'a Content, depth: usize) -> Result<()> {
        for reference in &content.references {
            if !self.names.insert(&reference.name) {
                continue;
            }
            if depth == MAX_DEPTH || self.names.len() > MAX_DEPENDENCIES {
                let limits = format!("a schema may use {MAX_DEPENDENCIES} others, in chains of up to {MAX_DEPTH}");
                return Err(Code::TooLarge.with(limits));
            }
            let target = subject.sibling(&reference.subject);
            let version =
                state.version(&target, reference.version).ok_or_else(|| dangling(&target, reference.version))?;
            self.add(state, &target, &version.content, depth + 1)?;
            self.in_order.push(Dependency { name: &reference.name, text: &version.content.text });
            self.guids.push(version.guid);
        }
        Ok(())
    }
}

fn dangling(target: &Subject, number: i32) -> crate::Error {
    Code::InvalidSchema.with(format!("Invalid reference: {target} has no version {number}"))
}

fn format(content: &Content) -> Result<Format> {
    let unknown =
        || Code::InvalidSchema.with(format!("the schemaType {} is not AVRO, JSON or PROTOBUF", content.format));
    Format::from_name(&content.format).ok_or_else(unknown)
}

impl State {
    /// Parses a stored version with its references.
    ///
    /// # Errors
    /// The version is invalid or too large. This can happen if another registry has stored it.
    pub fn parse(&self, version: &Version) -> Result<Schema> {
        let dependencies = Dependencies::of(self, &version.subject, &version.content)?;
        Ok(Schema::parse_stored(format(&version.content)?, &version.content.text, &dependencies.in_order)?)
    }
}

impl<'a> Turn<'a> {
    fn check_time(&self) -> Result<()> {
        if self.caller.has_time() {
            Ok(())
        } else {
            Err(Code::Timeout.with("the subject's versions take too long to check"))
        }
    }

    /// Checks that there is time to parse a version, and memory to hold it in addition to the request's schema.
    pub(crate) fn prepare_parsing(&self, version: &Version) -> Result<()> {
        self.check_time()?;
        match Dependencies::of(self.state, &version.subject, &version.content) {
            Ok(dependencies) => self.reserve(self.memo.parsed_bytes + dependencies.parsed_bytes(&version.content)),
            Err(_) => Ok(()),
        }
    }

    pub(crate) fn parse_stored(&self, version: &Version) -> Result<Schema> {
        self.prepare_parsing(version)?;
        let Version { subject, number, .. } = version;
        self.state
            .parse(version)
            .map_err(|error| error.code.with(format!("{subject}, version {number}: {}", error.message)))
    }

    /// Parses the schema of a request. With `is_lenient`, the schema gets only the checks of a stored schema, and may
    /// refer to soft-deleted versions.
    pub(crate) fn candidate(&mut self, subject: &Subject, mut content: Content, is_lenient: bool) -> Result<Candidate> {
        self.check_time()?;
        if content.text.trim().is_empty() {
            return Err(Code::InvalidSchema.with("Invalid schema: it is empty"));
        }
        for reference in &mut content.references {
            let target = subject.sibling(&reference.subject);
            let wanted = if reference.version == -1 { Wanted::Latest } else { Wanted::Number(reference.version) };
            let version = self.find(&target, wanted, is_lenient);
            if !version.is_some_and(|version| self.may_read(version)) {
                self.require(Access::Describe, &target)?;
            }
            reference.version = version.ok_or_else(|| dangling(&target, reference.version))?.number;
        }
        let dependencies = Dependencies::of(self.state, subject, &content)?;
        let parsed_bytes = dependencies.parsed_bytes(&content);
        self.reserve(parsed_bytes)?;
        let Dependencies { in_order, mut guids, .. } = dependencies;
        guids.push(content.guid());
        let checks = if is_lenient {
            Checks::Stored
        } else if self.state.config(subject).validates() {
            Checks::All
        } else {
            Checks::Unvalidated
        };
        let schema = match &self.memo.parsed {
            Some((known, passed, schema)) if *known == guids && *passed >= checks => schema.clone(),
            _ => {
                let parse = match checks {
                    Checks::Stored => Schema::parse_stored,
                    Checks::Unvalidated => Schema::parse_unvalidated,
                    Checks::All => Schema::parse,
                };
                *self.memo = Memo::default();
                let schema = Arc::new(parse(format(&content)?, &content.text, &in_order)?);
                *self.memo = Memo { parsed: Some((guids, checks, schema.clone())), parsed_bytes, ..Memo::default() };
                schema
            }
        };
        let is_normalized = self.request.flag("normalize") || self.state.config(subject).normalizes();
        if is_normalized {
            content.text = schema.normalized()?;
            content.references.sort();
            content.references.dedup();
        } else {
            content.text = schema.text().to_owned();
        }
        Ok(Candidate { content, schema, is_normalized })
    }
}
