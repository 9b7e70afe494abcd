//! The security settings of a command, from a Kafka client properties file.

use std::sync::Arc;

use anyhow::Context as _;
use arc_swap::ArcSwap;
use client::ChannelBuilder;
use config::{NodeConfig, Settings, preset};
use security::jaas;

use crate::system_properties::SystemProperties;

/// The placeholder listener name used to translate client settings into node settings.
const LISTENER: &str = "CLIENT";
const JAAS_CONFIG: &str = "sasl.jaas.config";

/// Applies `security.protocol`, `sasl.*` and `ssl.*`. `java_options` is the value of `KAFKA_OPTS`.
///
/// # Errors
/// A value is invalid. The message has the keys of a client.
pub fn build(mut client: Settings, java_options: &str) -> Result<ChannelBuilder, String> {
    let Some(protocol) = client.get("security.protocol") else { return Ok(ChannelBuilder::default()) };
    if protocol.to_uppercase().starts_with("SASL_") && !client.contains_key(JAAS_CONFIG) {
        let module = client_section(&SystemProperties::new(java_options)).map_err(|error| format!("{error:#}"))?;
        client.extend(module.map(|module| (JAAS_CONFIG.to_owned(), module)));
    }
    let prefix = listener_prefix(&client);
    let node = NodeConfig::from_settings(node_settings(client)?).map_err(|error| error.to_string());
    let channel = node.and_then(|node| {
        channels::client_channel(&Arc::new(ArcSwap::from_pointee(node))).map_err(|error| error.to_string())
    });
    channel.map_err(|message| {
        let own_names = [format!("{prefix}."), "listener.name.client.".to_owned(), format!("listener {LISTENER}: ")];
        let message = own_names.iter().fold(message, |message, name| message.replace(name, ""));
        let message = message.replace("sasl.mechanism.inter.broker.protocol", "sasl.mechanism");
        message.replace("sasl.enabled.mechanisms", "sasl.mechanism")
    })
}

/// Returns the login module of the section `KafkaClient` in the JAAS file, if there is such a file
/// (`JaasContext.loadClientContext`).
fn client_section(properties: &SystemProperties) -> anyhow::Result<Option<String>> {
    let Some((path, text)) = properties.jaas_file()? else { return Ok(None) };
    let mut sections = jaas::parse_file(&text).with_context(|| path.clone())?;
    let module = sections.remove("KafkaClient").and_then(|modules| modules.into_iter().next());
    let mut module = module.with_context(|| format!("{JAAS_CONFIG} is not set, and {path} has no KafkaClient"))?;
    for (key, value) in &mut module.options {
        *value = properties.expand(value).with_context(|| format!("{path}: {key}"))?;
    }
    Ok(Some(module.to_string()))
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
        build(config::parse_properties(text).unwrap().into_iter().collect(), "")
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

    #[test]
    fn errors_have_no_keys_of_a_broker() {
        for settings in [
            "SASL_PLAINTEXT\nsasl.mechanism=PLAIN",
            "SASL_PLAINTEXT\nsasl.mechanism=PLAN",
            "SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=x.PlainLoginModule required;",
            "SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=x.PlainLoginModule",
            "SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER",
            "SASL_PLAINTEXT",
            "SSL\nssl.truststore.location=/absent",
            "SSL\nssl.keystore.type=PEM\nssl.keystore.key=x",
        ] {
            let error = read(&format!("security.protocol={settings}")).unwrap_err();
            assert!(!["listener", LISTENER, "inter.broker", "enabled"].iter().any(|it| error.contains(it)), "{error}");
        }
    }
}
