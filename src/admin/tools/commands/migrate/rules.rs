//! Judges the feature levels and the settings of a Kafka cluster.

use std::collections::BTreeMap;

use config::{Effect, NodeConfig, Scope, Settings, preset};
use metadata::MetadataVersion;
use metadata::features::Feature;
use sorting::Collect as _;

use super::changes;
use super::finding::{Finding, Severity};
use crate::commands::check_config::{StartupCheck, notes};
use crate::queries::features::level_name;

/// Finds the finalized levels that a node does not support.
pub fn of_features(levels: &BTreeMap<String, i16>) -> Vec<Finding> {
    if !levels.contains_key(MetadataVersion::FEATURE) {
        return vec![Finding::obstacle("cluster", "it uses ZooKeeper: migrate it to KRaft with Apache Kafka first")];
    }
    let finding = |(name, level): (&String, &i16)| {
        let (min, max) = Feature::named(name).map_or((0, 0), |feature| (feature.min, feature.max));
        let text = |level| level_name(name, level);
        let advice = match *level {
            level if level < min => {
                format!("Ottla needs at least {}: raise it with `kafka-features upgrade`", text(min))
            }
            level if level > max => format!(
                "Ottla supports at most {}: use a newer Ottla, or try `kafka-features downgrade --feature {name}={max}`",
                text(max)
            ),
            _ => return None,
        };
        Some(Finding::obstacle(format!("feature {name}"), format!("it is at {}, and {advice}", text(*level))))
    };
    levels.iter().filter_map(finding).collect()
}

/// Judges those settings of a broker that the client can see and that are not defaults.
pub fn of_broker(settings: &Settings, startup_check: StartupCheck) -> Vec<(Severity, String)> {
    let mut found = Vec::new();
    for (name, value) in settings {
        if let Some(line) = config::without_effect([(Scope::Broker, name.as_str(), value.as_str())]) {
            found.push((Severity::Note, format!("no effect: {line}")));
        } else if let Err(error) = channels::check_callback_handler(settings, name, value) {
            found.push((Severity::Obstacle, error.to_string()));
        } else if let Err(message) = check_setting(name, value, startup_check) {
            found.push((Severity::Obstacle, message));
        } else {
            found.extend(changes::of_value(name, value));
        }
    }
    for (key, message) in notes::of_timeouts(settings) {
        found.push((Severity::Note, format!("{key}: {message}")));
    }
    found.extend(changes::of_reporters(settings));
    found.extend(of_tiered_storage(settings, startup_check));
    found
}

/// Finds a restriction that a broker's file states, and that would not be in force. `file` has the settings that the
/// broker describes as static. The broker hides the values of secrets, and of the keys that it does not know.
pub fn of_restrictions<'a>(file: impl Iterator<Item = (&'a str, Option<&'a str>)>) -> Option<(Severity, String)> {
    let mut settings = Settings::new();
    let mut hidden = Vec::new();
    for (name, value) in file {
        match value {
            Some(value) => drop(settings.insert(name.to_owned(), value.to_owned())),
            None => hidden.push(name),
        }
    }
    // The other rules, or `--config`, report settings that are invalid.
    let mut config = NodeConfig::from_settings(settings).ok()?;
    for name in hidden {
        // A switch such as `allow.unverified.issuer` takes no text. Assume that it is set in order to be on.
        let with = |value: &str| {
            let mut settings = config.settings().clone();
            settings.insert(name.to_owned(), value.to_owned());
            NodeConfig::from_settings(settings).ok()
        };
        if let Some(completed) = with(config::HIDDEN).or_else(|| with("true")) {
            config = completed;
        }
    }
    if let Err(error) = config.check_restrictions() {
        return Some((Severity::Obstacle, error.to_string()));
    }
    if let Err(error) = channels::check_visible_token_settings(&config) {
        return Some((Severity::Obstacle, error.to_string()));
    }
    // This is only a note, because a broker does not reveal its Java properties. `--config` decides it.
    let error = config.listeners.all.iter().find_map(|it| tls::check_client_trust(&config, &it.name).err())?;
    let unless = "Ottla will not start unless the file or -Djavax.net.ssl.trustStore names a trust store";
    Some((Severity::Note, format!("{unless}: {error}")))
}

/// Judges a dynamic config of a broker by its name, because its value may be hidden.
pub fn of_dynamic(name: &str) -> Option<(Severity, String)> {
    let is_read_only = config::read_only_login(name).is_some();
    let effect = if is_read_only { "refuses the logins that depend on" } else { "applies" };
    let message = format!(
        "{name}: Ottla {effect} this dynamic config, which a running Apache Kafka ignores: put it in the broker's file \
         if it is meant, and run `ottla config unset --broker ID {name}`"
    );
    (is_read_only || config::is_dormant_in_kafka(name)).then_some((Severity::Obstacle, message))
}

