//! Soft and permanent deletes. A soft-deleted version keeps its id, so its records can still be read.

use serde_json::{Value, json};

use crate::reads::{Wanted, no_subject};
use crate::record::Key;
use crate::request::Turn;
use crate::{Access, Code, Result, Subject, Version};

const ONLY_PERMANENTLY: &str = "was soft deleted. Set permanent=true to delete it permanently";
const SOFT_FIRST: &str = "must be soft deleted before it is deleted permanently";

impl Turn<'_> {
    pub(crate) fn delete_version(&mut self, subject: &Subject, wanted: Wanted) -> Result<Value> {
        self.require(Access::Delete, subject)?;
        let is_permanent = self.request.flag("permanent");
        let version = self.find(subject, wanted, true).ok_or_else(|| self.missing(subject, wanted, true))?;
        let number = version.number;
        match (version.is_deleted, is_permanent) {
            (true, false) => {
                return Err(Code::VersionDeleted.with(format!("{subject} version {number} {ONLY_PERMANENTLY}")));
            }
            (false, true) => {
                return Err(Code::VersionNotDeleted.with(format!("{subject} version {number} {SOFT_FIRST}")));
            }
            _ => self.check_writable(subject)?,
        }
        self.check_unreferenced(version, is_permanent)?;
        if is_permanent {
            self.records.push(version.key().tombstone());
            if self.state.versions(subject).nth(1).is_none() {
                self.delete_settings(subject);
            }
        } else {
            self.records.push(Version { is_deleted: true, ..version.clone() }.record());
        }
        Ok(number.into())
    }

    pub(crate) fn delete_subject(&mut self, subject: &Subject) -> Result<Value> {
        self.require(Access::Delete, subject)?;
        let is_permanent = self.request.flag("permanent");
        let last = self.state.versions(subject).next_back().ok_or_else(|| no_subject(subject))?;
        match (self.state.live(subject).next().is_none(), is_permanent) {
            (true, false) => return Err(Code::SubjectDeleted.with(format!("{subject} {ONLY_PERMANENTLY}"))),
            (false, true) => return Err(Code::SubjectNotDeleted.with(format!("{subject} {SOFT_FIRST}"))),
            _ => self.check_writable(subject)?,
        }
        let versions = Vec::from_iter(self.state.versions(subject).filter(|it| is_permanent || !it.is_deleted));
        versions.iter().try_for_each(|version| self.check_unreferenced(version, is_permanent))?;
        if is_permanent {
            self.records.extend(versions.iter().map(|version| version.key().tombstone()));
            self.delete_settings(subject);
        } else {
            // Compaction keeps only the subject's newest DELETE_SUBJECT record. So this record must also cover the
            // versions that were deleted earlier.
            self.records.push(Key::DeleteSubject(subject.clone()).with(json!({"version": last.number})));
        }
        Ok(versions.iter().map(|version| version.number).collect())
    }

    pub(crate) fn delete_context(&mut self, context: &Subject) -> Result<Value> {
        self.require(Access::AlterConfigs, context)?;
        if self.state.versions_under(context).next().is_some() {
            return Err(Code::ContextNotEmpty.with(format!("{context} has subjects; delete them permanently first")));
        }
        if self.state.contexts.contains(context) {
            self.records.push(Key::Context(context.clone()).tombstone());
        }
        Ok(Value::Null)
    }

    fn check_unreferenced(&self, version: &Version, is_permanent: bool) -> Result<()> {
        let Some(user) = self.state.referrers(version).find(|it| is_permanent || !it.is_deleted) else { return Ok(()) };
        let Version { subject, number, .. } = version;
        Err(Code::Referenced
            .with(format!("{subject} version {number} is referenced by the schema with id {}", user.id)))
    }

    fn delete_settings(&mut self, subject: &Subject) {
        if self.state.modes.contains_key(subject) {
            self.records.push(Key::Mode(subject.clone()).tombstone());
        }
        if self.state.configs.contains_key(subject) {
            self.records.push(Key::Config(subject.clone()).tombstone());
        }
    }
}
