//! The changes that `ottla apply` makes, and their requests.

use client::cluster::Cluster;
use config::topic_rule::TopicRule;
use model::ErrorCode;
use model::acl::Acl;
use serde::Serialize;
use sorting::Collect as _;

use crate::commands::topic::{self, Outcomes};
use crate::commands::{acl, quota, rule};
use crate::frame::error::ToolError;
use crate::queries::configs::{self, Resource};
use crate::queries::quota::Entity;
use crate::queries::rights;

/// The change of one value.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Difference<T = String> {
    pub key: String,
    /// The old value; null if the key was not set.
    pub old: Option<T>,
    /// The new value; null if the key is removed.
    pub new: Option<T>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    CreateTopic { name: String, partitions: Option<i32>, replication_factor: Option<i16>, configs: Vec<Difference> },
    AddPartitions { name: String, from: i32, to: i32 },
    Configure(Resource, Vec<Difference>),
    SetQuotas(Entity, Vec<Difference<f64>>),
    SetRule { name: String, old: Option<String>, new: Option<TopicRule> },
    AddAcl(Acl),
    RemoveAcl(Acl),
    DeleteTopic(String),
}

impl Step {
    /// Returns true if two steps can be sent in one request. ACLs must be sent together, because the first ACL on a
    /// resource denies access to everyone else, which could lock this client out.
    pub fn goes_with(&self, other: &Self) -> bool {
        match (self, other) {
            // Names that differ only in `.` and `_` collide, but a controller checks that only against existing topics.
            (Self::CreateTopic { name: a, .. }, Self::CreateTopic { name: b, .. }) => {
                a.replace('.', "_") != b.replace('.', "_")
            }
            (Self::Configure(a, _), Self::Configure(b, _)) => a.kind == b.kind,
            (Self::SetRule { .. }, _) => false,
            _ => std::mem::discriminant(self) == std::mem::discriminant(other),
        }
    }

    /// Estimates the number of metadata records that the step writes. Deletions are slow, so they count for more.
    pub fn records(&self) -> usize {
        const USUAL_PARTITIONS: usize = 10;
        match self {
            Self::CreateTopic { partitions, configs, .. } => {
                1 + partitions.map_or(USUAL_PARTITIONS, |count| count as usize) + configs.len()
            }
            Self::AddPartitions { from, to, .. } => to.abs_diff(*from) as usize,
            Self::Configure(_, changes) => changes.len(),
            Self::SetQuotas(_, changes) => changes.len(),
            Self::SetRule { .. } | Self::AddAcl(_) | Self::RemoveAcl(_) => 1,
            Self::DeleteTopic(_) => USUAL_PARTITIONS,
        }
    }

    /// Returns true if it is worth planning again after this step has failed with `error`. That is the case if another
    /// client may just have made the same change, or if a quota has throttled the request.
    pub fn may_pass(&self, error: &ToolError) -> bool {
        match self {
            _ if error.is(ErrorCode::ThrottlingQuotaExceeded) => true,
            Self::CreateTopic { .. } => error.is(ErrorCode::TopicAlreadyExists),
            Self::AddPartitions { .. } => error.is(ErrorCode::InvalidPartitions),
            _ => false,
        }
    }
}

/// Makes steps that [go together](Step::goes_with), or only checks them in a dry run. Returns a result for each step.
pub async fn send(cluster: &mut Cluster, steps: &[&Step], is_dry_run: bool) -> Vec<Result<(), ToolError>> {
    let results = request(cluster, steps, is_dry_run).await;
    let mut results = results.unwrap_or_else(|error| vec![Err(error); steps.len()]);
    results.resize(steps.len(), no_result());
    results
}

async fn request(
    cluster: &mut Cluster,
    steps: &[&Step],
    is_dry_run: bool,
) -> Result<Vec<Result<(), ToolError>>, ToolError> {
    let Some(first) = steps.first() else { return Ok(Vec::new()) };
    let mut names = Vec::new();
    let mut topics = Vec::new();
    let mut counts = Vec::new();
    let mut configs = Vec::new();
    let mut quotas = Vec::new();
    let mut acls = Vec::new();
    for step in steps {
        match step {
            Step::CreateTopic { name, partitions, replication_factor, configs } => {
                let configs =
                    Vec::from_iter(new_values(configs).into_iter().filter_map(|(key, new)| Some((key, new?))));
                topics.push(topic::creatable(
                    name,
                    partitions.unwrap_or(-1),
                    replication_factor.unwrap_or(-1),
                    &configs,
                ));
                names.push(name.clone());
            }
            Step::AddPartitions { name, to, .. } => {
                counts.push((name.as_str(), *to));
                names.push(name.clone());
            }
            Step::DeleteTopic(name) => names.push(name.clone()),
            Step::Configure(resource, changes) => configs.push((resource.clone(), new_values(changes))),
            Step::SetQuotas(entity, changes) => quotas.push((entity.clone(), new_values(changes))),
            Step::AddAcl(acl) | Step::RemoveAcl(acl) => acls.push(acl.clone()),
            Step::SetRule { .. } => {}
        }
    }
    let in_order =
        |mut outcomes: Outcomes| names.iter().map(|name| outcomes.remove(name).unwrap_or_else(no_result)).collect();
    Ok(match first {
        Step::CreateTopic { .. } => in_order(topic::create_all(cluster, topics, is_dry_run).await?.collect_map()),
        Step::AddPartitions { .. } => in_order(topic::grow_all(cluster, &counts, is_dry_run).await?),
        Step::DeleteTopic(_) => in_order(topic::delete_all(cluster, &names, is_dry_run).await?),
        Step::Configure(..) => configs::alter_all(cluster, &configs, is_dry_run).await?,
        Step::SetQuotas(..) => quota::change_all(cluster, &quotas, is_dry_run).await?,
        Step::AddAcl(_) | Step::RemoveAcl(_) if is_dry_run => vec![rights::alter_cluster(cluster).await; acls.len()],
        Step::SetRule { name, new, .. } => vec![rule::store(cluster, name, new.as_ref(), is_dry_run).await],
        Step::AddAcl(_) => acl::create(cluster, &acls).await?,
        Step::RemoveAcl(_) => acl::delete(cluster, &acls).await?,
    })
}

fn no_result() -> Result<(), ToolError> {
    Err(ToolError::Connection("the response lacks a result".to_owned()))
}

pub fn new_values<T: Clone>(changes: &[Difference<T>]) -> Vec<(String, Option<T>)> {
    changes.iter().map(|change| (change.key.clone(), change.new.clone())).collect()
}
