//! Java's system properties: the `-Dname=value` options in `KAFKA_OPTS`.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use config::NodeConfig;
use sorting::Collect as _;

/// Names the JAAS file.
const JAAS_FILE: &str = "java.security.auth.login.config";

/// Makes Java reject revoked certificates.
const CHECK_REVOCATION: &str = "com.sun.net.ssl.checkRevocation";

/// The properties by name.
pub struct SystemProperties(BTreeMap<String, String>);

impl SystemProperties {
    /// Reads `KAFKA_OPTS`.
    pub fn of_process() -> Self {
        Self::new(&std::env::var("KAFKA_OPTS").unwrap_or_default())
    }

    /// Of the properties that a JVM sets itself, only `user.home` and `file.separator` exist.
    pub(crate) fn new(options: &str) -> Self {
        let mut properties = Self::parse(options);
        if let Ok(home) = std::env::var("HOME") {
            properties.0.entry("user.home".to_owned()).or_insert(home);
        }
        properties
    }

    /// Parses the options of a JVM. The last value of a property counts.
    pub fn parse(options: &str) -> Self {
        let all = [("/", "/"), ("file.separator", "/")].into_iter().chain(config::java_properties(options));
        Self(all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect_map())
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

    /// Returns the path and the text of the JAAS file, if a property names one.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn jaas_file(&self) -> anyhow::Result<Option<(String, String)>> {
        let Some(location) = self.get(JAAS_FILE) else { return Ok(None) };
        // A leading `=` tells Java to read no other JAAS files. The location may be a URL.
        let location = self.expand(location.strip_prefix('=').unwrap_or(location)).context(JAAS_FILE)?;
        let path = location.strip_prefix("file:").map_or(&*location, |path| path.strip_prefix("//").unwrap_or(path));
        let bytes = host::fs::read_config(path).with_context(|| format!("KAFKA_OPTS: {path}"))?;
        let bytes = crate::frame::input::without_mark(path.as_ref(), &bytes).context("KAFKA_OPTS")?;
        // Java replaces what is not UTF-8.
        Ok(Some((path.to_owned(), String::from_utf8_lossy(bytes).into_owned())))
    }

    /// Rejects the Java system property that turns on checks for revoked certificates. Ottla makes no such checks, so
    /// it would accept peers that Apache Kafka refuses.
    ///
    /// # Errors
    /// The property is `true`, and the node uses TLS.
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

    #[test]
    fn a_jaas_file_may_have_bytes_that_are_not_utf_8() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, b"// M\xfcller\nA { B required user=\"\xc3\xa4\"; };").unwrap();
        let properties = SystemProperties::parse(&format!("-D{JAAS_FILE}={}", file.path().display()));
        let (_, text) = properties.jaas_file().unwrap().unwrap();
        assert_eq!(text, "// M\u{fffd}ller\nA { B required user=\"ä\"; };");
    }
}
