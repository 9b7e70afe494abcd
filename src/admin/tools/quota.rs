//! `ottla quota`: client quotas (`ConfigCommand` for users, clients and ips, KIP-546).

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::string;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use serde::Serialize;
use sorting::Order as _;

use crate::changes::Changes;
use crate::error::{self, ToolError};
use crate::options::{self, ClusterCommand};
use crate::report::{Report, Table};
use crate::units;

/// The commands of `ottla quota`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists quotas: all, or those of a user, client id or IP address.
    List {
        #[command(flatten)]
        entity: EntityArgs,
    },
    /// Sets quotas, such as producer_byte_rate=1048576.
    Set {
        #[command(flatten)]
        entity: EntityArgs,
        /// The quotas. Users and client ids accept producer_byte_rate, consumer_byte_rate, request_percentage and
        /// controller_mutation_rate. IP addresses accept connection_creation_rate. A byte rate may have a unit, as in
        /// 10MiB.
        #[arg(value_name = "KEY=VALUE", value_parser = options::key_value, required = true)]
        quotas: Vec<(String, String)>,
        /// Only checks whether the quotas could be set.
        #[arg(long)]
        dry_run: bool,
    },
    /// Removes quotas. If no key is given, removes every quota of the user, client id or IP address.
    Remove {
        #[command(flatten)]
        entity: EntityArgs,
        /// The quotas to remove, such as producer_byte_rate.
        #[arg(value_name = "KEY")]
        keys: Vec<String>,
        /// Only checks whether the quotas could be removed.
        #[arg(long)]
        dry_run: bool,
    },
}

/// The options that name a quota entity. A user and a client id may be combined.
#[derive(Debug, Default, clap::Args)]
pub struct EntityArgs {
    /// A user.
    #[arg(long)]
    user: Option<String>,
    /// All users without a quota of their own.
    #[arg(long, conflicts_with = "user")]
    user_defaults: bool,
    /// A client id.
    #[arg(long)]
    client: Option<String>,
    /// All client ids without a quota of their own.
    #[arg(long, conflicts_with = "client")]
    client_defaults: bool,
    /// An IP address.
    #[arg(long, conflicts_with_all = ["user", "user_defaults", "client", "client_defaults"])]
    ip: Option<String>,
    /// All IP addresses without a quota of their own.
    #[arg(long, conflicts_with_all = ["ip", "user", "user_defaults", "client", "client_defaults"])]
    ip_defaults: bool,
}

impl EntityArgs {
    /// Returns the entity as (type, name) pairs. The name of a default entity is `None`.
    fn parts(&self) -> Vec<(&'static str, Option<&str>)> {
        let all = [
            ("user", &self.user, self.user_defaults),
            ("client-id", &self.client, self.client_defaults),
            ("ip", &self.ip, self.ip_defaults),
        ];
        let given = all.into_iter().filter(|(_, name, is_default)| name.is_some() || *is_default);
        given.map(|(kind, name, _)| (kind, name.as_deref())).collect()
    }
}

impl ClusterCommand for Command {
    fn deletes(&self) -> bool {
        matches!(self, Self::Remove { .. })
    }

    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List { entity } => list(cluster, &entity).await,
            Self::Set { entity, quotas, dry_run } => {
                let quota = |(key, value): (String, String)| {
                    let number = units::quota_value(&key, &value)?;
                    if !number.is_finite() {
                        return Err(ToolError::Usage(format!("the value of {key} is not a finite number: {value}")));
                    }
                    Ok((key, Some(number)))
                };
                let quotas = quotas.into_iter().map(quota).collect::<Result<_, ToolError>>()?;
                alter(cluster, &entity, quotas, dry_run, "set").await
            }
            Self::Remove { entity, mut keys, dry_run } => {
                if keys.is_empty() {
                    keys = read(cluster, &entity, true).await?.into_iter().map(|quota| quota.key).collect();
                }
                let quotas = keys.into_iter().map(|key| (key, None));
                alter(cluster, &entity, quotas.collect(), dry_run, "removed").await
            }
        }
    }
}

/// The output of `ottla quota list`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QuotaList {
    quotas: Vec<ListedQuota>,
}

/// A quota.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct ListedQuota {
    /// The entity to which the quota applies.
    entity: Vec<EntityPart>,
    key: String,
    value: f64,
}

/// The clients to which a quota applies. A user comes before a client id.
pub type Entity = Vec<EntityPart>;

/// A component of a quota entity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EntityPart {
    /// `user`, `client-id` or `ip`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The entity name; null for the default entity.
    pub name: Option<String>,
}

async fn list(cluster: &mut Cluster, entity: &EntityArgs) -> Result<Report, ToolError> {
    let quotas = read(cluster, entity, false).await?;
    let mut table = Table::new(["ENTITY", "QUOTA", "VALUE"]);
    for quota in &quotas {
        table.row([describe(&quota.entity), quota.key.clone(), quota.value.to_string()]);
    }
    Ok(Report::new(table.to_string(), &QuotaList { quotas }))
}

