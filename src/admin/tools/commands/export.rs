//! `ottla export`: writes the file that `ottla apply` reads.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use model::acl::{Acl, AclOperation, AclPermissionType, PatternType, ResourceType, WILDCARD};
use model::{ErrorCode, InternalTopic};
use serde::Serialize;
use serde_json::Value;
use sorting::Order as _;

use crate::commands::apply::rules::{self, ExportedRule};
use crate::commands::apply::{current, keys, yaml};
use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, lines, note};
use crate::queries::configs::{self, Configs, Resource};
use crate::queries::hidden::HiddenTopics;
use crate::queries::schema::client::has_registry;
use crate::queries::topic::is_internal;
use crate::queries::{acl, quota};

/// The options of `ottla export`.
#[derive(Debug, clap::Args)]
pub struct ExportArgs {
    /// Only these sections of the file.
    #[arg(long, value_name = "SECTION,...", value_delimiter = ',')]
    only: Vec<Section>,
    /// Adds the cluster id to the file, so that `ottla apply` refuses the file on any other cluster.
    #[arg(long)]
    with_cluster_id: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[value(rename_all = "snake_case")]
enum Section {
    Topics,
    Groups,
    BrokerDefaults,
    Acls,
    Quotas,
    Rules,
}

/// The output of `ottla export`, which `ottla apply` reads.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Exported {
    /// The cluster id; only with `--with-cluster-id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_id: Option<String>,
    topics: Vec<ExportedTopic>,
    groups: Vec<ExportedGroup>,
    broker_defaults: Configs,
    acls: Vec<ExportedAcls>,
    quotas: Vec<ExportedQuotas>,
    /// The rules that restrict topics; absent if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    rules: Vec<ExportedRule>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ExportedTopic {
    name: String,
    partitions: usize,
    /// The replication factor. If the partitions differ, this is the highest.
    replication_factor: usize,
    configs: Configs,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ExportedGroup {
    name: String,
    configs: Configs,
}

/// A set of ACLs that differ only in their operation. One field, such as `topic`, names the resource, and `allow` or
/// `deny` lists the operations.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ExportedAcls {
    principal: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    transactional_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    delegation_token: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user_principal: Option<String>,
    /// `prefixed` if the resource name is a prefix; absent if it is a literal name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pattern: Option<String>,
    /// The client address that the ACLs apply to; absent if they apply to all hosts.
    #[serde(skip_serializing_if = "Option::is_none")]
    host: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allow: Vec<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deny: Vec<&'static str>,
}

/// The quotas of an entity.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ExportedQuotas {
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user_defaults: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_defaults: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ip: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ip_defaults: Option<bool>,
    limits: BTreeMap<String, f64>,
}

impl ClusterCommand for ExportArgs {
    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        let wants = |section| self.only.is_empty() || self.only.contains(&section);
        let failed =
            |name| move |error: ToolError| error.context(format!("section {name}, which --only can leave out"));
        let mut file = Exported::default();
        if self.with_cluster_id {
            file.cluster_id = Some(crate::queries::identity::read_id(cluster).await?);
        }
        if wants(Section::Topics) {
            file.topics = topics(cluster).await.map_err(failed("topics"))?;
        }
        if wants(Section::Groups) {
            file.groups = groups(cluster).await.map_err(failed("groups"))?;
        }
        if wants(Section::BrokerDefaults) {
            file.broker_defaults = broker_defaults(cluster).await.map_err(failed("broker_defaults"))?;
        }
        if wants(Section::Acls) {
            file.acls = acls(cluster).await.map_err(failed("acls"))?;
        }
        if wants(Section::Quotas) {
            file.quotas = quotas(cluster).await.map_err(failed("quotas"))?;
        }
        if wants(Section::Rules) {
            file.rules = rules::export(cluster).await.map_err(failed("rules"))?;
        }
        // Report the parts that could not be read on stderr. Stdout is a file for `ottla apply`, whose format has no
        // place for such a report.
        crate::frame::report::note_missing(&cluster.missing().take());
        let mut text = block(&serde_json::to_value(&file).unwrap_or_default());
        if text.is_empty() {
            text.push("topics: []".to_owned());
        }
        Ok(Report::new(lines(text) + "...\n", &file))
    }
}

