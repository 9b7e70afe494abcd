//! Command line options: flags, and flags with a value.

use anyhow::{Context, Result, bail};

/// Parsed options, in the order in which they were given.
#[derive(Clone, Debug, Default)]
pub struct Options(Vec<(String, Option<String>)>);

impl Options {
    /// Parses `--name` for each name in `flags`, and `--name value` for each name in `keys`.
    ///
    /// # Errors
    /// An unknown option, or a missing value.
    pub fn read(args: &[String], flags: &[&str], keys: &[&str]) -> Result<Self> {
        let mut options = Vec::new();
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let name = arg.strip_prefix("--").unwrap_or_default();
            if flags.contains(&name) {
                options.push((name.to_owned(), None));
            } else if keys.contains(&name) {
                let value = args.next().with_context(|| format!("--{name} needs a value"))?;
                options.push((name.to_owned(), Some(value.clone())));
            } else {
                bail!(
                    "there is no option {arg}; flags: --{}; options that take a value: --{}",
                    flags.join(", --"),
                    keys.join(", --")
                );
            }
        }
        Ok(Self(options))
    }

    pub fn has(&self, flag: &str) -> bool {
        self.0.iter().any(|(name, _)| name == flag)
    }

    pub fn value(&self, key: &str) -> Option<&str> {
        self.0.iter().rev().find(|(name, _)| name == key)?.1.as_deref()
    }

    /// # Errors
    /// The value is not a number.
    pub fn number(&self, key: &str, default: u64) -> Result<u64> {
        self.value(key).map_or(Ok(default), |text| text.parse().with_context(|| format!("--{key} {text}")))
    }
}
