//! Compatibility levels, and the choice of the versions that a new schema is compared with.

use serde_json::{Value, json};

use crate::parsing::Candidate;
use crate::reads::Wanted;
use crate::request::Turn;
use crate::{Access, Code, Content, Result, Subject, Version};

/// The maximum number of problems in one answer.
const MAX_PROBLEMS: usize = 20;

#[derive(Clone, Copy)]
pub(crate) struct Level {
    is_backward: bool,
    is_forward: bool,
    is_transitive: bool,
}

impl Level {
    pub(crate) fn parse(name: &str) -> Result<Self> {
        let direction = name.strip_suffix("_TRANSITIVE");
        let (is_backward, is_forward) = match direction.unwrap_or(name) {
            "BACKWARD" => (true, false),
            "FORWARD" => (false, true),
            "FULL" => (true, true),
            "NONE" if direction.is_none() => (false, false),
            _ => {
                return Err(Code::InvalidLevel.with(format!(
                    "Invalid compatibility level: {name} is not NONE, BACKWARD, FORWARD, FULL, BACKWARD_TRANSITIVE, \
                     FORWARD_TRANSITIVE or FULL_TRANSITIVE"
                )));
            }
        };
        Ok(Self { is_backward, is_forward, is_transitive: direction.is_some() })
    }
}

impl Turn<'_> {
    /// Answers whether a schema is compatible with the version `wanted`. If no version is given, compares the schema
    /// with the same versions as a registration would.
    pub(crate) fn check(&mut self, subject: &Subject, wanted: Option<Wanted>) -> Result<Value> {
        self.require(Access::Describe, subject)?;
        let content = Content::take(&mut self.body()?)?;
        let versions = match wanted {
            None => self.state.live(subject).collect(),
            Some(Wanted::Latest) => Vec::from_iter(self.state.live(subject).next_back()),
            Some(wanted) => vec![self.find(subject, wanted, false).ok_or_else(|| wanted.not_found())?],
        };
        let mut candidate = match self.candidate(subject, content, false) {
            Err(error) if error.code == Code::InvalidSchema && self.request.flag("verbose") => {
                return Ok(json!({"is_compatible": false, "messages": [error.message]}));
            }
            candidate => candidate?,
        };
        self.inherit(subject, &mut candidate.content)?;
        let problems = self.problems(subject, &versions, &candidate)?;
        let mut answer = json!({"is_compatible": problems.is_empty()});
        if self.request.flag("verbose") {
            answer["messages"] = problems.into();
        }
        Ok(answer)
    }

    /// Compares the new schema with the versions that the subject's level requires, newest first. Returns the problems
    /// with the first version that is incompatible.
    pub(crate) fn problems(
        &mut self,
        subject: &Subject,
        versions: &[&Version],
        new: &Candidate,
    ) -> Result<Vec<String>> {
        let config = self.state.config(subject);
        let level = Level::parse(config.level())?;
        let is_in_group =
            |old: &Version| config.group().is_none_or(|name| old.content.property(name) == new.content.property(name));
        let compared = versions.iter().rev().filter(|version| is_in_group(version));
        for old in compared.take(if level.is_transitive { usize::MAX } else { 1 }) {
            let mut problems = Vec::new();
            if level.is_backward {
                problems.extend(self.compare(old, new, true)?);
            }
            if level.is_forward {
                problems.extend(self.compare(old, new, false)?);
            }
            if !problems.is_empty() {
                problems.dedup();
                problems.truncate(MAX_PROBLEMS);
                return Ok(problems);
            }
        }
        Ok(Vec::new())
    }

    fn compare(&mut self, old: &Version, new: &Candidate, is_backward: bool) -> Result<Vec<String>> {
        let number = old.number;
        if old.content.format != new.content.format {
            return Ok(vec![format!("version {number} is {}, not {}", old.content.format, new.content.format)]);
        }
        if self.memo.compatible.contains(&(old.guid, is_backward)) {
            return Ok(Vec::new());
        }
        let (stored, new) = (self.parse_stored(old)?, &*new.schema);
        let (what, problems) = if is_backward {
            (format!("the new schema cannot read version {number}"), new.problems_reading(&stored)?)
        } else {
            (format!("version {number} cannot read the new schema"), stored.problems_reading(new)?)
        };
        if problems.is_empty() {
            self.memo.compatible.insert((old.guid, is_backward));
        }
        Ok(problems.iter().map(|problem| format!("{what}: {problem}")).collect())
    }
}
