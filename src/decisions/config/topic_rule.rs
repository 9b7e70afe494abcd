//! Rules for topics, which replace Apache Kafka's `CreateTopicPolicy` and `AlterConfigPolicy`.
//!
//! Each rule is stored as one cluster-wide broker config, because broker configs are the only place where Apache Kafka
//! keeps unknown keys. For example:
//!
//! ```text
//! ottla.rule.payments=topics=pay-*,ledger;protected=true;min-replicas=3;retention.ms=86400000..
//! ```

mod allowed;
mod judge;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

use model::InternalTopic;

pub use allowed::Allowed;
pub use judge::TopicState;

/// The start of the key of each rule. The rule's name follows.
pub const RULE_PREFIX: &str = "ottla.rule.";
const MAX_NAME_BYTES: usize = 100;
const MAX_PATTERNS: usize = 100;
const MAX_PATTERN_BYTES: usize = 249;

/// The requirements for the topics with certain names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicRule {
    /// Names of topics, or patterns with `*` and `?`.
    pub topics: Vec<String>,
    /// Names and patterns of the topics that are exempt from the rule.
    pub except: Vec<String>,
    /// True if the topics cannot be deleted, trimmed (as by DeleteRecords), or configured to keep less data.
    pub is_protected: bool,
    /// The minimum replication factor.
    pub min_replicas: Option<u32>,
    /// The minimum of `min.insync.replicas`.
    pub min_isr: Option<u32>,
    /// The maximum number of partitions of one topic.
    pub max_partitions: Option<u32>,
    /// The effective values that topic configs may have.
    pub configs: BTreeMap<String, Allowed>,
}

impl TopicRule {
    /// Parses the value of a rule's config.
    ///
    /// # Errors
    /// The text is invalid; the message says why.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut rule = Self::default();
        let mut seen = Vec::new();
        for entry in text.split(';').map(str::trim).filter(|entry| !entry.is_empty()) {
            let Some((key, value)) = entry.split_once('=') else {
                return Err(format!("{entry} is not KEY=VALUE"));
            };
            let key = key.trim();
            if seen.contains(&key) {
                return Err(format!("{key} is given twice"));
            }
            seen.push(key);
            rule.set(key, value.trim())?;
        }
        rule.check()?;
        Ok(rule)
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        let patterns = || Vec::from_iter(value.split(',').map(|pattern| pattern.trim().to_owned()));
        let count = || value.parse().map(Some).map_err(|_| format!("{key} must be a whole number, not {value}"));
        match key {
            "topics" => self.topics = patterns(),
            "except" => self.except = patterns(),
            "protected" => self.is_protected = value.parse().map_err(|_| "protected must be true or false")?,
            "min-replicas" => self.min_replicas = count()?,
            "min-isr" => self.min_isr = count()?,
            "max-partitions" => self.max_partitions = count()?,
            _ => drop(self.configs.insert(key.to_owned(), Allowed::parse(key, value)?)),
        }
        Ok(())
    }

    /// Checks a rule that was put together from its fields.
    ///
    /// # Errors
    /// The rule could match no topic, or demands nothing.
    pub fn check(&self) -> Result<(), String> {
        if self.topics.is_empty() {
            return Err("a rule must name its topics; * stands for all".to_owned());
        }
        if self.topics.len() + self.except.len() > MAX_PATTERNS {
            return Err(format!("a rule may have {MAX_PATTERNS} names and patterns"));
        }
        for pattern in self.topics.iter().chain(&self.except) {
            let is_legal = pattern.chars().all(|it| is_name_character(it) || it == '*' || it == '?');
            if !is_legal || !(1..=MAX_PATTERN_BYTES).contains(&pattern.len()) {
                return Err(format!("{pattern:?} is neither the name of a topic nor a pattern with * and ?"));
            }
            if pattern.starts_with(".*") {
                return Err(format!("{pattern} looks like a regular expression: * alone stands for any characters"));
            }
        }
        let counts = [self.min_replicas, self.min_isr, self.max_partitions];
        if counts.contains(&Some(0)) {
            return Err("min-replicas, min-isr and max-partitions must be at least 1".to_owned());
        }
        if !self.is_protected && counts == [None; 3] && self.configs.is_empty() {
            return Err("the rule demands nothing".to_owned());
        }
        Ok(())
    }

    /// Returns true if the rule applies to this topic. The topics that brokers create for themselves are covered only
    /// if the rule names them exactly, not by a pattern.
    pub fn covers(&self, topic: &str) -> bool {
        if self.except.iter().any(|pattern| matches(pattern, topic)) {
            return false;
        }
        if InternalTopic::named_or_schemas(topic).is_some() {
            return self.names(topic);
        }
        self.topics.iter().any(|pattern| matches(pattern, topic))
    }

    /// Returns true if the topic may not be deleted.
    pub fn protects(&self, topic: &str) -> bool {
        self.is_protected && self.covers(topic)
    }

    /// Returns true if the rule forbids DeleteRecords on this topic. The repartition topics of Kafka Streams are
    /// exempt, because they would grow for ever without DeleteRecords. A rule that gives the exact name of a
    /// repartition topic protects it anyway.
    pub fn forbids_trimming(&self, topic: &str) -> bool {
        self.protects(topic) && (!is_repartition_topic(topic) || self.names(topic))
    }

    fn names(&self, topic: &str) -> bool {
        self.topics.iter().any(|name| name == topic)
    }
}

