//! The variables of the image `bitnami/kafka`, which sets keys with `KAFKA_CFG_*`.

use std::collections::BTreeMap;

use crate::{ConfigError, Settings};

const PREFIX: &str = "KAFKA_CFG_";

/// The variables that name the cluster id, besides CLUSTER_ID.
pub const CLUSTER_ID: [&str; 2] = ["KAFKA_KRAFT_CLUSTER_ID", "KAFKA_CLUSTER_ID"];

/// The variables from which Bitnami's scripts make users and key stores. Each may also end in `_FILE`.
const REFUSED: &[&str] = &[
    "KAFKA_CERTIFICATE_PASSWORD",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_TLS_",
];

/// Returns true if the variables were written for Bitnami's image: they have its prefix, and would start no other.
pub(super) fn is_meant(variables: &BTreeMap<String, String>, mounted: &Settings) -> bool {
    variables.keys().any(|name| name.starts_with(PREFIX))
        && !["KAFKA_PROCESS_ROLES", "KAFKA_ZOOKEEPER_CONNECT"].iter().any(|name| variables.contains_key(*name))
        && !mounted.contains_key("process.roles")
}

/// Returns the key that a variable sets, if it has the prefix. `_` stands for a dot, except in two protocols' names.
pub(super) fn key_of(variable: &str) -> Option<String> {
    let key = variable.strip_prefix(PREFIX)?.to_lowercase().replace('_', ".");
    Some(key.replace("name.sasl.ssl.", "name.sasl_ssl.").replace("name.sasl.plaintext.", "name.sasl_plaintext."))
}

/// Returns true if a variable configures Bitnami's scripts, and a node needs nothing of it.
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
    Ok(variable == "KAFKA_ENABLE_KRAFT" || CLUSTER_ID.contains(&variable))
}

/// Adds the defaults of Bitnami's `server.properties`. That file gives the internal topics one replica in every
/// cluster; here they get one for each voter, up to Kafka's default.
pub(super) fn add_defaults(settings: &mut Settings) {
    let voters = settings.get("controller.quorum.voters").map_or(1, |voters| voters.split(',').count());
    let replicas = voters.min(3);
    for (key, value) in [
        ("log.dirs", settings.get("log.dir").cloned().unwrap_or_else(|| "/bitnami/kafka/data".to_owned())),
        ("offsets.topic.replication.factor", replicas.to_string()),
        ("transaction.state.log.replication.factor", replicas.to_string()),
        ("transaction.state.log.min.isr", (replicas - 1).max(1).to_string()),
    ] {
        settings.entry(key.to_owned()).or_insert(value);
    }
}
