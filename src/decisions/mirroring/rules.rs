//! Applies the cluster's rules for topics to a mirror's copies.

use config::topic_rule::{TopicState, stored_rules};
use config::{NodeConfig, Settings};
use metadata::Image;
use sorting::Collect as _;

use crate::{Definition, TopicCopy};

/// Explains which rule forbids creating this topic, if one does. This is only a preview with this broker's defaults.
/// The controller makes the real decision, with the defaults of every broker.
pub fn forbidding_rule(image: &Image, node: &NodeConfig, topic: &TopicCopy) -> Option<String> {
    let mut rules = stored_rules(image.config(&Definition::resource()).into_iter().flatten());
    rules.retain(|_, rule| rule.covers(&topic.name));
    if rules.is_empty() {
        return None;
    }
    let configs: Settings =
        topic.configs.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect_map();
    let state = match TopicState::new(node, &configs) {
        Ok(state) => state.with_size(topic.partitions as usize, topic.replication_factor as usize),
        Err(error) => return Some(format!("the rules for topics cannot be checked: {}", error.plain())),
    };
    for (name, rule) in rules {
        if let Some(objection) = rule.objection(None, &state) {
            return Some(format!("the rule {name} forbids it: {objection}"));
        }
    }
    None
}

/// Returns the name of a rule that forbids deleting a topic's oldest records. The log start offset of such a copy does
/// not follow the source's.
pub fn protecting_rule(image: &Image, topic: &str) -> Option<String> {
    let rules = stored_rules(image.config(&Definition::resource()).into_iter().flatten());
    rules.into_iter().find(|(_, rule)| rule.forbids_trimming(topic)).map(|(name, _)| name)
}
