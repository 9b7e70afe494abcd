//! Reads client quotas.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::string;
use kafka_protocol::messages::DescribeClientQuotasRequest;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use serde::Serialize;
use sorting::Order as _;

use crate::frame::error::{self, ToolError};

/// A quota.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ListedQuota {
    /// The entity to which the quota applies.
    pub entity: Vec<EntityPart>,
    pub key: String,
    pub value: f64,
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

/// Returns the quotas of `entity`. If `is_strict` is false, also returns the quotas of every (user, client id) pair
/// that includes the given user or client id.
pub async fn read(
    cluster: &mut Cluster,
    entity: Vec<(&str, Option<&str>)>,
    is_strict: bool,
) -> Result<Vec<ListedQuota>, ToolError> {
    let component = |(kind, name): (&str, Option<&str>)| {
        // Use match type 0 (exact name) if there is a name, and 1 (default entity) otherwise.
        let data = ComponentData::default().with_entity_type(string(kind));
        data.with_match_type(i8::from(name.is_none())).with_match(name.map(string))
    };
    let request = DescribeClientQuotasRequest::default()
        .with_components(entity.into_iter().map(component).collect())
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

/// Returns the quotas of all entities.
pub async fn all(cluster: &mut Cluster) -> Result<BTreeMap<Entity, BTreeMap<String, f64>>, ToolError> {
    let mut all = BTreeMap::<_, BTreeMap<_, _>>::new();
    for quota in read(cluster, Vec::new(), false).await? {
        all.entry(quota.entity).or_default().insert(quota.key, quota.value);
    }
    Ok(all)
}

/// Returns the entity with these types and names.
pub fn entity_of<'a>(parts: impl IntoIterator<Item = (&'a str, Option<&'a str>)>) -> Entity {
    let part = |(kind, name): (&str, Option<&str>)| EntityPart { kind: kind.to_owned(), name: name.map(str::to_owned) };
    let mut entity = Entity::from_iter(parts.into_iter().map(part));
    // Sort in descending order, so that `user` comes before `client-id`.
    entity.order_by(|a, b| b.cmp(a));
    entity
}

/// Formats a quota entity for display.
pub fn describe(entity: &[EntityPart]) -> String {
    let part = |part: &EntityPart| format!("{} {}", part.kind, part.name.as_deref().unwrap_or("defaults"));
    entity.iter().map(part).collect::<Vec<_>>().join(", ")
}
