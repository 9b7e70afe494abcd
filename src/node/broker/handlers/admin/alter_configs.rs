//! AlterConfigs v0 to v2 and IncrementalAlterConfigs v0 to v1 (KIP-133, KIP-339). Some checks need information that
//! only this broker has. The broker runs those checks first, and may reject some resources. It forwards the rest
//! to the controller (`ConfigAdminManager`). Dynamic configurations take effect before the response is sent.

use channels::SaslListener;
use config::{NodeConfig, Settings};
use controller::{ConfigChange, altered_configs, check_logins_unchanged};
use host::environment::ProcessEnvironment;
use kafka_protocol::messages::alter_configs_request::AlterConfigsResource as WholeConfigsResource;
use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse as IncrementalResponse;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use kafka_protocol::protocol::StrBytes;
use metadata::{ConfigResource, ResourceType};
use model::acl::AclOperation;
use model::{ApiError, ErrorCode};
use requests::FileSlice;
use requests::audit::Caller;
use requests::describe_configs::{ConfigError, settings};
use requests::text::text_or_null;
use tracing::warn;
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

impl Handle<IncrementalAlterConfigsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        mut request: IncrementalAlterConfigsRequest,
    ) -> HandlerResponse<IncrementalAlterConfigsResponse, FileSlice> {
        let is_authorized = || self.authorization(context).cluster(AclOperation::AlterConfigs);
        let loggers = requests::loggers::take(self.id(), context, &mut request, is_authorized);
        let key = |resource: &AlterConfigsResource| (resource.resource_type, resource.resource_name.clone());
        let checked = self.take_rejected(context, &mut request.resources, key, |resource, broker| {
            let changes =
                resource.configs.iter().map(|it| to_change(&it.name, it.config_operation, it.value.as_deref()));
            altered_configs(broker, settings(&self.published().image, broker), &changes.collect::<Vec<_>>())
        });
        if !request.validate_only {
            audit_rejections(context, &checked);
        }
        let results = match request.resources.is_empty() {
            true => Vec::new(),
            false => self.controllers.forward_typed(context, request).await.map_or(Vec::new(), |it| it.responses),
        };
        let responses = merge(checked, results, |(kind, name), error, message| {
            IncrementalResponse::default()
                .with_resource_type(kind)
                .with_resource_name(name)
                .with_error_code(error.code())
                .with_error_message(text_or_null(message))
        });
        loggers.merge(responses).into()
    }
}

impl Handle<AlterConfigsRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        mut request: AlterConfigsRequest,
    ) -> HandlerResponse<AlterConfigsResponse, FileSlice> {
        let key = |resource: &WholeConfigsResource| (resource.resource_type, resource.resource_name.clone());
        let checked = self.take_rejected(context, &mut request.resources, key, |resource, broker| {
            let changes = resource.configs.iter().map(|it| to_change(&it.name, SET, it.value.as_deref()));
            altered_configs(broker, Settings::new(), &changes.collect::<Vec<_>>())
        });
        if !request.validate_only {
            audit_rejections(context, &checked);
        }
        let results = match request.resources.is_empty() {
            true => Vec::new(),
            false => self.controllers.forward_typed(context, request).await.map_or(Vec::new(), |it| it.responses),
        };
        let responses = merge(checked, results, |(kind, name), error, message| {
            AlterConfigsResourceResponse::default()
                .with_resource_type(kind)
                .with_resource_name(name)
                .with_error_code(error.code())
                .with_error_message(text_or_null(message))
        });
        AlterConfigsResponse::default().with_responses(responses).into()
    }
}

/// The operation of IncrementalAlterConfigs that sets a value.
const SET: i8 = 0;

fn to_change(name: &str, operation: i8, value: Option<&str>) -> ConfigChange {
    ConfigChange { name: name.to_owned(), operation, value: value.map(str::to_owned) }
}

/// Type and name of a requested resource, and its error if this broker rejects it.
type CheckedResource = ((i8, StrBytes), Option<ConfigError>);

/// Writes audit lines for the resources that this broker rejects, because the controller never sees those.
fn audit_rejections(context: &Context, checked: &[CheckedResource]) {
    for ((kind, name), error) in checked {
        if let Some(ConfigError(code, message)) = error {
            let resource = controller::audited_name(&ConfigResource::new(ResourceType(*kind), name.as_str()));
            Caller::of(context).refused(&resource, &ApiError { code: *code, message: message.clone() });
        }
    }
}

/// Merges this broker's rejections with the controller's results for the other resources, in the order of the request.
fn merge<T>(
    checked: Vec<CheckedResource>,
    results: Vec<T>,
    reject: impl Fn((i8, StrBytes), ErrorCode, Option<String>) -> T,
) -> Vec<T> {
    let mut results = results.into_iter();
    let to_result = |(key, error): CheckedResource| match error {
        Some(ConfigError(code, message)) => reject(key, code, message),
        None => results.next().unwrap_or_else(|| reject(key, ErrorCode::UnknownServerError, None)),
    };
    checked.into_iter().map(to_result).collect()
}

