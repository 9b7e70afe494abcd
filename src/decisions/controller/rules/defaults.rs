//! The defaults that topics inherit on each broker.
//!
//! Some defaults are in a broker's own configuration file, which the controller cannot see. So a broker sends those
//! defaults when it registers, and the controller stores them in the registration. Controllers register
//! their defaults in the same way.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use config::automatic::DEFAULT_REPLICATION_FACTOR;
use config::{ConfigError, NodeConfig, Settings, preset};
use metadata::records::{BrokerFeature, RegisterBrokerRecord};
use metadata::{ConfigResource, Image, ResourceType};
use model::own_tags;
use sorting::Collect as _;

use crate::Controller;
use crate::effective_config::to_settings;

/// The tag of the field in a BrokerRegistration request that has the text of [`file_defaults`].
pub const FILE_DEFAULTS_TAG: i32 = own_tags::FILE_DEFAULTS;
/// The defaults are stored in the name of a feature, after this prefix. Apache Kafka ignores that feature.
const FEATURE_PREFIX: &str = "ottla.topic.defaults:";
const MAX_TEXT_BYTES: usize = 8 << 10;
const MAX_CACHED: usize = 32;

/// Returns the defaults for topics in a node's file, as text.
pub fn file_defaults(node: &NodeConfig) -> String {
    let mut defaults = Settings::clone(&node.layers().file);
    defaults.retain(|name, _| is_topic_default(name) || name == DEFAULT_REPLICATION_FACTOR);
    Vec::from_iter(defaults.iter().map(|(key, value)| format!("{key}={value}"))).join(";")
}

/// Converts the tagged field that a broker has sent into the feature that stores it in the broker's registration.
pub fn file_defaults_feature(field: &[u8]) -> Option<BrokerFeature> {
    let text = str::from_utf8(field).ok().filter(|text| text.len() <= MAX_TEXT_BYTES)?;
    Some(BrokerFeature { name: format!("{FEATURE_PREFIX}{text}"), ..BrokerFeature::default() })
}

/// Returns false if some broker has not sent the defaults of its file, as those that run Apache Kafka do not.
pub(crate) fn knows_all_broker_files(image: &Image) -> bool {
    image.brokers.values().all(|broker| registered(broker).is_some())
}

impl Controller {
    /// Returns the number that the nodes' files set for one of the [`file_defaults`]. This controller's file comes
    /// first, as in Apache Kafka, then those of the other controllers, and then those of the brokers. If the files of
    /// one of these groups disagree, the highest number wins.
    pub(crate) fn number_in_files(&self, image: &Image, key: &str) -> Option<i32> {
        let parse = |value: &str| value.trim().parse::<i32>().ok();
        if let Some(value) = self.config.node.layers().file.get(key) {
            return parse(value);
        }
        let in_feature = |feature: &str| {
            let (_, value) = entries(feature)?.find(|(name, _)| *name == key)?;
            parse(value)
        };
        // This controller's registration may still be that of an earlier process, with another file.
        let others = image.controllers.values().filter(|it| it.controller_id != self.config.node_id);
        let of_controllers = others.flat_map(|it| &it.features).filter_map(|it| in_feature(&it.name)).max();
        if of_controllers.is_some() {
            return of_controllers;
        }
        image.brokers.values().flat_map(|it| &it.features).filter_map(|it| in_feature(&it.name)).max()
    }
}

/// The three layers of defaults on one broker, from the lowest precedence to the highest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Defaults {
    file: Settings,
    shared: Settings,
    own: Settings,
}

/// Returns the topic defaults of each broker as a pair: before and after a change. Equal pairs appear once. The result
/// also covers a broker that may be added later, which would have no dynamic configs of its own.
pub(super) fn of_brokers(controller: &NodeConfig, before: &Image, after: &Image) -> BTreeSet<(Defaults, Defaults)> {
    // Brokers that run Apache Kafka or an older release send no defaults. The controller's own file is the best guess
    // for them.
    let controllers_file = only_topic_defaults(Settings::clone(&controller.layers().file));
    let pair = |file: &Settings, id: Option<&str>| {
        let defaults = |image: &Image| Defaults {
            file: file.clone(),
            shared: dynamic(image, ""),
            own: id.map(|id| dynamic(image, id)).unwrap_or_default(),
        };
        (defaults(before), defaults(after))
    };
    let mut pairs = BTreeSet::new();
    for (id, broker) in &before.brokers {
        let file = registered(broker).unwrap_or_else(|| controllers_file.clone());
        pairs.insert(pair(&file, Some(&id.to_string())));
        pairs.insert(pair(&file, None));
    }
    if pairs.is_empty() {
        pairs.insert(pair(&controllers_file, None));
    }
    pairs
}

/// Returns the defaults of each broker that has sent the defaults of its file.
pub(super) fn by_broker(image: &Image) -> BTreeMap<model::NodeId, Defaults> {
    let shared = dynamic(image, "");
    let mut all = BTreeMap::new();
    for (id, broker) in &image.brokers {
        if let Some(file) = registered(broker) {
            all.insert(*id, Defaults { file, shared: shared.clone(), own: dynamic(image, &id.to_string()) });
        }
    }
    all
}

/// A cache of node configurations, each built from one set of defaults. Building a configuration takes far longer than
/// checking a topic against the rules.
#[derive(Default)]
pub(crate) struct NodesByDefaults(BTreeMap<Defaults, Arc<NodeConfig>>);

impl NodesByDefaults {
    pub(super) fn get(&mut self, defaults: &Defaults) -> Result<Arc<NodeConfig>, ConfigError> {
        if let Some(node) = self.0.get(defaults) {
            return Ok(node.clone());
        }
        let mut file = preset::single_node();
        file.retain(|name, _| !is_topic_default(name));
        file.extend(defaults.file.clone());
        let (node, _) = NodeConfig::from_settings(file)?.with_dynamic(&defaults.shared, &defaults.own)?;
        let node = Arc::new(node);
        if self.0.len() >= MAX_CACHED {
            self.0.clear();
        }
        self.0.insert(defaults.clone(), node.clone());
        Ok(node)
    }
}

fn registered(broker: &RegisterBrokerRecord) -> Option<Settings> {
    let entries = broker.features.iter().find_map(|feature| entries(&feature.name))?;
    Some(only_topic_defaults(entries.map(|(key, value)| (key.to_owned(), value.to_owned())).collect_map()))
}

/// Returns the keys and values in the name of a feature, or `None` if the feature does not store defaults.
fn entries(feature: &str) -> Option<impl Iterator<Item = (&str, &str)>> {
    let text = feature.strip_prefix(FEATURE_PREFIX)?;
    Some(text.split(';').filter_map(|entry| entry.split_once('=')))
}

fn dynamic(image: &Image, broker: &str) -> Settings {
    only_topic_defaults(to_settings(image.config(&ConfigResource::new(ResourceType::BROKER, broker))))
}

fn only_topic_defaults(mut configs: Settings) -> Settings {
    configs.retain(|name, _| is_topic_default(name));
    configs
}

fn is_topic_default(name: &str) -> bool {
    config::keys(config::Scope::Topic).any(|key| config::topic_synonyms(key.name).iter().any(|it| it.0 == name))
}
