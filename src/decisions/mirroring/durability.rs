//! Decides which `min.insync.replicas` and `flush.messages` a copy gets when its mirror stops, so that the records
//! which producers then write are as safe as they were at the source.
//!
//! A running copy takes neither config: they would only hold up the copying of records that the source still has. The
//! source's values are kept in the copy's [`Tag`](crate::Tag) meanwhile, because a failover cannot ask the source.

use std::fmt;

use config::automatic::{MIN_ISR, TOPIC_MIN_ISR};
use config::{NodeConfig, Settings};
use metadata::{Image, Partition, Topic};
use serde::{Deserialize, Serialize};

use crate::SourceConfigs;

pub(crate) const FLUSH_MESSAGES: &str = "flush.messages";
const DEFAULT_FLUSH_MESSAGES: &str = "log.flush.interval.messages";

/// The settings that protect a topic's acknowledged records at the source, whether the topic sets or inherits them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Durability {
    /// The replication factor.
    pub replicas: usize,
    /// `min.insync.replicas`.
    pub min_isr: usize,
    /// `flush.messages`.
    pub flush_messages: i64,
}

/// What a copy needs to be as durable as its source.
#[derive(Debug, Default)]
pub struct StricterConfigs {
    /// The configs to set on the copy.
    pub configs: Settings,
    /// Set if the copy has too few replicas for the source's minimum ISR, and then says so. `configs` has the highest
    /// minimum that leaves a spare replica, if that is stricter than the copy's.
    pub lack_of_replicas: Option<String>,
    /// A warning for each config that stays weaker than the source's, because somebody has set it on the copy.
    pub warnings: Vec<String>,
}

fn number<T: std::str::FromStr>(configs: &Settings, key: &str) -> Option<T> {
    configs.get(key)?.trim().parse().ok()
}

/// Returns the value that a client has set on a topic. An automatic minimum ISR does not count.
pub fn chosen_config<'a>(image: &'a Image, topic: &str, key: &str) -> Option<&'a str> {
    image.topic_config(topic, key).filter(|value| key != MIN_ISR || *value != TOPIC_MIN_ISR)
}

/// Returns the number of a partition's replicas. During a reassignment, the lower of the old and new numbers counts.
fn lasting_replicas(partition: &Partition) -> usize {
    let moving = partition.adding_replicas.len().max(partition.removing_replicas.len());
    partition.replicas.len().saturating_sub(moving)
}

impl Durability {
    /// Reads the configs of a topic at the source. A hosted source may omit them, which counts as Kafka's defaults.
    pub fn new(replicas: usize, configs: &SourceConfigs) -> Self {
        let min_isr = configs.get(MIN_ISR).and_then(|(value, _)| value.parse().ok());
        let flush_messages = configs.get(FLUSH_MESSAGES).and_then(|(value, _)| value.parse().ok());
        Self { replicas, min_isr: min_isr.unwrap_or(1), flush_messages: flush_messages.unwrap_or(i64::MAX) }
    }

    /// Reads the stored form, `REPLICAS/MIN_ISR/FLUSH_MESSAGES`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('/');
        let replicas = parts.next()?.parse().ok()?;
        let min_isr = parts.next()?.parse().ok()?;
        let flush_messages = parts.next()?.parse().ok()?;
        Some(Self { replicas, min_isr, flush_messages })
    }
}

impl fmt::Display for Durability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.replicas, self.min_isr, self.flush_messages)
    }
}

impl StricterConfigs {
    /// Compares a copy with its source. `node` is the configuration of a broker here.
    pub fn of(image: &Image, node: &NodeConfig, copy: &Topic, source: Durability) -> Self {
        let mut own = Settings::new();
        for key in [MIN_ISR, FLUSH_MESSAGES] {
            if let Some(value) = image.topic_config(&copy.name, key) {
                own.insert(key.to_owned(), value.to_owned());
            }
        }
        let replicas = copy.partitions.values().map(lasting_replicas).min().unwrap_or(1);
        Self::new(source, replicas, &own, node.settings())
    }

    /// `own` has the configs of the copy, and `defaults` those of a broker.
    fn new(source: Durability, replicas: usize, own: &Settings, defaults: &Settings) -> Self {
        let mut stricter = Self::default();
        stricter.add_min_isr(source, replicas, own, defaults);
        stricter.add_flush_messages(source.flush_messages, own, defaults);
        stricter
    }