/// Returns the configurations by the name of their resource.
async fn configs(cluster: &mut Cluster, resources: Vec<Resource>) -> Result<BTreeMap<String, Configs>, ToolError> {
    let mut all = BTreeMap::<String, Configs>::new();
    for (resource, own) in current::configs(cluster, resources).await? {
        for (key, value) in own.into_iter().filter(|(key, _)| !keys::is_throttle(key)) {
            match value {
                Some(value) => _ = all.entry(resource.name.clone()).or_default().insert(key, value),
                None => note(format!("{resource}: {key} is left out, because its value is secret")),
            }
        }
    }
    Ok(all)
}

/// Returns the cluster-wide broker defaults. Leaves out `min.insync.replicas` if no operator seems to have set it,
/// because the controller also stores that default by itself, from its static settings (KIP-966). Otherwise an export
/// from a laptop would set the value to 1 in every cluster that the file is applied to.
async fn broker_defaults(cluster: &mut Cluster) -> Result<Configs, ToolError> {
    const MIN_ISR: &str = "min.insync.replicas";
    /// `STATIC_BROKER_CONFIG` and `DEFAULT_CONFIG`.
    const NOT_DYNAMIC: [i8; 2] = [4, 5];
    let mut defaults =
        configs(cluster, vec![Resource::broker_defaults()]).await?.into_values().next().unwrap_or_default();
    let Some(stored) = defaults.get(MIN_ISR) else { return Ok(defaults) };
    let synonyms = configs::of_bootstrap_broker(cluster, MIN_ISR).await.unwrap_or_default().synonyms;
    let is_static = synonyms.iter().any(|it| NOT_DYNAMIC.contains(&it.source) && it.value.as_deref() == Some(stored));
    if is_static || stored == "1" {
        defaults.remove(MIN_ISR);
    }
    Ok(defaults)
}

async fn topics(cluster: &mut Cluster) -> Result<Vec<ExportedTopic>, ToolError> {
    let mut topics = current::topics(cluster).await?;
    // Say what the file lacks, because a login that sees those topics would delete them with `apply --prune`.
    let missing = cluster.missing();
    match HiddenTopics::in_cluster(cluster, |name| topics.contains_key(name) || is_internal(name)).await {
        Ok(hidden) if hidden.is_empty() => {}
        Ok(hidden) => missing.add_entries("some topics", &format!("the cluster has {hidden}")),
        Err(error) => missing.add_entries("any topics that this login may not describe", &error.context("listing all")),
    }
    // Leave out the topic of the built-in schema registry. The registry creates that topic by itself, with as many
    // replicas as its cluster has room for.
    let schemas = InternalTopic::Schemas.name();
    if topics.contains_key(schemas) && has_registry(cluster).await? {
        topics.remove(schemas);
    }
    let mut configs = configs(cluster, topics.keys().map(|name| Resource::topic(name)).collect()).await?;
    let exported = |(name, topic): (String, current::Topic)| ExportedTopic {
        partitions: topic.partitions,
        replication_factor: topic.replication_factors.last().copied().unwrap_or_default(),
        configs: configs.remove(&name).unwrap_or_default(),
        name,
    };
    Ok(topics.into_iter().map(exported).collect())
}

async fn groups(cluster: &mut Cluster) -> Result<Vec<ExportedGroup>, ToolError> {
    let groups = match client::admin::configs::list(cluster, &[configs::ResourceType::Group]).await {
        Err(error) if error.is(ErrorCode::UnsupportedVersion) => {
            note("the configurations of groups are left out: Apache Kafka lists them from 4.1 on");
            return Ok(Vec::new());
        }
        listing => listing?.complete()?,
    };
    Ok(configs(cluster, groups).await?.into_iter().map(|(name, configs)| ExportedGroup { name, configs }).collect())
}

