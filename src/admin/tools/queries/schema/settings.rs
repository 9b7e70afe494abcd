//! The config and the mode of a scope: a subject, a context such as `:.east:`, or [`DEFAULT_CONTEXT`].

use decoding::subject::{escaped, split};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::client::{Each, RegistryClient, if_exists, only};
use crate::frame::error::ToolError;

/// The scope of `/config` and `/mode`. Their responses include the values that this scope only inherits.
pub const DEFAULT_CONTEXT: &str = ":.:";

/// The scope that all contexts inherit from.
pub const GLOBAL_CONTEXT: &str = ":.__GLOBAL:";

const LEVEL: &str = "compatibilityLevel";

pub type Config = Map<String, Value>;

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

pub fn path(resource: &str, scope: &str) -> String {
    if scope == DEFAULT_CONTEXT { format!("/{resource}") } else { format!("/{resource}/{}", escaped(scope)) }
}

pub fn level_in(config: &Config) -> Option<String> {
    config.get(LEVEL)?.as_str().map(str::to_owned)
}

/// Returns true if a subject with this config stands for another subject.
pub fn is_alias(config: &Config) -> bool {
    config.get("alias").is_some_and(Value::is_string)
}

impl RegistryClient {
    /// Returns the settings of each scope, in order.
    pub(crate) async fn settings(&self, scopes: &[&str]) -> Result<Vec<Settings>, ToolError> {
        let configs = self.get_all::<Config>(scopes.iter().map(|scope| path("config", scope)).collect()).await?;
        let modes = self.get_all::<Value>(scopes.iter().map(|scope| path("mode", scope)).collect()).await?;
        let mut all = Vec::new();
        for (config, mode) in configs.into_iter().zip(modes) {
            let config = if_exists(config)?;
            let mode = if_exists(mode)?.unwrap_or_default();
            all.push(Settings { config, mode: mode["mode"].as_str().map(str::to_owned) });
        }
        self.drop_inherited_modes(scopes, &mut all).await?;
        Ok(all)
    }

    /// If the registry reports inherited modes, takes each subject whose mode equals the registry's to inherit it. To
    /// set such a mode on the subject would exempt the subject from a later READONLY for the whole registry.
    async fn drop_inherited_modes(&self, scopes: &[&str], all: &mut [Settings]) -> Result<(), ToolError> {
        let mut modes = Vec::new();
        for (scope, settings) in scopes.iter().zip(all) {
            // The registries that report inherited modes have only the default context.
            let (context, name) = split(scope);
            if context.is_empty() && !name.is_empty() && settings.mode.is_some() {
                modes.push(&mut settings.mode);
            }
        }
        if modes.is_empty() || self.tells_own_modes().await? {
            return Ok(());
        }
        let inherited: Value = if_exists(self.get(&path("mode", DEFAULT_CONTEXT)).await)?.unwrap_or_default();
        for mode in modes {
            if mode.as_deref() == inherited["mode"].as_str() {
                *mode = None;
            }
        }
        Ok(())
    }

    /// Returns the config that each subject has or inherits. It is empty if the registry does not report it.
    pub(crate) async fn effective_configs(&self, subjects: &[&str]) -> Result<Each<Config>, ToolError> {
        let targets = subjects.iter().map(|subject| path("config", subject) + "?defaultToGlobal=true").collect();
        let configs = self.get_all::<Config>(targets).await?;
        Ok(configs.into_iter().map(|config| Ok(if_exists(config)?.unwrap_or_default())).collect())
    }

    /// Returns the compatibility level that a subject has or inherits.
    pub(crate) async fn level(&self, subject: &str) -> Result<Option<String>, ToolError> {
        Ok(level_in(&only(self.effective_configs(&[subject]).await?)?))
    }

    pub(crate) async fn set_config(&self, scope: &str, mut config: Config) -> Result<(), ToolError> {
        if let Some(level) = config.remove(LEVEL) {
            config.insert("compatibility".to_owned(), level);
        }
        self.put(&path("config", scope), &config.into()).await
    }

    /// With `None`, the scope inherits its mode.
    pub(crate) async fn set_mode(&self, scope: &str, mode: Option<&str>) -> Result<(), ToolError> {
        match mode {
            Some(mode) => self.put(&(path("mode", scope) + "?force=true"), &json!({"mode": mode})).await,
            None => if_exists(self.delete(&path("mode", scope)).await).map(drop),
        }
    }
}
