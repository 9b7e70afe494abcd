//! The security settings of a command, from a Kafka client properties file.

use anyhow::Context as _;
use client::ChannelBuilder;
use config::Settings;
use security::jaas;

use crate::frame::system_properties::SystemProperties;

const JAAS_CONFIG: &str = "sasl.jaas.config";

/// Applies `security.protocol`, `sasl.*` and `ssl.*`. `java_options` is the value of `KAFKA_OPTS`.
///
/// # Errors
/// A value is invalid. The message names the keys as a client's file has them.
pub fn build(mut client: Settings, java_options: &str) -> Result<ChannelBuilder, String> {
    let Some(protocol) = client.get("security.protocol") else { return Ok(ChannelBuilder::default()) };
    if protocol.to_uppercase().starts_with("SASL_") && !client.contains_key(JAAS_CONFIG) {
        let module = client_section(&SystemProperties::new(java_options)).map_err(|error| format!("{error:#}"))?;
        client.extend(module.map(|module| (JAAS_CONFIG.to_owned(), module)));
    }
    let variables = channels::strimzi_variables(&client);
    for warning in channels::unused_oauth_settings(&client, &variables) {
        crate::frame::report::note(format!("warning: {warning}"));
    }
    channels::channel_of_client(client, &variables)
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
    fn a_login_without_the_keys_of_the_java_client_is_not_taken_for_kerberos() {
        for (settings, expected) in [
            ("sasl.mechanisms=PLAIN\nsasl.username=a", "sasl.mechanisms is a key of librdkafka"),
            ("sasl.mechanism=PLAIN\nsasl.username=a", "sasl.username is a key of librdkafka"),
            ("", "sasl.mechanism is not set"),
        ] {
            let error = read(&format!("security.protocol=sasl_plaintext\n{settings}")).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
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
            assert!(!["listener", "CLIENT", "inter.broker", "enabled"].iter().any(|it| error.contains(it)), "{error}");
        }
    }
}
