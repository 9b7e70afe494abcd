//! `ottla quota`: client quotas (`ConfigCommand` for users, clients and ips, KIP-546).

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::string;
use kafka_protocol::messages::AlterClientQuotasRequest;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use serde::Serialize;

use crate::commands::running::ClusterCommand;
use crate::frame::error::{self, ToolError};
use crate::frame::report::changes::Changes;
use crate::frame::report::{Report, Table};
use crate::frame::units;
use crate::queries::quota::{Entity, EntityPart, ListedQuota, describe, entity_of, read};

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
        #[arg(value_name = "KEY=VALUE", value_parser = units::key_value, required = true)]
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
                    keys = read(cluster, entity.parts(), true).await?.into_iter().map(|quota| quota.key).collect();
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

async fn list(cluster: &mut Cluster, entity: &EntityArgs) -> Result<Report, ToolError> {
    let quotas = read(cluster, entity.parts(), false).await?;
    let mut table = Table::new(["ENTITY", "QUOTA", "VALUE"]);
    for quota in &quotas {
        table.row([describe(&quota.entity), quota.key.clone(), quota.value.to_string()]);
    }
    Ok(Report::new(table.to_string(), &QuotaList { quotas }))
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
