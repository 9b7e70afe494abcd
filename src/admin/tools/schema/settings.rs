//! The config and the mode of a scope: a subject, a context such as `:.east:`, or [`DEFAULT_CONTEXT`].

use decoding::subject::escaped;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::client::{RegistryClient, if_exists};
use crate::error::ToolError;

/// The scope of `/config` and `/mode`. Their responses include the values that this scope only inherits.
pub const DEFAULT_CONTEXT: &str = ":.:";
/// The scope that all contexts inherit from.
pub const GLOBAL_CONTEXT: &str = ":.__GLOBAL:";
const LEVEL: &str = "compatibilityLevel";

/// What is set for a subject or a context.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, schemars(rename = "SchemaSettings", !deny_unknown_fields))]
pub struct Settings {
    /// The config, as in the registry's API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<Map<String, Value>>,
    /// The mode, such as READONLY.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
}

impl Settings {
    /// Returns those of the settings that `current` lacks.
    pub fn beyond(&self, current: &Self) -> Self {
        let is_set = |(name, value)| current.config.as_ref().and_then(|config| config.get(name)) == Some(value);
        Self {
            config: self.config.clone().filter(|_| !self.config.iter().flatten().all(is_set)),
            mode: self.mode.clone().filter(|_| self.mode != current.mode),
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

pub(super) fn path(resource: &str, scope: &str) -> String {
    if scope == DEFAULT_CONTEXT { format!("/{resource}") } else { format!("/{resource}/{}", escaped(scope)) }
}

impl RegistryClient {
    pub(super) async fn settings(&self, scope: &str) -> Result<Settings, ToolError> {
        let config = if_exists(self.get(&path("config", scope)).await)?;
        let mode: Value = if_exists(self.get(&path("mode", scope)).await)?.unwrap_or_default();
        Ok(Settings { config, mode: mode["mode"].as_str().map(str::to_owned) })
    }

    /// Returns the compatibility level that a subject has or inherits.
    pub(super) async fn level(&self, subject: &str) -> Result<Option<String>, ToolError> {
        let config: Option<Value> = if_exists(self.get(&(path("config", subject) + "?defaultToGlobal=true")).await)?;
        Ok(config.unwrap_or_default()[LEVEL].as_str().map(str::to_owned))
    }

    pub(super) async fn set_config(&self, scope: &str, mut config: Map<String, Value>) -> Result<(), ToolError> {
        if let Some(level) = config.remove(LEVEL) {
            config.insert("compatibility".to_owned(), level);
        }
        self.put(&path("config", scope), &config.into()).await
    }

    /// With `None`, the scope inherits its mode.
    pub(super) async fn set_mode(&self, scope: &str, mode: Option<&str>) -> Result<(), ToolError> {
        match mode {
            Some(mode) => self.put(&(path("mode", scope) + "?force=true"), &json!({"mode": mode})).await,
            None => if_exists(self.delete(&path("mode", scope)).await).map(drop),
        }
    }
}
