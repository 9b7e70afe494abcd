//! Finds the stored version that matches a request. Registrations, look-ups and imports all use this definition.
//!
//! A version has the request's schema if their forms match (see [`schemas::Schema::sought_forms`]) and their references
//! match. If several versions have the schema, the metadata and rules decide between them.

use std::collections::BTreeSet;

use crate::content::{VERSION_PROPERTY, without_version};
use crate::parsing::Candidate;
use crate::request::Turn;
use crate::{Content, Guid, Object, Result, Subject, Version};

impl<'a> Turn<'a> {
    /// Returns the version among `versions` that matches the candidate, which is the schema of the request.
    pub(crate) fn matching_version(
        &self,
        subject: &Subject,
        versions: &[&'a Version],
        candidate: &Candidate,
        is_look_up: bool,
    ) -> Result<Option<&'a Version>> {
        let sent = &candidate.content;
        // Most requests repeat the latest version, which then needs no parsing.
        if let Some(latest) = versions.last()
            && latest.content == *sent
            && self.has_overrides(subject, latest)?
        {
            return Ok(Some(latest));
        }
        let mut inherited = sent.clone();
        self.inherit(subject, &mut inherited)?;
        let same = self.with_schema(versions, candidate, is_look_up)?;
        let mut current = Vec::new();
        for version in &same {
            if self.has_overrides(subject, version)? {
                current.push(*version);
            }
        }
        let found = choose(&current, sent, &inherited);
        // A look-up may also return a version that lacks the config's override metadata or rules. Otherwise a new
        // override would stop all producers that can only look schemas up, and cannot register them.
        if found.is_none() && is_look_up {
            return Ok(choose(&same, sent, &inherited));
        }
        Ok(found)
    }

    /// Returns true if a version has the candidate's schema, metadata and rules.
    pub(crate) fn is_same(&self, version: &'a Version, candidate: &Candidate) -> Result<bool> {
        if !has_attachments(version, &candidate.content) {
            return Ok(false);
        }
        Ok(!self.with_schema(&[version], candidate, false)?.is_empty())
    }

    /// Returns the versions that have the candidate's schema. The closest spelling comes first, and among equally close
    /// ones the latest version comes first.
    fn with_schema(
        &self,
        versions: &[&'a Version],
        candidate: &Candidate,
        is_look_up: bool,
    ) -> Result<Vec<&'a Version>> {
        let Candidate { content, schema, is_normalized } = candidate;
        // A schema whose forms exceed a limit is still found by its text.
        let mut forms = schema.sought_forms(*is_normalized).unwrap_or_default();
        // Only a look-up accepts the normal form that release 0.2.0 stored: a producer that cannot register must still
        // find its version after an upgrade. A registration gets a new version instead, whose message indexes are
        // correct.
        if is_look_up && *is_normalized {
            forms.extend(schema.former_normal_form().unwrap_or_default());
        }
        let sought = digests(forms);
        let mut found = Vec::new();
        for version in versions.iter().rev() {
            if version.content.format != content.format || !has_references(&version.content, content) {
                continue;
            }
            if version.content.text == content.text && version.content.references == content.references {
                found.push((0, *version));
                continue;
            }
            let stored = self.forms(version)?;
            if let Some(rank) = sought.iter().position(|form| stored.contains(form)) {
                found.push((1 + rank, *version));
            }
        }
        found.sort_by_key(|(rank, _)| *rank);
        Ok(found.into_iter().map(|(_, version)| version).collect())
    }

    fn forms(&self, version: &'a Version) -> Result<&'a [Guid]> {
        if let Some(forms) = version.forms.get() {
            return Ok(forms);
        }
        self.prepare_parsing(version)?;
        // Do not cache a failure to parse, because a later import may add the reference that is missing.
        let Ok(schema) = self.state.parse(version) else { return Ok(&[]) };
        Ok(version.forms.get_or_init(|| digests(schema.stored_forms().unwrap_or_default())))
    }
}

fn digests(forms: Vec<String>) -> Vec<Guid> {
    forms.iter().map(|form| Guid::of_text(form)).collect()
}

fn has_references(stored: &Content, sent: &Content) -> bool {
    // The Avro schema of a generated Java class has the referenced types written in place, so it is sent without
    // references.
    let may_be_inlined = sent.format == "AVRO" && sent.references.is_empty();
    may_be_inlined || BTreeSet::from_iter(&stored.references) == BTreeSet::from_iter(&sent.references)
}

/// Returns the first version with the metadata and rules that were sent. If there is none, returns the first with the
/// metadata and rules that a new version would inherit. Serializers send no metadata and no rules.
fn choose<'a>(versions: &[&'a Version], sent: &Content, inherited: &Content) -> Option<&'a Version> {
    let find = |wanted| versions.iter().copied().find(|version| has_attachments(version, wanted));
    find(sent).or_else(|| find(inherited))
}

fn has_attachments(version: &Version, wanted: &Content) -> bool {
    has_metadata(version, wanted) && has_rules(version, wanted)
}

fn has_metadata(version: &Version, wanted: &Content) -> bool {
    if let Some(number) = wanted.property(VERSION_PROPERTY)
        && version.content.property(VERSION_PROPERTY) != Some(number)
        && version.number.to_string() != number
    {
        return false;
    }
    without_version(version.content.metadata.as_ref()) == without_version(wanted.metadata.as_ref())
}

fn has_rules(version: &Version, wanted: &Content) -> bool {
    let none = Object::new();
    version.content.rules.as_ref().unwrap_or(&none) == wanted.rules.as_ref().unwrap_or(&none)
}
