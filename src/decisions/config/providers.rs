//! Configuration providers (KIP-297, KIP-421, `ConfigTransformer`). They replace variables such as `${env:DATA_DIR}`,
//! `${file:/run/secrets:password}` and `${dir:/run/secrets:password}` before values are parsed.
//!
//! If a provider or value is missing, Apache Kafka keeps the variable as text. Ottla reports an error instead, since a
//! log directory named `${env:DATA_DIR}` is never intended.

use std::collections::BTreeMap;

use java_regex::Pattern;

use crate::synonyms::listener_key;
use crate::{ConfigError, NodeConfig, Scope, Settings, parse_properties};

const PROVIDERS: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// The environment that the providers read from.
pub trait Environment {
    /// Returns an environment variable.
    fn variable(&self, name: &str) -> Option<String>;
    /// Returns the text of a file.
    ///
    /// # Errors
    /// The file cannot be read.
    fn file(&self, path: &str) -> std::io::Result<String>;
}

/// A provider declared in `config.providers`.
enum Provider {
    /// `EnvVarConfigProvider`: reads environment variables. Holds the pattern of allowed names (`allowlist.pattern`).
    Env(Option<Pattern>),
    /// `FileConfigProvider`: reads a key from a properties file. Holds the allowed directories (`allowed.paths`).
    File(Vec<String>),
    /// `DirectoryConfigProvider`: reads a whole file as the value. Holds the allowed directories (`allowed.paths`).
    Directory(Vec<String>),
}

/// Replaces the variables in all values.
///
/// # Errors
/// [`ConfigError::Rule`] if a provider declaration is invalid or a variable cannot be resolved.
pub fn resolve_providers(settings: &mut Settings, environment: &dyn Environment) -> Result<(), ConfigError> {
    let providers = providers(settings)?;
    for (key, value) in settings.iter_mut().filter(|(key, _)| !key.starts_with(PROVIDERS)) {
        if value.contains("${") {
            let resolved = resolve(value, &providers, environment);
            let known = crate::key(Scope::Broker, key).or_else(|| listener_key(key));
            let shown = if known.is_some_and(|it| it.is_sensitive()) { key.clone() } else { format!("{key}={value}") };
            *value = resolved.map_err(|why| ConfigError::Rule(format!("{shown}: {why}")))?;
        }
    }
    Ok(())
}

/// Replaces the variables in dynamic broker configs, using the providers declared in `server.properties`. Removes the
/// configs that cannot be resolved, and returns an error for each.
///
/// A secret that decides who may log in is not removed, because the node would then fall back to the credentials in its
/// file, which may have been revoked. Such a secret keeps its last value instead, or gets an invalid value if it had
/// none.
///
/// Only sensitive keys may contain variables. The values of other keys appear in responses and error messages, so
/// variables in them would let a client read the broker's files and environment.
pub fn resolve_dynamic(node: &NodeConfig, settings: &mut Settings, environment: &dyn Environment) -> Vec<ConfigError> {
    // Ignore errors here: the provider declarations were validated when `server.properties` was read.
    let providers = providers(&node.layers.file).unwrap_or_default();
    let mut errors = Vec::new();
    settings.retain(|name, value| {
        let Some(key) = crate::key(Scope::Broker, name).or_else(|| listener_key(name)) else { return true };
        let result = if key.is_sensitive() {
            resolve(value, &providers, environment).map(|resolved| *value = resolved)
        } else if providers.keys().any(|provider| value.contains(&format!("${{{provider}:"))) {
            Err("a dynamic config may contain variables only if it is sensitive, such as a password".to_owned())
        } else {
            Ok(())
        };
        let Err(why) = result else { return true };
        errors.push(ConfigError::Rule(format!("{name}: {why}")));
        *value = node.layers.broker.get(name).map_or("unresolved", String::as_str).to_owned();
        key.is_sensitive() && crate::dynamic::decides_logins(name)
    });
    errors
}

