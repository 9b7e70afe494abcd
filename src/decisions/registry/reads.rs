//! Finds and lists subjects, versions and ids.

use serde_json::{Value, json};
use sorting::Collect as _;

use crate::request::Turn;
use crate::{Access, Code, Error, Guid, Result, Subject, Version};

/// A version in a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    Latest,
    Number(i32),
}

impl Wanted {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        match text.parse() {
            Ok(number @ 1..) => Ok(Self::Number(number)),
            _ if text == "-1" || text.eq_ignore_ascii_case("latest") => Ok(Self::Latest),
            _ => Err(Code::InvalidVersion.with(format!(
                "The specified version '{text}' is not a valid version id: use a number from 1 on, or latest"
            ))),
        }
    }

    pub(crate) fn not_found(self) -> Error {
        let number = if let Self::Number(number) = self { number } else { -1 };
        Code::NoVersion.with(format!("Version {number} not found."))
    }
}

pub(crate) fn no_subject(subject: &Subject) -> Error {
    Code::NoSubject.with(format!("{subject} not found."))
}

impl<'a> Turn<'a> {
    /// Returns true if the parameters `deleted` and `deletedOnly` allow a version or a subject to be listed.
    pub(crate) fn is_listed(&self, is_deleted: bool) -> bool {
        if self.request.flag("deletedOnly") { is_deleted } else { !is_deleted || self.request.flag("deleted") }
    }

