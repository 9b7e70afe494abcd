//! The log levels of this process, as the configuration resource BROKER_LOGGER (KIP-412, `RuntimeLoggerManager`).
//!
//! A logger is `root`, a crate, the audit log, the authorizer's log, or whatever else RUST_LOG names. A change applies
//! at once, and lasts until the process ends.

use std::collections::{BTreeMap, BTreeSet};

use config::{ConfigSource, DescribedConfig};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use metadata::ResourceType;
use model::{ErrorCode, NodeId};
use parking_lot::Mutex;
use sorting::Collect as _;
use tracing::info;
use tracing::level_filters::LevelFilter;
use wire::Context;

use crate::audit::{self, Caller};
use crate::describe_configs::{ConfigError, broker_id};
use crate::text::text_or_null;

/// The logger whose level applies to all others that have none.
pub const ROOT: &str = "root";
/// The name of the authorizer's log.
pub(crate) const AUTHORIZER: &str = "kafka.authorizer.logger";
/// The crates that log.
const CRATES: [&str; 17] = [
    "broker",
    "channels",
    "client",
    "console",
    "controller_server",
    "coordinator_runtime",
    "decoding",
    "host",
    "net",
    "openraft",
    "ottla",
    "quorum",
    "replicas",
    "requests",
    "storage",
    "tls",
    "web",
];
/// The levels that can be set, sorted by name. FATAL is the same as ERROR, because a failure that stops the node is
/// logged as an error.
const LEVELS: [Level; 6] = [
    Level("DEBUG", LevelFilter::DEBUG),
    Level("ERROR", LevelFilter::ERROR),
    Level("FATAL", LevelFilter::ERROR),
    Level("INFO", LevelFilter::INFO),
    Level("TRACE", LevelFilter::TRACE),
    Level("WARN", LevelFilter::WARN),
];
const OFF: Level = Level("OFF", LevelFilter::OFF);

static LOGGERS: Mutex<Loggers> = Mutex::new(Loggers { levels: BTreeMap::new(), apply: None });

/// A level by its name in Log4j.
#[derive(Clone, Copy)]
struct Level(&'static str, LevelFilter);

/// Makes the process log with these levels, by logger.
type Apply = Box<dyn Fn(Vec<(String, LevelFilter)>) + Send>;

struct Loggers {
    /// The loggers that have ever been given a level. `None` means that the level was removed.
    levels: BTreeMap<String, Option<Level>>,
    apply: Option<Apply>,
}

/// Records the levels that the process starts with, and how to change them.
pub fn install(levels: impl IntoIterator<Item = (String, LevelFilter)>, apply: Apply) {
    let level = |filter| LEVELS.into_iter().find(|level| level.1 == filter).unwrap_or(OFF);
    let levels = levels.into_iter().map(|(name, filter)| (name, Some(level(filter)))).collect_map();
    *LOGGERS.lock() = Loggers { levels, apply: Some(apply) };
}

/// Returns each logger with the level that is in effect for it.
pub(crate) fn describe(node: NodeId, name: &str) -> Result<Vec<DescribedConfig>, ConfigError> {
    if name.is_empty() {
        return Err(ConfigError::invalid("Broker id must not be empty"));
    }
    if broker_id(name)? != node.0 {
        return Err(ConfigError::invalid(format!("Unexpected broker id, expected {node} but received {name}")));
    }
    let loggers = LOGGERS.lock();
    let describe = |name: &str| DescribedConfig {
        name: name.to_owned(),
        value: Some(loggers.effective(name).0.to_owned()),
        source: ConfigSource::DynamicBrokerLogger,
        is_sensitive: false,
        read_only: false,
        synonyms: Vec::new(),
        kind: None,
        doc: None,
    };
    Ok(loggers.names().into_iter().map(describe).collect())
}

/// Handles the logger resources in an IncrementalAlterConfigs request, and removes them from the request. Log levels
/// are local to a node, so they are never forwarded to the active controller.
pub fn take(
    node: NodeId,
    context: &Context,
    request: &mut IncrementalAlterConfigsRequest,
    is_authorized: impl Fn() -> bool,
) -> LoggerResults {
    let is_logger = |resource: &AlterConfigsResource| resource.resource_type == ResourceType::BROKER_LOGGER.0;
    let loggers = || request.resources.iter().enumerate().filter(|(_, resource)| is_logger(resource));
    let mut counts = BTreeMap::<&str, usize>::new();
    loggers().for_each(|(_, resource)| *counts.entry(&resource.resource_name).or_default() += 1);
    let is_authorized = !counts.is_empty() && is_authorized();
    let result = |(index, resource): (usize, &AlterConfigsResource)| {
        let outcome = match counts[resource.resource_name.as_str()] {
            1 if is_authorized => alter(node, context, resource, request.validate_only),
            1 => Err(ConfigError(ErrorCode::ClusterAuthorizationFailed, None)),
            _ => Err(ConfigError::invalid("Each resource must appear at most once.")),
        };
        let (code, message) = outcome.err().map_or((0, None), |ConfigError(code, message)| (code.code(), message));
        let response = AlterConfigsResourceResponse::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone());
        (index, response.with_error_code(code).with_error_message(text_or_null(message)))
    };
    let results = LoggerResults(loggers().map(result).collect());
    request.resources.retain(|resource| !is_logger(resource));
    results
}