fn providers(settings: &Settings) -> Result<BTreeMap<String, Provider>, ConfigError> {
    let list = |text: Option<&String>| -> Vec<String> {
        let all = text.into_iter().flat_map(|text| text.split(','));
        all.map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned).collect()
    };
    let mut providers = BTreeMap::new();
    for name in list(settings.get(PROVIDERS)) {
        let setting = |what: &str| settings.get(&format!("{PROVIDERS}.{name}.{what}"));
        let class = setting("class").map(String::as_str).unwrap_or_default();
        let rule = |why: String| ConfigError::Rule(format!("{PROVIDERS}.{name}.{why}"));
        let provider = match class.strip_prefix(PACKAGE) {
            Some("EnvVarConfigProvider") => {
                let pattern = setting("param.allowlist.pattern").map(|it| Pattern::new(it)).transpose();
                Provider::Env(pattern.map_err(|error| rule(format!("param.allowlist.pattern: {error}")))?)
            }
            Some("FileConfigProvider") => Provider::File(list(setting("param.allowed.paths"))),
            Some("DirectoryConfigProvider") => Provider::Directory(list(setting("param.allowed.paths"))),
            _ => {
                let known = "EnvVarConfigProvider, FileConfigProvider and DirectoryConfigProvider";
                return Err(rule(format!(
                    "class={class} is not supported; use one of {known}, prefixed with {PACKAGE}"
                )));
            }
        };
        providers.insert(name, provider);
    }
    Ok(providers)
}

/// Replaces the variables in a value. Variables in the replacements are not resolved.
fn resolve(
    value: &str,
    providers: &BTreeMap<String, Provider>,
    environment: &dyn Environment,
) -> Result<String, String> {
    let (mut resolved, mut rest) = (String::new(), value);
    while let Some((before, after)) = rest.split_once("${") {
        let Some((variable, after_variable)) = after.split_once('}') else { break };
        resolved.push_str(before);
        match variable.split_once(':') {
            // Leave a `${...}` without a provider name unchanged: it may be part of a regular expression.
            None => resolved.push_str(&format!("${{{variable}}}")),
            Some((name, reference)) => {
                let provider = providers.get(name).ok_or(format!("{PROVIDERS} has no provider {name:?}"))?;
                resolved.push_str(&provider.value(reference, environment)?);
            }
        }
        rest = after_variable;
    }
    Ok(resolved + rest)
}

impl Provider {
    /// Looks up a variable. The argument `reference` has the form `key` or `path:key`.
    fn value(&self, reference: &str, environment: &dyn Environment) -> Result<String, String> {
        let (path, key) = reference.split_once(':').unwrap_or(("", reference));
        let read = |path: &str| environment.file(path).map_err(|error| format!("{path}: {error}"));
        match self {
            Self::Env(allowed) => {
                let is_allowed =
                    path.is_empty() && allowed.as_ref().is_none_or(|pattern| pattern.matches(key) == Ok(true));
                let value = environment.variable(key).filter(|_| is_allowed);
                value.ok_or(format!("the environment variable {reference:?} is not set or not allowed"))
            }
            Self::File(allowed) => {
                check(path, allowed)?;
                let text = read(path)?;
                let all = parse_properties(&text).map_err(|error| format!("{path}: {error}"))?;
                let found = all.into_iter().rfind(|(name, _)| name == key);
                found.map(|(_, value)| value).ok_or(format!("{path} has no key {key:?}"))
            }
            Self::Directory(allowed) => {
                check(path, allowed)?;
                if key.contains('/') {
                    return Err(format!("{key:?} is not a file name in {path}"));
                }
                read(&format!("{}/{key}", path.trim_end_matches('/')))
            }
        }
    }
}

