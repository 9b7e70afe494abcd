//! The defaults that topics inherit on each broker.
//!
//! Some defaults are in a broker's own configuration file, which the controller cannot see. So a broker sends those
//! defaults when it registers, and the controller stores them in the registration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use config::{ConfigError, NodeConfig, Settings, preset};
use metadata::records::{BrokerFeature, RegisterBrokerRecord};
use metadata::{ConfigResource, Image, ResourceType};
use model::own_tags;
use sorting::Collect as _;

use crate::effective_config::to_settings;

/// The tag of the field in a BrokerRegistration request that has the text of [`file_defaults`].
pub const FILE_DEFAULTS_TAG: i32 = own_tags::FILE_DEFAULTS;
/// The defaults are stored in the name of a feature, after this prefix. Apache Kafka ignores that feature.
const FEATURE_PREFIX: &str = "ottla.topic.defaults:";
const MAX_TEXT_BYTES: usize = 8 << 10;
const MAX_CACHED: usize = 32;

/// Returns the defaults for topics in a node's file, as text.
pub fn file_defaults(node: &NodeConfig) -> String {
    let defaults = only_topic_defaults(Settings::clone(&node.layers().file));
    Vec::from_iter(defaults.iter().map(|(key, value)| format!("{key}={value}"))).join(";")
}

/// Converts the tagged field that a broker has sent into the feature that stores it in the broker's registration.
pub fn file_defaults_feature(field: &[u8]) -> Option<BrokerFeature> {
    let text = str::from_utf8(field).ok().filter(|text| text.len() <= MAX_TEXT_BYTES)?;
    Some(BrokerFeature { name: format!("{FEATURE_PREFIX}{text}"), ..BrokerFeature::default() })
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
    let text = broker.features.iter().find_map(|feature| feature.name.strip_prefix(FEATURE_PREFIX))?;
    let entries = text.split(';').filter_map(|entry| entry.split_once('='));
    Some(only_topic_defaults(entries.map(|(key, value)| (key.to_owned(), value.to_owned())).collect_map()))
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
