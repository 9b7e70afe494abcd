//! Configurations and client quotas (`ConfigurationsDelta`, `ClientQuotasDelta`).

use std::collections::BTreeMap;

use sorting::Collect as _;

use super::Image;
use crate::Map;
use crate::records::*;

/// The type of a configuration resource (`ConfigResource.Type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourceType(pub i8);

impl ResourceType {
    /// A topic.
    pub const TOPIC: Self = Self(2);
    /// A broker, or all brokers if the name is empty.
    pub const BROKER: Self = Self(4);
    /// The log levels of a broker.
    pub const BROKER_LOGGER: Self = Self(8);
    /// A client metrics subscription (KIP-714).
    pub const CLIENT_METRICS: Self = Self(16);
    /// A group.
    pub const GROUP: Self = Self(32);

    /// Returns the type's name in Kafka, or `UNKNOWN`.
    pub fn name(self) -> &'static str {
        match self {
            Self::TOPIC => "TOPIC",
            Self::BROKER => "BROKER",
            Self::BROKER_LOGGER => "BROKER_LOGGER",
            Self::CLIENT_METRICS => "CLIENT_METRICS",
            Self::GROUP => "GROUP",
            _ => "UNKNOWN",
        }
    }
}

/// A configuration resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// The type.
    pub kind: ResourceType,
    /// The name; empty for the cluster-wide broker defaults.
    pub name: String,
}

impl ConfigResource {
    /// Returns the resource `name` of type `kind`.
    pub fn new(kind: ResourceType, name: impl Into<String>) -> Self {
        Self { kind, name: name.into() }
    }

    /// Returns the resource of a topic.
    pub fn topic(name: &str) -> Self {
        Self::new(ResourceType::TOPIC, name)
    }
}

/// The entity of a client quota: maps each entity type (`user`, `client-id`, `ip`) to a name. `None` stands for the
/// default entity of that type.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

impl Image {
    /// Returns the explicitly set configuration of a resource, if there is one.
    pub fn config(&self, resource: &ConfigResource) -> Option<&Map<String, String>> {
        self.configs.get(resource)
    }

    /// Returns one explicitly set value of a topic's configuration.
    pub fn topic_config(&self, topic: &str, key: &str) -> Option<&str> {
        self.config(&ConfigResource::topic(topic))?.get(key).map(String::as_str)
    }

    pub(super) fn replay_config(&mut self, record: &ConfigRecord) {
        let resource = ConfigResource::new(ResourceType(record.resource_type), record.resource_name.clone());
        let mut config = self.configs.get(&resource).cloned().unwrap_or_default();
        match &record.value {
            Some(value) => config.insert_mut(record.name.clone(), value.clone()),
            None => {
                config.remove_mut(&record.name);
            }
        }
        if config.is_empty() {
            self.configs.remove_mut(&resource);
        } else {
            self.configs.insert_mut(resource, config);
        }
    }

    pub(super) fn replay_client_quota(&mut self, record: &ClientQuotaRecord) {
        let entity: QuotaEntity =
            record.entity.iter().map(|part| (part.entity_type.clone(), part.entity_name.clone())).collect_map();
        let mut quotas = self.client_quotas.get(&entity).cloned().unwrap_or_default();
        if record.remove {
            quotas.remove_mut(&record.key);
        } else {
            quotas.insert_mut(record.key.clone(), record.value);
        }
        if quotas.is_empty() {
            self.client_quotas.remove_mut(&entity);
        } else {
            self.client_quotas.insert_mut(entity, quotas);
        }
    }
}
