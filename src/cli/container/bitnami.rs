//! The variables of the image `bitnami/kafka`, which sets keys with `KAFKA_CFG_*`.

use config::{ConfigError, Settings};

use super::variables::{Variables, name_roles};

/// The default log directory.
pub const DATA: &str = "/bitnami/kafka/data";
/// Names the folder with the user's configuration files.
pub const MOUNTED_FOLDER: &str = "KAFKA_MOUNTED_CONF_DIR";
const SKIP_FORMAT: &str = "KAFKA_SKIP_KRAFT_STORAGE_INIT";

const PREFIX: &str = "KAFKA_CFG_";
/// The first voters of a dynamic quorum, each as `ID@HOST:PORT:DIRECTORY`.
const INITIAL_CONTROLLERS: &str = "KAFKA_INITIAL_CONTROLLERS";
const VOTERS: &str = "controller.quorum.voters";

/// The variables that name the cluster id, besides CLUSTER_ID.
const CLUSTER_ID: [&str; 2] = ["KAFKA_KRAFT_CLUSTER_ID", "KAFKA_CLUSTER_ID"];

/// The variables from which Bitnami's scripts make users and key stores. Each may also end in `_FILE`.
const REFUSED: &[&str] = &[
    "KAFKA_BROKER_PASSWORD",
    "KAFKA_BROKER_USER",
    "KAFKA_CERTIFICATE_PASSWORD",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_TLS_",
];

/// Returns true if the variables were written for Bitnami's image. That is assumed if some start with `KAFKA_CFG_`, and
/// there is no sign of another image: no KAFKA_PROCESS_ROLES, no KAFKA_ZOOKEEPER_CONNECT, and no `process.roles` in the
/// mounted file.
pub(super) fn is_meant(variables: &Variables, mounted: &Settings) -> bool {
    variables.keys().any(|name| name.starts_with(PREFIX))
        && !name_roles(variables)
        && !mounted.contains_key("process.roles")
}

/// Returns the key that a `KAFKA_CFG_*` variable sets. `_` stands for a dot, except within the listener names
/// `SASL_SSL` and `SASL_PLAINTEXT`.
pub(super) fn key_of(variable: &str) -> Option<String> {
    let key = variable.strip_prefix(PREFIX)?.to_lowercase().replace('_', ".");
    Some(key.replace("name.sasl.ssl.", "name.sasl_ssl.").replace("name.sasl.plaintext.", "name.sasl_plaintext."))
}

/// Returns the key of a variable whose name does not spell it.
pub(super) fn key_of_alias(variable: &str) -> Option<String> {
    let key = match variable {
        "KAFKA_LOGS_DIRS" => "log.dirs",
        "KAFKA_MAX_MESSAGE_BYTES" => "message.max.bytes",
        "KAFKA_SEGMENT_BYTES" => "log.segment.bytes",
        _ => return None,
    };
    Some(key.to_owned())
}

pub(super) fn cluster_id(variables: &Variables) -> Option<String> {
    CLUSTER_ID.iter().filter_map(|name| variables.get(*name)).find(|id| !id.is_empty()).cloned()
}

pub(super) fn skips_format(variables: &Variables) -> bool {
    variables.get(SKIP_FORMAT).is_some_and(|value| ["1", "true", "yes"].contains(&&*value.to_lowercase()))
}

/// Returns true if a variable counts as not set, because it is empty. The endpoint identification algorithm is an
/// exception: an empty value turns off the check of host names.
pub(super) fn is_unset(variable: &str, value: &str) -> bool {
    value.is_empty() && !variable.ends_with("SSL_ENDPOINT_IDENTIFICATION_ALGORITHM")
}

/// Returns true if a variable only configures Bitnami's scripts, and is not a setting of the node.
///
/// # Errors
/// The variable asks for users or key stores.
pub(super) fn is_for_scripts(variable: &str) -> Result<bool, ConfigError> {
    if REFUSED.iter().any(|name| variable.starts_with(name)) {
        return Err(ConfigError::Rule(format!(
            "{variable} is not supported: set Kafka's own keys, such as {PREFIX}SSL_KEYSTORE_LOCATION or \
             {PREFIX}LISTENER_NAME_CLIENT_PLAIN_SASL_JAAS_CONFIG"
        )));
    }
    Ok(["KAFKA_ENABLE_KRAFT", INITIAL_CONTROLLERS, MOUNTED_FOLDER, SKIP_FORMAT].contains(&variable)
        || CLUSTER_ID.contains(&variable))
}

