//! Finds a restriction that a node's file states, but that is not in force because its key is written wrongly.
//!
//! Apache Kafka ignores such a line, and admits the clients that the line excludes. Here the effect decides: a wrong
//! key stops the node only if one of its listeners is more open than the line says. So a misspelling beside the right
//! key does no harm, and neither does a line for the listener of another node.

#[cfg(test)]
mod tests;

use strsim::osa_distance;

use crate::effect::wrong_prefix;
use crate::{ConfigError, Listener, NodeConfig, Value};

/// Stands for a value that is set, but that a running broker does not reveal.
pub const HIDDEN: &str = "[hidden]";

const AUTHORIZER: &str = "authorizer.class.name";
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
const CLIENT_AUTH: &str = "ssl.client.auth";
const TRUST_STORE: &str = "ssl.truststore.location";
const MECHANISMS: &str = "sasl.enabled.mechanisms";

/// The keys that limit whom a listener admits.
const RESTRICTING: [&str; 9] = [
    CLIENT_AUTH,
    TRUST_STORE,
    MECHANISMS,
    "ssl.enabled.protocols",
    "ssl.cipher.suites",
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.expected.audience",
    "connections.max.reauth.ms",
];

/// The number of wrong letters that still counts as a misspelling.
const MAX_TYPOS: usize = 3;

/// The listeners that a line is meant for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target<'a> {
    /// The line has no prefix.
    All,
    /// The prefix names this listener of the protocol map.
    One(&'a str),
    /// The prefix names no listener of the protocol map.
    Unknown,
}

/// A line of the file that has no effect, and that looks like one of the [`RESTRICTING`] keys.
struct Line<'a> {
    name: &'a str,
    value: &'a str,
    /// The key that it looks like.
    key: &'static str,
    target: Target<'a>,
}

impl NodeConfig {
    /// Returns the `ssl.client.auth` that applies to a listener.
    pub fn client_auth(&self, listener: &str) -> &str {
        let protocol = self.listeners.protocol(listener);
        let value = if !protocol.has_tls() {
            None
        } else if protocol.has_sasl() {
            // On SASL_SSL listeners, the key counts only with the listener's prefix, as in Kafka (KIP-684).
            self.own_listener_value(listener, CLIENT_AUTH)
        } else {
            self.listener_value(listener, CLIENT_AUTH)
        };
        value.and_then(Value::as_str).unwrap_or("none")
    }

    /// Checks that the restrictions of the file are in force. Dynamic configs are not judged.
    ///
    /// # Errors
    /// The node would admit a client that the file excludes. The message has the line to write.
    pub fn check_restrictions(&self) -> Result<(), ConfigError> {
        check_authorizer(self)?;
        for listener in self.listeners.all.iter().filter(|listener| !listener.protocol.has_tls()) {
            check_needs_no_tls(self, listener)?;
        }
        for (name, value) in self.layers.file.iter() {
            check_swallows_nothing(self, name, value)?;
            let Some(line) = Line::read(self, name, value.trim()) else { continue };
            for listener in &self.listeners.all {
                match line.key {
                    CLIENT_AUTH => line.check_certificates(self, listener)?,
                    _ => line.check_limit(self, listener)?,
                }
            }
        }
        Ok(())
    }
}

/// Refuses to require certificates on a listener that has no TLS, and so cannot ask for them.
fn check_needs_no_tls(config: &NodeConfig, listener: &Listener) -> Result<(), ConfigError> {
    let name = prefix_of(&listener.name) + CLIENT_AUTH;
    if config.layers.file.get(&name).is_none_or(|value| value.trim() != "required") {
        return Ok(());
    }
    let protocol = if listener.protocol.has_sasl() { "SASL_SSL" } else { "SSL" };
    Err(ConfigError::Rule(format!(
        "{name} has no effect without TLS, so the listener would admit clients without a certificate: write \
         {}:{protocol} in listener.security.protocol.map, or write {name}=none",
        listener.name
    )))
}