/// Writes the text that [`TopicRule::parse`] reads.
impl fmt::Display for TopicRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "topics={}", self.topics.join(","))?;
        if !self.except.is_empty() {
            write!(f, ";except={}", self.except.join(","))?;
        }
        if self.is_protected {
            write!(f, ";protected=true")?;
        }
        let counts =
            [("min-replicas", self.min_replicas), ("min-isr", self.min_isr), ("max-partitions", self.max_partitions)];
        for (key, count) in counts {
            if let Some(count) = count {
                write!(f, ";{key}={count}")?;
            }
        }
        for (key, allowed) in &self.configs {
            write!(f, ";{key}={allowed}")?;
        }
        Ok(())
    }
}

/// Returns the rules among the cluster-wide broker configs, by name.
///
/// A rule's text may be invalid, because Apache Kafka stores any text. An invalid rule protects all topics, since we
/// cannot tell which topics it was meant for.
pub fn stored_rules<'a>(configs: impl IntoIterator<Item = (&'a String, &'a String)>) -> BTreeMap<String, TopicRule> {
    let mut rules = BTreeMap::new();
    for (key, text) in configs {
        let Some(name) = key.strip_prefix(RULE_PREFIX) else { continue };
        let for_all = |_| TopicRule { topics: vec!["*".to_owned()], is_protected: true, ..TopicRule::default() };
        rules.insert(name.to_owned(), TopicRule::parse(text).unwrap_or_else(for_all));
    }
    rules
}

/// Checks the name of a rule.
///
/// # Errors
/// The name is invalid; the message says which names are allowed.
pub fn check_rule_name(name: &str) -> Result<(), String> {
    if (1..=MAX_NAME_BYTES).contains(&name.len()) && name.chars().all(is_name_character) {
        return Ok(());
    }
    Err(format!("a rule's name has 1 to {MAX_NAME_BYTES} letters, digits, dots, dashes or underscores"))
}

/// Returns true for the names that Kafka Streams gives to the topics that it trims while it runs.
pub fn is_repartition_topic(topic: &str) -> bool {
    let name = topic.to_ascii_lowercase();
    let is_of_foreign_key_join =
        name.contains("-subscription-registration-") || name.contains("-subscription-response-");
    name.ends_with("-repartition") || (is_of_foreign_key_join && name.ends_with("-topic"))
}

fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._-".contains(character)
}

/// Returns true if the whole name matches. `*` stands for any characters, and `?` for one.
fn matches(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*').map(str::as_bytes);
    let fits =
        |part: &[u8], text: &[u8]| part.iter().zip(text).all(|(wanted, found)| wanted == found || *wanted == b'?');
    let first = parts.next().unwrap_or_default();
    let Some((start, mut rest)) = name.as_bytes().split_at_checked(first.len()) else { return false };
    if !fits(first, start) {
        return false;
    }
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    // Match each part at its earliest position, because that leaves the most room for the later parts.
    for part in parts.filter(|part| !part.is_empty()) {
        let Some(at) = rest.windows(part.len()).position(|text| fits(part, text)) else { return false };
        rest = &rest[at + part.len()..];
    }
    rest.len() >= last.len() && fits(last, &rest[rest.len() - last.len()..])
}
