//! The security settings of a command, from a Kafka client properties file.

use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwap;
use client::ChannelBuilder;
use config::{NodeConfig, Settings, preset};

/// The placeholder listener name used to translate client settings into node settings.
const LISTENER: &str = "CLIENT";

/// Reads `security.protocol`, `sasl.*` and `ssl.*`. Without a file, connections are neither encrypted nor
/// authenticated.
///
/// # Errors
/// The file cannot be read, or a value is invalid.
pub fn read(file: Option<&Path>) -> Result<ChannelBuilder, String> {
    let Some(file) = file else {
        return Ok(ChannelBuilder::default());
    };
    let context = |reason: String| format!("{}: {reason}", file.display());
    let bytes = host::fs::read(file).map_err(|error| context(error.to_string()))?;
    let text = config::decode_properties(&bytes);
    let settings = config::parse_properties(&text).map_err(|error| context(error.to_string()))?;
    channel(settings.into_iter().collect()).map_err(context)
}

fn channel(mut client: Settings) -> Result<ChannelBuilder, String> {
    if client.contains_key("config.providers") {
        // Only the security settings are used, so the variables of the others need not resolve.
        client.retain(|key, _| ["config.providers", "security.", "ssl.", "sasl."].iter().any(|it| key.starts_with(it)));
        config::resolve_providers(&mut client, &requests::ProcessEnvironment).map_err(|error| error.to_string())?;
    }
    let node = NodeConfig::from_settings(node_settings(client)?).map_err(|error| error.to_string())?;
    requests::inter_broker_channel(&Arc::new(ArcSwap::from_pointee(node)))
}

/// Translates client settings into a node's inter-broker settings, so that commands can reuse the broker's code for TLS
/// and SASL connections.
fn node_settings(client: Settings) -> Result<Settings, String> {
    let protocol = client.get("security.protocol").map_or("PLAINTEXT", String::as_str).to_uppercase();
    if !["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"].contains(&protocol.as_str()) {
        return Err(format!("security.protocol: {protocol} is unknown"));
    }
    let mechanism = client.get("sasl.mechanism").map_or("GSSAPI", String::as_str).to_owned();
    let mut node = preset::single_node();
    let overrides = [
        ("listeners", format!("{LISTENER}://127.0.0.1:0,CONTROLLER://127.0.0.1:0")),
        ("listener.security.protocol.map", format!("{LISTENER}:{protocol},CONTROLLER:PLAINTEXT")),
        ("inter.broker.listener.name", LISTENER.to_owned()),
        ("sasl.mechanism.inter.broker.protocol", mechanism.clone()),
        ("sasl.enabled.mechanisms", mechanism.clone()),
    ];
    node.extend(overrides.map(|(key, value)| (key.to_owned(), value)));
    let prefix = format!("listener.name.{}.{}", LISTENER.to_lowercase(), mechanism.to_lowercase());
    for (key, value) in client {
        match key.as_str() {
            "sasl.jaas.config" | "sasl.login.callback.handler.class" => node.insert(format!("{prefix}.{key}"), value),
            // A client validates only its own tokens, which restricts nobody.
            "sasl.oauthbearer.jwt.validator.class" => None,
            key if key.starts_with("ssl.") || key.starts_with("sasl.") => node.insert(key.to_owned(), value),
            _ => None,
        };
    }
    node.remove("sasl.mechanism");
    Ok(node)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<ChannelBuilder, String> {
        channel(config::parse_properties(text).unwrap().into_iter().collect())
    }

    #[test]
    fn kafka_client_properties_configure_the_channel() {
        let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=\
                     org.apache.kafka.common.security.scram.ScramLoginModule required username=\"alice\" password=\"a\";";
        let channel = read(login).unwrap();
        assert!(channel.tls.is_none());
        assert_eq!(format!("{:?}", channel.login.unwrap()), "Login(SCRAM-SHA-256, alice, credentials [hidden])");
        assert!(read("client.id=x\nacks=all").unwrap().login.is_none());
        assert!(
            read("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN").unwrap_err().contains("sasl.jaas.config")
        );
        assert!(read("security.protocol=TLS").unwrap_err().contains("unknown"));
    }
}
