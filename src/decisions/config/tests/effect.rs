//! Holds every key to its declared effect.

use std::fs;
use std::path::Path;

use config::{ConfigType, Effect, Key, NodeConfig, Scope, dynamic_only, keys, preset, topic_synonyms, without_effect};

const SCOPES: [Scope; 4] = [Scope::Broker, Scope::Topic, Scope::Group, Scope::ClientMetrics];

/// The crates that make up a node, apart from `config`. Those that cannot depend on `config` get their settings from
/// these.
const NODE: [&str; 8] = [
    "node/broker",
    "io/channels",
    "decisions/controller",
    "node/controller_server",
    "node/quorum",
    "node/replicas",
    "node/requests",
    "io/tls",
];

/// The files of `config` that turn keys into behaviour. The others only declare, validate and describe keys.
const READERS: [&str; 5] = ["node.rs", "listeners.rs", "providers.rs", "remote.rs", "topic.rs"];

/// Keys whose whole effect is to limit other settings.
fn is_limit(name: &str) -> bool {
    name == "broker.id"
        || name.starts_with("group.share.min.")
        || name.starts_with("group.share.max.") && !name.ends_with(".size") && !name.ends_with(".sessions")
        || name.starts_with("group.streams.min.")
        || name.starts_with("group.streams.max.") && name != "group.streams.max.size"
        // Its only valid value is the one assignor.
        || name == "streams.assignor.name"
        || name.starts_with("group.consumer.min.")
        || name.starts_with("group.consumer.max.") && name.ends_with(".ms")
}

/// Appends the code under `path`, without tests and comments.
fn add_code(path: &Path, code: &mut String) {
    let name = path.file_name().unwrap().to_str().unwrap();
    if name.contains("test") {
    } else if path.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| add_code(&entry.unwrap().path(), code));
    } else if name.ends_with(".rs") {
        let text = fs::read_to_string(path).unwrap();
        let shipped = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        code.extend(shipped.lines().filter(|line| !line.trim_start().starts_with("//")).flat_map(|line| [line, "\n"]));
    }
}

/// The code that can act on a key.
struct Code(String);

impl Code {
    fn read() -> Self {
        let (own, mut code) = (Path::new(env!("CARGO_MANIFEST_DIR")), String::new());
        NODE.iter().for_each(|name| add_code(&own.join("../..").join(name), &mut code));
        READERS.iter().for_each(|name| add_code(&own.join(name), &mut code));
        Self(code)
    }

    /// Returns true if the code names the key, or uses its field of `sections.rs`.
    fn mentions(&self, scope: Scope, name: &str) -> bool {
        let (node, topic) = include_str!("../sections.rs").split_once("TopicValues {").unwrap();
        let declaration = format!("= \"{name}\",");
        let line = if scope == Scope::Topic { topic } else { node }.lines().find(|line| line.ends_with(&declaration));
        let uses = |line: &str| {
            let field = format!(".{}", line.trim().split(':').next().unwrap());
            self.0.split(&field).skip(1).any(|rest| !rest.starts_with(|c: char| c == '_' || c.is_alphanumeric()))
        };
        self.0.contains(&format!("\"{name}\"")) || line.is_some_and(uses)
    }

    fn reads(&self, scope: Scope, key: &Key) -> bool {
        let is_default_of = |topic: &Key| topic_synonyms(topic.name).iter().any(|(name, _)| *name == key.name);
        self.mentions(scope, key.name)
            || scope == Scope::Broker && keys(Scope::Topic).any(|it| is_default_of(it) && self.reads(Scope::Topic, it))
    }

    /// Returns true if the code looks up the key with a prefix that it adds itself.
    fn reads_with_prefix(&self, name: &str) -> bool {
        let rest = ["sasl.oauthbearer.", "sasl.login.refresh."].iter().find_map(|prefix| name.strip_prefix(prefix));
        self.0.contains(&format!("\"{{}}.{name}\"")) || rest.is_some_and(|rest| self.0.contains(&format!("\"{rest}\"")))
    }
}

fn all_keys() -> impl Iterator<Item = (Scope, &'static Key)> {
    let listed = SCOPES.into_iter().flat_map(|scope| keys(scope).map(move |key| (scope, key)));
    listed.chain(dynamic_only().map(|key| (Scope::Broker, key)))
}

/// Returns a valid value that is not the default.
fn other_value(key: &Key) -> String {
    let default = key.default_value();
    let near = default.as_ref().and_then(|it| it.as_i64()).into_iter();
    let near = near.flat_map(|it| [it.saturating_add(1), it - 1]).map(|it| it.to_string());
    let others = ["true", "false", "0.25", "1000", "ES256", "earliest", "read_committed", "x.Y"].map(str::to_owned);
    let is_other = |text: &String| key.parse(text).is_ok_and(|value| Some(value) != default);
    near.chain(others).find(is_other).unwrap_or_else(|| panic!("{} needs another value", key.name))
}

#[test]
fn a_key_counts_as_applied_exactly_if_the_node_reads_it() {
    let code = Code::read();
    let is_wrong = |(scope, key): &(Scope, &Key)| match key.effect() {
        Effect::Applied => !(code.reads(*scope, key) || code.reads_with_prefix(key.name) || is_limit(key.name)),
        Effect::Ignored(_) => code.reads(*scope, key),
        Effect::Refused { .. } => false,
    };
    let wrong: Vec<_> = all_keys().filter(is_wrong).map(|(scope, key)| (scope, key.name, key.effect())).collect();
    assert!(wrong.is_empty(), "read each applied key, and list only the others in effect.rs: {wrong:#?}");
}

#[test]
fn a_key_without_effect_is_reported_with_its_reason() {
    for (scope, key) in all_keys() {
        let Effect::Ignored(reason) = key.effect() else { continue };
        let line = without_effect([(scope, key.name, other_value(key).as_str())]);
        assert_eq!(line, Some(format!("{} ({reason})", key.name)));
    }
}

#[test]
fn a_refused_key_stops_the_node_or_the_topic() {
    let node = |name: &str, value: &str| {
        NodeConfig::from_settings(preset::single_node().into_iter().chain([(name.into(), value.into())]).collect())
    };
    for (scope, key) in all_keys() {
        let Effect::Refused { harmless, .. } = key.effect() else { continue };
        let value = if key.kind == ConfigType::Boolean { "true" } else { "com.example.Own" };
        if scope == Scope::Topic {
            let configs = [(key.name.to_owned(), value.to_owned())].into();
            let checked = config::validate_topic_configs(&node("node.id", "1").unwrap(), &Default::default(), &configs);
            assert!(checked.is_err(), "{}", key.name);
            continue;
        }
        for name in [key.name.to_owned(), format!("listener.name.plaintext.{}", key.name)] {
            assert!(node(&name, value).is_err_and(|error| error.plain().contains(key.name)), "{name}");
            harmless.iter().for_each(|value| assert!(node(&name, value).is_ok(), "{name}={value}"));
        }
    }
}

#[test]
fn the_sample_configuration_of_apache_kafka_needs_no_warning() {
    let sample = [
        ("num.network.threads", "3"),
        ("num.io.threads", "8"),
        ("num.recovery.threads.per.data.dir", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
    ];
    assert_eq!(without_effect(sample.map(|(name, value)| (Scope::Broker, name, value))), None);
    for preset in [preset::single_node(), preset::container()] {
        assert_eq!(without_effect(preset.iter().map(|(name, value)| (Scope::Broker, &**name, &**value))), None);
    }
}
