//! What the rules for topics mean for a copy.

use config::topic_rule::{TopicState, stored_rules};
use config::{NodeConfig, Settings};
use metadata::Image;
use sorting::Collect as _;

use crate::{Definition, TopicCopy};

/// Says which rule forbids a new topic on this broker. The controller decides, with the defaults of every broker.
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

/// Returns the name of a rule that keeps a topic from being trimmed. Such a copy does not follow its source's start.
pub fn protecting_rule(image: &Image, topic: &str) -> Option<String> {
    let rules = stored_rules(image.config(&Definition::resource()).into_iter().flatten());
    rules.into_iter().find(|(_, rule)| rule.forbids_trimming(topic)).map(|(name, _)| name)
}
