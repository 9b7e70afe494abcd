//! What a mirror copies, and from where.

use std::collections::BTreeMap;

use java_regex::re2::{Alphabet, Pattern};
use metadata::{ConfigResource, Image, ResourceType, Topic};
use model::ErrorCode;
use serde::{Deserialize, Serialize};

use crate::{Refusal, State, Tag};

const MAX_NAME_BYTES: usize = 100;
const MAX_PATTERNS: usize = 100;
/// The maximum length of a config value, in bytes.
const MAX_VALUE_BYTES: usize = i16::MAX as usize;
/// The client setting that holds the trusted certificates. A bundle of certificate authorities can be too long for one
/// config value, and is then stored in several parts.
const TRUSTED: &str = "ssl.truststore.certificates";
/// The placeholder that replaces the trusted certificates if they are stored in parts. An earlier release cannot parse
/// it as certificates, and so fails to connect.
const IN_PARTS: &str = "in parts";
const MAX_PARTS: usize = 32;

/// The settings that the creator of a mirror has chosen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The source's brokers, as `HOST:PORT,...`.
    pub source: String,
    /// The topics to copy. Kafka's internal topics are never among them.
    pub topics: Selection,
    /// The groups whose offsets are copied.
    pub groups: Selection,
    /// True if the ACLs of the selected topics and groups are copied too.
    pub copies_acls: bool,
    /// True if a copy that may have missed tombstones or markers is not compared with the source.
    pub skips_deleted: bool,
    /// True if the creator has stated that the copied records need no schemas from this cluster's registry.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_no_schemas: bool,
    /// The limit on the rate at which each broker fetches from the source.
    pub max_bytes_per_second: Option<u64>,
    /// The replication factor of the copies. The default is the source's, capped at the number of brokers, but at least
    /// this cluster's default replication factor.
    pub replication_factor: Option<i16>,
    /// The pause between two checks of the source's topics and groups, in milliseconds.
    pub refresh_ms: u64,
}

/// Regular expressions that must match whole names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The names to include. An empty list includes all names.
    pub include: Vec<String>,
    /// The names to exclude, even if they match `include`.
    pub exclude: Vec<String>,
}

/// A compiled [`Selection`].
pub struct Filter {
    include: Vec<Pattern>,
    exclude: Vec<Pattern>,
}

/// A mirror. It is stored as JSON in a cluster-wide broker config, whose key is [`Definition::PREFIX`] followed by the
/// mirror's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    /// The settings that the creator has chosen.
    pub settings: Settings,
    /// The source's cluster id. If a different cluster answers at the source's address, nothing is copied from it.
    pub source_cluster_id: String,
    /// The client's settings for TLS and SASL, without the secrets.
    pub client: BTreeMap<String, String>,
    /// The secrets, encrypted; empty if there are none.
    pub sealed: String,
    /// The state of the mirror as a whole. It is never [`State::Stopping`].
    pub state: State,
    /// True if `copies_acls` also applies to the ACLs that cover no topic, such as those of a registry's subjects. It
    /// is false for the mirrors of earlier releases, because an upgrade must not change anybody's rights.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies_acls_without_topic: bool,
}

/// Checks the name of a new mirror.
///
/// # Errors
/// The name is empty, is too long, or has characters that are not allowed in a topic name.
pub fn check_name(name: &str) -> Result<(), Refusal> {
    if (1..=MAX_NAME_BYTES).contains(&name.len())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    {
        return Ok(());
    }
    Err(Refusal::invalid(format!(
        "a mirror's name has 1 to {MAX_NAME_BYTES} letters, digits, dots, dashes or underscores"
    )))
}

impl Settings {
    /// Checks the numeric settings.
    ///
    /// # Errors
    /// A setting is out of range.
    pub fn check(&self) -> Result<(), Refusal> {
        let fault = if !(100..=3_600_000).contains(&self.refresh_ms) {
            "the refresh interval must be between 100 ms and an hour"
        } else if self.max_bytes_per_second.is_some_and(|limit| limit < 1_024) {
            "the throttle must be at least 1 KiB a second"
        } else if self.replication_factor.is_some_and(|factor| factor < 1) {
            "the replication factor must be at least 1"
        } else {
            return Ok(());
        };
        Err(Refusal::invalid(fault))
    }
}

impl Selection {
    /// Compiles the patterns.
    ///
    /// # Errors
    /// A pattern is invalid, or there are too many patterns.
    pub fn filter(&self) -> Result<Filter, Refusal> {
        if self.include.len() + self.exclude.len() > MAX_PATTERNS {
            return Err(Refusal::invalid(format!("there may be {MAX_PATTERNS} patterns; join names with |")));
        }
        let one = |text: &String| {
            Pattern::new(text, Alphabet::Unicode)
                .map_err(|why| Refusal::invalid(format!("{text} is no regular expression: {why}")))
        };
        let all = |texts: &[String]| texts.iter().map(one).collect::<Result<_, _>>();
        Ok(Filter { include: all(&self.include)?, exclude: all(&self.exclude)? })
    }
}

impl Filter {
    /// Returns true if the name is selected.
    pub fn takes(&self, name: &str) -> bool {
        let matches = |patterns: &[Pattern]| patterns.iter().any(|pattern| pattern.matches(name));
        (self.include.is_empty() || matches(&self.include)) && !matches(&self.exclude)
    }

