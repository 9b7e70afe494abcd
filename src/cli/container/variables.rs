//! The settings of a node in a container, from variables such as `KAFKA_LOG_DIRS` (`KafkaDockerWrapper`, and the
//! scripts of the images `apache/kafka` and `confluentinc/cp-kafka`).

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use config::{ConfigError, Settings, parse_properties, preset};
use sorting::Collect as _;

use super::bitnami;

/// The environment, by name.
pub type Variables = BTreeMap<String, String>;

/// Environment variables that configure Kafka's startup scripts rather than the node.
const NOT_SETTINGS: &[&str] = &[
    "KAFKA_VERSION",
    "KAFKA_HEAP_OPTS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_LOG4J_ROOT_LOGLEVEL",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_JMX_HOSTNAME",
];

/// The lists that test libraries join from their own listeners and the user's.
const LISTENER_LISTS: [&str; 3] = ["listeners", "advertised.listeners", "listener.security.protocol.map"];

/// Returns the settings from the container's `server.properties` and environment variables. `mounted` is the text of
/// that file, and the variables override it. `log_dir` is the default for `log.dirs`. If there are no settings at all,
/// this function ignores `log_dir` and returns the single-node defaults of the `apache/kafka` image, without a
/// log directory.
///
/// # Errors
/// A value has an invalid escape, `zookeeper.connect` points to another machine, or a variable of `bitnami/kafka` is not
/// supported.
pub fn container_settings(
    variables: impl IntoIterator<Item = (String, String)>,
    mounted: &str,
    log_dir: &str,
) -> Result<Settings, ConfigError> {
    let mut settings: Settings = parse_properties(mounted)?.collect_map();
    let variables: Variables = variables.collect_map();
    let is_bitnami = bitnami::is_meant(&variables, &settings);
    // Bitnami's variables come last, so that they win.
    let (prefixed, others): (Vec<_>, Vec<_>) =
        variables.iter().partition(|(name, _)| is_bitnami && bitnami::key_of(name).is_some());
    for (name, value) in others.into_iter().chain(prefixed) {
        if is_bitnami && (bitnami::is_unset(name, value) || bitnami::is_for_scripts(name)?) {
            continue;
        }
        if let Some(key) = bitnami::key_of(name)
            .or_else(|| bitnami::key_of_alias(name))
            .filter(|_| is_bitnami)
            .or_else(|| key_of(name))
        {
            // Kafka's image writes the variables to a properties file. Parse each variable in that format too, so that
            // escapes and line breaks have the same meaning.
            settings.extend(parse_properties(&format!("{key}={value}"))?);
        }
    }
    if settings.is_empty() {
        return Ok(preset::container());
    }
    trim_listener_lists(&mut settings);
    if is_bitnami {
        bitnami::add_defaults(&mut settings, &variables)?;
    }
    add_log_dir(&mut settings, log_dir);
    let is_controller_only = settings.get("process.roles").is_some_and(|roles| roles == "controller");
    if let Some(advertised) = settings.get("advertised.listeners").cloned() {
        if is_controller_only && advertised.is_empty() {
            settings.remove("advertised.listeners");
        } else if !is_controller_only && settings.get("listeners").is_none_or(String::is_empty) {
            settings.insert("listeners".to_owned(), on_all_interfaces(&advertised));
        }
    }
    if !settings.contains_key("process.roles") && settings.contains_key("zookeeper.connect") {
        replace_zookeeper(&mut settings)?;
    }
    Ok(settings)
}

/// Returns the cluster id that the variables name, if any.
pub fn container_cluster_id(variables: impl IntoIterator<Item = (String, String)>) -> Option<String> {
    let variables: Variables = variables.into_iter().filter(|(_, value)| !value.is_empty()).collect_map();
    let of_bitnami = bitnami::cluster_id(&variables).filter(|_| bitnami::is_meant(&variables, &Settings::new()));
    // A blank id counts as unset too.
    variables.get("CLUSTER_ID").filter(|id| !id.trim().is_empty()).cloned().or(of_bitnami)
}

/// Sets `log.dirs`, unless the settings name a directory.
pub fn add_log_dir(settings: &mut Settings, log_dir: &str) {
    if !settings.contains_key("log.dirs") && !settings.contains_key("log.dir") {
        settings.insert("log.dirs".to_owned(), log_dir.to_owned());
    }
}

/// Returns true if the variables define a node as Apache's and Confluent's images expect it.
pub fn name_roles(variables: &Variables) -> bool {
    ["KAFKA_PROCESS_ROLES", "KAFKA_ZOOKEEPER_CONNECT"].iter().any(|name| variables.contains_key(*name))
}