/// Judges the plug-ins for tiered storage. Brokers report their class names, but hide the values of their options.
fn of_tiered_storage(settings: &Settings, startup_check: StartupCheck) -> Option<(Severity, String)> {
    const SWITCH: &str = "remote.log.storage.system.enable";
    const KEYS: [&str; 3] = [SWITCH, "remote.log.storage.manager.class.name", "remote.log.metadata.manager.class.name"];
    settings.get(SWITCH).filter(|value| value.eq_ignore_ascii_case("true"))?;
    let visible = settings.clone().into_iter().filter(|(name, _)| KEYS.contains(&name.as_str()));
    Some(match startup_check(preset::single_node().into_iter().chain(visible).collect_map()) {
        Err(message) => (Severity::Obstacle, message),
        Ok(_) => {
            let message = "tiered storage: only --config checks its options; encrypted segments cannot be read";
            (Severity::Note, message.to_owned())
        }
    })
}

fn check_setting(name: &str, value: &str, startup_check: StartupCheck) -> Result<(), String> {
    let is_refused = |key: &config::Key| name.ends_with(key.name) && matches!(key.effect(), Effect::Refused { .. });
    if name == "zookeeper.metadata.migration.enable" && value == "true" {
        Err("the migration from ZooKeeper is not finished: finalize it with Apache Kafka first".to_owned())
    } else if ["authorizer.class.name", "replica.selector.class"].contains(&name)
        || config::keys(Scope::Broker).any(is_refused)
    {
        // Validate the setting by itself, on top of the single-node defaults. The broker's full configuration cannot be
        // checked here, because its key stores and passwords are not available.
        startup_check(preset::single_node().into_iter().chain([(name.to_owned(), value.to_owned())]).collect_map())
            .map(drop)
    } else {
        Ok(())
    }
}

