//! Reads the JAAS file named in `KAFKA_OPTS`, as Apache Kafka does (`JaasContext.loadServerContext`). The file's login
//! modules apply to the listeners that have no `sasl.jaas.config` of their own.

use anyhow::{Context, anyhow};
use config::Settings;
use security::Mechanism;
use security::jaas::{self, LoginModule};

/// The JVM option that names the JAAS file.
const OPTION: &str = "-Djava.security.auth.login.config=";

/// If `KAFKA_OPTS` names a JAAS file, adds the file's login modules to `settings`.
///
/// # Errors
/// The file cannot be read, or is invalid.
pub fn apply(settings: &mut Settings) -> anyhow::Result<()> {
    let options = std::env::var("KAFKA_OPTS").unwrap_or_default();
    let Some(path) = options.split_whitespace().rev().find_map(|option| option.strip_prefix(OPTION)) else {
        return Ok(());
    };
    let text = host::fs::read_to_string(path).with_context(|| format!("KAFKA_OPTS: {path}"))?;
    add(settings, &text).map_err(|reason| anyhow!("{path}: {reason}"))
}

fn add(settings: &mut Settings, text: &str) -> Result<(), jaas::JaasError> {
    let sections = jaas::parse_file(text)?;
    let listeners = settings.get("listeners").cloned().unwrap_or_default();
    let bound = listeners.split(',').filter_map(|listener| listener.split_once("://")).map(|(name, _)| name);
    // Include the controller listeners: a broker needs a login for them even if they are not in its `listeners`.
    let controllers = settings.get("controller.listener.names").cloned().unwrap_or_default();
    for listener in bound.chain(controllers.split_terminator(',')) {
        let listener = listener.trim().to_lowercase();
        // Use the listener's own section, or fall back to `KafkaServer`.
        let own = sections.get(&format!("{listener}.KafkaServer"));
        let modules: &[LoginModule] = own.or_else(|| sections.get("KafkaServer")).map_or(&[], Vec::as_slice);
        for mechanism in Mechanism::ALL {
            if let Some(module) = modules.iter().find(|module| module.class.ends_with(mechanism.login_module())) {
                let key = format!("listener.name.{listener}.{}.sasl.jaas.config", mechanism.name().to_lowercase());
                settings.entry(key).or_insert_with(|| module.to_string());
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_gets_a_login_for_the_controller_listener() {
        let mut settings = Settings::from([("controller.listener.names".into(), "CONTROLLER".into())]);
        add(&mut settings, "KafkaServer { x.PlainLoginModule required; };").unwrap();
        assert!(settings.contains_key("listener.name.controller.plain.sasl.jaas.config"));
    }

    #[test]
    fn a_listeners_own_section_takes_precedence() {
        let text = "KafkaServer { x.PlainLoginModule required user_a=\"1\"; x.ScramLoginModule required; \
                    x.OAuthBearerLoginModule required; };\n\
                    inner.KafkaServer { x.PlainLoginModule required user_b=\"2\"; };";
        let mut settings = Settings::from([("listeners".into(), "INNER://:1, OUTER://:2,OWN://:3".into())]);
        settings.insert("listener.name.own.plain.sasl.jaas.config".into(), "own".into());
        add(&mut settings, text).unwrap();
        let of = |listener, mechanism| {
            settings.get(&format!("listener.name.{listener}.{mechanism}.sasl.jaas.config")).map(String::as_str)
        };
        assert_eq!(of("inner", "plain"), Some("x.PlainLoginModule required \"user_b\"=\"2\";"));
        assert_eq!(of("inner", "scram-sha-512"), None);
        assert_eq!(of("outer", "plain"), Some("x.PlainLoginModule required \"user_a\"=\"1\";"));
        assert_eq!(of("outer", "scram-sha-512"), Some("x.ScramLoginModule required;"));
        assert_eq!(of("outer", "oauthbearer"), Some("x.OAuthBearerLoginModule required;"));
        assert_eq!(of("own", "plain"), Some("own"));
    }
}
