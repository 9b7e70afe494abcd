//! Configs and modes. A subject that has no config or mode of its own uses that of its context, or else that of the
//! global context.

use serde_json::{Value, json};

use crate::compatibility::Level;
use crate::content::{check_size, metadata, rule_set};
use crate::index::Map;
use crate::reads::no_subject;
use crate::record::Key;
use crate::request::Turn;
use crate::{Access, Code, Error, Object, Result, State, Subject};

pub(crate) const IMPORT: &str = "IMPORT";
const READWRITE: &str = "READWRITE";
const READONLY_OVERRIDE: &str = "READONLY_OVERRIDE";
const MODES: [&str; 4] = [READWRITE, "READONLY", READONLY_OVERRIDE, IMPORT];
const LEVEL: &str = "compatibilityLevel";

/// The config that applies to a subject. It is taken as a whole: its missing members are not inherited.
#[derive(Clone, Copy)]
pub(crate) struct Config<'a>(Option<&'a Object>);

impl<'a> Config<'a> {
    pub(crate) fn get(self, name: &str) -> &'a Value {
        self.0.and_then(|members| members.get(name)).unwrap_or(&Value::Null)
    }

    pub(crate) fn level(self) -> &'a str {
        self.get(LEVEL).as_str().unwrap_or("BACKWARD")
    }

    pub(crate) fn group(self) -> Option<&'a str> {
        self.get("compatibilityGroup").as_str()
    }

    pub(crate) fn normalizes(self) -> bool {
        self.get("normalize") == true
    }

    pub(crate) fn validates(self) -> bool {
        self.get("validateNewSchemas") != false
    }

    /// Fails if the config asks for checks that this registry does not make. Another registry may have stored such a
    /// config.
    pub(crate) fn check_supported(self) -> Result<()> {
        match ["validateFields", "validateRules"].into_iter().find(|name| self.get(name) == true) {
            Some(name) => Err(Error::unsupported(&format!("the stored config {name}=true"))),
            None => Ok(()),
        }
    }

    fn shown(self) -> Value {
        let mut shown = Value::from(self.0.cloned().unwrap_or_default());
        shown[LEVEL] = self.level().into();
        shown
    }
}

fn nearest<'a, T>(settings: &'a Map<Subject, T>, subject: &Subject) -> Option<&'a T> {
    settings.get(subject).or_else(|| settings.get(&subject.context())).or_else(|| settings.get(&Subject::global()))
}

impl State {
    pub(crate) fn config(&self, subject: &Subject) -> Config<'_> {
        Config(nearest(&self.configs, subject))
    }

    pub(crate) fn mode(&self, subject: &Subject) -> &str {
        let overriding = self.modes.get(&Subject::global()).filter(|mode| *mode == READONLY_OVERRIDE);
        overriding.or(nearest(&self.modes, subject)).map_or(READWRITE, String::as_str)
    }
}

/// Converts a member of a request to the form in which a config stores it. Returns `None` if configs have no such
/// member.
fn config_member(name: &str, value: &Value) -> Result<Option<Value>> {
    let invalid = |kind: &str| Code::BadRequest.with(format!("{name} must be {kind}"));
    Ok(match name {
        "compatibility" => {
            let level = value.as_str().ok_or_else(|| invalid("a string"))?.to_ascii_uppercase();
            Level::parse(&level)?;
            Some(level.into())
        }
        "alias" | "compatibilityGroup" => Some(value.as_str().ok_or_else(|| invalid("a string"))?.into()),
        "normalize" | "validateNewSchemas" if value == "true" || value == "false" => Some((value == "true").into()),
        "normalize" | "validateNewSchemas" => Some(value.as_bool().ok_or_else(|| invalid("true or false"))?.into()),
        "defaultMetadata" | "overrideMetadata" => metadata(value)?.map(Value::from),
        "defaultRuleSet" | "overrideRuleSet" => rule_set(value)?.map(Value::from),
        "validateFields" | "validateRules" if value == false => Some(value.clone()),
        "compatibilityPolicy" if value == "STRICT" => Some(value.clone()),
        "validateFields" | "validateRules" | "compatibilityPolicy" | "aliasForDeks" => {
            return Err(Error::unsupported(&format!("{name}={value}")));
        }
        _ => None,
    })
}

