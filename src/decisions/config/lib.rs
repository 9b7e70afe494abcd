//! The configuration of brokers, topics, groups and client metrics: Apache Kafka's keys with their types, defaults,
//! validators and documentation (`KafkaConfig`, `LogConfig`, `GroupConfig`). This crate reads no files and no clock.
//!
//! - The keys and their defaults are declared only in `table/`, one file per subject. [`key()`] looks up a key.
//! - To read `server.properties`: [`NodeConfig::settings_of`] parses it, [`resolve_providers`] replaces variables such
//!   as `${env:NAME}`, and [`NodeConfig::from_settings`] validates the result.
//! - [`Key::effect`] says whether a node acts on a key, ignores it or refuses it.
//! - [`NodeConfig::check_restrictions`] finds restrictions that are not in force because their keys are written wrongly.
//! - [`lint()`] reports a file's unknown, invalid and deprecated settings, and those that have no effect.
//! - [`NodeConfig::with_dynamic`] returns a copy of the configuration with new dynamic configs.
//!   [`resolve_dynamic`] replaces the variables in those configs beforehand.
//! - [`TopicConfig::new`] returns the effective configuration of a topic.
//! - A [`Describer`] returns the content of DescribeConfigs responses. The `validate_*` functions accept or reject
//!   changes of dynamic configs.
//! - [`state_keys`] lists the keys that hold Ottla's own state instead of a setting.

mod address;
pub mod automatic;
mod describe;
mod dynamic;
mod effect;
mod error;
mod hint;
mod key;
mod layers;
mod lint;
mod listeners;
mod node;
mod number;
mod offset_reset;
pub mod preset;
mod properties;
mod providers;
mod readable;
mod registry;
mod remote;
mod restrictions;
mod rules;
mod sections;
mod spelling;
pub mod state_keys;
mod synonyms;
mod table;
mod topic;
pub mod topic_rule;
mod validate;
mod validator;
mod value;

pub use address::{HostPort, Listener, Voter};
pub use describe::{
    ConfigSource, DescribedConfig, Describer, Resource, Synonym, describe, describe_new_topic, is_list,
    is_secret_broker_config,
};
pub use dynamic::{
    Login, MIN_FREE, MIN_FREE_CONFIRMED, decides_logins, is_dormant_in_kafka, own_key_warning, read_only_login,
};
pub use effect::{Effect, without_effect};
pub use error::{AlterConfigError, ConfigError};
pub use hint::{Hint, hint};
pub use key::{ConfigType, Default, Importance, Key, Scope, Update};
pub use layers::{Layers, Settings};
pub use lint::{Finding, FindingKind, lint};
pub use listeners::Listeners;
pub use node::{CONSOLE_ENABLE, CONSOLE_LISTENER, METRICS_LISTENER, METRICS_NAMING, NodeConfig};
pub use offset_reset::OffsetReset;
pub use properties::{decode_properties, escape_property, java_properties, parse_override, parse_properties};
pub use providers::{Environment, resolve_dynamic, resolve_providers};
pub use readable::readable;
pub use registry::{REGISTRY_LISTENER, REGISTRY_SECURITY, RegistryConfig, SCHEMA_VALIDATION};
pub use remote::{
    AIVEN_STORAGE_MANAGER, Bucket, REMOTE_STORAGE_OPTIONS, REMOTE_STORAGE_URL, RemoteMetadataConfig, RemoteStoreConfig,
    StoreCompression, StoreLocation, StoreService, is_valid_key,
};
pub use restrictions::{HIDDEN, is_misspelling};
pub use sections::{
    ControllerQuorumConfig, FetchConfig, GroupCoordinatorConfig, GuardsConfig, HealingConfig, KraftConfig,
    QuotasConfig, RemoteLogConfig, ReplicationConfig, ServerConfig, ServerLogsConfig, ShareGroupsConfig, SocketConfig,
    StreamsGroupsConfig, TopicValues, TopicsConfig, TransactionsConfig,
};
pub use spelling::kafka_spelling;
pub use state_keys::APPLIED_INCOMPLETE;
pub use synonyms::{group_synonym, topic_synonyms};
pub use table::{dynamic_only, is_own_topic_key, key, keys, own_keys};
pub use topic::TopicConfig;
pub use validate::{
    bounded_group_value, valid_overrides, validate_broker_configs, validate_broker_dynamic, validate_client_metrics,
    validate_client_metrics_configs, validate_group, validate_group_configs, validate_resource_name,
    validate_topic_configs,
};
pub use validator::Validator;
pub use value::Value;
