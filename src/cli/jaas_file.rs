//! Reads the JAAS file named in `KAFKA_OPTS`, as Apache Kafka does (`JaasContext.loadServerContext`). The file's login
//! modules apply to the listeners that have no `sasl.jaas.config` of their own.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use config::Settings;
use security::Mechanism;
use security::jaas::{self, LoginModule};
use tools::SystemProperties;

/// If `KAFKA_OPTS` names a JAAS file, adds the file's login modules to `settings`.
///
/// # Errors
/// The file cannot be read, or is invalid.
pub fn apply(settings: &mut Settings, properties: &SystemProperties) -> anyhow::Result<()> {
    let Some((path, text)) = properties.jaas_file()? else { return Ok(()) };
    for class in add(settings, &text, properties).with_context(|| path.to_owned())? {
        tracing::warn!("{path}: a login module {class} has no effect");
    }
    Ok(())
}

/// Adds the login modules in `text` to `settings`. Returns the classes of the modules that apply to a listener but
/// cannot be used.
fn add(settings: &mut Settings, text: &str, properties: &SystemProperties) -> anyhow::Result<BTreeSet<String>> {
    let mut sections = jaas::parse_file(text)?;
    sections.retain(|_, modules| !modules.is_empty());
    let mut ignored = BTreeSet::new();
    let listeners = settings.get("listeners").cloned().unwrap_or_default();
    let bound = listeners.split(',').filter_map(|listener| listener.split_once("://")).map(|(name, _)| name);
    // Include the controller listeners: a broker needs a login for them even if they are not in its `listeners`.
    let controllers = settings.get("controller.listener.names").cloned().unwrap_or_default();
    for listener in bound.chain(controllers.split_terminator(',')) {
        let listener = listener.trim().to_lowercase();
        // Use the listener's own section, or fall back to `KafkaServer`.
        let own = sections.get(&format!("{listener}.KafkaServer"));
        let modules: &[LoginModule] = own.or_else(|| sections.get("KafkaServer")).map_or(&[], Vec::as_slice);
        let mut unused: Vec<&LoginModule> = modules.iter().collect();
        for mechanism in Mechanism::ALL {
            let used = modules_of(mechanism, modules);
            unused.retain(|module| !used.contains(module));
            let key = format!("listener.name.{listener}.{}.sasl.jaas.config", mechanism.name().to_lowercase());
            if !settings.contains_key(&key)
                && let Some(module) = merge(mechanism, &used, properties)?
            {
                settings.insert(key, module.to_string());
            }
        }
        ignored.extend(unused.into_iter().map(|module| module.class.clone()));
    }
    Ok(ignored)
}

/// Returns the first module for a mechanism, and the other modules of the same class. For Kerberos it returns only the
/// first, because a node has only one Kerberos identity.
fn modules_of(mechanism: Mechanism, modules: &[LoginModule]) -> Vec<&LoginModule> {
    let first = modules.iter().find(|module| module.class.ends_with(mechanism.login_module()));
    let all = modules.iter().filter(|module| first.is_some_and(|first| first.class == module.class));
    all.take(if mechanism == Mechanism::Gssapi { 1 } else { usize::MAX }).collect()
}

/// Merges modules into one, with system properties expanded. The first module that has an option decides its value
/// (`JaasContext.configEntryOption`).
fn merge(
    mechanism: Mechanism,
    modules: &[&LoginModule],
    properties: &SystemProperties,
) -> anyhow::Result<Option<LoginModule>> {
    let Some(class) = modules.first().map(|module| module.class.clone()) else { return Ok(None) };
    ensure!(mechanism != Mechanism::OAuthBearer || modules.len() == 1, "a section may have only one {class}");
    let mut merged = LoginModule { class, options: Default::default() };
    for (key, value) in modules.iter().rev().flat_map(|module| &module.options) {
        merged.options.insert(key.clone(), properties.expand(value).with_context(|| key.clone())?);
    }
    Ok(Some(merged))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_gets_a_login_for_the_controller_listener() {
        let mut settings = Settings::from([("controller.listener.names".into(), "CONTROLLER".into())]);
        add(&mut settings, "KafkaServer { x.PlainLoginModule required; };", &SystemProperties::parse("")).unwrap();
        assert!(settings.contains_key("listener.name.controller.plain.sasl.jaas.config"));
    }

    #[test]
    fn modules_that_cannot_be_used_are_reported() {
        let text = "KafkaServer { x.PlainLoginModule required; y.PlainLoginModule required user_a=b; x.Ldap required; \
                    x.Krb5LoginModule required principal=a; x.Krb5LoginModule required principal=b; };";
        let mut settings = Settings::from([("listeners".into(), "A://:1".into())]);
        let ignored = add(&mut settings, text, &SystemProperties::parse("")).unwrap();
        assert_eq!(Vec::from_iter(ignored), ["x.Krb5LoginModule", "x.Ldap", "y.PlainLoginModule"]);
        assert_eq!(settings["listener.name.a.plain.sasl.jaas.config"], "x.PlainLoginModule required;");
    }

    #[test]
    fn a_listeners_own_section_takes_precedence() {
        let text = "KafkaServer { x.PlainLoginModule required user_a=\"1\"; x.ScramLoginModule required; \
                    x.OAuthBearerLoginModule required; };\n\
                    inner.KafkaServer { x.PlainLoginModule required user_b=\"2\"; };";
        let mut settings = Settings::from([("listeners".into(), "INNER://:1, OUTER://:2,OWN://:3".into())]);
        settings.insert("listener.name.own.plain.sasl.jaas.config".into(), "own".into());
        assert_eq!(add(&mut settings, text, &SystemProperties::parse("")).unwrap(), BTreeSet::new());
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
