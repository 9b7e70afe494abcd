//! What a node applies of the file in `OTTLA_APPLY` when it starts.
//!
//! A start must never delete records or restore a revoked right. But the node's file may be of any age, and Kafka's
//! tools leave no trace of what they have changed since. So only a new cluster, which has nothing to lose, gets the
//! whole file. Every other start only creates the missing topics, with their configs and the denials that cover them.

use client::cluster::Cluster;
use model::ErrorCode;
use model::acl::{self, Acl, AclFilter, AclOperation, AclPermissionType, PatternType};
use sorting::Order as _;

use super::current;
use super::file::File;
use super::plan::Planned;
use super::step::Step;
use crate::frame::error::ToolError;
use crate::queries::configs::{self, Resource, ResourceType};

/// What a starting node asks `ottla apply` to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum AtStart {
    /// Applies the whole file to a new cluster.
    Whole,
    /// Creates the missing topics.
    Missing,
    /// Changes nothing, and fails if the cluster differs from the file.
    Compare,
}

impl AtStart {
    /// Takes the entries that this start does not apply out of the file.
    pub async fn narrow(self, cluster: &mut Cluster, file: &mut File) -> Result<(), ToolError> {
        let topics = current::topics(cluster).await?;
        if self == Self::Missing {
            file.resources.retain(|it, _| it.kind == ResourceType::Topic && !topics.contains_key(&it.name));
            file.acls.retain(|acl, _| file.resources.keys().any(|topic| denies_access_to(&topic.name, acl)));
            file.quotas.clear();
            file.rules.clear();
            return Ok(());
        }
        // A client may have created one of the file's topics a moment ago, and that must not stop the node. So the
        // topic's retention may change together with its default. And the topic keeps its replication factor and any
        // extra partitions, because `apply` cannot change those.
        file.is_for_new_cluster = true;
        for (name, topic) in topics {
            if let Some(declared) = file.resources.get_mut(&Resource::topic(&name)) {
                declared.replication_factor = None;
                declared.partitions = declared.partitions.filter(|wanted| *wanted as usize > topic.partitions);
            }
        }
        Ok(())
    }

    /// Runs before the steps of a plan are sent.
    pub async fn prepare(self, cluster: &mut Cluster, steps: &mut Vec<Planned>) -> Result<(), ToolError> {
        if self == Self::Missing {
            // The plan has other steps too if somebody has created a topic since `narrow`.
            steps.retain(|(step, _)| matches!(step, Step::AddAcl(_) | Step::CreateTopic { .. }));
            // Add the denials first. If the node crashed after creating a topic, no later start would add them.
            steps.order_by_key(|(step, _)| matches!(step, Step::CreateTopic { .. }));
        } else if !steps.is_empty() {
            store_mark(cluster, Some(host::clock::now().0.to_string())).await?;
        }
        Ok(())
    }

    /// Runs once all steps are done.
    pub async fn finish(self, cluster: &mut Cluster) -> Result<(), ToolError> {
        if self != Self::Whole {
            return Ok(());
        }
        match store_mark(cluster, None).await {
            // The file's ACLs have taken this right away. The mark does not count in a cluster that has ACLs.
            Err(error) if error.is(ErrorCode::ClusterAuthorizationFailed) => Ok(()),
            result => result,
        }
    }
}

fn denies_access_to(topic: &str, acl: &Acl) -> bool {
    let denials = AclFilter {
        resource_type: acl::ResourceType::Topic,
        resource_name: Some(topic.to_owned()),
        pattern_type: PatternType::Match,
        principal: None,
        host: None,
        operation: AclOperation::Any,
        permission_type: AclPermissionType::Deny,
    };
    denials.matches(acl)
}

/// Sets or removes [`config::APPLIED_INCOMPLETE`].
async fn store_mark(cluster: &mut Cluster, value: Option<String>) -> Result<(), ToolError> {
    let change = (config::APPLIED_INCOMPLETE.to_owned(), value);
    let result = configs::alter(cluster, &Resource::broker_defaults(), &[change], false).await;
    result.map_err(|error| error.context(config::APPLIED_INCOMPLETE))
}
