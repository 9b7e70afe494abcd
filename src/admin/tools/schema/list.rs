//! `ottla schema list`.

use std::collections::BTreeSet;

use client::cluster::Cluster;
use client::protocol::{joined, topic_name};
use host::task::compiled_once;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use model::ErrorCode;
use serde::Serialize;
use sorting::Collect as _;

use super::client::{RegistryClient, if_exists};
use crate::error::ToolError;
use crate::report::{Report, Table};

/// The options of `ottla schema list`.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    /// Only the subjects that start with this text.
    prefix: Option<String>,
    /// Also lists soft-deleted subjects and versions.
    #[arg(long)]
    deleted: bool,
}

/// The output of `ottla schema list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SubjectList {
    subjects: Vec<ListedSubject>,
}

/// A subject.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedSubject {
    /// Its name, with its context.
    pub name: String,
    /// The type of its latest version: AVRO, PROTOBUF or JSON.
    pub schema_type: String,
    /// The id of its latest version.
    pub id: i32,
    /// The versions that are not deleted, in ascending order.
    pub versions: Vec<i32>,
    /// The soft-deleted versions, in ascending order.
    pub deleted_versions: Vec<i32>,
    /// The compatibility level in effect for the subject; null if the registry does not report it.
    pub compatibility: Option<String>,
}

impl RegistryClient {
    /// Returns the sorted names of the subjects in all contexts.
    ///
    /// # Errors
    /// The request fails.
    pub async fn subjects(&self, with_deleted: bool) -> Result<Vec<String>, ToolError> {
        let names: BTreeSet<String> = self.get(&format!("/subjects?deleted={with_deleted}")).await?;
        Ok(Vec::from_iter(names))
    }

    /// Describes a subject, even a soft-deleted one.
    ///
    /// # Errors
    /// The subject does not exist, or a request fails.
    pub async fn subject(&self, name: &str) -> Result<ListedSubject, ToolError> {
        let (versions, deleted_versions) = self.numbers(name).await?;
        let latest = self.version(name, versions.last().or(deleted_versions.last()).copied()).await?;
        let (schema_type, id, compatibility) = (latest.schema_type, latest.id, self.level(name).await?);
        Ok(ListedSubject { name: name.to_owned(), schema_type, id, versions, deleted_versions, compatibility })
    }
}

/// Returns those of `subjects` that the built-in registry would show to the user of `cluster`. For example, the
/// subjects `orders-key`, `orders-value` and `orders` need Describe on the topic `orders`, even if that topic does not
/// exist.
///
/// # Errors
/// The broker does not respond.
#[compiled_once]
pub async fn describable_subjects(cluster: &mut Cluster, mut subjects: Vec<String>) -> Result<Vec<String>, ToolError> {
    fn topic(subject: &str) -> &str {
        subject.strip_suffix("-key").or(subject.strip_suffix("-value")).unwrap_or(subject)
    }
    let topics = subjects.iter().map(|subject| topic(subject)).collect_set();
    let topics = topics.into_iter().map(|name| MetadataRequestTopic::default().with_name(Some(topic_name(name))));
    let request = MetadataRequest::default().with_topics(Some(topics.collect())).with_allow_auto_topic_creation(false);
    let mut answered = cluster.call(&request).await?.topics;
    answered.retain(|topic| topic.error_code != ErrorCode::TopicAuthorizationFailed.code());
    let allowed = answered.iter().filter_map(|topic| Some(topic.name.as_ref()?.as_str())).collect_set();
    subjects.retain(|subject| allowed.contains(topic(subject)));
    Ok(subjects)
}

pub async fn run(registry: &RegistryClient, args: &ListArgs) -> Result<Report, ToolError> {
    let mut subjects = Vec::new();
    for name in registry.subjects(args.deleted).await? {
        if name.starts_with(args.prefix.as_deref().unwrap_or_default()) {
            subjects.extend(if_exists(registry.subject(&name).await)?);
        }
    }
    let mut table = Table::new(["SUBJECT", "TYPE", "ID", "COMPATIBILITY", "VERSIONS"]);
    if args.deleted {
        table.add_columns(["DELETED"]);
    }
    for ListedSubject { name, schema_type, id, versions, deleted_versions, compatibility } in &subjects {
        let level = compatibility.clone().unwrap_or_default();
        table.row([
            name.clone(),
            schema_type.clone(),
            id.to_string(),
            level,
            joined(versions),
            joined(deleted_versions),
        ]);
    }
    Ok(Report::new(table.to_string(), &SubjectList { subjects }))
}
