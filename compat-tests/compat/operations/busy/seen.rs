//! Compares a command's output with the truth.
//!
//! A wrong value, or an entry that does not exist, is always a fault. A value may be `null`. An entry may be left out
//! only if the command says that its output is incomplete. A command may fail, unless it claims that something does not
//! exist.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::kit::Output;
use crate::kit::busy::{Login, Truth};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Situation {
    /// All nodes run.
    Calm,
    /// The node with the only replica of a topic has stopped, and the others know that.
    NodeDown,
    /// Any one node may be stopping, down or starting.
    Restarting,
}

/// What a true answer was like.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Complete,
    /// The command has said that it lacks these parts.
    Partial(Vec<String>),
    /// The command has failed, because the login lacks a right.
    Denied,
    /// The command has failed with this error code.
    Failed(String),
}

pub type Check = fn(&Seen) -> Result<()>;

/// One run of a command.
pub struct Seen {
    /// The last object that the command has printed.
    pub json: Value,
    /// All objects, for a command that prints one for each record.
    pub objects: Vec<Value>,
    pub truth: Truth,
    pub login: Login,
    pub situation: Situation,
    /// When the first contents were created, in milliseconds since 1970.
    pub filled_ms: u64,
    output: Output,
    lacks: RefCell<Vec<String>>,
}

impl Seen {
    pub fn new(output: Output, truth: Truth, login: Login, situation: Situation, filled_ms: u64) -> Result<Self> {
        ensure!(matches!(output.status, 0 | 1), "the exit code is {}", output.status);
        let objects = serde_json::Deserializer::from_str(&output.stdout).into_iter();
        let objects: Vec<Value> = objects.collect::<Result<_, _>>().context("the output is not JSON")?;
        let json = objects.last().cloned().unwrap_or_default();
        Ok(Self { json, objects, truth, login, situation, filled_ms, output, lacks: RefCell::default() })
    }

    /// Fails if the output says anything false.
    pub fn judge(&self, check: Check) -> Result<Verdict> {
        if self.json["error"].is_object() {
            return self.judge_error(&self.json["error"]);
        }
        check(self)?;
        let lacks = self.lacks.take();
        Ok(if lacks.is_empty() { Verdict::Complete } else { Verdict::Partial(lacks) })
    }

    fn judge_error(&self, error: &Value) -> Result<Verdict> {
        let code = text(&error["code"]);
        ensure!(self.output.status == 1, "the command has failed with exit code 0");
        ensure!(error["message"].as_str().is_some_and(|message| !message.is_empty()), "the error has no cause");
        let denies_existence = code.contains("NOT_FOUND") || code.starts_with("UNKNOWN_TOPIC");
        ensure!(!denies_existence, "the command claims that something does not exist");
        if code.ends_with("AUTHORIZATION_FAILED") {
            ensure!(self.login == Login::Narrow, "the command claims that a super user lacks a right");
            return Ok(Verdict::Denied);
        }
        Ok(Verdict::Failed(code))
    }

    /// Notes a part that the command has reported as unknown.
    pub fn lacks(&self, what: impl Into<String>) {
        self.lacks.borrow_mut().push(what.into());
    }

    /// Notes a part that the command has left out. Fails unless the command says that something is missing.
    pub fn omits(&self, what: impl Into<String>) -> Result<()> {
        let what = what.into();
        let has_complained = self.output.status == 1 && !self.output.stderr.is_empty();
        ensure!(has_complained || !items(&self.json["missing"]).is_empty(), "the command silently leaves out {what}");
        self.lacks(what);
        Ok(())
    }

    /// Like [`Self::omits`], for entries of a list. The manual promises exit code 1 if any may be left out.
    pub fn omits_entries(&self, what: impl Into<String>) -> Result<()> {
        let what = what.into();
        ensure!(self.output.status == 1, "the command leaves out {what}, and exits with code 0");
        self.omits(what)
    }

