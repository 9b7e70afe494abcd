//! Keeps a broker's defaults from shortening the retention of a topic that a rule protects.
//!
//! The controller can reject a request that would shorten the retention, but it cannot reject an edit to a broker's
//! configuration file, or the file of a new broker. So as soon as some broker's defaults would keep fewer records, the
//! controller *pins* the values that the topic has inherited so far: it sets them on the topic itself.

use std::collections::BTreeMap;

use config::topic_rule::{RULE_PREFIX, TopicState};
use metadata::{ConfigResource, Image, Record, ResourceType};
use sorting::Collect as _;

use super::{States, defaults, has_rules, rules};
use crate::Controller;
use crate::configs::config_record;
use crate::topics::MAX_RECORDS;

impl Controller {
    /// Adds the records that pin topic configs, if the `records` of a decision make that necessary.
    pub(crate) fn pin_protected_topics(&mut self, before: &Image, records: &mut Vec<Record>) {
        let is_registration = records.iter().any(|record| matches!(record, Record::RegisterBroker(_)));
        let matters = |record: &Record| match record {
            Record::Config(config) if config.name.starts_with(RULE_PREFIX) => true,
            Record::Config(config) => config.resource_type == ResourceType::BROKER.0 && has_rules(before),
            Record::RegisterBroker(_) | Record::Topic(_) => has_rules(before),
            _ => false,
        };
        if !records.iter().any(matters) {
            return;
        }
        let mut after = before.clone();
        records.iter().for_each(|record| after.replay(record));
        let present = defaults::by_broker(&after);
        let held = if is_registration { defaults::by_broker(before) } else { present.clone() };
        let distinct = present.values().chain(held.values()).collect_set();
        if distinct.len() < 2 {
            return;
        }
        let nodes =
            Vec::from_iter(distinct.into_iter().filter_map(|it| Some((it, self.nodes_by_defaults.get(it).ok()?))));
        let mut states: BTreeMap<_, _> = nodes.iter().map(|(it, node)| (*it, States::new(node, &after))).collect_map();
        let rules = rules(&after);
        for topic in after.topics().filter(|topic| rules.values().any(|rule| rule.protects(&topic.name))) {
            let mut state_with = |defaults| states.get_mut(defaults)?.of(topic).ok();
            let replicas = topic.partitions.values().flat_map(|partition| &partition.replicas).collect_set();
            let on_replicas = Vec::from_iter(replicas.into_iter().filter_map(|id| state_with(held.get(id)?)));
            let anywhere = Vec::from_iter(present.values().filter_map(state_with));
            let room = MAX_RECORDS.saturating_sub(records.len());
            for (key, value) in TopicState::at_risk(&on_replicas, &anywhere).into_iter().take(room) {
                records.push(config_record(&ConfigResource::topic(&topic.name), key, Some(value)).into());
            }
        }
    }
}
