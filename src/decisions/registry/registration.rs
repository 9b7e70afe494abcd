//! Registers, imports and looks up schemas.

use schemas::Format;
use serde_json::{Value, json};

use crate::content::{VERSION_PROPERTY, check_size, int, merged, metadata, rule_set};
use crate::parsing::Candidate;
use crate::reads::no_subject;
use crate::record::Key;
use crate::request::{Turn, outside_strings};
use crate::settings::IMPORT;
use crate::{Access, Code, Content, Error, Object, Result, Subject, Version};

/// The maximum number of contexts. It is limited because the highest ids of all contexts must fit into one record.
const MAX_CONTEXTS: usize = 1_000;

/// The id and the version that a request asks for.
#[derive(Clone, Copy)]
struct Asked {
    id: Option<i32>,
    number: Option<i32>,
    /// True if the request has version -1. The schema must then become the latest version, even if an earlier version
    /// already has it.
    is_latest: bool,
}

impl Asked {
    fn read(body: &Object) -> Result<Self> {
        for name in ["schemaTagsToAdd", "schemaTagsToRemove", "propagateSchemaTags"] {
            if body.get(name).is_some_and(|value| ![json!(null), json!([]), json!(false)].contains(value)) {
                return Err(Error::unsupported(name));
            }
        }
        let positive = |name: &str| match body.get(name).filter(|value| !value.is_null()).map(int) {
            Some(None) => Err(Code::BadRequest.with(format!("{name} must be a number of 32 bits"))),
            number => Ok(number.flatten().filter(|number| *number > 0)),
        };
        let is_latest = body.get("version").and_then(int) == Some(-1);
        Ok(Self { id: positive("id")?, number: positive("version")?, is_latest })
    }

    fn fits(self, version: &Version) -> bool {
        self.id.is_none_or(|id| id == version.id) && self.number.is_none_or(|number| number == version.number)
    }
}