    /// Checks that a value is the true one, or unknown.
    pub fn is(&self, value: &Value, expected: impl Into<Value>) -> Result<()> {
        let expected = expected.into();
        if value.is_null() {
            self.lacks(format!("the value {expected}"));
        } else {
            ensure!(*value == expected, "it says {value}, but the truth is {expected}");
        }
        Ok(())
    }

    /// Checks that a number is within the true bounds, or unknown.
    pub fn within(&self, value: &Value, bounds: RangeInclusive<i64>) -> Result<()> {
        if value.is_null() {
            self.lacks(format!("a value in {bounds:?}"));
        } else {
            ensure!(
                value.as_i64().is_some_and(|it| bounds.contains(&it)),
                "it says {value}, which is not in {bounds:?}"
            );
        }
        Ok(())
    }

    /// Checks that a list has only the expected entries. It must have all of them, or say that it does not.
    ///
    /// Each entry is written as its `fields`, separated by spaces. Internal topics are ignored.
    pub fn lists<S: ToString>(&self, list: &Value, fields: &str, expected: impl IntoIterator<Item = S>) -> Result<()> {
        let absent = absent_entries(list, fields, expected)?;
        if absent.is_empty() { Ok(()) } else { self.omits_entries(format!("{absent:?}")) }
    }

    /// Like [`Self::lists`], where each entry starts with a name. As in Kafka, the list may leave out what the login
    /// cannot see. So use this only for a plain list, never for one from which the command draws a conclusion.
    pub fn lists_visible<S: ToString>(
        &self,
        list: &Value,
        fields: &str,
        expected: impl IntoIterator<Item = S>,
    ) -> Result<()> {
        let mut absent = absent_entries(list, fields, expected)?;
        absent.retain(|entry| self.login.sees(entry));
        if absent.is_empty() { Ok(()) } else { self.omits_entries(format!("{absent:?}")) }
    }

    /// Checks the entry of a list that has these values in `fields`. It must be there, or the command must say why not.
    pub fn entry(&self, list: &Value, fields: &str, values: &str, check: impl Fn(&Value) -> Result<()>) -> Result<()> {
        match items(list).iter().find(|entry| describe(entry, fields) == values) {
            Some(entry) => check(entry).with_context(|| values.to_owned()),
            None => self.omits(values),
        }
    }

    /// Returns true if the command has printed these words, in its result or beside it.
    pub fn says(&self, words: &str) -> bool {
        self.output.stdout.contains(words) || self.output.stderr.contains(words)
    }
}

/// Returns the expected entries that a list lacks. Fails if it has any other entry, or one twice.
pub fn absent_entries<S: ToString>(
    list: &Value,
    fields: &str,
    expected: impl IntoIterator<Item = S>,
) -> Result<BTreeSet<String>> {
    let mut absent = BTreeSet::from_iter(expected.into_iter().map(|entry| entry.to_string()));
    for entry in items(list).iter().map(|entry| describe(entry, fields)) {
        ensure!(entry.starts_with('_') || absent.remove(&entry), "it lists `{entry}`, which is not true");
    }
    Ok(absent)
}

/// Returns the elements of an array. Commands leave out some empty arrays.
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Returns a string without its quotes, and any other value as JSON.
pub fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn describe(entry: &Value, fields: &str) -> String {
    Vec::from_iter(fields.split(' ').map(|field| text(&entry[field]))).join(" ")
}

/// Returns a command's output on one line, without the middle of a long one.
pub fn shorten(output: &Output) -> String {
    let all = Vec::from_iter(output.stdout.chars().chain(output.stderr.chars()));
    let shown = match all.len() {
        ..3000 => String::from_iter(all),
        count => format!("{} ... {}", String::from_iter(&all[..1500]), String::from_iter(&all[count - 1500..])),
    };
    let shown = shown.replace('\n', " ");
    format!("exit code {}, output {shown}", output.status)
}
