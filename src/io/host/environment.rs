//! The environment variables and files that configuration providers read.

use config::Environment;

/// The environment of this process, for configuration providers.
#[derive(Clone, Copy, Debug)]
pub struct ProcessEnvironment;

impl Environment for ProcessEnvironment {
    fn variable(&self, name: &str) -> Option<String> {
        if_simulated!(_ => None);
        std::env::var(name).ok()
    }

    fn file(&self, path: &str) -> std::io::Result<String> {
        crate::fs::read_config_to_string(path)
    }
}