/// Refuses a value that has swallowed the next line, because its own line ends with a backslash. That happens when the
/// last entry of a list such as `super.users` is deleted.
fn check_swallows_nothing(config: &NodeConfig, name: &str, value: &str) -> Result<(), ConfigError> {
    let lacks_authorizer = config.server.authorizer_class_name.trim().is_empty();
    let asks_for_no_certificate = |it: &Listener| it.protocol.has_tls() && config.client_auth(&it.name) != "required";
    let lacks_certificates = config.listeners.all.iter().any(asks_for_no_certificate);
    let value = value.replace(' ', "");
    let swallowed = if lacks_authorizer && value.contains(&format!("{AUTHORIZER}=")) && value.ends_with("Authorizer") {
        AUTHORIZER
    } else if lacks_certificates && value.ends_with(&format!("{CLIENT_AUTH}=required")) {
        CLIENT_AUTH
    } else {
        return Ok(());
    };
    Err(ConfigError::Rule(format!(
        "the line with {swallowed} has no effect, because it continues the value of {name}: delete the backslash at the \
         end of the line before it"
    )))
}

fn check_authorizer(config: &NodeConfig) -> Result<(), ConfigError> {
    if !config.server.authorizer_class_name.trim().is_empty() {
        return Ok(());
    }
    let file = &config.layers.file;
    for (name, value) in file.iter() {
        let value = value.trim();
        // An empty `authorizer.class.name` says that the operator wants no authorizer.
        let denies_by_default =
            name == ALLOW_EVERYONE && value.eq_ignore_ascii_case("false") && !file.contains_key(AUTHORIZER);
        if denies_by_default || (!is_in_force(config, name) && names_authorizer(name, value)) {
            return Err(ConfigError::Rule(format!(
                "{name} has no effect, so every client could do everything: write {AUTHORIZER}={STANDARD_AUTHORIZER} \
                 and add the nodes' own users to super.users"
            )));
        }
    }
    Ok(())
}

fn names_authorizer(name: &str, value: &str) -> bool {
    let is_near = is_misspelling(name, AUTHORIZER) || letters(name) == "authorizerclass";
    let has_class = letters(name).contains("authori") && value.ends_with("Authorizer");
    !value.is_empty() && (is_near || has_class)
}

impl<'a> Line<'a> {
    /// Returns `None` if the setting is in force, is a plug-in's, or looks like no restriction.
    fn read(config: &'a NodeConfig, name: &'a str, value: &'a str) -> Option<Self> {
        if value.is_empty() || is_in_force(config, name) {
            return None;
        }
        // A container's variable gets copied into the file, and so does the key that Confluent's HTTP servers spell out.
        let bare = name.trim_start_matches("KAFKA_").trim_start_matches("CFG_");
        let lower = bare.to_lowercase().replace("client.authentication", "client.auth");
        let lower = lower.replace("client.auth.required", "client.auth");
        let words = Vec::from_iter(lower.split(['.', '_']));
        // We do not know where the prefix ends, so take the end of the name that is closest to a key.
        let mut closest = None;
        let mut fewest_typos = MAX_TYPOS + 1;
        for at in 0..words.len() {
            let (prefix, end) = words.split_at(at);
            for key in RESTRICTING {
                let typos = typos(&end.concat(), key);
                if typos < fewest_typos {
                    (closest, fewest_typos) = (Some((prefix, key)), typos);
                }
            }
        }
        let (prefix, key) = closest?;
        Some(Self { name, value, key, target: target(config, prefix)? })
    }

    /// Checks a line that looks like `ssl.client.auth`.
    fn check_certificates(&self, config: &NodeConfig, listener: &Listener) -> Result<(), ConfigError> {
        let value = self.value.to_lowercase();
        let is_required = value.starts_with("require") || value == "true" || value == HIDDEN;
        let has_own = config.own_listener_value(&listener.name, CLIENT_AUTH).is_some();
        let is_meant = match self.target {
            // Without a prefix, even the right key does not apply to SASL_SSL.
            Target::All => listener.protocol.has_tls() && !listener.protocol.has_sasl() && !has_own,
            Target::One(name) => name == listener.name,
            Target::Unknown => listener.protocol.has_tls() && !has_own,
        };
        if !is_required || !is_meant || config.client_auth(&listener.name) == "required" {
            return Ok(());
        }
        Err(self.refusal(listener, "admit clients without a certificate", "required"))
    }

    /// Checks a line that looks like one of the other keys. If the right key is set too, its value wins.
    fn check_limit(&self, config: &NodeConfig, listener: &Listener) -> Result<(), ConfigError> {
        let file = &config.layers.file;
        let is_meant = match self.target {
            Target::All => !file.contains_key(self.key),
            Target::One(name) => name == listener.name,
            Target::Unknown => false,
        };
        let own = prefix_of(&listener.name);
        let is_own = |name: &String| name.starts_with(&own) && name.ends_with(self.key) && is_in_force(config, name);
        if !is_meant || file.keys().any(is_own) || !is_read_by(config, listener, self.key) {
            return Ok(());
        }
        if admits_more(config.value(self.key), self.value) {
            return Err(self.refusal(listener, "admit clients that this line excludes", self.value));
        }
        Ok(())
    }

