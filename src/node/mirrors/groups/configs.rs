//! Copies the configs that groups have at the source. No config is ever removed, because it may have been set in this
//! cluster on purpose.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::Cluster;
use client::error;
use client::protocol::string;
use config::ConfigSource;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest,
};
use kafka_protocol::protocol::Request;
use metadata::{ConfigResource, Image, ResourceType};
use mirroring::Notice;
use model::ErrorCode;

use crate::calls::{call_all, unanswered};
use crate::{Mirror, Result};

const GROUPS_PER_REQUEST: usize = 100;
/// From this version on, ListConfigResources lists groups (KIP-1142).
const WITH_GROUPS: i16 = 1;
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
        if groups.is_empty() {
            return Ok(warnings);
        }
        let any = source.bootstrap_id().await?.ok_or_else(unanswered)?;
        let all_keys =
            DescribeConfigsResource::default().with_resource_type(ResourceType::GROUP.0).with_configuration_keys(None);
        let mut requests = Vec::new();
        for chunk in groups.chunks(GROUPS_PER_REQUEST) {
            let resources = chunk.iter().map(|id| all_keys.clone().with_resource_name(string(id))).collect();
            requests.push((any, DescribeConfigsRequest::default().with_resources(resources)));
        }
        let responses = call_all(source, &requests).await?;
        let published = self.all.metadata.published();
        let mut changes = Vec::new();
        let mut denied = 0;
        for response in responses {
            for result in response?.results {
                let queue = result.configs.iter().find(|it| it.name.as_str() == DEAD_LETTER_TOPIC);
                if let Some(queue) = queue.and_then(|it| it.value.as_ref()).filter(|name| !name.is_empty()) {
                    dead_letter_topics.insert(result.resource_name.to_string(), queue.to_string());
                }
                match ErrorCode::from_code(result.error_code) {
                    Some(ErrorCode::None) => changes.extend(change(&published.image, result, &mut warnings)),
                    Some(ErrorCode::GroupAuthorizationFailed) => denied += 1,
                    // The source does not support configs for groups.
                    Some(ErrorCode::InvalidRequest | ErrorCode::UnsupportedVersion) => {}
                    _ => warnings.push(uncopied(&result.resource_name, error::name(result.error_code))),
                }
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
            let request = IncrementalAlterConfigsRequest::default().with_resources(chunk.to_vec());
            for it in here.call(&request).await?.responses {
                if let Err(error) = error::check(it.error_code, it.error_message.as_deref()) {
                    warnings.push(uncopied(&it.resource_name, error));
                }
            }
        }
        Ok(warnings)
    }
}

/// Returns the groups that have configs of their own, or all groups if the source cannot list them. Describing a group
/// is expensive, because the response includes all defaults.
async fn with_own_configs<'a>(source: &mut Cluster, groups: &'a BTreeSet<String>) -> Result<Vec<&'a String>> {
    if source.supports(ListConfigResourcesRequest::KEY, WITH_GROUPS) {
        let request = ListConfigResourcesRequest::default().with_resource_types(vec![ResourceType::GROUP.0]);
        let response = source.call(&request).await?;
        if response.error_code == 0 {
            return Ok(response
                .config_resources
                .iter()
                .filter_map(|it| groups.get(it.resource_name.as_str()))
                .collect());
        }
    }
    Ok(groups.iter().collect())
}

fn uncopied(group: &str, cause: impl std::fmt::Display) -> Notice {
    Notice::group(group, format!("its configs are not copied: {cause}"))
}

/// Returns the change that copies those of a group's own configs that differ in this cluster, if there are any.
fn change(image: &Image, group: DescribeConfigsResult, warnings: &mut Vec<Notice>) -> Option<AlterConfigsResource> {
    let id = group.resource_name.as_str();
    let current = image.config(&ConfigResource::new(ResourceType::GROUP, id));
    let mut configs = Vec::new();
    for entry in group.configs.iter().filter(|it| it.config_source == ConfigSource::Group.code()) {
        let Some(value) = &entry.value else { continue };
        let name = entry.name.as_str();
        if config::key(config::Scope::Group, name).is_none() {
            warnings.push(Notice::group(id, format!("its config {name} is not supported here")));
        } else if current.and_then(|all| all.get(name)).is_none_or(|here| here != value.as_str()) {
            configs.push(AlterableConfig::default().with_name(entry.name.clone()).with_value(Some(value.clone())));
        }
    }
    if configs.is_empty() {
        return None;
    }
    let resource = AlterConfigsResource::default().with_resource_type(ResourceType::GROUP.0);
    Some(resource.with_resource_name(string(id)).with_configs(configs))
}
