//! Copies the configs that groups have at the source. No config is ever removed, because it may have been set in this
//! cluster on purpose.

use std::collections::{BTreeMap, BTreeSet};

use client::admin::configs::{self, Change, Entry, Query, Resource};
use client::admin::{Answer, Listing};
use client::cluster::Cluster;
use config::ConfigSource;
use kafka_protocol::messages::ConsumerGroupDescribeRequest;
use kafka_protocol::protocol::Request;
use metadata::{ConfigResource, Image, ResourceType};
use mirroring::Notice;
use model::ErrorCode;

use crate::{Mirror, Result};

const GROUPS_PER_REQUEST: usize = 100;
/// The config that names a share group's dead letter queue.
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// What a pass over the configs has found.
#[derive(Default)]
pub struct GroupConfigs {
    pub warnings: Vec<Notice>,
    /// The dead letter queue of each group that has one at the source.
    pub dead_letter_topics: BTreeMap<String, String>,
}

impl Mirror {
    /// Copies the configs of `groups`. Permanent failures are returned as warnings, because a group still works without
    /// its configs, although it may behave differently.
    pub(crate) async fn copy_group_configs(
        &self,
        source: &mut Cluster,
        here: &mut Cluster,
        groups: &BTreeSet<String>,
        is_dry_run: bool,
    ) -> Result<GroupConfigs> {
        let mut dead_letter_topics = BTreeMap::new();
        let warnings = match self.set_group_configs(source, here, groups, is_dry_run, &mut dead_letter_topics).await {
            Err(error) if !error.is_transient() => {
                vec![Notice::general(format!("the configs of groups are not copied: {error}"))]
            }
            result => result?,
        };
        Ok(GroupConfigs { warnings, dead_letter_topics })
    }

    async fn set_group_configs(
        &self,
        source: &mut Cluster,
        here: &mut Cluster,
        groups: &BTreeSet<String>,
        is_dry_run: bool,
        dead_letter_topics: &mut BTreeMap<String, String>,
    ) -> Result<Vec<Notice>> {
        let mut warnings = Vec::new();
        // Groups have configs since KIP-848.
        if groups.is_empty() || !source.supports(ConsumerGroupDescribeRequest::KEY, 0) {
            return Ok(warnings);
        }
        let groups = with_own_configs(source, groups).await?;
        let answers = configs::describe(source, &groups, &Query::default()).await?;
        let published = self.all.metadata.published();
        let mut changes = Vec::new();
        let mut denied = 0;
        for (group, answer) in groups.into_iter().zip(answers) {
            match answer {
                Answer::Known(entries) => {
                    let queue = entries.iter().find(|it| it.name.as_str() == DEAD_LETTER_TOPIC);
                    if let Some(queue) = queue.and_then(|it| it.value.as_ref()).filter(|name| !name.is_empty()) {
                        dead_letter_topics.insert(group.name.clone(), queue.to_string());
                    }
                    changes.extend(change(&published.image, group, &entries, &mut warnings));
                }
                Answer::Absent => {}
                Answer::Hidden(_) => denied += 1,
                // The source does not support configs for groups.
                Answer::Unreachable(it) if it.is(ErrorCode::InvalidRequest) || it.is(ErrorCode::UnsupportedVersion) => {
                }
                Answer::Unreachable(error) => warnings.push(uncopied(&group.name, error)),
            }
        }
        if denied > 0 {
            let cause = "the login lacks the right DescribeConfigs on them";
            warnings.push(Notice::general(format!("the configs of {denied} groups are not copied: {cause}")));
        }
        if is_dry_run {
            return Ok(warnings);
        }
        for chunk in changes.chunks(GROUPS_PER_REQUEST) {
            for ((group, _), result) in chunk.iter().zip(configs::alter(here, chunk, false).await?) {
                if let Err(error) = result {
                    warnings.push(uncopied(&group.name, error));
                }
            }
        }
        Ok(warnings)
    }
}

/// Returns the groups that have configs of their own, or all groups if the source cannot list them. Describing a group
/// is expensive, because the response includes all defaults.
async fn with_own_configs(source: &mut Cluster, groups: &BTreeSet<String>) -> Result<Vec<Resource>> {
    match configs::list(source, &[configs::ResourceType::Group]).await.and_then(Listing::complete) {
        Ok(listed) => Ok(listed.into_iter().filter(|group| groups.contains(&group.name)).collect()),
        Err(error) if error.is_transient() => Err(error),
        Err(_) => Ok(groups.iter().map(|id| Resource::group(id)).collect()),
    }
}

fn uncopied(group: &str, cause: impl std::fmt::Display) -> Notice {
    Notice::group(group, format!("its configs are not copied: {cause}"))
}

/// Returns the change that copies those of a group's own configs that differ in this cluster, if there are any.
fn change(image: &Image, group: Resource, entries: &[Entry], warnings: &mut Vec<Notice>) -> Option<Change> {
    let id = group.name.as_str();
    let current = image.config(&ConfigResource::new(ResourceType::GROUP, id));
    let mut configs = Vec::new();
    for entry in entries.iter().filter(|it| it.config_source == ConfigSource::Group.code()) {
        let Some(value) = &entry.value else { continue };
        let name = entry.name.as_str();
        if config::key(config::Scope::Group, name).is_none() {
            warnings.push(Notice::group(id, format!("its config {name} is not supported here")));
        } else if current.and_then(|all| all.get(name)).is_none_or(|here| here != value.as_str()) {
            configs.push((name.to_owned(), Some(value.to_string())));
        }
    }
    if configs.is_empty() { None } else { Some((group, configs)) }
}
