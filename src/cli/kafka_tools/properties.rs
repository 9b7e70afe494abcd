//! The `KEY=VALUE` options of the console producer and consumer.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use config::Settings;
use tools::queries::Options;

/// Properties that are taken one by one, so that those which remain can be refused.
pub struct Properties(Settings);

impl Properties {
    pub fn parse(texts: &[String]) -> Result<Self> {
        let mut settings = Settings::new();
        for text in texts {
            let (key, value) = text.split_once('=').with_context(|| format!("{text} is not KEY=VALUE"))?;
            settings.insert(key.to_owned(), value.to_owned());
        }
        Ok(Self(settings))
    }

    /// Adds the `keys` of a client's file, unless they are set.
    pub fn with_defaults(mut self, file: Option<&PathBuf>, keys: &[&str]) -> Result<Self> {
        let Some(file) = file else { return Ok(self) };
        for (key, value) in tools::queries::read_properties(file)?.into_iter().rev() {
            if keys.contains(&key.as_str()) {
                self.0.entry(key).or_insert_with(|| value.trim().to_owned());
            }
        }
        Ok(self)
    }

    pub fn take(&mut self, key: &str) -> Option<String> {
        self.0.remove(key)
    }

    /// As in Java, any value but `true` is false.
    pub fn take_flag(&mut self, key: &str, default: bool) -> bool {
        self.take(key).map_or(default, |value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// Refuses what has not been taken, and points to a command of `ottla`.
    pub fn finish(self, command: &str) -> Result<()> {
        let Some(key) = self.0.keys().next() else { return Ok(()) };
        bail!("the property {key} is not supported; see `ottla {command} --help`")
    }

    /// Passes the remaining properties to the connection, which refuses those that it does not know.
    pub fn into_options(self, bootstrap_server: Vec<String>, command_config: Option<PathBuf>) -> Options {
        Options { bootstrap_server, command_config, settings: self.0.into_iter().collect(), ..Options::default() }
    }
}
