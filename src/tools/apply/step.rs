//! The changes that `ottla apply` makes, and their requests.

use client::cluster::Cluster;
use model::ErrorCode;
use model::acl::Acl;
use schemars::JsonSchema;
use serde::Serialize;

use crate::configs::{self, Resource};
use crate::error::ToolError;
use crate::quota::{self, Entity};
use crate::topic::{self, Outcomes};
use crate::{acl, rights};

/// The change of one value.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Difference<T = String> {
    pub key: String,
    /// Null if the key was not set.
    pub old: Option<T>,
    /// Null if the key is removed.
    pub new: Option<T>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    CreateTopic { name: String, partitions: Option<i32>, replication_factor: Option<i16>, configs: Vec<Difference> },
    AddPartitions { name: String, from: i32, to: i32 },
    Configure(Resource, Vec<Difference>),
    SetQuotas(Entity, Vec<Difference<f64>>),
    AddAcl(Acl),
    RemoveAcl(Acl),
    DeleteTopic(String),
}

impl Step {
    /// Returns true if two steps go in one request. ACLs do, because the first alone may lock the client out.
    pub fn goes_with(&self, other: &Self) -> bool {
        matches!((self, other), (Self::AddAcl(_), Self::AddAcl(_)) | (Self::RemoveAcl(_), Self::RemoveAcl(_)))
    }

    /// Returns true if `error` may mean that another client has just made this change.
    pub fn is_overtaken(&self, error: &ToolError) -> bool {
        match self {
            Self::CreateTopic { .. } => error.is(ErrorCode::TopicAlreadyExists),
            Self::AddPartitions { .. } => error.is(ErrorCode::InvalidPartitions),
            _ => false,
        }
    }

    fn acl(&self) -> Option<Acl> {
        match self {
            Self::AddAcl(acl) | Self::RemoveAcl(acl) => Some(acl.clone()),
            _ => None,
        }
    }
}

/// Makes or only checks steps that [go together](Step::goes_with). Returns a result for each.
pub async fn send(cluster: &mut Cluster, steps: &[&Step], is_dry_run: bool) -> Vec<Result<(), ToolError>> {
    let results = request(cluster, steps, is_dry_run).await;
    let mut results = results.unwrap_or_else(|error| vec![Err(error); steps.len()]);
    results.resize(steps.len(), Err(ToolError::Connection("the response lacks a result".to_owned())));
    results
}

async fn request(
    cluster: &mut Cluster,
    steps: &[&Step],
    is_dry_run: bool,
) -> Result<Vec<Result<(), ToolError>>, ToolError> {
    let Some(first) = steps.first() else { return Ok(Vec::new()) };
    let acls = Vec::from_iter(steps.iter().filter_map(|step| step.acl()));
    let results = |outcomes: Outcomes| outcomes.into_values().collect();
    Ok(match first {
        Step::CreateTopic { name, partitions, replication_factor, configs } => {
            let configs = Vec::from_iter(new_values(configs).into_iter().filter_map(|(key, new)| Some((key, new?))));
            let new = topic::creatable(name, partitions.unwrap_or(-1), replication_factor.unwrap_or(-1), &configs);
            topic::create_all(cluster, vec![new], is_dry_run).await?.into_iter().map(|(_, result)| result).collect()
        }
        Step::AddPartitions { name, to, .. } => {
            results(topic::add_partitions(cluster, Some(*to), vec![name.clone()], is_dry_run).await?)
        }
        Step::DeleteTopic(name) => results(topic::delete_all(cluster, std::slice::from_ref(name), is_dry_run).await?),
        Step::Configure(resource, changes) => {
            vec![configs::alter(cluster, resource, &new_values(changes), is_dry_run).await]
        }
        Step::SetQuotas(entity, changes) => {
            vec![quota::change(cluster, entity, &new_values(changes), is_dry_run).await?]
        }
        Step::AddAcl(_) | Step::RemoveAcl(_) if is_dry_run => vec![rights::alter_cluster(cluster).await; acls.len()],
        Step::AddAcl(_) => acl::create(cluster, &acls).await?,
        Step::RemoveAcl(_) => acl::delete(cluster, &acls).await?,
    })
}

fn new_values<T: Clone>(changes: &[Difference<T>]) -> Vec<(String, Option<T>)> {
    changes.iter().map(|change| (change.key.clone(), change.new.clone())).collect()
}
