//! Keeps the topics in this cluster in line with those of the source. A copy is emptied only by an order to refill it.

use std::collections::BTreeMap;

use client::ClientError;
use client::cluster::Cluster;
use config::{Resource, Settings, automatic};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use metadata::{ConfigResource, Image};
use mirroring::{
    Change, CombinedConfigs, DELETE_RETENTION, Definition, Durability, Misfit, Notice, PlannedTopic, SourceConfigs,
    State, Subject, Tag, TopicCopy, config_changes, forbidding_rule, independent_changes, is_compacted_copy,
    tier_warning,
};
use model::acl::AclOperation;
use model::{InternalTopic, TopicId, TopicName};
use sorting::Collect as _;

use crate::source::{Listing, sign_of_split};
use crate::source_configs::ConfigReader;
use crate::{Mirror, Result, refused};

/// The number of topics in one request.
pub const CHUNK: usize = 200;

/// The differences between the source's topics and those here.
#[derive(Default)]
pub struct Survey {
    pub topics: Vec<PlannedTopic>,
    pub changes: Vec<TopicCopy>,
    /// The copies that still have to be marked as second-hand (copies of a copy), each with its name and its id in this
    /// cluster.
    pub second_hand: Vec<(String, TopicId)>,
    /// For each existing copy whose configs were compared, a change that only states the source's durability.
    pub durabilities: Vec<TopicCopy>,
    /// Warnings about configs that do not simply follow the source's.
    pub warnings: Vec<Notice>,
}

impl Survey {
    /// Returns true if there is something to copy, or a topic that an earlier listing lacks. The configs of a topic
    /// that was just created may not be readable yet, so the changes alone would miss it.
    pub fn has_news(&self, earlier: &Listing) -> bool {
        let is_new = |topic: &PlannedTopic| !earlier.topics.contains_key(&TopicName::from(topic.name.as_str()));
        !self.changes.is_empty() || self.topics.iter().any(is_new)
    }

    /// Leaves out all but these topics.
    pub fn keep_only(&mut self, names: &[String]) {
        self.topics.retain(|it| names.contains(&it.name));
        self.changes.retain(|it| names.contains(&it.name));
        self.durabilities.retain(|it| names.contains(&it.name));
        self.second_hand.retain(|(name, _)| names.contains(name));
        self.warnings.retain(|it| matches!(&it.subject, Subject::Topic(name) if names.contains(name)));
    }
}

/// Returns the configs that a topic in this cluster sets itself.
fn own_configs(image: &Image, topic: &str) -> Option<Settings> {
    let configs = image.config(&ConfigResource::topic(topic))?;
    Some(configs.iter().map(|(key, value)| (key.clone(), value.clone())).collect_map())
}

/// Returns the configs that a topic in this cluster sets or inherits, or `None` if there is no such topic.
fn effective_configs(image: &Image, defaults: &Settings, topic: &TopicName) -> Option<Settings> {
    image.topic(topic)?;
    let mut configs = defaults.clone();
    configs.extend(own_configs(image, topic).unwrap_or_default());
    Some(configs)
}

/// Returns the notice for a change that the controller has refused, with advice if the copy's tier is in the way.
fn refusal_notice(topic: &str, problem: &str) -> Notice {
    if !problem.contains("Remote log storage only supports") {
        return Notice::topic(topic, problem);
    }
    let text = format!(
        "it is compacted at the source, which a tiered copy cannot be; turn the tier off here, which deletes the \
         records that are only in the tier: `ottla config set --topic {topic} --force remote.storage.enable=false \
         remote.log.delete.on.disable=true`"
    );
    Notice::topic(topic, text)
}