    fn refusal(&self, listener: &Listener, harm: &str, value: &str) -> ConfigError {
        let prefix = if self.target == Target::All { String::new() } else { prefix_of(&listener.name) };
        ConfigError::Rule(format!(
            "{} has no effect, so the listener {} would {harm}: write {prefix}{}={value} instead",
            self.name, listener.name, self.key
        ))
    }
}

/// Returns the listeners that the words before a key name. Returns `None` if the words are no listener's prefix, as in
/// `confluent.metrics.reporter.ssl.enabled.protocols`.
fn target<'a>(config: &'a NodeConfig, prefix: &[&str]) -> Option<Target<'a>> {
    let words = match prefix {
        [] => return Some(Target::All),
        [first, second, words @ ..] if typos(first, "listener") <= 2 && typos(second, "name") <= 1 => words,
        [first, words @ ..] if typos(first, "listener") <= 2 => words,
        words => return listener_named(config, words).map(Target::One),
    };
    // A mechanism may follow the listener's name. The name itself may be several words: a container makes
    // `listener.name.sasl.ssl.` of KAFKA_LISTENER_NAME_SASL_SSL_.
    let named = (1..=words.len()).rev().find_map(|count| listener_named(config, words.split_at(count).0));
    Some(named.map_or(Target::Unknown, Target::One))
}

fn listener_named<'a>(config: &'a NodeConfig, words: &[&str]) -> Option<&'a str> {
    let wanted = letters(&words.concat());
    config.listeners.protocols.keys().map(String::as_str).find(|name| letters(name) == wanted)
}

/// Returns true if a setting has a known key, and either no prefix or the right prefix of a listener of the protocol map.
fn is_in_force(config: &NodeConfig, name: &str) -> bool {
    if !name.starts_with("listener.name.") {
        return !NodeConfig::is_unknown(name);
    }
    let names_listener = config.listeners.protocols.keys().any(|listener| name.starts_with(&prefix_of(listener)));
    names_listener && wrong_prefix(name).is_none()
}

fn prefix_of(listener: &str) -> String {
    format!("listener.name.{}.", listener.to_lowercase())
}

/// Returns true if a key makes a difference on this listener.
fn is_read_by(config: &NodeConfig, listener: &Listener, key: &str) -> bool {
    if key == TRUST_STORE {
        return config.client_auth(&listener.name) != "none";
    }
    if key.starts_with("ssl.") {
        return listener.protocol.has_tls();
    }
    let mechanisms = config.listener_value(&listener.name, MECHANISMS).and_then(Value::as_list).unwrap_or_default();
    let takes_tokens = mechanisms.iter().any(|mechanism| mechanism == "OAUTHBEARER");
    listener.protocol.has_sasl() && (takes_tokens || !key.starts_with("sasl.oauthbearer."))
}

/// Returns true if the value that is in force admits a client that the stated value excludes.
fn admits_more(in_force: Option<&Value>, stated: &str) -> bool {
    let Some(in_force) = in_force else { return true };
    if let Some(list) = in_force.as_list() {
        // An empty list sets no limit.
        let is_stated = |entry: &String| stated.split(',').any(|it| it.trim() == entry);
        return list.is_empty() || !list.iter().all(is_stated);
    }
    if let Some(session_ms) = in_force.as_i64() {
        // Neither does a session time of 0.
        return stated.parse().is_ok_and(|limit: i64| limit > 0 && !(1..=limit).contains(&session_ms));
    }
    in_force.as_str() != Some(stated)
}

/// Returns true if `written` is `key`, apart from its case, its punctuation and a few letters.
pub fn is_misspelling(written: &str, key: &str) -> bool {
    typos(written, key) <= MAX_TYPOS
}

/// Counts the wrong letters, and stops counting above [`MAX_TYPOS`].
fn typos(written: &str, key: &str) -> usize {
    let (written, key) = (letters(written), letters(key));
    if written.len().abs_diff(key.len()) > MAX_TYPOS {
        return MAX_TYPOS + 1;
    }
    osa_distance(&written, &key)
}

fn letters(name: &str) -> String {
    name.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "")
}
