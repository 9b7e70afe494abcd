//! Java's system properties: the `-Dname=value` options in `KAFKA_OPTS`.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use config::NodeConfig;

/// Makes Java reject revoked certificates.
const CHECK_REVOCATION: &str = "com.sun.net.ssl.checkRevocation";

/// The properties by name.
pub struct SystemProperties(BTreeMap<String, String>);

impl SystemProperties {
    /// Reads `KAFKA_OPTS`. Of the properties that a JVM sets itself, only `user.home` and `file.separator` exist.
    pub fn of_process() -> Self {
        let mut properties = Self::parse(&std::env::var("KAFKA_OPTS").unwrap_or_default());
        if let Ok(home) = std::env::var("HOME") {
            properties.0.entry("user.home".to_owned()).or_insert(home);
        }
        properties
    }

    /// Parses the options of a JVM. The last value of a property counts.
    pub fn parse(options: &str) -> Self {
        let given = options.split_whitespace().filter_map(|option| option.strip_prefix("-D"));
        let given = given.map(|property| property.split_once('=').unwrap_or((property, "")));
        let all = [("/", "/"), ("file.separator", "/")].into_iter().chain(given);
        Self(all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// Returns the value of a property.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Replaces each `${name}` with its property (`PropertyExpander`). `${{text}}`, and a `${` that is never closed,
    /// stay as they are.
    ///
    /// # Errors
    /// A property is not set, or nothing remains of the text.
    pub fn expand(&self, text: &str) -> anyhow::Result<String> {
        let (mut expanded, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once("${") {
            let is_literal = after.starts_with('{');
            let Some((name, after)) = after.split_once(if is_literal { "}}" } else { "}" }) else { break };
            expanded += before;
            match is_literal {
                true => expanded.extend(["${", name, "}}"]),
                false => expanded += self.get(name).with_context(|| format!("KAFKA_OPTS has no -D{name}"))?,
            }
            rest = after;
        }
        expanded += rest;
        ensure!(text.is_empty() || !expanded.is_empty(), "{text} is empty");
        Ok(expanded)
    }

    /// Rejects properties that would restrict the peers of this node in Apache Kafka.
    ///
    /// # Errors
    /// The node uses TLS, and is told to check for revoked certificates.
    pub fn check(&self, config: &NodeConfig) -> anyhow::Result<()> {
        let listeners = &config.listeners;
        let mut names = listeners.all.iter().map(|listener| &listener.name).chain(&listeners.controller_names);
        let checks_revocation = self.get(CHECK_REVOCATION).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        ensure!(
            !(checks_revocation && names.any(|name| listeners.protocol(&name.to_uppercase()).has_tls())),
            "KAFKA_OPTS: -D{CHECK_REVOCATION}=true is not supported; revoked certificates would be accepted"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_are_expanded_as_in_java() {
        let properties = SystemProperties::parse("-Xmx1g -Da=1 -Db=x=${a} -Dempty");
        for (text, expected) in [
            ("", Some("")),
            ("$a ${a}${/}${b}${empty}.", Some("$a 1/x=${a}.")),
            ("${{a}} ${a} ${a", Some("${{a}} 1 ${a")),
            ("${empty}", None),
            ("${file:/run/secrets:password}", None),
        ] {
            assert_eq!(properties.expand(text).ok().as_deref(), expected, "{text}");
        }
    }
}