/// Returns the quotas of `entity`. If `is_strict` is false, also returns the quotas of every (user, client id) pair
/// that includes the given user or client id.
async fn read(cluster: &mut Cluster, entity: &EntityArgs, is_strict: bool) -> Result<Vec<ListedQuota>, ToolError> {
    let component = |(kind, name): (&str, Option<&str>)| {
        // Use match type 0 (exact name) if there is a name, and 1 (default entity) otherwise.
        let data = ComponentData::default().with_entity_type(string(kind));
        data.with_match_type(i8::from(name.is_none())).with_match(name.map(string))
    };
    let request = DescribeClientQuotasRequest::default()
        .with_components(entity.parts().into_iter().map(component).collect())
        .with_strict(is_strict);
    let response = cluster.call(&request).await?;
    error::check(response.error_code, response.error_message.as_deref())?;
    let mut quotas = Vec::new();
    for entry in response.entries.unwrap_or_default() {
        for value in &entry.values {
            let entity = entity_of(entry.entity.iter().map(|part| (&*part.entity_type, part.entity_name.as_deref())));
            quotas.push(ListedQuota { entity, key: value.key.to_string(), value: value.value });
        }
    }
    quotas.order_by(|a, b| (&a.entity, &a.key).cmp(&(&b.entity, &b.key)));
    Ok(quotas)
}

async fn alter(
    cluster: &mut Cluster,
    entity: &EntityArgs,
    quotas: Vec<(String, Option<f64>)>,
    is_dry_run: bool,
    past_tense_verb: &str,
) -> Result<Report, ToolError> {
    let parts = entity.parts();
    if parts.is_empty() {
        return Err(ToolError::Usage("specify --user, --client, --ip, or one of the --*-defaults options".to_owned()));
    }
    let entity = entity_of(parts);
    let mut changes = Changes::new(is_dry_run);
    if quotas.iter().any(|(_, value)| value.is_some()) {
        changes.warn(warning(&entity));
    }
    let name = describe(&entity);
    let results = change_all(cluster, &[(entity, quotas)], is_dry_run).await?;
    changes.add(name, results.into_iter().collect());
    Ok(changes.report(past_tense_verb))
}

/// Returns the quotas of all entities.
pub async fn all(cluster: &mut Cluster) -> Result<BTreeMap<Entity, BTreeMap<String, f64>>, ToolError> {
    let mut all = BTreeMap::<_, BTreeMap<_, _>>::new();
    for quota in read(cluster, &EntityArgs::default(), false).await? {
        all.entry(quota.entity).or_default().insert(quota.key, quota.value);
    }
    Ok(all)
}

/// The new quotas of an entity; `None` removes one.
pub type QuotaChanges = (Entity, Vec<(String, Option<f64>)>);

/// Changes the quotas of several entities in one request, and returns their results in order.
pub async fn change_all(
    cluster: &mut Cluster,
    changes: &[QuotaChanges],
    is_dry_run: bool,
) -> Result<Vec<Result<(), ToolError>>, ToolError> {
    let part = |part: &EntityPart| {
        EntityData::default().with_entity_type(string(&part.kind)).with_entity_name(part.name.as_deref().map(string))
    };
    let operation = |(key, value): &(String, Option<f64>)| {
        OpData::default().with_key(string(key)).with_value(value.unwrap_or_default()).with_remove(value.is_none())
    };
    let entries = changes.iter().map(|(entity, quotas)| {
        let entry = EntryData::default().with_entity(entity.iter().map(part).collect());
        entry.with_ops(quotas.iter().map(operation).collect())
    });
    let request = AlterClientQuotasRequest::default().with_entries(entries.collect()).with_validate_only(is_dry_run);
    let mut results = BTreeMap::new();
    for entry in cluster.call(&request).await?.entries {
        let entity = entity_of(entry.entity.iter().map(|part| (&*part.entity_type, part.entity_name.as_deref())));
        results.insert(entity, error::check(entry.error_code, entry.error_message.as_deref()));
    }
    let lacks = |entity| Err(ToolError::Connection(format!("the response lacks {}", describe(entity))));
    Ok(changes.iter().map(|(entity, _)| results.remove(entity).unwrap_or_else(|| lacks(entity))).collect())
}

/// Returns the entity with these types and names.
fn entity_of<'a>(parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>) -> Entity {
    let part = |(kind, name): (&str, Option<&str>)| EntityPart { kind: kind.to_owned(), name: name.map(str::to_owned) };
    let mut entity = Entity::from_iter(parts.into_iter().map(part));
    // Sort in descending order, so that `user` comes before `client-id`.
    entity.order_by(|a, b| b.cmp(a));
    entity
}

/// Returns a warning for an entity that almost certainly matches no client. Brokers store such a quota without
/// complaint, as Kafka's brokers do.
pub fn warning(entity: &[EntityPart]) -> Option<String> {
    let reason = entity.iter().find_map(|part| {
        let name = part.name.as_deref()?;
        if name.contains('*') || name == "<default>" {
            Some("a name matches only itself; quotas have no patterns, but there are defaults for all users, clients or addresses")
        } else if part.kind == "user" && name.starts_with("User:") {
            Some("unlike an ACL, a quota names a user without User:")
        } else if part.kind == "ip" && name.parse().is_ok_and(|address: std::net::IpAddr| address.is_unspecified()) {
            Some("no client has this address; there is a default for all addresses")
        } else if name.trim() != name {
            Some("the name starts or ends with white space, which a client's must have too")
        } else {
            None
        }
    })?;
    Some(format!("quotas of {}: {reason}", describe(entity)))
}

/// Formats a quota entity for display.
pub fn describe(entity: &[EntityPart]) -> String {
    let part = |part: &EntityPart| format!("{} {}", part.kind, part.name.as_deref().unwrap_or("defaults"));
    entity.iter().map(part).collect::<Vec<_>>().join(", ")
}
