//! Finds what works on a running Apache Kafka, but changes once the node runs Ottla.

use config::{Effect, Scope, Settings};

use super::finding::Severity;

/// A key that identifies a broker before Kafka 4, which removed it together with the old record formats.
const ONLY_BEFORE_KAFKA_4: &str = "log.message.format.version";

/// Compares the defaults that a broker uses with those of Ottla.
pub fn of_defaults(defaults: &Settings) -> Vec<(Severity, String)> {
    let mut found = Vec::new();
    for key in config::keys(Scope::Broker).filter(|key| matches!(key.effect(), Effect::Applied)) {
        let config::Default::Is(ours) = key.default else { continue };
        let Some(theirs) = defaults.get(key.name) else { continue };
        let is_same_number = ours.parse::<f64>().is_ok_and(|number| theirs.parse() == Ok(number));
        if theirs != ours && !is_same_number {
            let name = key.name;
            let message = match of_value(name, theirs) {
                None => {
                    format!("the default of {name} becomes {ours}; to keep the old one, add the line {name}={theirs}")
                }
                Some(_) => format!("the default of {name} becomes {ours}; {theirs} is no longer valid"),
            };
            found.push((Severity::Note, message));
        }
    }
    if defaults.contains_key(ONLY_BEFORE_KAFKA_4) {
        let message = "clients that are made or configured for Kafka before 0.11 cannot produce or consume; look for \
                       Produce below version 3 and Fetch below 4 in Kafka's metric DeprecatedRequestsPerSec";
        found.push((Severity::Note, message.to_owned()));
    }
    found
}

/// Reports tools around a broker that depend on its JVM.
pub fn of_reporters(settings: &Settings) -> Option<(Severity, String)> {
    settings.get("metric.reporters").filter(|reporters| reporters.contains("CruiseControl"))?;
    let message = "Cruise Control gets no metrics from Ottla: stop it before the first broker moves, and use `ottla \
                   cluster balance` and `ottla broker drain`";
    Some((Severity::Note, message.to_owned()))
}

/// Reports a value that Kafka 3 accepts, but that is out of bounds since Kafka 4.
pub fn of_value(name: &str, value: &str) -> Option<(Severity, String)> {
    config::keys(Scope::Broker).find(|key| key.name == name)?;
    let alone = Settings::from([(name.to_owned(), value.to_owned())]);
    let is_invalid = config::valid_overrides(Scope::Broker, &alone).is_empty();
    is_invalid
        .then(|| (Severity::Obstacle, format!("{name}={value} is not valid since Apache Kafka 4.0: change it first")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_default_comes_with_the_line_that_keeps_it() {
        let of = |name: &str, value: &str| of_defaults(&Settings::from([(name.to_owned(), value.to_owned())]));
        let found = of("log.message.timestamp.after.max.ms", "9223372036854775807");
        assert!(found[0].1.ends_with("line log.message.timestamp.after.max.ms=9223372036854775807"));
        assert!(of("log.cleaner.min.cleanable.ratio", "0.50").is_empty());
        assert!(of("remote.log.manager.copier.thread.pool.size", "-1")[0].1.ends_with("no longer valid"));
        assert!(of("num.io.threads", "99").is_empty());
    }

    #[test]
    fn a_value_below_a_new_bound_is_an_obstacle() {
        assert!(of_value("log.segment.bytes", "1000").is_some());
        assert!(of_value("log.segment.bytes", "1048576").is_none());
        assert!(of_value("node.id", "1").is_none());
    }
}