impl Mirror {
    /// Finds the differences between the source's topics and those in this cluster. The configs of topics that already
    /// exist with all their partitions are compared only if `is_thorough` is true.
    pub(crate) async fn survey(&self, source: &mut Cluster, listing: &Listing, is_thorough: bool) -> Result<Survey> {
        let published = self.all.metadata.published();
        let (image, filter) = (&published.image, self.definition.settings.topics.filter().map_err(refused)?);
        let mut selected = Vec::from_iter(&listing.topics);
        selected.retain(|(name, topic)| match Tag::of(image, name).filter(|tag| tag.mirror == self.name) {
            Some(tag) => {
                let has_grown = image.topic(name).is_some_and(|here| here.partitions.size() < topic.partitions.len());
                tag.state == State::Mirroring && listing.original(name, tag).is_ok() && (is_thorough || has_grown)
            }
            None => {
                self.definition.state == State::Mirroring && InternalTopic::named(name).is_none() && filter.takes(name)
            }
        });
        let defaults = self.defaults();
        let node = self.all.metadata.config();
        let mut reader = ConfigReader::new(listing);
        let mut survey = Survey::default();
        for chunk in selected.chunks(CHUNK) {
            let names = Vec::from_iter(chunk.iter().map(|(name, _)| (*name).clone()));
            reader.ask(source, &names).await;
            for (name, topic) in chunk {
                let effective = effective_configs(image, &defaults, name);
                let configs = self.check(image, name, topic).and(reader.take(name, effective.as_ref()));
                let partitions = topic.partitions.len();
                survey.topics.push(PlannedTopic {
                    name: name.to_string(),
                    partitions,
                    problem: configs.as_ref().err().cloned(),
                });
                let Ok(CombinedConfigs { configs, disagreements }) = configs else { continue };
                survey.warnings.extend(disagreements.iter().map(|text| Notice::topic(name, text)));
                if let Some(current) = own_configs(image, name)
                    && let Some(text) = tier_warning(&node, &configs, &current)
                {
                    survey.warnings.push(Notice::topic(name, text));
                }
                if let Some(here) = image.topic(name)
                    && is_compacted_copy(&configs)
                    && Tag::of(image, name).is_some_and(|tag| !tag.is_second_hand)
                {
                    survey.second_hand.push((name.to_string(), here.id));
                }
                let copy = self.copy_of(image, &defaults, topic, &configs);
                if let Some(here) = image.topic(name) {
                    let partitions = here.partitions.size() as i32;
                    survey.durabilities.push(TopicCopy { partitions, configs: BTreeMap::new(), ..copy.clone() });
                }
                if !copy.configs.is_empty() || image.topic(name).is_none_or(|here| here.partitions.size() < partitions)
                {
                    survey.changes.push(copy);
                }
            }
        }
        // Before changing configs, look for signs that the source's broker is cut off from its cluster. Such a broker
        // may report an outdated retention, which could delete records here.
        if survey.changes.iter().any(|it| !it.configs.is_empty() && image.topic(&it.name).is_some())
            && let Some(split) = sign_of_split(source, listing.received_at).await?
        {
            return Err(ClientError::Connection(split));
        }
        Ok(survey)
    }

    /// Adds a problem to each new topic in the survey that a rule forbids.
    pub(crate) fn ask_rules(&self, survey: &mut Survey) {
        let published = self.all.metadata.published();
        let node = self.all.metadata.config();
        // If nobody names a replication factor, the controller raises that of a copy to the automatic default.
        let is_named = self.definition.settings.replication_factor.is_some()
            || node.settings().contains_key(automatic::DEFAULT_REPLICATION_FACTOR);
        let least = if is_named { 1 } else { published.image.brokers.size().min(automatic::REPLICAS) as i16 };
        for copy in &survey.changes {
            let copy = &TopicCopy { replication_factor: copy.replication_factor.max(least), ..copy.clone() };
            if published.image.topic(&copy.name).is_none()
                && let Some(problem) = forbidding_rule(&published.image, &node, copy)
                && let Some(planned) = survey.topics.iter_mut().find(|it| it.name == copy.name)
            {
                planned.problem = Some(problem);
            }
        }
    }

    /// Returns the configs that a topic here inherits.
    fn defaults(&self) -> Settings {
        let node = self.all.metadata.config();
        let defaults = config::describe(&node, Resource::Topic(&Settings::new())).unwrap_or_default();
        defaults.into_iter().filter_map(|it| Some((it.name, it.value?))).collect_map()
    }

    /// Returns the desired state of a topic's copy, with the config changes that are needed to reach it.
    fn copy_of(
        &self,
        image: &Image,
        defaults: &Settings,
        topic: &MetadataResponseTopic,
        configs: &SourceConfigs,
    ) -> TopicCopy {
        let node = self.all.metadata.config();
        let name = client::leaders::name(topic);
        let current = own_configs(image, &name);
        let at_source = topic.partitions.iter().map(|it| it.replica_nodes.len()).min().unwrap_or(1);
        // Never go below the default replication factor. In a new cluster, the topic then waits until enough brokers
        // have started.
        let usual = at_source.min(image.brokers.size()).max(node.topics.default_replication_factor as usize);
        let kept_ms = current.iter().chain([defaults]).find_map(|it| it.get(DELETE_RETENTION));
        let now_ms = host::clock::now().0;
        TopicCopy {
            name: name.to_string(),
            source_id: TopicId::from(topic.topic_id).to_string(),
            partitions: topic.partitions.len() as i32,
            replication_factor: self.definition.settings.replication_factor.unwrap_or(usual as i16),
            now_ms,
            horizon_ms: now_ms - kept_ms.and_then(|ms| ms.parse().ok()).unwrap_or(0),
            configs: config_changes(&node, defaults, &name, configs, current.as_ref()),
            replaces: None,
            source_durability: Durability::new(at_source, configs),
        }
    }