impl Turn<'_> {
    pub(crate) fn look_up(&mut self, subject: &Subject) -> Result<Value> {
        // It is enough that the caller may read one version through a reference, because a Protobuf serializer also
        // looks up the files that its schema imports.
        if !self.sees(subject) && !self.state.versions(subject).any(|version| self.may_read(version)) {
            self.require(Access::Describe, subject)?;
        }
        let mut content = Content::take(&mut self.body()?)?;
        content.metadata.take_if(|metadata| metadata.is_empty());
        content.rules.take_if(|rules| rules.is_empty());
        let mut failure = no_subject(subject);
        for namesake in self.namesakes(subject) {
            let mut versions = self.listed(&namesake);
            if !self.sees(&namesake) {
                versions.retain(|version| self.may_read(version));
            }
            if versions.is_empty() {
                continue;
            }
            let error = match self.candidate(&namesake, content.clone(), true) {
                Ok(candidate) => match self.matching_version(&namesake, &versions, &candidate, true)? {
                    Some(same) if same.content == candidate.content => return self.show(same, &["ts", "deleted"]),
                    Some(alike) => return self.show(alike, &[]),
                    None => Code::NoSchema.with("Schema not found"),
                },
                Err(error) if error.code == Code::Timeout => return Err(error),
                Err(error) => error,
            };
            if namesake == *subject {
                failure = error;
            }
        }
        Err(failure)
    }

    pub(crate) fn register(&mut self, subject: &Subject) -> Result<Value> {
        subject.check()?;
        self.require(Access::Write, subject)?;
        let mut body = self.body()?;
        let (mut content, asked) = (Content::take(&mut body)?, Asked::read(&body)?);
        if let Some(latest) = self.state.live(subject).next_back().filter(|_| content.text.trim().is_empty()) {
            let mut latest = latest.content.clone();
            latest.set_version_property(None);
            content = Content {
                metadata: content.metadata.or(latest.metadata),
                rules: content.rules.or(latest.rules),
                ..latest
            };
        }
        let version = match asked.id {
            Some(id) if self.state.mode(subject) == IMPORT => self.import(subject, content, id, asked)?,
            _ => self.evolve(subject, content, asked)?,
        };
        self.show(&version, &["subject", "ts", "deleted"])
    }

    /// Returns the version that has this schema, and adds a new version if there is none.
    fn evolve(&mut self, subject: &Subject, content: Content, asked: Asked) -> Result<Version> {
        let live = Vec::from_iter(self.state.live(subject));
        let first = if asked.is_latest { live.len().saturating_sub(1) } else { 0 };
        let fitting = Vec::from_iter(live[first..].iter().copied().filter(|version| asked.fits(version)));
        // If the schema is invalid, parse it again leniently. An older registry may have accepted it, and its producers
        // must still find their version. The error is returned below if no version matches.
        let (mut candidate, validity) = match self.candidate(subject, content.clone(), false) {
            Ok(candidate) => (candidate, Ok(())),
            Err(error) if live.is_empty() || error.code != Code::InvalidSchema => return Err(error),
            Err(error) => (self.candidate(subject, content, true)?, Err(error)),
        };
        if let Some(version) = self.matching_version(subject, &fitting, &candidate, false)? {
            return Ok(version.clone());
        }
        validity?;
        self.state.config(subject).check_supported()?;
        self.check_writable(subject)?;
        if asked.id.is_some() {
            return Err(Code::NotPermitted.with(format!("{subject} is not in the mode IMPORT, so it takes no id")));
        }
        if self.state.mode(subject) == IMPORT {
            return Err(Code::NotPermitted.with(format!("{subject} is in the mode IMPORT, so a schema needs an id")));
        }
        let number = self.next_number(subject)?;
        if asked.number.is_some_and(|asked| asked != number) {
            return Err(Code::InvalidSchema.with(format!("{subject}: the next version is {number}")));
        }
        self.inherit(subject, &mut candidate.content)?;
        // The version number becomes part of the content. So a schema that the subject has had before gets a new id
        // when it is registered with a number, as in Confluent's registry.
        let follows_numbered = live.last().is_some_and(|latest| latest.content.property(VERSION_PROPERTY).is_some());
        let is_numbered = asked.is_latest || asked.number.is_some() || follows_numbered;
        if is_numbered && candidate.content.property(VERSION_PROPERTY).is_none() {
            candidate.content.set_version_property(Some(number));
        }
        let problems = self.problems(subject, &live, &candidate)?;
        if !problems.is_empty() {
            let (level, problems) = (self.state.config(subject).level(), problems.join("; "));
            return Err(Code::Incompatible.with(format!(
                "Schema being registered is incompatible with an earlier schema for subject \"{}\" ({level}): {problems}",
                subject.as_str()
            )));
        }
        let id = self.id_for(subject, &candidate.content)?;
        let is_replaced = |old: &&Version| old.is_deleted && old.id == id && self.state.referrers(old).next().is_none();
        self.records.extend(self.state.versions(subject).filter(is_replaced).map(|old| old.key().tombstone()));
        self.add(Version::new(subject.clone(), number, id, candidate.content))
    }

    fn import(&mut self, subject: &Subject, content: Content, id: i32, asked: Asked) -> Result<Version> {
        self.require(Access::AlterConfigs, &subject.context())?;
        let mut candidate = self.candidate(subject, content.clone(), true)?;
        if self.keeps_text(&content, &candidate) {
            candidate.is_normalized = false;
            candidate.content.text = content.text;
            if content.references.iter().all(|reference| reference.version != -1) {
                candidate.content.references = content.references;
            }
        }
        let content = match self.state.with_id(&subject.context(), id).next() {
            None => candidate.content,
            Some(holder) if self.is_same(holder, &candidate)? => holder.content.clone(),
            Some(_) => return Err(Code::NotPermitted.with(format!("the id {id} belongs to another schema"))),
        };
        if let Some(version) = self.state.live(subject).rfind(|version| asked.fits(version)) {
            return Ok(version.clone());
        }
        let number = asked.number.map_or_else(|| self.next_number(subject), Ok)?;
        if self.state.version(subject, number).is_some_and(|version| version.id != id) {
            let advice = "delete it permanently first";
            return Err(Code::NotPermitted.with(format!("{subject} has another schema as version {number}; {advice}")));
        }
        self.add(Version::new(subject.clone(), number, id, content))
    }

    /// Returns true if an import stores the text exactly as it was sent, so that its guid stays the same. We do that
    /// for text that looks as if another registry has printed it. JSON with white space is assumed to come from a
    /// person, and is printed anew unless the request sets `verbatim`.
    fn keeps_text(&self, sent: &Content, candidate: &Candidate) -> bool {
        if self.request.flag("verbatim") {
            return true;
        }
        if self.request.flag("normalize") || candidate.schema.is_descriptor() {
            return false;
        }
        match candidate.schema.format() {
            Format::Protobuf => sent.text.ends_with('\n'),
            Format::Avro | Format::Json => outside_strings(sent.text.as_bytes()).all(|it| !it.is_ascii_whitespace()),
        }
    }

    /// Completes a schema's metadata and rules. If it has none, it inherits those of the latest version. Then the
    /// config's defaults and overrides are merged in.
    pub(crate) fn inherit(&self, subject: &Subject, content: &mut Content) -> Result<()> {
        let config = self.state.config(subject);
        if let Some(latest) = self.state.live(subject).next_back() {
            if content.metadata.is_none() {
                content.metadata.clone_from(&latest.content.metadata);
                content.set_version_property(None);
            }
            if content.rules.is_none() {
                content.rules.clone_from(&latest.content.rules);
            }
        }
        let (below, above) = (metadata(config.get("defaultMetadata"))?, metadata(config.get("overrideMetadata"))?);
        content.metadata = merged(merged(below, content.metadata.take()), above);
        let (below, above) = (rule_set(config.get("defaultRuleSet"))?, rule_set(config.get("overrideRuleSet"))?);
        content.rules = merged(merged(below, content.rules.take()), above);
        // An empty rule set only means that no rules are inherited. It is not stored.
        content.rules.take_if(|rules| rules.is_empty());
        Ok(())
    }

    /// Returns true if the overrides in the subject's config would not change a version.
    pub(crate) fn has_overrides(&self, subject: &Subject, version: &Version) -> Result<bool> {
        let config = self.state.config(subject);
        let has = |own: &Option<Object>, above: Option<Object>| {
            above.is_none() || merged(own.clone(), above).unwrap_or_default() == own.clone().unwrap_or_default()
        };
        let has_metadata = has(&version.content.metadata, metadata(config.get("overrideMetadata"))?);
        Ok(has_metadata && has(&version.content.rules, rule_set(config.get("overrideRuleSet"))?))
    }

    fn next_number(&self, subject: &Subject) -> Result<i32> {
        let last = self.state.versions(subject).next_back().map_or(0, |version| version.number);
        let last = last.max(self.state.unreadable.get(subject).copied().unwrap_or(0));
        last.checked_add(1).ok_or_else(|| Code::NotPermitted.with(format!("{subject} has used up its versions")))
    }

    fn id_for(&self, subject: &Subject, content: &Content) -> Result<i32> {
        let context = subject.context();
        if let Some(same) = self.state.with_guid_in(context.clone(), content.guid()).find(|it| it.content == *content) {
            return Ok(same.id);
        }
        let next = self.state.upkeep.ids.highest(&context).checked_add(1);
        next.ok_or_else(|| Code::NotPermitted.with(format!("{context} has used up its ids")))
    }

    fn add(&mut self, version: Version) -> Result<Version> {
        version.content.metadata.iter().try_for_each(|metadata| check_size("metadata", metadata))?;
        version.content.rules.iter().try_for_each(|rules| check_size("a rule set", rules))?;
        // MD5 collisions can be made on purpose.
        if self.state.with_guid(version.guid).next().is_some_and(|other| other.content.text != version.content.text) {
            return Err(Code::InvalidSchema.with(format!("the guid {} belongs to another schema", version.guid)));
        }
        let context = version.subject.context();
        if !context.is_in_default_context() && !self.state.contexts.contains(&context) {
            let with_ids = &self.state.upkeep.ids.ever;
            if !with_ids.contains_key(&context) && with_ids.size() >= MAX_CONTEXTS {
                return Err(Code::NotPermitted.with(format!("a registry may have {MAX_CONTEXTS} contexts")));
            }
            let value = json!({"tenant": "default", "context": context.context_name()});
            self.records.push(Key::Context(context).with(value));
        }
        self.records.push(version.record());
        Ok(version)
    }
}
