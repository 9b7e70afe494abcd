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

use crate::frame::error::ToolError;
use crate::frame::report::{Report, Table};
use crate::queries::schema::client::{Each, RegistryClient, if_exists, only};
use crate::queries::schema::listing::Listing;
use crate::queries::schema::settings::{is_alias, level_in};
use crate::queries::schema::version::{Numbers, SchemaVersion, version_path};

/// The number of subjects to ask for at once. It is large, because Apicurio cuts a page first and then removes the
/// artifacts that are no schemas. A small page could be left with no new name, which would look like the end.
const SUBJECTS_PER_PAGE: usize = 100_000;
/// The most subjects that two pages have in common.
const MAX_REPEATED: usize = 100;
const LIST_ATTEMPTS: usize = 5;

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
    /// A request fails, or subjects are deleted so fast that each attempt may have missed others.
    pub async fn subjects(&self, with_deleted: bool) -> Result<Vec<String>, ToolError> {
        for _ in 0..LIST_ATTEMPTS {
            if let Some(names) = self.subject_pages(with_deleted).await? {
                return Ok(Vec::from_iter(names));
            }
        }
        Err(ToolError::Connection("the registry's subjects keep changing while they are listed".to_owned()))
    }

    /// Reads pages until one has no new name. A short page is not the end, because other registries have limits of
    /// their own. Nor can we wait for an empty page, because Karapace and Redpanda ignore `offset`.
    ///
    /// Returns `None` if subjects may have been missed.
    async fn subject_pages(&self, with_deleted: bool) -> Result<Option<BTreeSet<String>>, ToolError> {
        let mut names = BTreeSet::new();
        let mut offset = 0;
        loop {
            let target = format!("/subjects?deleted={with_deleted}&offset={offset}&limit={SUBJECTS_PER_PAGE}");
            let page: BTreeSet<String> = self.get(&target).await?;
            // Each page repeats the end of the page before it. If it does not, deletes have moved the later subjects
            // forward, and some of them may now be before this page.
            if !names.is_empty() && page.is_disjoint(&names) {
                return Ok(None);
            }
            let is_last = page.is_subset(&names) || (self.is_built_in() && page.len() < SUBJECTS_PER_PAGE);
            offset += page.len() - page.len().div_ceil(2).min(MAX_REPEATED);
            names.extend(page);
            if is_last {
                return Ok(Some(names));
            }
        }
    }

    /// Describes a subject, even a soft-deleted one.
    ///
    /// # Errors
    /// The subject does not exist, or a request fails.
    pub async fn subject(&self, name: &str) -> Result<ListedSubject, ToolError> {
        only(self.describe(&[name.to_owned()]).await?)
    }

    /// Works like [`Self::subject`] for many subjects, and returns the result for each.
    ///
    /// # Errors
    /// The registry does not respond.
    pub async fn describe(&self, names: &[String]) -> Result<Each<ListedSubject>, ToolError> {
        self.describe_with(names, Listing::new()).await
    }

    /// Describes subjects, and asks for the versions only of those that `listing` lacks.
    #[compiled_once]
    async fn describe_with(&self, names: &[String], listing: Listing) -> Result<Each<ListedSubject>, ToolError> {
        let names = Vec::from_iter(names.iter().map(String::as_str));
        let configs = self.effective_configs(&names).await?;
        let mut subjects = Vec::new();
        let mut unlisted = Vec::new();
        for (name, config) in names.iter().zip(&configs) {
            let subject = match listing.get(*name) {
                Some(versions) if !config.as_ref().is_ok_and(is_alias) => ListedSubject::of(name, versions),
                _ => None,
            };
            if subject.is_none() {
                unlisted.push(*name);
            }
            subjects.push(subject);
        }
        let mut others = self.describe_unlisted(&unlisted).await?.into_iter();
        let mut results = Vec::new();
        for (subject, config) in subjects.into_iter().zip(configs) {
            let Some(subject) = subject.map(Ok).or_else(|| others.next()) else { break };
            results
                .push(subject.and_then(|subject| Ok(ListedSubject { compatibility: level_in(&config?), ..subject })));
        }
        Ok(results)
    }

    /// Describes subjects without their compatibility levels.
    async fn describe_unlisted(&self, names: &[&str]) -> Result<Each<ListedSubject>, ToolError> {
        let numbers = self.numbers_of(names).await?;
        let mut targets = Vec::new();
        for (name, numbers) in names.iter().zip(numbers.clone()) {
            targets.push(numbers.map(|numbers| version_path(name, latest(&numbers))));
        }
        let versions = self.get_next(targets).await?;
        let all = names.iter().zip(numbers).zip(versions);
        Ok(all.map(|((name, numbers), version)| Ok(ListedSubject::new(name, numbers?, &version?))).collect())
    }
}

impl ListedSubject {
    fn new(name: &str, (versions, deleted_versions): Numbers, latest: &SchemaVersion) -> Self {
        let (name, schema_type) = (name.to_owned(), latest.schema_type.clone());
        Self { name, schema_type, id: latest.id, versions, deleted_versions, compatibility: None }
    }

    fn of(name: &str, versions: &[SchemaVersion]) -> Option<Self> {
        let (mut live, mut deleted) = Numbers::default();
        for version in versions {
            if version.is_deleted { &mut deleted } else { &mut live }.push(version.version);
        }
        let numbers = (live, deleted);
        let latest = latest(&numbers)?;
        Some(Self::new(name, numbers, versions.iter().rfind(|version| version.version == latest)?))
    }
}

/// Returns the latest version that is not deleted, or else the latest soft-deleted one.
fn latest((live, deleted): &Numbers) -> Option<i32> {
    live.last().or(deleted.last()).copied()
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
    let prefix = args.prefix.as_deref().unwrap_or_default();
    let mut names = registry.subjects(args.deleted).await?;
    names.retain(|name| name.starts_with(prefix));
    let mut subjects = Vec::new();
    for subject in registry.describe_with(&names, registry.listing(prefix).await).await? {
        subjects.extend(if_exists(subject)?);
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