    /// Empties the copies of these topics, and makes them copies of the source's current topics with the same names. No
    /// topic is changed unless the source can provide all of them.
    pub(crate) async fn refill(&self, names: &[String], is_dry_run: bool) -> Result<()> {
        if names.is_empty() {
            return Err(ClientError::Invalid("name the topics to refill".to_owned()));
        }
        let mut slot = None;
        let source = self.source(&mut slot).await?;
        let listing = self.list(source, None).await?;
        let published = self.all.metadata.published();
        let image = &published.image;
        let defaults = self.defaults();
        let mut reader = ConfigReader::new(&listing);
        let mut copies = Vec::new();
        for chunk in Definition::topics(image, &self.name, names).map_err(refused)?.chunks(CHUNK) {
            let names = Vec::from_iter(chunk.iter().map(|(here, _)| here.name.clone()));
            reader.ask(source, &names).await;
            for (here, tag) in chunk {
                let refusal = |cause: String| ClientError::Invalid(format!("{} is kept as it is: {cause}", here.name));
                if tag.state.has_ended() {
                    return Err(refusal("it has stopped, and may have records of its own".to_owned()));
                }
                let topic = listing.topics.get(&here.name).ok_or_else(|| refusal(Misfit::TopicGone.to_string()))?;
                self.check(image, &here.name, topic).map_err(refusal)?;
                let effective = effective_configs(image, &defaults, &here.name);
                let configs = reader.take(&here.name, effective.as_ref()).map_err(refusal)?.configs;
                let copy = self.copy_of(image, &defaults, topic, &configs);
                copies.push((TopicCopy { replaces: Some(here.id.to_string()), ..copy }, here.id));
            }
        }
        if let Some(split) = sign_of_split(source, listing.received_at).await? {
            return Err(ClientError::Connection(split));
        }
        if is_dry_run {
            return Ok(());
        }
        for (copy, old_id) in copies {
            let name = copy.name.clone();
            let failures = self.all.change(Change::Copy { mirror: self.name.clone(), topics: vec![copy] }).await?;
            if self.all.metadata.topic_id(&name) == Some(old_id) {
                let cause = failures.first().map_or("the controllers must be upgraded first", |(_, cause)| cause);
                return Err(ClientError::Invalid(format!("{name} and the topics after it are not refilled: {cause}")));
            }
            tracing::info!(mirror = self.name, topic = name, "a copy was emptied, and is filled anew");
        }
        Ok(())
    }

    fn check(&self, image: &Image, name: &TopicName, topic: &MetadataResponseTopic) -> Result<(), String> {
        let rights = topic.topic_authorized_operations;
        if topic.error_code != 0 {
            Err(format!("the source answers {}", client::error::name(topic.error_code)))
        } else if image.topic(name).is_some() && Tag::of(image, name).is_none_or(|tag| tag.mirror != self.name) {
            Err("another topic here has that name: delete it, or exclude the name".to_owned())
        } else if rights > 0 && rights & (1 << AclOperation::Read as i32) == 0 {
            Err("the login lacks the right Read on it".to_owned())
        } else {
            Ok(())
        }
    }

    /// Asks the controller to make the changes. Returns the problems of single topics, and whether anything has
    /// changed.
    pub(crate) async fn apply(&self, source: &mut Cluster, survey: Survey) -> Result<(Vec<Notice>, bool)> {
        let mut problems =
            Vec::from_iter(survey.topics.into_iter().filter_map(|it| Some(Notice::topic(&it.name, it.problem?))));
        let mut has_changed = false;
        for (name, id) in &survey.second_hand {
            let change = Change::SecondHand { mirror: self.name.clone(), topic_id: id.to_string() };
            if let Err(error) = self.all.change(change).await {
                problems.push(Notice::topic(name, format!("it cannot be marked as the copy of a copy: {error}")));
                break;
            }
            has_changed = true;
        }
        for chunk in survey.changes.chunks(CHUNK) {
            // The configs were read by name, so check that each topic still has the same id. The configs of a recreated
            // topic, such as a short retention, must not be applied to this copy.
            let names = chunk.iter().map(|topic| topic.name.as_str().into()).collect();
            let (listing, mut topics) = (self.list(source, Some(names)).await?, chunk.to_vec());
            topics.retain(|it| {
                let now = listing.topics.get(&TopicName::from(it.name.as_str()));
                now.is_some_and(|now| now.error_code == 0 && TopicId::from(now.topic_id).to_string() == it.source_id)
            });
            let failures = self.all.change(Change::Copy { mirror: self.name.clone(), topics: topics.clone() }).await?;
            has_changed |= failures.len() < chunk.len();
            topics.retain(|topic| failures.iter().any(|(name, _)| *name == topic.name));
            self.copy_configs_apart(topics).await?;
            problems.extend(failures.iter().map(|(topic, problem)| refusal_notice(topic, problem)));
        }
        self.store_durabilities(survey.durabilities).await?;
        Ok((problems, has_changed))
    }

    /// Retries the refused config changes in independent parts. One config that this cluster refuses, for example
    /// because of a rule, must not hold up the others. The next survey finds the refused config again.
    async fn copy_configs_apart(&self, refused: Vec<TopicCopy>) -> Result<()> {
        let mut topics = Vec::new();
        for topic in refused {
            let parts = independent_changes(&topic.configs);
            if parts.len() < 2 || self.all.metadata.topic_id(&topic.name).is_none() {
                continue;
            }
            for configs in parts {
                topics.push(TopicCopy { configs, ..topic.clone() });
            }
        }
        if !topics.is_empty() {
            self.all.change(Change::Copy { mirror: self.name.clone(), topics }).await?;
        }
        Ok(())
    }
}
