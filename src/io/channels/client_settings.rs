//! The TLS and SASL settings of a Kafka client.

use std::sync::Arc;

use arc_swap::ArcSwap;
use client::ChannelBuilder;
use config::{NodeConfig, Settings, preset};

use crate::strimzi::{self, Side};

/// The placeholder listener name used to translate client settings into node settings.
const LISTENER: &str = "CLIENT";

/// Returns a connection builder for the properties of a Kafka client. `variables` are the [Strimzi
/// variables](crate::strimzi_variables) that the client's login may read.
///
/// # Errors
/// A property is missing or invalid. The message names it.
pub fn channel_of_client(client: Settings, variables: &Settings) -> Result<ChannelBuilder, String> {
    let prefix = listener_prefix(&client);
    let missing_login = missing_login(&client);
    let node = NodeConfig::from_settings(node_settings(client)?).map_err(|error| error.to_string());
    let channel = node.and_then(|node| {
        crate::outbound::client_channel(&Arc::new(ArcSwap::from_pointee(node)), variables)
            .map_err(|error| error.to_string())
    });
    channel.map_err(|message| {
        if let Some(cause) = missing_login {
            return cause;
        }
        let own_names = [format!("{prefix}."), "listener.name.client.".to_owned(), format!("listener {LISTENER}: ")];
        let message = own_names.iter().fold(message, |message, name| message.replace(name, ""));
        let message = message.replace("sasl.mechanism.inter.broker.protocol", "sasl.mechanism");
        message.replace("sasl.enabled.mechanisms", "sasl.mechanism")
    })
}

/// Returns the name of a setting or a JAAS option that would make a client read a file.
///
/// # Errors
/// `sasl.jaas.config` cannot be parsed, so we cannot tell whether it names a file.
pub fn setting_with_file(client: &Settings) -> Result<Option<String>, String> {
    // Parse the module instead of searching its text, because quotes and escapes could hide an option's name.
    let options = match client.get("sasl.jaas.config") {
        Some(text) => security::jaas::parse(text).map_err(|_| "sasl.jaas.config is not one login module")?.options,
        None => Settings::new(),
    };
    for (name, value) in client.iter().chain(&options) {
        let key = name.trim().to_lowercase();
        let is_local_url = key.ends_with(".url") && !value.starts_with("http");
        if key.ends_with(".location") || key.ends_with(".file") || is_local_url {
            return Ok(Some(name.clone()));
        }
    }
    Ok(None)
}

/// Returns the `OAUTH_*` variables of Strimzi's OAuth library that a command may use to log in. Returns none if
/// `sasl.jaas.config` already has all that is needed to get a token, because a variable such as `OAUTH_SCOPE` in a
/// user's shell may be meant for another program.
pub fn strimzi_variables(client: &Settings) -> Settings {
    if let Some(text) = client.get("sasl.jaas.config")
        && let Ok(module) = security::jaas::parse(text)
        && strimzi::token_source(&module.options, &Settings::new()).is_ok()
    {
        return Settings::new();
    }
    strimzi::of_process()
}

/// Returns a warning for each OAuth setting of a client that its login does not read.
pub fn unused_oauth_settings(client: &Settings, variables: &Settings) -> Vec<String> {
    const READ: [&str; 5] = [
        "token.endpoint.url",
        "client.credentials.client.id",
        "client.credentials.client.secret",
        "scope",
        "header.urlencode",
    ];
    let handler = client.get("sasl.login.callback.handler.class").map_or("", String::as_str);
    let module = client.get("sasl.jaas.config").and_then(|text| security::jaas::parse(text).ok());
    let sides: &[Side] = if handler == strimzi::LOGIN { &[Side::Login] } else { &[] };
    let options = module.map(|module| module.options).unwrap_or_default();
    let mut warnings = strimzi::unused(&options, sides);
    if handler == strimzi::LOGIN {
        let taken = strimzi::login_variables(&options, variables);
        for name in strimzi::of_process().keys().filter(|name| !taken.contains_key(*name)) {
            warnings.push(format!("in the environment, {name} has no effect on this login"));
        }
    }
    let is_kafkas = handler.ends_with(".OAuthBearerLoginCallbackHandler");
    for name in client.keys() {
        let is_unused = name.strip_prefix("sasl.oauthbearer.").is_some_and(|key| !is_kafkas || !READ.contains(&key));
        if is_unused || name.starts_with("oauth.") {
            warnings.push(format!("{name} has no effect on this login"));
        }
    }
    warnings
}

/// Returns an explanation for two common mistakes in SASL settings: using librdkafka's keys, and forgetting to set the
/// mechanism.
fn missing_login(client: &Settings) -> Option<String> {
    if !client.get("security.protocol")?.to_uppercase().starts_with("SASL_") {
        return None;
    }
    for (theirs, ours) in [("sasl.mechanisms", "sasl.mechanism"), ("sasl.username", "sasl.jaas.config")] {
        if client.contains_key(theirs) && !client.contains_key(ours) {
            return Some(format!(
                "{theirs} is a key of librdkafka: use those of the Java client, sasl.mechanism and sasl.jaas.config"
            ));
        }
    }
    let names_kerberos = client.get("sasl.jaas.config").is_some_and(|module| module.contains("Krb5LoginModule"));
    if !client.contains_key("sasl.mechanism") && !names_kerberos {
        return Some("sasl.mechanism is not set: a login needs it, and sasl.jaas.config".to_owned());
    }
    None
}

fn mechanism(client: &Settings) -> String {
    client.get("sasl.mechanism").map_or("GSSAPI", String::as_str).to_owned()
}

fn listener_prefix(client: &Settings) -> String {
    format!("listener.name.{LISTENER}.{}", mechanism(client)).to_lowercase()
}

/// Translates client settings into a node's inter-broker settings, so that commands can reuse the broker's code for TLS
/// and SASL connections.
fn node_settings(client: Settings) -> Result<Settings, String> {
    let written = client.get("security.protocol").map_or("PLAINTEXT", String::as_str);
    let protocol = written.to_uppercase();
    if !["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"].contains(&protocol.as_str()) {
        return Err(format!("security.protocol: {written} is unknown: use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"));
    }
    let mechanism = mechanism(&client);
    let mut node = preset::single_node();
    let overrides = [
        ("listeners", format!("{LISTENER}://127.0.0.1:0,CONTROLLER://127.0.0.1:0")),
        ("listener.security.protocol.map", format!("{LISTENER}:{protocol},CONTROLLER:PLAINTEXT")),
        ("inter.broker.listener.name", LISTENER.to_owned()),
        ("sasl.mechanism.inter.broker.protocol", mechanism.clone()),
        ("sasl.enabled.mechanisms", mechanism.clone()),
    ];
    node.extend(overrides.map(|(key, value)| (key.to_owned(), value)));
    let prefix = listener_prefix(&client);
    for (key, value) in client {
        match key.as_str() {
            "sasl.jaas.config" | "sasl.login.callback.handler.class" => node.insert(format!("{prefix}.{key}"), value),
            // Ignore this key. A client validates only its own tokens, so dropping the validator removes no
            // restriction.
            "sasl.oauthbearer.jwt.validator.class" => None,
            key if key.starts_with("ssl.") || key.starts_with("sasl.") => node.insert(key.to_owned(), value),
            _ => None,
        };
    }
    node.remove("sasl.mechanism");
    Ok(node)
}
