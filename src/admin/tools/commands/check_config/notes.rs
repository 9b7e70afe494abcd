//! Notes on settings that are valid, but have a cost that is easy to miss.

use config::automatic::DEFAULT_REPLICATION_FACTOR;
use config::{NodeConfig, Settings};
use model::InternalTopic;

/// A key, and what its setting costs.
pub type Note = (&'static str, String);

/// Finds the timeout settings that turn off Ottla's early detection of failures. Their mere presence in the file does
/// that, even if they are set to their default values.
pub fn of_timeouts(settings: &Settings) -> Vec<Note> {
    const SESSION: &str = "broker.session.timeout.ms";
    const SILENCE: &str = "ottla.broker.silence.timeout.ms";
    const LAG: &str = "replica.lag.time.max.ms";
    let mut notes = Vec::new();
    if settings.contains_key(SESSION) && !settings.contains_key(SILENCE) {
        let message = format!(
            "setting it, even to its default, turns off Ottla's early detection of hung brokers; to have that, remove \
             the line, or set {SILENCE} too"
        );
        notes.push((SESSION, message));
    }
    if settings.contains_key(LAG) {
        let message = "setting it, even to its default, turns off Ottla's early detection of broken links between \
                       brokers; to have that, remove the line";
        notes.push((LAG, message.to_owned()));
    }
    notes
}

/// Finds replication factors of 1 in a cluster with at least three voters. Such a cluster is meant to survive the loss
/// of a node, but a topic with one replica would not.
pub fn of_replication_factors(config: &NodeConfig) -> Vec<Note> {
    let voters = config.voters.len().max(config.bootstrap_servers.len());
    if voters < 3 {
        return Vec::new();
    }
    let is_one = |key: &str| config.settings().get(key).is_some_and(|value| value.trim() == "1");
    let keys = InternalTopic::REPLICATION_FACTOR_KEYS.into_iter().chain([DEFAULT_REPLICATION_FACTOR]);
    let message = format!(
        "it is 1, although there are {voters} voters, so one lost disk loses the records of such a topic; with three \
         brokers, set it to 3"
    );
    keys.filter(|key| is_one(key)).map(|key| (key, message.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(text: &str) -> Settings {
        config::parse_properties(&text.replace(' ', "\n")).unwrap().into_iter().collect()
    }

    fn keys(notes: Vec<Note>) -> Vec<&'static str> {
        notes.into_iter().map(|(key, _)| key).collect()
    }

    #[test]
    fn a_timeout_is_noted_where_it_turns_the_early_detection_off() {
        for line in [
            "",
            "broker.session.timeout.ms=9000",
            "broker.session.timeout.ms=9000 ottla.broker.silence.timeout.ms=2000",
        ] {
            let all = config::preset::single_node().into_iter().chain(settings(line));
            let node = NodeConfig::from_settings(all.collect()).unwrap();
            assert_eq!(of_timeouts(node.settings()).is_empty(), node.broker_silence_timeout_ms().is_some(), "{line}");
        }
        assert_eq!(keys(of_timeouts(&settings("replica.lag.time.max.ms=30000"))), ["replica.lag.time.max.ms"]);
    }

    #[test]
    fn a_factor_of_one_is_noted_beside_three_voters() {
        let of = |more: &str| {
            let common = "node.id=1 process.roles=broker,controller controller.listener.names=CONTROLLER \
                          listeners=PLAINTEXT://a:9092,CONTROLLER://a:9093 controller.quorum.voters=1@a:9093";
            let node = NodeConfig::from_settings(settings(&format!("{common}{more}"))).unwrap();
            keys(of_replication_factors(&node))
        };
        assert!(of(",2@b:9093 offsets.topic.replication.factor=1").is_empty());
        assert!(of(",2@b:9093,3@c:9093").is_empty());
        let noted = of(",2@b:9093,3@c:9093 offsets.topic.replication.factor=1 default.replication.factor=1");
        assert_eq!(noted, ["offsets.topic.replication.factor", "default.replication.factor"]);
    }
}