impl Node {
    /// Removes the resources that this broker rejects; the rest are to be forwarded to the controller. Returns the
    /// outcome of the check for every resource, in request order.
    ///
    /// The closure `altered` gives the new configs of a broker resource, or an error if the changes are malformed.
    /// Repeated and unauthorized resources are left for the controller to reject.
    fn take_rejected<R>(
        &self,
        context: &Context,
        resources: &mut Vec<R>,
        key: impl Fn(&R) -> (i8, StrBytes),
        altered: impl Fn(&R, &ConfigResource) -> Result<Settings, ApiError>,
    ) -> Vec<CheckedResource> {
        let mut to_validate = vec![String::new(), self.id().to_string()];
        to_validate.retain(|broker| {
            let all = resources.iter().map(&key);
            all.filter(|(kind, name)| *kind == ResourceType::BROKER.0 && name.as_str() == broker.as_str()).count() == 1
                && self.authorization(context).cluster_or_resource(AclOperation::AlterConfigs)
        });
        let mut checked = Vec::with_capacity(resources.len());
        resources.retain(|resource| {
            let (kind, name) = key(resource);
            let error = if kind == ResourceType::BROKER.0 && to_validate.iter().any(|it| it.as_str() == name.as_str()) {
                let broker = ConfigResource::new(ResourceType::BROKER, name.as_str());
                match altered(resource, &broker).and_then(|configs| self.permitted(context, &broker, configs)) {
                    Ok(configs) => self.check_broker_configs(configs, !name.is_empty()),
                    Err(error) => Some(ConfigError(error.code, error.message)),
                }
            } else {
                self.check_resource(ResourceType(kind), &name)
            };
            let is_valid = error.is_none();
            checked.push(((kind, name), error));
            is_valid
        });
        checked
    }

    /// Returns `new`, the new configs of a broker, if the client is allowed to store them. A change that affects logins
    /// needs the Alter permission on the cluster. This broker checks that permission before it forwards the request,
    /// because the controller may run Apache Kafka, which has no such check.
    fn permitted(&self, context: &Context, broker: &ConfigResource, new: Settings) -> Result<Settings, ApiError> {
        match check_logins_unchanged(&settings(&self.published().image, broker), &new) {
            Err(error) if !self.authorization(context).cluster(AclOperation::Alter) => Err(error),
            _ => Ok(new),
        }
    }

    /// Validates new dynamic configs against this broker's static configuration, which the controller does not know.
    fn check_broker_configs(&self, mut configs: Settings, per_broker: bool) -> Option<ConfigError> {
        let node = self.config();
        if let Some(error) = config::resolve_dynamic(&node, &mut configs, &ProcessEnvironment).first() {
            return Some(ConfigError::invalid(error.plain()));
        }
        if let Err(error) = config::validate_broker_configs(&node, &configs, per_broker) {
            return Some(ConfigError(error.code, Some(error.message)));
        }
        // Skip the TLS and SASL check for cluster-wide defaults: security configs can only be set per broker.
        if !per_broker {
            return None;
        }
        let (proposed, _) = node.with_dynamic(&node.layers().cluster, &configs).ok()?;
        self.check_listener_security(&node, &proposed).err().map(ConfigError::invalid)
    }

    /// Rejects new TLS and SASL settings that a listener could not use. May block on the disk.
    fn check_listener_security(&self, current: &NodeConfig, proposed: &NodeConfig) -> Result<(), String> {
        for tls in &self.security.listener_tls {
            tls.validate(proposed).map_err(|error| format!("The new TLS configuration is invalid: {error}"))?;
        }
        if channels::UserListener::for_tokens(current).is_ok() && channels::UserListener::for_tokens(proposed).is_err()
        {
            return Err(
                "The listener of ottla.console.token.listener must verify signatures and the audience".to_owned()
            );
        }
        for listener in current.listeners.broker().filter(|listener| listener.protocol.has_sasl()) {
            let name = &listener.name;
            if let (Ok(_), Err(reason)) = (SaslListener::new(current, name), SaslListener::new(proposed, name)) {
                // Do not send the reason to the client: it may quote a sensitive config.
                warn!(reason = reason.to_string(), "rejected a dynamic SASL configuration");
                return Err(format!("The new SASL configuration of listener {name} is invalid; see the broker's log"));
            }
        }
        Ok(())
    }

    fn check_resource(&self, kind: ResourceType, name: &str) -> Option<ConfigError> {
        match kind {
            ResourceType::BROKER if !name.is_empty() => match name.parse::<i32>() {
                Err(_) => Some(ConfigError::invalid(format!("Node id must be an integer, but it is: {name}"))),
                Ok(id) if id != self.id().0 => Some(ConfigError::invalid(format!(
                    "Unexpected broker id, expected {}, but received {name}",
                    self.id(),
                ))),
                Ok(_) => None,
            },
            // Only AlterConfigs gets here with a logger.
            ResourceType::BROKER_LOGGER => Some(ConfigError::invalid(format!("Unknown resource type {}", kind.0))),
            _ => None,
        }
    }
}