/// Judges the configs that are set on a topic itself.
pub fn of_topic(overrides: &Settings) -> Vec<(Severity, String)> {
    let valid = config::valid_overrides(Scope::Topic, overrides);
    let finding = |(name, value): (&String, &String)| {
        if config::SCHEMA_VALIDATION.contains(&name.as_str()) && value.eq_ignore_ascii_case("true") {
            let message = format!(
                "{name}: Ottla takes no records for it without {}, and Apache Kafka takes all records",
                config::REGISTRY_LISTENER
            );
            Some((Severity::Note, message))
        } else if valid.contains_key(name) {
            let line = config::without_effect([(Scope::Topic, name.as_str(), value.as_str())])?;
            Some((Severity::Note, format!("no effect: {line}")))
        } else {
            Some((Severity::Note, format!("no effect: {name}={value} (it is not valid since Apache Kafka 4.0)")))
        }
    };
    overrides.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::frame::report::lines;

    fn pairs(text: &str) -> Settings {
        config::parse_properties(&text.replace(' ', "\n")).unwrap().into_iter().collect()
    }

    fn shown(found: Vec<(Severity, String)>) -> String {
        lines(found.iter().map(|(severity, message)| format!("{severity:?}: {message}")))
    }

    #[test]
    fn levels_outside_the_supported_range_are_obstacles() {
        let of = |levels: &[(&str, i16)]| {
            lines(of_features(&levels.iter().map(|(name, level)| ((*name).to_owned(), *level)).collect()))
        };
        assert_eq!(of(&[("metadata.version", MetadataVersion::LATEST.0), ("share.version", 2)]), "");
        let all = [of(&[]), of(&[("metadata.version", 6)]), of(&[("metadata.version", 99), ("new.version", 1)])];
        expect![[r#"
            obstacle: cluster: it uses ZooKeeper: migrate it to KRaft with Apache Kafka first
            obstacle: feature metadata.version: it is at level 6, and Ottla needs at least 3.3-IV3: raise it with `kafka-features upgrade`
            obstacle: feature metadata.version: it is at level 99, and Ottla supports at most 4.4-IV2: use a newer Ottla, or try `kafka-features downgrade --feature metadata.version=33`
            obstacle: feature new.version: it is at 1, and Ottla supports at most 0: use a newer Ottla, or try `kafka-features downgrade --feature new.version=0`
        "#]].assert_eq(&all.concat());
    }

    #[test]
    fn plug_ins_are_obstacles_and_ignored_settings_are_notes() {
        let settings = pairs(
            "num.io.threads=16 log.retention.ms=1 create.topic.policy.class.name=x.Policy \
             listener.name.a.plain.sasl.server.callback.handler.class=x.Handler \
             listener.name.a.oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.X \
             zookeeper.metadata.migration.enable=true",
        );
        let check =
            |settings| config::NodeConfig::from_settings(settings).map(|_| Vec::new()).map_err(|error| error.plain());
        expect![[r#"
            Obstacle: create.topic.policy.class.name: x.Policy is not supported; Java classes cannot be loaded
            Obstacle: listener A: oauthbearer.sasl.server.callback.handler.class: the class org.apache.kafka.common.security.oauthbearer.X is not supported; use org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler
            Obstacle: listener A: PLAIN.sasl.server.callback.handler.class: the class x.Handler is not supported; use OAUTHBEARER for tokens, or SCRAM
            Note: no effect: num.io.threads (there are no thread pools to size)
            Obstacle: the migration from ZooKeeper is not finished: finalize it with Apache Kafka first
        "#]].assert_eq(&shown(of_broker(&settings, check)));
    }

    #[test]
    fn a_handler_is_an_obstacle_only_if_a_node_needs_it_and_refuses_it() {
        for (prefix, class, obstacles) in [
            ("a.oauthbearer.sasl.server", "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler", 0),
            ("a.oauthbearer.sasl.login", "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler", 0),
            ("a.oauthbearer.sasl.login", "x.Own", 1),
            ("b.oauthbearer.sasl.login", "x.Own", 0),
            ("b.oauthbearer.sasl.server", "x.Own", 1),
            ("b.plain.sasl.server", "x.Own", 0),
        ] {
            let settings = pairs(&format!(
                "inter.broker.listener.name=A sasl.mechanism.inter.broker.protocol=OAUTHBEARER \
                 sasl.enabled.mechanisms=OAUTHBEARER listener.name.{prefix}.callback.handler.class={class}"
            ));
            let found = shown(of_broker(&settings, |_| Ok(Vec::new())));
            assert_eq!(found.matches("Obstacle").count(), obstacles, "{prefix}: {found}");
        }
    }

    #[test]
    fn a_restriction_that_is_not_in_force_is_an_obstacle() {
        let own = "listener.name.plaintext.oauthbearer.sasl";
        let validator = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
        let tls = "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:SSL";
        let keys = format!(
            "{} sasl.enabled.mechanisms=OAUTHBEARER sasl.oauthbearer.jwks.endpoint.url=file:keys {own}.jaas.config",
            tls.replace("SSL", "SASL_SSL")
        );
        let signed = format!("{keys} {own}.server.callback.handler.class={validator}");
        // A key without a value stands for one whose value is hidden.
        for (text, expected) in [
            ("authorizer.class".to_owned(), Some("authorizer.class.name=")),
            (format!("{tls} ssl.client.auht"), Some("ssl.client.auth=required")),
            (format!("{tls} some.plugin.key ssl.keystore.password"), None),
            (format!("{tls} ssl.client.auth=required"), Some("will not start unless")),
            (format!("{tls} ssl.client.auth=required ssl.truststore.certificates"), None),
            (keys, Some(validator)),
            (signed.clone(), Some("allow.unverified.issuer=true")),
            (format!("{signed} {own}.oauthbearer.expected.issuer"), None),
            (format!("{signed} {own}.oauthbearer.allow.unverified.issuer"), None),
        ] {
            let mut file = preset::single_node();
            file.extend(pairs(&text));
            let described = file.iter().map(|(name, value)| (&**name, Some(&**value).filter(|it| !it.is_empty())));
            let found = shown(Vec::from_iter(of_restrictions(described)));
            assert!(expected.map_or(found.is_empty(), |line| found.contains(line)), "{text}: {found}");
        }
    }

    #[test]
    fn tiered_storage_is_an_obstacle_unless_its_plug_ins_are_built_in() {
        let check =
            |settings| config::NodeConfig::from_settings(settings).map(|_| Vec::new()).map_err(|error| error.plain());
        let of = |is_on: bool, manager: &str, class: &str| {
            let text =
                format!("remote.log.storage.system.enable={is_on} remote.log.{manager}.manager.class.name={class}");
            of_broker(&pairs(&text), check).into_iter().map(|(severity, _)| severity).collect::<Vec<_>>()
        };
        assert_eq!(of(true, "storage", config::AIVEN_STORAGE_MANAGER), [Severity::Note]);
        assert_eq!(of(true, "storage", "x.Own"), [Severity::Obstacle]);
        assert_eq!(of(true, "metadata", "x.Own"), [Severity::Obstacle]);
        assert_eq!(of(false, "storage", "x.Own"), []);
    }

    #[test]
    fn a_topic_that_demands_a_schema_is_named() {
        expect![[r#"
            Note: confluent.value.schema.validation: Ottla takes no records for it without ottla.schema.registry.listener, and Apache Kafka takes all records
        "#]]
        .assert_eq(&shown(of_topic(&pairs("confluent.key.schema.validation=false confluent.value.schema.validation=true"))));
    }

    #[test]
    fn a_tiered_topic_is_no_obstacle_and_configs_of_kafka_3_are_notes() {
        let overrides = pairs(
            "remote.storage.enable=true local.retention.ms=5 retention.ms=9 segment.bytes=1000 message.format.version=3.0",
        );
        expect![[r#"
            Note: no effect: message.format.version=3.0 (it is not valid since Apache Kafka 4.0)
            Note: no effect: segment.bytes=1000 (it is not valid since Apache Kafka 4.0)
        "#]]
        .assert_eq(&shown(of_topic(&overrides)));
    }
}