async fn acls(cluster: &mut Cluster) -> Result<Vec<ExportedAcls>, ToolError> {
    let acls = match acl::all(cluster).await {
        Err(error) if error.is(ErrorCode::SecurityDisabled) => Vec::new(),
        acls => acls?,
    };
    let mut grouped = BTreeMap::<Acl, Vec<&str>>::new();
    for acl in acls {
        let name = acl.operation.name();
        grouped.entry(Acl { operation: AclOperation::All, ..acl }).or_default().push(name);
    }
    let mut entries = Vec::new();
    for (acl, operations) in grouped {
        let mut entry = ExportedAcls {
            principal: acl.principal,
            pattern: (acl.pattern_type != PatternType::Literal).then(|| acl.pattern_type.name().to_lowercase()),
            host: Some(acl.host).filter(|host| host != WILDCARD),
            ..ExportedAcls::default()
        };
        let name = Some(acl.resource_name);
        match acl.resource_type {
            ResourceType::Topic => entry.topic = name,
            ResourceType::Group => entry.group = name,
            ResourceType::Cluster => entry.cluster = Some(true),
            ResourceType::TransactionalId => entry.transactional_id = name,
            ResourceType::DelegationToken => entry.delegation_token = name,
            ResourceType::User => entry.user_principal = name,
            _ => return Err(ToolError::kafka(ErrorCode::UnsupportedVersion, "an ACL has an unknown resource type")),
        }
        match acl.permission_type {
            AclPermissionType::Allow => entry.allow = operations,
            _ => entry.deny = operations,
        }
        entries.push(entry);
    }
    entries.order_by(|a, b| a.principal.cmp(&b.principal));
    Ok(entries)
}

async fn quotas(cluster: &mut Cluster) -> Result<Vec<ExportedQuotas>, ToolError> {
    let mut entries = Vec::new();
    for (entity, limits) in quota::all(cluster).await? {
        let mut entry = ExportedQuotas { limits, ..ExportedQuotas::default() };
        for part in entity {
            let fields = (part.name.is_none().then_some(true), part.name);
            match part.kind.as_str() {
                "user" => (entry.user_defaults, entry.user) = fields,
                "client-id" => (entry.client_defaults, entry.client) = fields,
                "ip" => (entry.ip_defaults, entry.ip) = fields,
                kind => return Err(ToolError::kafka(ErrorCode::UnsupportedVersion, format!("unknown entity {kind}"))),
            }
        }
        entries.push(entry);
    }
    Ok(entries)
}

/// Returns the lines of an object in YAML, without its empty lists and mappings.
fn block(object: &Value) -> Vec<String> {
    let mut fields = Vec::from_iter(object.as_object().into_iter().flatten());
    fields.order_by_key(|(key, _)| match key.as_str() {
        "cluster_id" | "name" => -1,
        "topics" | "principal" | "user" | "user_defaults" => 0,
        "acls" | "quotas" | "rules" | "pattern" | "host" => 2,
        // An ACL or a quota that is cut off lacks these, and is refused.
        "allow" | "deny" | "limits" | "configs" => 3,
        _ => 1,
    });
    let mut text = Vec::new();
    for (key, value) in fields {
        let key = yaml::quoted(key);
        let inner = match value {
            Value::Object(_) => block(value),
            Value::Array(entries) if entries.iter().all(Value::is_object) => entries.iter().flat_map(entry).collect(),
            _ => {
                text.push(format!("{key}: {}", inline(value)));
                continue;
            }
        };
        if !inner.is_empty() {
            text.push(format!("{key}:"));
            text.extend(inner.iter().map(|line| format!("  {line}")));
        }
    }
    text
}

fn entry(object: &Value) -> Vec<String> {
    let marks = std::iter::once('-').chain(std::iter::repeat(' '));
    marks.zip(block(object)).map(|(mark, line)| format!("{mark} {line}")).collect()
}

fn inline(value: &Value) -> String {
    match value {
        Value::String(text) => yaml::quoted(text),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(inline)).join(", ")),
        _ => value.to_string().trim_end_matches(".0").to_owned(),
    }
}