    fn add_min_isr(&mut self, source: Durability, replicas: usize, own: &Settings, defaults: &Settings) {
        let current: usize = number(own, MIN_ISR).or(number(defaults, MIN_ISR)).unwrap_or(1);
        // A minimum counts only up to the number of replicas. With one replica, a minimum of 2 demands just that one.
        let demanded_at_source = source.min_isr.min(source.replicas);
        let is_weaker = current.min(replicas) < demanded_at_source;
        let is_chosen = own.get(MIN_ISR).is_some_and(|value| value != TOPIC_MIN_ISR);
        if is_chosen {
            if is_weaker {
                self.keep(MIN_ISR, current, source.min_isr);
            }
            return;
        }
        // With more replicas here, the source's full value could demand more than it ever did at the source.
        let mut wanted = if replicas > source.replicas { demanded_at_source } else { source.min_isr };
        // The source could lose a broker and still take writes, but the copy could not.
        let leaves_no_spare = replicas < source.replicas && wanted >= replicas;
        if leaves_no_spare {
            wanted = replicas.saturating_sub(1);
        }
        if leaves_no_spare && is_weaker {
            let after_failover = wanted.max(current).min(replicas);
            self.lack_of_replicas = Some(format!(
                "the source has {} replicas and {MIN_ISR}={}, but the copy has only {replicas}, so none would be \
                 spare; a failover would open it with a minimum of {after_failover}",
                source.replicas, source.min_isr
            ));
        }
        if wanted > current {
            self.configs.insert(MIN_ISR.to_owned(), wanted.to_string());
        }
    }

    fn add_flush_messages(&mut self, at_source: i64, own: &Settings, defaults: &Settings) {
        if let Some(chosen) = number::<i64>(own, FLUSH_MESSAGES) {
            if at_source < chosen {
                self.keep(FLUSH_MESSAGES, chosen, at_source);
            }
            return;
        }
        let is_stricter = match number::<i64>(defaults, DEFAULT_FLUSH_MESSAGES) {
            Some(inherited) => at_source < inherited,
            // Without a value, a leader that is alone in its ISR syncs before each answer. Any value turns that off.
            None => at_source == 1,
        };
        if is_stricter {
            self.configs.insert(FLUSH_MESSAGES.to_owned(), at_source.to_string());
        }
    }

    fn keep(&mut self, key: &str, here: impl fmt::Display, at_source: impl fmt::Display) {
        self.warnings.push(format!("it keeps {key}={here}, which was set here, although the source has {at_source}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configs::tests::pairs;

    /// Returns the new value or `-`, followed by the word `refused` or `warned` if one applies.
    fn outcome(stricter: &StricterConfigs, key: &str) -> String {
        let mut text = stricter.configs.get(key).map_or("-", String::as_str).to_owned();
        if stricter.lack_of_replicas.is_some() {
            text += " refused";
        }
        if !stricter.warnings.is_empty() {
            text += " warned";
        }
        text
    }

    #[test]
    fn the_minimum_rises_to_the_sources_if_the_replicas_allow_it() {
        // The source's replicas and minimum; the copy's replicas, own minimum and inherited minimum.
        for (at_source, min_isr, replicas, own, inherited, expected) in [
            (3, 2, 3, None, 1, "2"),
            (3, 2, 3, None, 2, "-"),
            (3, 1, 3, None, 2, "-"),
            (3, 3, 3, None, 2, "3"),
            (5, 2, 3, None, 1, "2"),
            (2, 2, 2, Some("01"), 2, "2"),
            (3, 2, 2, Some("01"), 2, "- refused"),
            (3, 2, 1, None, 1, "- refused"),
            (3, 2, 1, None, 2, "- refused"),
            (5, 4, 3, None, 1, "2 refused"),
            (3, 2, 2, None, 2, "-"),
            (3, 1, 1, None, 1, "-"),
            (3, 2, 2, Some("1"), 2, "- warned"),
            (3, 2, 3, Some("1"), 2, "- warned"),
            (3, 2, 2, Some("2"), 1, "-"),
            (1, 2, 2, Some("01"), 2, "-"),
            (2, 3, 3, None, 1, "2"),
        ] {
            let source = Durability { replicas: at_source, min_isr, flush_messages: i64::MAX };
            let own = own.map(|value| pairs(&format!("{MIN_ISR}={value}"))).unwrap_or_default();
            let stricter = StricterConfigs::new(source, replicas, &own, &pairs(&format!("{MIN_ISR}={inherited}")));
            assert_eq!(outcome(&stricter, MIN_ISR), expected, "{source} to {replicas}, {own:?}, {inherited}");
        }
    }

    #[test]
    fn only_a_sync_of_each_record_is_stricter_than_no_setting() {
        for (flush_messages, own, defaults, expected) in [
            (1, "", "", "1"),
            (2, "", "", "-"),
            (i64::MAX, "", "", "-"),
            (2, "", "log.flush.interval.messages=10", "2"),
            (10, "", "log.flush.interval.messages=2", "-"),
            (1, "flush.messages=10", "", "- warned"),
            (10, "flush.messages=1", "", "-"),
        ] {
            let source = Durability { replicas: 1, min_isr: 1, flush_messages };
            let stricter = StricterConfigs::new(source, 1, &pairs(own), &pairs(defaults));
            assert_eq!(outcome(&stricter, FLUSH_MESSAGES), expected, "{source}, {own}, {defaults}");
        }
    }
}