    pub(crate) fn listed(&self, subject: &Subject) -> Vec<&'a Version> {
        self.state.versions(subject).filter(|version| self.is_listed(version.is_deleted)).collect()
    }

    /// Returns `subject`. If `subject` is in the default context, also returns the subjects with the same name in the
    /// other contexts.
    pub(crate) fn namesakes(&self, subject: &Subject) -> Vec<Subject> {
        let contexts = self.state.contexts.iter().take_while(|_| subject.is_in_default_context());
        let others = contexts.map(|context| context.sibling(subject.name()));
        let others = others.filter(|other| self.state.versions(other).next().is_some());
        std::iter::once(subject.clone()).chain(others).collect()
    }

    pub(crate) fn find(&self, subject: &Subject, wanted: Wanted, with_deleted: bool) -> Option<&'a Version> {
        match wanted {
            Wanted::Latest => self.state.live(subject).next_back(),
            Wanted::Number(number) => self.state.version(subject, number).filter(|it| with_deleted || !it.is_deleted),
        }
    }

    /// Returns the error for a version that [`Self::find`] does not find.
    pub(crate) fn missing(&self, subject: &Subject, wanted: Wanted, with_deleted: bool) -> Error {
        let exists = self.state.versions(subject).any(|version| with_deleted || !version.is_deleted);
        if exists { wanted.not_found() } else { no_subject(subject) }
    }

    pub(crate) fn shown_version(&self, subject: Subject, wanted: Wanted) -> Result<&'a Version> {
        let with_deleted = self.request.flag("deleted");
        for namesake in self.namesakes(&subject) {
            if let Some(version) = self.find(&namesake, wanted, with_deleted) {
                if self.may_read(version) {
                    return Ok(version);
                }
                // The version exists, but the caller may not read it. Refuse the request unless the caller may describe
                // `subject`. Otherwise a subject from another context could be returned in place of a version that
                // exists.
                self.require(Access::Describe, &subject)?;
            }
        }
        self.require(Access::Describe, &subject)?;
        Err(self.missing(&subject, wanted, with_deleted))
    }

    pub(crate) fn show(&self, version: &Version, without: &[&str]) -> Result<Value> {
        let mut shown = Value::from(version.members(without));
        if self.request.parameter("format").is_some() {
            shown["schema"] = self.text(version)?.into();
        }
        if self.request.parameter("referenceFormat") == Some("qualified") {
            for (at, reference) in version.content.references.iter().enumerate() {
                shown["references"][at]["subject"] = version.subject.sibling(&reference.subject).as_str().into();
            }
        }
        Ok(shown)
    }

    pub(crate) fn text(&self, version: &Version) -> Result<String> {
        let formatted = match self.request.parameter("format") {
            Some("ignore_extensions") => return Err(Error::unsupported("the format ignore_extensions")),
            Some(format) => self.parse_stored(version)?.formatted(format)?,
            None => None,
        };
        Ok(formatted.unwrap_or_else(|| version.content.text.clone()))
    }

    pub(crate) fn by_id(&self, id: i32) -> Result<&'a Version> {
        let subject = self.target(self.request.parameter("subject").unwrap_or_default());
        for namesake in self.namesakes(&subject) {
            let Some(version) = self.state.versions(&namesake).rfind(|version| version.id == id) else { continue };
            if self.may_read(version) {
                return Ok(version);
            }
            if namesake == subject {
                break;
            }
        }
        self.first_visible(self.state.with_id(&subject.context(), id), &id.to_string())
    }

    pub(crate) fn by_guid(&self, text: &str) -> Result<&'a Version> {
        self.first_visible(Guid::parse(text).into_iter().flat_map(|guid| self.state.with_guid(guid)), text)
    }

    fn first_visible(&self, versions: impl Iterator<Item = &'a Version>, name: &str) -> Result<&'a Version> {
        let mut hidden = Vec::new();
        for version in versions {
            if self.sees(&version.subject) {
                return Ok(version);
            }
            hidden.push(version);
        }
        if hidden.is_empty() {
            return Err(Code::NoSchema.with(format!("Schema {name} not found")));
        }
        let denied =
            || Code::Denied.with(format!("Schema {name}: this needs the right Describe on one of its subjects"));
        hidden.into_iter().find(|version| self.may_read(version)).ok_or_else(denied)
    }

    pub(crate) fn show_by_id(&self, id: i32) -> Result<Value> {
        let version = self.by_id(id)?;
        let mut shown = self.show(version, &["id"])?;
        if self.request.flag("fetchMaxId") {
            shown["maxId"] = self.state.upkeep.ids.highest(&version.subject.context()).into();
        }
        Ok(shown)
    }

    fn users_of(&self, id: i32) -> Result<impl Iterator<Item = &'a Version>> {
        let all = self.state.with_id(&self.by_id(id)?.subject.context(), id);
        Ok(all.filter(|version| self.is_listed(version.is_deleted) && self.sees(&version.subject)))
    }

    pub(crate) fn list_subjects_of(&self, id: i32) -> Result<String> {
        self.page(self.users_of(id)?.map(|version| version.subject.as_str()).collect_set(), Value::from)
    }

    pub(crate) fn list_versions_of(&self, id: i32) -> Result<String> {
        self.page(self.users_of(id)?, |it| json!({"subject": it.subject.as_str(), "version": it.number}))
    }

    pub(crate) fn list_ids_of(&self, guid: &str) -> Result<String> {
        let visible = self.state.with_guid(self.by_guid(guid)?.guid).filter(|version| self.sees(&version.subject));
        let ids = visible.map(|version| (version.subject.context_name(), version.id)).collect_set();
        self.page(ids, |(context, id)| json!({"context": context, "id": id}))
    }

    pub(crate) fn list_contexts(&self) -> Result<String> {
        let prefix = self.request.parameter("contextPrefix").unwrap_or_default();
        let names = std::iter::once(".").chain(self.state.contexts.iter().map(Subject::context_name));
        self.page(names.filter(|name| name.starts_with(prefix)), Value::from)
    }

    /// Returns the visible subjects that match `subjectPrefix`, in which `:*:` stands for any context.
    fn matching(&self, default: &'a str) -> impl Iterator<Item = &'a Subject> {
        let prefix = self.request.parameter("subjectPrefix").unwrap_or(default);
        let (start, name) = match prefix.strip_prefix(":*:") {
            Some(name) if self.request.context.is_none() => (Subject::default(), Some(name)),
            name => (self.request.subject(name.unwrap_or(prefix)), None),
        };
        self.state.subjects(start.clone()).filter(move |subject| {
            name.map_or(subject.prefix() == start.prefix(), |name| subject.name().starts_with(name))
                && self.sees(subject)
        })
    }

    pub(crate) fn list_subjects(&self) -> Result<String> {
        let listed = self.matching(":*:").filter(|subject| self.is_listed(self.state.live(subject).next().is_none()));
        self.page(listed.map(Subject::as_str), Value::from)
    }

    pub(crate) fn list_schemas(&self) -> Result<String> {
        let versions = self.matching("").flat_map(|subject| {
            let mut listed = self.listed(subject);
            if self.request.flag("latestOnly") { Vec::from_iter(listed.pop()) } else { listed }
        });
        self.page(versions, |version| version.members(&[]).into())
    }

    pub(crate) fn list_versions(&self, subject: &Subject) -> Result<String> {
        self.require(Access::Describe, subject)?;
        let listed = self.listed(subject);
        if listed.is_empty() && self.state.live(subject).next().is_none() {
            return Err(no_subject(subject));
        }
        let negates = self.request.flag("deletedAsNegative");
        self.page(listed, |it| (i64::from(it.number) * if it.is_deleted && negates { -1 } else { 1 }).into())
    }

    pub(crate) fn list_referrers(&self, subject: &Subject, wanted: Wanted) -> Result<String> {
        self.require(Access::Describe, subject)?;
        let version = self.find(subject, wanted, true).ok_or_else(|| self.missing(subject, wanted, true))?;
        let listed = self.state.referrers(version).filter(|referrer| self.is_listed(referrer.is_deleted));
        self.page(listed.map(|referrer| referrer.id).collect_set(), Value::from)
    }

    pub(crate) fn latest_with_metadata(&self, subject: &Subject) -> Result<Value> {
        self.require(Access::Describe, subject)?;
        let wanted = Vec::from_iter(self.request.parameters("key").zip(self.request.parameters("value")));
        let listed = self.listed(subject);
        match listed.iter().rfind(|it| wanted.iter().all(|(key, value)| it.content.property(key) == Some(value))) {
            Some(version) => self.show(version, &[]),
            None if listed.is_empty() => Err(no_subject(subject)),
            None => Err(Code::NoSchema.with("Schema not found")),
        }
    }
}