impl Turn<'_> {
    pub(crate) fn check_writable(&self, scope: &Subject) -> Result<()> {
        match self.state.mode(scope) {
            READWRITE | IMPORT => Ok(()),
            mode => Err(Code::NotPermitted.with(format!("{scope} is in the mode {mode}"))),
        }
    }

    /// Checks that the caller may read a setting. Returns true if the request accepts an inherited setting as the
    /// answer.
    fn may_inherit(&self, scope: &Subject) -> Result<bool> {
        if !scope.is_context() {
            self.require(Access::Describe, scope)?;
        }
        Ok(self.request.path.len() == 1 || self.request.flag("defaultToGlobal"))
    }

    pub(crate) fn get_config(&self, scope: &Subject) -> Result<Value> {
        if self.may_inherit(scope)? || self.state.configs.contains_key(scope) {
            return Ok(self.state.config(scope).shown());
        }
        Err(Code::NoConfig.with(format!("{scope} has no config of its own")))
    }

    pub(crate) fn put_config(&mut self, scope: Subject) -> Result<Value> {
        scope.check_scope()?;
        self.require(Access::AlterConfigs, &scope)?;
        let mut config = self.state.configs.get(&scope).cloned().unwrap_or_default();
        for (name, value) in self.body()?.iter().filter(|(_, value)| !value.is_null()) {
            if let Some(value) = config_member(name, value)? {
                config.insert(if name == "compatibility" { LEVEL } else { name }.to_owned(), value);
            }
        }
        self.check_writable(&scope)?;
        check_size("a config", &config)?;
        self.records.push(Key::Config(scope).with(config.clone()));
        if let Some(level) = config.remove(LEVEL) {
            config.insert("compatibility".to_owned(), level);
        }
        Ok(config.into())
    }

    pub(crate) fn delete_config(&mut self, scope: Subject) -> Result<Value> {
        self.require(Access::AlterConfigs, &scope)?;
        if self.request.path.len() > 1 && !self.state.configs.contains_key(&scope) {
            return Err(no_subject(&scope));
        }
        self.check_writable(&scope)?;
        let before = self.state.config(&scope).shown();
        self.records.push(Key::Config(scope).tombstone());
        Ok(before)
    }

    pub(crate) fn get_mode(&self, scope: &Subject) -> Result<Value> {
        let mode = match self.state.modes.get(scope) {
            _ if self.may_inherit(scope)? => self.state.mode(scope),
            Some(own) => own,
            None => return Err(Code::NoMode.with(format!("{scope} has no mode of its own"))),
        };
        Ok(json!({"mode": mode}))
    }

    pub(crate) fn put_mode(&mut self, scope: Subject) -> Result<Value> {
        scope.check_scope()?;
        self.require(Access::AlterConfigs, &scope)?;
        let mode = self.body()?.get("mode").and_then(Value::as_str).unwrap_or_default().to_ascii_uppercase();
        if !MODES.contains(&mode.as_str()) {
            return Err(Code::InvalidMode.with(format!("the mode '{mode}' is none of {}", MODES.join(", "))));
        }
        if mode == IMPORT {
            // An import chooses its own ids, and all subjects of a context share the ids. So the caller needs the right
            // on the whole context.
            self.require(Access::AlterConfigs, &scope.context())?;
            let is_new = self.state.mode(&scope) != IMPORT && !self.request.flag("force");
            if is_new && self.state.versions_under(&scope).any(|version| !version.is_deleted) {
                return Err(
                    Code::NotPermitted.with(format!("{scope} has schemas; set force=true to import all the same"))
                );
            }
        }
        let answer = json!({"mode": mode});
        self.records.push(Key::Mode(scope).with(answer.clone()));
        Ok(answer)
    }

    pub(crate) fn delete_mode(&mut self, scope: Subject) -> Result<Value> {
        self.require(Access::AlterConfigs, &scope)?;
        let is_recursive = self.request.flag("recursive");
        let before = match self.state.modes.get(&scope) {
            Some(own) => own,
            None if self.request.path.len() == 1 || (is_recursive && scope.is_context()) => self.state.mode(&scope),
            None => return Err(no_subject(&scope)),
        };
        let within = self.state.modes.keys().filter(|other| is_recursive && **other != scope && scope.covers(other));
        self.records.extend(within.chain([&scope]).map(|scope| Key::Mode(scope.clone()).tombstone()));
        Ok(json!({"mode": before}))
    }
}
