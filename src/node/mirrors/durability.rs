//! Keeps a move from lowering durability. [`StricterConfigs`] decides which configs a copy needs.
//!
//! A promotion sets those configs just before the stop, from what it has read at the source, and waits if that fails.
//! A failover uses the values that the steward has stored. It sets them only when it opens the topics, because a higher
//! minimum ISR could keep the stop records from being committed.

use std::collections::BTreeMap;

use client::ClientError;
use config::Settings;
use config::automatic::MIN_ISR;
use metadata::Topic;
use mirroring::{Change, Notice, State, StricterConfigs, Tag, TopicCopy};

use crate::topics::{CHUNK, Survey};
use crate::{Mirror, Result};

/// The maximum number of topics that a refusal names.
const MAX_NAMED: usize = 20;

/// What a promotion must do to make its topics as durable as the source's.
#[derive(Default)]
pub struct DurabilityPlan {
    changes: Vec<TopicCopy>,
    pub warnings: Vec<String>,
    /// The reasons to wait: topics that would take no writes with their new minimum ISR.
    pub obstacles: Vec<String>,
}

fn lacks_in_sync_replicas(topic: &Topic, min_isr: usize) -> bool {
    topic.partitions.values().any(|partition| partition.isr.len() < min_isr.min(partition.replicas.len()))
}

/// Builds the refusal of a promotion. `reason` is about the first of the `topics`.
fn refusal(topics: &[&str], reason: &str) -> ClientError {
    let named = &topics[..topics.len().min(MAX_NAMED)];
    let mut text = format!(
        "topic {}: {reason}. To promote it, add replicas, or choose its minimum here: `ottla topic alter {} --config \
         {MIN_ISR}=N`",
        topics[0],
        named.join(" ")
    );
    if topics.len() > named.len() {
        text += &format!("; `ottla mirror describe` lists all {} such topics", topics.len());
    }
    ClientError::Invalid(text)
}

impl Mirror {
    /// Has the controller store each durability that differs from the one in the copy's tag.
    pub(crate) async fn store_durabilities(&self, mut copies: Vec<TopicCopy>) -> Result<()> {
        let published = self.all.metadata.published();
        copies.retain(|copy| {
            let tag = Tag::of(&published.image, &copy.name);
            tag.is_some_and(|tag| tag.source_durability != Some(copy.source_durability))
        });
        for chunk in copies.chunks(CHUNK) {
            self.all.change(Change::Copy { mirror: self.name.clone(), topics: chunk.to_vec() }).await?;
        }
        Ok(())
    }

    /// Plans the configs of the surveyed topics. Fails if a copy has too few replicas for the source's minimum ISR.
    pub(crate) fn plan_durability(&self, survey: &Survey) -> Result<DurabilityPlan> {
        let published = self.all.metadata.published();
        let node = self.all.metadata.config();
        let mut plan = DurabilityPlan::default();
        let mut refused = Vec::new();
        let mut first_reason = None;
        for copy in &survey.durabilities {
            let Some(topic) = published.image.topic(&copy.name) else { continue };
            let source = copy.source_durability;
            let stricter = StricterConfigs::of(&published.image, &node, topic, source);
            if let Some(reason) = stricter.lack_of_replicas {
                refused.push(copy.name.as_str());
                first_reason.get_or_insert(reason);
                continue;
            }
            plan.warnings.extend(stricter.warnings.iter().map(|text| Notice::topic(&copy.name, text).text));
            if let Some(min_isr) = stricter.configs.get(MIN_ISR).and_then(|value| value.parse().ok())
                && lacks_in_sync_replicas(topic, min_isr)
            {
                let text = format!("it has fewer in-sync replicas here than the source's {MIN_ISR} of {min_isr}");
                plan.obstacles.push(Notice::topic(&copy.name, text).text);
            }
            if !stricter.configs.is_empty() {
                let configs = stricter.configs.into_iter().map(|(key, value)| (key, Some(value))).collect();
                plan.changes.push(TopicCopy { configs, ..copy.clone() });
            }
        }
        match first_reason {
            Some(reason) => Err(refusal(&refused, &reason)),
            None => Ok(plan),
        }
    }

    /// Sets the planned configs, or only asks whether the controller would. Returns the reasons why it does not.
    pub(crate) async fn raise_durability(&self, plan: &DurabilityPlan, is_dry_run: bool) -> Result<Vec<String>> {
        let mut reasons = Vec::new();
        for chunk in plan.changes.chunks(CHUNK) {
            let (mirror, topics) = (self.name.clone(), chunk.to_vec());
            let change = if is_dry_run { Change::TryCopy { mirror, topics } } else { Change::Copy { mirror, topics } };
            for (topic, problem) in self.all.change(change).await? {
                let text = format!("it cannot get the source's durability, so set its own value here: {problem}");
                reasons.push(Notice::topic(&topic, text).text);
            }
        }
        Ok(reasons)
    }

    /// Returns the configs that each stopping topic gets when it is opened.
    pub(crate) fn configs_at_opening(&self) -> BTreeMap<String, Settings> {
        let mut all = BTreeMap::new();
        for (name, stricter) in self.stored_needs(|state| state == State::Stopping) {
            if !stricter.configs.is_empty() {
                all.insert(name, stricter.configs);
            }
        }
        all
    }

    /// Warns of the running copies that a failover would leave less durable than their source.
    pub(crate) fn durability_warnings(&self) -> Vec<Notice> {
        let mut warnings = Vec::new();
        for (name, stricter) in self.stored_needs(|state| !state.has_ended()) {
            if let Some(reason) = stricter.lack_of_replicas {
                let text = format!("{reason}, and `promote` refuses until you set the topic's minimum here");
                warnings.push(Notice::topic(&name, text));
            }
        }
        warnings
    }

    /// Compares the copies in the selected states with the durability that their tags have stored.
    fn stored_needs(&self, is_selected: fn(State) -> bool) -> Vec<(String, StricterConfigs)> {
        let published = self.all.metadata.published();
        let node = self.all.metadata.config();
        let mut needs = Vec::new();
        for (topic, tag) in Tag::all_of(&published.image, &self.name) {
            if is_selected(tag.state)
                && let Some(source) = tag.source_durability
            {
                needs.push((topic.name.to_string(), StricterConfigs::of(&published.image, &node, topic, source)));
            }
        }
        needs
    }
}
