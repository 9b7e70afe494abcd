//! Finds the keys of a client's file that say where or how to connect, but not in the words of the Java client.
//!
//! Ignoring such a key is dangerous. Without its brokers, a command acts on the default cluster. Without its CA, a
//! command trusts the system's CAs instead.

use config::{Scope, Settings};

const TRUST_STORE: &[&str] = &["ssl.truststore.location", "ssl.truststore.certificates"];

const KEY_STORE: &[&str] = &["ssl.keystore.location", "ssl.keystore.key"];

const USE_TRUST_STORE: &str = "name the CA's file in ssl.truststore.location, with ssl.truststore.type=PEM";

const USE_KEY_STORE: &str =
    "put the key and the certificate into one file, and name it in ssl.keystore.location, with ssl.keystore.type=PEM";

/// The prefixes of librdkafka's keys for certificates, each with the Java client's keys for the same thing, and advice.
const LIBRDKAFKA: [(&str, &[&str], &str); 4] = [
    ("ssl.ca.", TRUST_STORE, USE_TRUST_STORE),
    ("ssl.certificate.", KEY_STORE, USE_KEY_STORE),
    ("ssl.key.location", KEY_STORE, USE_KEY_STORE),
    ("ssl.key.pem", KEY_STORE, USE_KEY_STORE),
];

/// Returns a key that seems to name brokers, such as `bootstrap.server` or `spring.kafka.bootstrap-servers`.
pub fn naming_brokers(client: &Settings) -> Option<&String> {
    client.keys().find(|key| {
        let key = key.to_lowercase().replace(['-', '_'], ".");
        let is_other_name = ["bootstrap.servers", "broker.list", "brokers"].iter().any(|name| key.ends_with(name));
        is_other_name || config::is_misspelling(&key, "bootstrap.servers")
    })
}

/// Refuses the `ssl.*` keys that a TLS connection would not obey. A file that is written for both kinds of clients may
/// have librdkafka's key beside Java's.
///
/// # Errors
/// The message names the key.
pub fn check_tls(client: &Settings) -> Result<(), String> {
    let has_tls = client.get("security.protocol").is_some_and(|protocol| protocol.to_uppercase().ends_with("SSL"));
    if !has_tls {
        return Ok(());
    }
    for (key, value) in client {
        if !key.starts_with("ssl.") || value.is_empty() || config::key(Scope::Broker, key).is_some() {
            continue;
        }
        match LIBRDKAFKA.iter().find(|(prefix, ..)| key.starts_with(prefix)) {
            Some((_, java_keys, _)) if java_keys.iter().any(|key| client.contains_key(*key)) => {}
            Some((.., advice)) => return Err(format!("{key} is a key of librdkafka: {advice}")),
            None => return Err(format!("{key} is not supported: use the ssl.* keys of the Java client")),
        }
    }
    Ok(())
}