/// Returns the variables that set a key in any of the images, each with its key.
pub fn keys(variables: &Variables) -> impl Iterator<Item = (&String, String)> {
    let names = variables.keys().filter(|name| !matches!(bitnami::is_for_scripts(name), Ok(true)));
    names.filter_map(|name| Some((name, bitnami::key_of(name).or_else(|| key_of(name))?)))
}

/// Returns a warning for each variable that asks a JVM for logs or metrics.
pub fn for_java(variables: &Variables) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, value) in variables.iter().filter(|(_, value)| !value.is_empty()) {
        if name.starts_with("KAFKA_LOG4J_") {
            warnings.push(format!("{name} has no effect: set RUST_LOG"));
        } else if name == "JMX_PORT" || name.starts_with("KAFKA_JMX_") || value.contains("-javaagent:") {
            warnings.push(format!(
                "{name}: there is no JMX, and no Java agent; KAFKA_OTTLA_METRICS_LISTENER=:9404 serves metrics"
            ));
        }
    }
    warnings
}

/// Returns the key that a variable sets: `_` stands for a dot, `__` for an underscore, `___` for a dash.
fn key_of(variable: &str) -> Option<String> {
    let name = variable.strip_prefix("KAFKA_").filter(|_| !NOT_SETTINGS.contains(&variable))?;
    Some(name.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_"))
}

/// Removes a comma at the end of a list. Testcontainers for .NET leaves one if the user adds no listener, and the
/// images of Kafka 3 accept that.
fn trim_listener_lists(settings: &mut Settings) {
    for key in LISTENER_LISTS {
        if let Some(list) = settings.get_mut(key) {
            list.truncate(list.trim_end_matches([',', ' ']).len());
        }
    }
}

/// Derives `listeners` from `advertised.listeners`: the same names and ports, bound to all interfaces.
fn on_all_interfaces(advertised: &str) -> String {
    let listener = |text: &str| match (text.split_once("://"), text.rsplit_once(':')) {
        (Some((name, _)), Some((_, port))) => format!("{name}://0.0.0.0:{port}"),
        _ => text.to_owned(),
    };
    advertised.split(',').map(listener).collect::<Vec<_>>().join(",")
}

/// If `zookeeper.connect` points to this container, replaces that key with the settings for a single-voter quorum. This
/// supports test libraries that were written for older Kafka images and still configure a local ZooKeeper.
fn replace_zookeeper(settings: &mut Settings) -> Result<(), ConfigError> {
    let address = settings.remove("zookeeper.connect").unwrap_or_default();
    if !["localhost", "127.0.0.1"].contains(&address.split(':').next().unwrap_or_default()) {
        return Err(ConfigError::Rule(format!(
            "ZooKeeper at {address} is not supported (Kafka 4 removed it): set process.roles (KAFKA_PROCESS_ROLES), \
             node.id and controller.quorum.voters instead"
        )));
    }
    let id = settings.get("node.id").or(settings.get("broker.id")).cloned().unwrap_or_else(|| "1".to_owned());
    let listeners = settings.entry("listeners".to_owned()).or_insert_with(|| "PLAINTEXT://:9092".to_owned());
    let voter = find_or_add_controller_listener(listeners);
    let protocols = settings.entry("listener.security.protocol.map".to_owned());
    let protocols = protocols.or_insert_with(|| "PLAINTEXT:PLAINTEXT".to_owned());
    if !protocols.split(',').any(|entry| entry.trim().starts_with("CONTROLLER:")) {
        protocols.push_str(",CONTROLLER:PLAINTEXT");
    }
    settings.extend(
        [
            ("process.roles", "broker,controller".to_owned()),
            ("controller.quorum.voters", format!("{id}@{voter}")),
            ("node.id", id),
            ("controller.listener.names", "CONTROLLER".to_owned()),
        ]
        .map(|(key, value)| (key.to_owned(), value)),
    );
    Ok(())
}

/// Returns the address at which the node reaches its own listener CONTROLLER. Testcontainers for .NET names that
/// listener even when it uses ZooKeeper. If `listeners` lacks the listener, it is added on an unused port.
fn find_or_add_controller_listener(listeners: &mut String) -> String {
    let named = listeners.split(',').find_map(|listener| listener.trim().strip_prefix("CONTROLLER://"));
    if let Some(address) = named {
        return match address.rsplit_once(':') {
            Some(("" | "0.0.0.0", port)) => format!("127.0.0.1:{port}"),
            _ => address.to_owned(),
        };
    }
    let is_free = |port: &u16| !listeners.split(',').any(|listener| listener.ends_with(&format!(":{port}")));
    let port = (9093..=u16::MAX).find(is_free).unwrap_or(9093);
    let address = format!("127.0.0.1:{port}");
    *listeners = format!("{listeners},CONTROLLER://{address}");
    address
}