/// The results for the loggers in a request, by their position in it.
#[derive(Debug)]
pub struct LoggerResults(Vec<(usize, AlterConfigsResourceResponse)>);

impl LoggerResults {
    /// Returns the response, given the results for the other resources in their order.
    pub fn merge(
        self,
        others: impl IntoIterator<Item = AlterConfigsResourceResponse>,
    ) -> IncrementalAlterConfigsResponse {
        let (mut responses, mut others) = (Vec::new(), others.into_iter());
        for (index, response) in self.0 {
            responses.extend(others.by_ref().take(index - responses.len()));
            responses.push(response);
        }
        responses.extend(others);
        IncrementalAlterConfigsResponse::default().with_responses(responses)
    }
}

/// Changes all the levels that a resource names, or none.
fn alter(
    node: NodeId,
    context: &Context,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), ConfigError> {
    let mut seen = BTreeSet::new();
    if !resource.configs.iter().all(|change| seen.insert(&change.name)) {
        return Err(ConfigError::invalid("Error due to duplicate config keys"));
    }
    let name = resource.resource_name.as_str();
    match name.parse::<i32>() {
        Err(_) => return Err(ConfigError::invalid(format!("Node id must be an integer, but it is: {name}"))),
        Ok(id) if id != node.0 => {
            return Err(ConfigError::invalid(format!("Unexpected node id. Expected {node}, but received {id}")));
        }
        Ok(_) => {}
    }
    let mut loggers = LOGGERS.lock();
    let changes = resource.configs.iter().map(|change| Ok((change.name.to_string(), loggers.check(change)?)));
    let changes = changes.collect::<Result<Vec<_>, ConfigError>>()?;
    if validate_only {
        return Ok(());
    }
    // Log first: the new levels may hide the line.
    for (logger, level) in &changes {
        let level = level.map_or("inherited", |level| level.0);
        info!(logger, level, "changing a log level");
        let old = format!("{logger}={}", loggers.effective(logger).0);
        Caller::of(context).changed(&format!("broker logger {node}"), &old, &format!("{logger}={level}"));
    }
    loggers.levels.extend(changes);
    if let Some(apply) = &loggers.apply {
        apply(loggers.levels.iter().filter_map(|(name, level)| Some((name.clone(), (*level)?.1))).collect());
    }
    Ok(())
}

impl Loggers {
    fn names(&self) -> BTreeSet<&str> {
        self.levels.keys().map(String::as_str).chain(CRATES).chain([ROOT, AUTHORIZER, audit::LOGGER]).collect_set()
    }

    /// Returns the level of the longest logger name that is a prefix of `name`, or else the level of the root.
    fn effective(&self, name: &str) -> Level {
        let inherited = self.levels.iter().rev().find_map(|(prefix, level)| level.filter(|_| name.starts_with(prefix)));
        inherited.or_else(|| *self.levels.get(ROOT)?).unwrap_or(OFF)
    }

    /// Returns the new level; `None` if the change removes it.
    fn check(&self, change: &AlterableConfig) -> Result<Option<Level>, ConfigError> {
        let logger = change.name.as_str();
        let invalid = |message| ConfigError(ErrorCode::InvalidConfig, Some(message));
        let not_allowed =
            |what: &str| ConfigError::invalid(format!("{what} is not allowed for the BROKER_LOGGER resource"));
        match (change.config_operation, change.value.as_deref()) {
            (0, None) => Err(ConfigError::invalid(format!("Null value not supported for : {logger}"))),
            (0 | 1, _) if !self.names().contains(logger) => Err(invalid(format!("Logger {logger} does not exist!"))),
            (0, Some(value)) => LEVELS.into_iter().find(|level| level.0 == value).map(Some).ok_or_else(|| {
                invalid(format!(
                    "Cannot set the log level of {logger} to {value} as it is not a supported log level. Valid log \
                     levels are {}",
                    LEVELS.map(|level| level.0).join(", ")
                ))
            }),
            (1, _) if logger == ROOT => {
                Err(ConfigError::invalid("Removing the log level of the root logger is not allowed"))
            }
            (1, _) => Ok(None),
            (2, _) => Err(not_allowed("APPEND operation")),
            (3, _) => Err(not_allowed("SUBTRACT operation")),
            (other, _) => Err(not_allowed(&format!("Unknown operation type {other}"))),
        }
    }
}