/// Rejects paths outside the allowed directories. An empty list allows every path (`AllowedPaths`).
fn check(path: &str, allowed: &[String]) -> Result<(), String> {
    let has_dot_dot = path.split('/').any(|part| part == "..");
    let lies_in = |folder: &String| {
        path.strip_prefix(folder.trim_end_matches('/')).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    match allowed.is_empty() || !has_dot_dot && allowed.iter().any(lies_in) {
        true => Ok(()),
        false => Err(format!("{path} is not among the allowed paths")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct FakeEnvironment;

    impl Environment for FakeEnvironment {
        fn variable(&self, name: &str) -> Option<String> {
            (name == "DATA_DIR").then(|| "/data/${env:DATA_DIR}".to_owned())
        }

        fn file(&self, path: &str) -> std::io::Result<String> {
            match path {
                "/run/secrets/all.properties" => Ok("port=9093\n# port=1\nport = 9094\n".to_owned()),
                "/run/secrets/password" => Ok("se:cret\n".to_owned()),
                _ => Err(std::io::Error::other("no such file")),
            }
        }
    }

    fn resolved(value: &str, more: &[(&str, &str)]) -> Result<String, String> {
        let class = |name: &str| format!("{PACKAGE}{name}ConfigProvider");
        let mut settings = Settings::from([
            ("config.providers".to_owned(), "env, file,dir".to_owned()),
            ("config.providers.env.class".to_owned(), class("EnvVar")),
            ("config.providers.file.class".to_owned(), class("File")),
            ("config.providers.dir.class".to_owned(), class("Directory")),
            ("x".to_owned(), value.to_owned()),
        ]);
        settings.extend(more.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
        resolve_providers(&mut settings, &FakeEnvironment).map_err(|error| error.to_string())?;
        Ok(settings.remove("x").unwrap_or_default())
    }

    #[test]
    fn variables_are_replaced_but_not_recursively() {
        for (value, expected) in [
            ("${env:DATA_DIR}/a,b", "/data/${env:DATA_DIR}/a,b"),
            ("PLAINTEXT://:${file:/run/secrets/all.properties:port}", "PLAINTEXT://:9094"),
            ("${dir:/run/secrets:password}", "se:cret\n"),
            ("a${b}c$1 ${open", "a${b}c$1 ${open"),
        ] {
            assert_eq!(resolved(value, &[]).as_deref(), Ok(expected), "{value}");
        }
    }

    #[test]
    fn only_sensitive_dynamic_configs_are_resolved_and_their_values_are_not_shown() {
        let mut file = crate::preset::single_node();
        file.insert("config.providers".to_owned(), "dir".to_owned());
        file.insert("config.providers.dir.class".to_owned(), format!("{PACKAGE}DirectoryConfigProvider"));
        let node = NodeConfig::from_settings(file).unwrap();
        let keys = ["listener.name.x.ssl.key.password", "listener.name.x.ssl.keystore.type", "log.retention.ms"];
        let mut per_broker =
            Settings::from(keys.map(|key| (key.to_owned(), "${dir:/run/secrets:password}".to_owned())));
        let errors = resolve_dynamic(&node, &mut per_broker, &FakeEnvironment);
        assert_eq!(errors.len(), 2);
        let (node, _) = node.with_dynamic(&Settings::new(), &per_broker).unwrap();
        assert_eq!(node.listener_value("X", "ssl.key.password").and_then(crate::Value::as_str), Some("se:cret"));
        let described = crate::describe(&node, crate::Resource::Broker).unwrap();
        assert!(!format!("{errors:?} {described:?}").contains("se:cret"));
    }

    #[test]
    fn errors_do_not_show_sensitive_values() {
        for key in ["sasl.jaas.config", "listener.name.x.plain.sasl.jaas.config"] {
            let error = resolved("1", &[(key, "user_a=secret user_b=${env:NOTHING}")]).unwrap_err();
            assert!(error.contains(key) && error.contains("NOTHING") && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn missing_and_forbidden_values_are_errors() {
        for (value, more, expected) in [
            ("${env:NOTHING}", &[][..], "x=${env:NOTHING}: the environment variable \"NOTHING\" is not set"),
            ("${vault:a:b}", &[], "has no provider \"vault\""),
            ("${env:DATA_DIR}", &[("config.providers.env.param.allowlist.pattern", "DATA")], "not allowed"),
            (
                "${dir:/run/secrets:password}",
                &[("config.providers.dir.param.allowed.paths", "/run/sec")],
                "allowed paths",
            ),
            ("${dir:/run/secrets:../x}", &[], "is not a file name"),
            ("${file:/run/secrets/all.properties:host}", &[], "has no key"),
            (
                "1",
                &[("config.providers.env.class", "com.example.Vault")],
                "config.providers.env.class=com.example.Vault",
            ),
        ] {
            let error = resolved(value, more).unwrap_err();
            assert!(error.contains(expected), "{value}: {error}");
        }
    }
}
