//! Combines what several brokers of the source say about the configs of one topic.
//!
//! The brokers disagree if one of them has different defaults, for example from a wrong template. That broker then
//! compacts or shortens its own replica, while the other replicas keep everything. The copy must not lose records that
//! any replica keeps.

use std::collections::BTreeSet;

use config::Settings;
use config::automatic::MIN_ISR;

use super::{SourceConfigs, VITAL};
use crate::durability::FLUSH_MESSAGES;

/// The configs for which a higher value keeps or accepts more records. A value of -1 means no limit.
const LIMITS: [&str; 6] = [
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
];

/// The configs that a copy follows.
#[derive(Debug, Default)]
pub struct CombinedConfigs {
    /// The configs. A config that is missing here stays as it is in the copy.
    pub configs: SourceConfigs,
    /// A warning for each config on which the brokers disagree, or may disagree.
    pub disagreements: Vec<String>,
}

impl CombinedConfigs {
    /// Handles a broker of the source that has not answered, and that may be the only one with the right defaults. A
    /// default from the other brokers is kept only if it raises a limit of the copy or changes nothing. `here` has the
    /// copy's effective configs.
    pub fn allow_for_silence(&mut self, silent_broker: i32, here: &Settings) {
        for key in VITAL {
            let Some((value, false)) = self.configs.get(key) else { continue };
            let Some(current) = here.get(key) else { continue };
            let is_higher_limit = LIMITS.contains(&key) && as_limit(value) >= as_limit(current);
            if is_higher_limit || is_same_value(value, current) {
                continue;
            }
            self.disagreements.push(format!(
                "the source's broker {silent_broker} does not answer, so the copy keeps {key}={current}, although \
                 the other brokers have the default {value}"
            ));
            self.configs.remove(key);
        }
    }
}

/// Combines the answers of brokers, each of which comes with the broker's id. If the brokers disagree on a limit, the
/// highest value wins, and for durability the strictest. Any other config on which they disagree is left out, unless
/// the copy is new. A new copy takes the value in the first answer.
pub fn combine_configs(answers: &[(i32, SourceConfigs)], is_new_copy: bool) -> CombinedConfigs {
    let mut keys = BTreeSet::new();
    for (_, configs) in answers {
        keys.extend(configs.keys());
    }
    let mut combined = CombinedConfigs::default();
    for key in keys {
        let entries = Vec::from_iter(answers.iter().filter_map(|(broker, all)| Some((*broker, all.get(key)?))));
        let values = entries.iter().map(|(_, entry)| *entry);
        let strictest = match key.as_str() {
            MIN_ISR => values.max_by_key(|(value, _)| as_limit(value)),
            FLUSH_MESSAGES => values.min_by_key(|(value, _)| as_limit(value)),
            _ => None,
        };
        if let Some(entry) = strictest {
            combined.configs.insert(key.clone(), entry.clone());
            continue;
        }
        let (first_broker, first) = entries[0];
        let is_copied = VITAL.contains(&key.as_str()) || entries.iter().any(|(_, (_, is_own))| *is_own);
        let other = entries.iter().find(|(_, (value, _))| is_copied && !is_same_value(value, &first.0));
        let Some((other_broker, other)) = other else {
            combined.configs.insert(key.clone(), first.clone());
            continue;
        };
        let chosen = if LIMITS.contains(&key.as_str()) {
            entries.iter().map(|(_, entry)| *entry).max_by_key(|(value, _)| as_limit(value))
        } else if is_new_copy {
            Some(first)
        } else {
            None
        };
        let outcome = match chosen {
            Some(entry) => {
                combined.configs.insert(key.clone(), entry.clone());
                format!("takes {}", entry.0)
            }
            None => "keeps its value".to_owned(),
        };
        combined.disagreements.push(format!(
            "the source's brokers disagree on {key}: broker {first_broker} has {}, and broker {other_broker} has {}; \
             the copy {outcome}",
            first.0, other.0
        ));
    }
    combined
}

/// Compares two values. The order within a list does not matter, so `compact,delete` equals `delete,compact`.
fn is_same_value(a: &str, b: &str) -> bool {
    let includes =
        |list: &str, other: &str| other.split(',').all(|it| list.split(',').any(|own| own.trim() == it.trim()));
    includes(a, b) && includes(b, a)
}

fn as_limit(value: &str) -> u64 {
    match value.parse::<i64>() {
        Ok(number) => u64::try_from(number).unwrap_or(u64::MAX),
        Err(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{pairs, source};
    use super::*;

    fn combine(defaults: [&str; 2], is_new_copy: bool) -> CombinedConfigs {
        combine_configs(&[(1, source("", defaults[0])), (2, source("", defaults[1]))], is_new_copy)
    }

    #[test]
    fn the_longest_retention_wins() {
        let combined = combine(["retention.ms=9 retention.bytes=-1", "retention.ms=10 retention.bytes=5"], false);
        assert_eq!(combined.configs, source("", "retention.ms=10 retention.bytes=-1"));
        assert_eq!(
            combined.disagreements[1],
            "the source's brokers disagree on retention.ms: broker 1 has 9, and broker 2 has 10; the copy takes 10"
        );
    }

    #[test]
    fn the_strictest_durability_wins() {
        let strict = "min.insync.replicas=2 flush.messages=1";
        assert_eq!(combine(["min.insync.replicas=1 flush.messages=9", strict], false).configs, source("", strict));
    }

    #[test]
    fn only_a_new_copy_takes_a_policy_on_which_the_brokers_disagree() {
        let defaults = ["cleanup.policy=compact", "cleanup.policy=delete"];
        assert_eq!(combine(defaults, false).configs, SourceConfigs::new());
        assert_eq!(combine(defaults, true).configs, source("", "cleanup.policy=compact"));
    }

    #[test]
    fn while_a_broker_is_silent_only_the_topics_own_values_and_higher_limits_follow() {
        let here = pairs("cleanup.policy=delete retention.ms=-1 retention.bytes=5");
        let lossy = "cleanup.policy=compact retention.ms=9";
        let mut inherited = combine_configs(&[(3, source("", &format!("{lossy} retention.bytes=6")))], false);
        inherited.allow_for_silence(2, &here);
        assert_eq!(inherited.configs, source("", "retention.bytes=6"));
        assert_eq!(inherited.disagreements.len(), 2);

        let mut own = combine_configs(&[(3, source(lossy, "retention.bytes=5"))], false);
        own.allow_for_silence(2, &here);
        assert_eq!(own.configs, source(lossy, "retention.bytes=5"));
        assert!(own.disagreements.is_empty());
    }

    #[test]
    fn defaults_that_all_brokers_share_follow_and_those_that_are_never_copied_may_differ() {
        let first = "cleanup.policy=compact,delete segment.ms=1";
        let combined = combine([first, "cleanup.policy=delete,compact segment.ms=2"], false);
        assert_eq!((combined.configs, combined.disagreements), (source("", first), vec![]));
    }
}