/// Adds the defaults of Bitnami's `server.properties`, with one difference. That file gives the internal topics one
/// replica in every cluster. Here, if the voters are brokers too, those topics get one replica for each voter, up to
/// Kafka's default of three.
///
/// # Errors
/// This node is one of several controllers and no variable lists the voters, or a TLS listener has no key store.
pub(super) fn add_defaults(settings: &mut Settings, variables: &Variables) -> Result<(), ConfigError> {
    let roles = settings.get("process.roles").cloned().unwrap_or_default();
    let is_combined = roles.contains("controller") && roles.contains("broker");
    add_voters(settings, variables)?;
    let replicas = settings.get(VOTERS).filter(|_| is_combined).map_or(1, |voters| voters.split(',').count().min(3));
    let defaults = [
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("log.dirs", settings.get("log.dir").cloned().unwrap_or_else(|| DATA.to_owned())),
        ("offsets.topic.replication.factor", replicas.to_string()),
        ("transaction.state.log.replication.factor", replicas.to_string()),
        ("transaction.state.log.min.isr", (replicas - 1).max(1).to_string()),
    ];
    let listeners = is_combined.then(|| ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093".to_owned()));
    for (key, value) in defaults.into_iter().chain(listeners) {
        settings.entry(key.to_owned()).or_insert(value);
    }
    add_security_defaults(settings)
}

/// Unlike Kafka, Bitnami's image requires client certificates, and offers the mechanisms that take a password.
fn add_security_defaults(settings: &mut Settings) -> Result<(), ConfigError> {
    let list = |key| settings.get(key).map_or("", String::as_str).split(',').filter_map(|entry| entry.split_once(':'));
    let mut protocols = Vec::new();
    for (listener, _) in list("listeners") {
        let mapped =
            list("listener.security.protocol.map").find(|(name, _)| name.trim().eq_ignore_ascii_case(listener.trim()));
        protocols.push(mapped.map_or(listener, |(_, protocol)| protocol).trim().to_uppercase());
    }
    if protocols.iter().any(|protocol| protocol.ends_with("SSL")) {
        if !settings.keys().any(|key| {
            key.ends_with("ssl.keystore.location")
                || key.ends_with("ssl.keystore.key")
                || key == "ssl.keystore.filename"
        }) {
            return Err(ConfigError::Rule(format!(
                "key stores are not looked for in config/certs: set {PREFIX}SSL_KEYSTORE_LOCATION and \
                 {PREFIX}SSL_TRUSTSTORE_LOCATION, with their types and passwords"
            )));
        }
        settings.entry("ssl.client.auth".to_owned()).or_insert_with(|| "required".to_owned());
    }
    let has_mechanisms =
        settings.keys().any(|key| key.ends_with("sasl.enabled.mechanisms") || key.contains("kerberos"));
    if protocols.iter().any(|protocol| protocol.starts_with("SASL_")) && !has_mechanisms {
        settings.insert("sasl.enabled.mechanisms".to_owned(), "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512".to_owned());
    }
    Ok(())
}

/// Sets `controller.quorum.voters` on a controller that lacks that setting.
///
/// # Errors
/// This node is one of several controllers, and no variable lists them.
pub(super) fn add_voters(settings: &mut Settings, variables: &Variables) -> Result<(), ConfigError> {
    let is_controller = settings.get("process.roles").is_some_and(|roles| roles.contains("controller"));
    if is_controller && !settings.contains_key(VOTERS) {
        settings.insert(VOTERS.to_owned(), voters(settings, variables)?);
    }
    Ok(())
}

/// Returns a value for `controller.quorum.voters`, to use in place of a dynamic quorum. The voters are those in
/// KAFKA_INITIAL_CONTROLLERS, or else just this node if it is the only controller.
fn voters(settings: &Settings, variables: &Variables) -> Result<String, ConfigError> {
    if let Some(initial) = variables.get(INITIAL_CONTROLLERS).filter(|list| !list.is_empty()) {
        let voters = initial.split(',').map(|voter| voter.rsplit_once(':').map_or(voter, |(voter, _)| voter).trim());
        return Ok(voters.collect::<Vec<_>>().join(","));
    }
    let server = settings.get("controller.quorum.bootstrap.servers").map_or("localhost:9093", String::as_str);
    let host = server.rsplit_once(':').map_or(server, |(host, _)| host);
    let is_own = ["localhost", "127.0.0.1"].contains(&host)
        || variables.get("HOSTNAME").is_some_and(|own| own == host)
        || settings.get("advertised.listeners").is_some_and(|own| own.contains(&format!("://{host}:")));
    match settings.get("node.id").or(settings.get("broker.id")) {
        Some(id) if is_own => Ok(format!("{id}@{server}")),
        _ => Err(ConfigError::Rule(format!(
            "a controller needs {PREFIX}NODE_ID, and {PREFIX}CONTROLLER_QUORUM_VOTERS or {INITIAL_CONTROLLERS} \
             unless it is the only one"
        ))),
    }
}