    /// Returns true if a pattern selects the name, as opposed to the default of selecting all names.
    pub fn takes_explicitly(&self, name: &str) -> bool {
        !self.include.is_empty() && self.takes(name)
    }
}

impl Definition {
    /// The prefix of the config key. The mirror's name follows it.
    pub const PREFIX: &str = config::state_keys::MIRROR_DEFINITIONS;

    /// Returns the config resource in which mirrors are stored: the defaults for all brokers.
    pub fn resource() -> ConfigResource {
        ConfigResource::new(ResourceType::BROKER, "")
    }

    /// Returns the names of all mirrors.
    pub fn names(image: &Image) -> impl Iterator<Item = &str> {
        let keys = image.config(&Self::resource()).into_iter().flatten().map(|(key, _)| key);
        keys.filter_map(|key| key.strip_prefix(Self::PREFIX)).filter(|name| !name.contains('/'))
    }

    /// Returns the configs in which a mirror is stored.
    pub fn stored<'a>(image: &'a Image, name: &str) -> BTreeMap<&'a str, &'a str> {
        let main = format!("{}{name}", Self::PREFIX);
        let mut stored = BTreeMap::new();
        for (key, value) in image.config(&Self::resource()).into_iter().flatten() {
            if key.strip_prefix(&main).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
                stored.insert(key.as_str(), value.as_str());
            }
        }
        stored
    }

    /// Returns a mirror.
    ///
    /// # Errors
    /// It does not exist, or cannot be read.
    pub fn of(image: &Image, name: &str) -> Result<Self, Refusal> {
        let text = image.config(&Self::resource()).and_then(|configs| configs.get(&format!("{}{name}", Self::PREFIX)));
        let text =
            text.ok_or_else(|| Refusal::new(ErrorCode::ResourceNotFound, format!("there is no mirror {name}")))?;
        let mut definition: Self = serde_json::from_str(text)
            .map_err(|error| Refusal::invalid(format!("the mirror {name} cannot be read: {error}")))?;
        if let Some(trusted) = definition.client.get_mut(TRUSTED)
            && trusted == IN_PARTS
        {
            // Join the parts. Skip the first config: it is the definition itself, whose key is the shortest and so
            // sorts first.
            *trusted = Self::stored(image, name).into_values().skip(1).collect();
        }
        Ok(definition)
    }

    /// Returns the topics of a mirror that are in `names`, or all its topics if `names` is empty.
    ///
    /// # Errors
    /// A name is not that of a topic of the mirror.
    pub fn topics<'a>(image: &'a Image, mirror: &str, names: &[String]) -> Result<Vec<(&'a Topic, Tag<'a>)>, Refusal> {
        let find = |name: &String| {
            let found = image.topic(name).zip(Tag::of(image, name)).filter(|(_, tag)| tag.mirror == mirror);
            found.ok_or_else(|| Refusal::invalid(format!("the mirror {mirror} has no topic {name}")))
        };
        if names.is_empty() { Ok(Tag::all_of(image, mirror)) } else { names.iter().map(find).collect() }
    }

    /// Returns the configs that store the mirror `name`.
    ///
    /// # Errors
    /// The definition is too long to be stored.
    pub fn to_configs(&self, name: &str) -> Result<BTreeMap<String, String>, Refusal> {
        let key = format!("{}{name}", Self::PREFIX);
        let mut configs = BTreeMap::new();
        let mut short = self.clone();
        if self.to_text().len() > MAX_VALUE_BYTES
            && let Some(trusted) = short.client.get_mut(TRUSTED)
            && trusted.is_ascii()
        {
            for (number, part) in trusted.as_bytes().chunks(MAX_VALUE_BYTES).enumerate() {
                configs.insert(format!("{key}/trusted.{number:02}"), String::from_utf8_lossy(part).into_owned());
            }
            IN_PARTS.clone_into(trusted);
        }
        let text = short.to_text();
        if text.len() > MAX_VALUE_BYTES || configs.len() > MAX_PARTS {
            return Err(Refusal::invalid("a mirror's settings may have 32 KiB, and its trusted certificates 1 MiB"));
        }
        configs.insert(key, text);
        Ok(configs)
    }

    /// Returns the definition as JSON.
    pub fn to_text(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_names_and_exclusions_win() {
        let filter =
            Selection { include: vec!["a.*".into(), "b".into()], exclude: vec!["ax".into()] }.filter().unwrap();
        assert_eq!(["a", "ax", "axe", "b", "ba"].map(|name| filter.takes(name)), [true, false, true, true, false]);
        assert!(Selection { include: vec!["*".into()], exclude: vec![] }.filter().is_err());
    }

    #[test]
    fn the_stored_form_stays_readable() {
        let text = r#"{"settings":{"source":"a:1","topics":{"include":[],"exclude":["x"]},"groups":{"include":[],"exclude":[]},"copies_acls":false,"skips_deleted":false,"max_bytes_per_second":null,"replication_factor":3,"refresh_ms":5000},"source_cluster_id":"c","client":{},"sealed":"","state":"paused"}"#;
        let definition: Definition = serde_json::from_str(text).unwrap();
        assert_eq!(definition.to_text(), text);
        assert!(!definition.copies_acls_without_topic);
    }
}
