//! AlterConfigs v0 to v2 and IncrementalAlterConfigs v0 to v1 (KIP-133, KIP-339).

use std::collections::BTreeSet;

use controller::{AlterConfigs, ApiError, ConfigChange, Event, IncrementalAlterConfigs, Reply};
use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse as IncrementalResponse;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use metadata::{ConfigResource, ResourceType};
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::{text, text_or_null};
use sorting::Collect as _;
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

impl Handle<IncrementalAlterConfigsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        mut request: IncrementalAlterConfigsRequest,
    ) -> HandlerResponse<IncrementalAlterConfigsResponse, FileSlice> {
        // As in Apache Kafka, changing a controller's log levels needs CLUSTER_ACTION, whereas changing a broker's
        // needs ALTER_CONFIGS.
        let is_authorized = || self.authorization(context).cluster(AclOperation::ClusterAction);
        let loggers = requests::loggers::take(self.id(), context, &mut request, is_authorized);
        let resources: Vec<_> = request
            .resources
            .into_iter()
            .map(|resource| {
                let changes = resource.configs.into_iter().map(|change| ConfigChange {
                    name: change.name.to_string(),
                    operation: change.config_operation,
                    value: change.value.map(|value| value.to_string()),
                });
                let key = ConfigResource::new(ResourceType(resource.resource_type), resource.resource_name.as_str());
                (key, changes.collect())
            })
            .collect();
        let validate_only = request.validate_only;
        let results = self
            .alter(context, resources, |resources, may_alter_logins| {
                Event::IncrementalAlterConfigs(IncrementalAlterConfigs { resources, may_alter_logins, validate_only })
            })
            .await;
        let responses = results.into_iter().map(|(resource, error, message)| {
            IncrementalResponse::default()
                .with_error_code(error)
                .with_error_message(text_or_null(message))
                .with_resource_type(resource.kind.0)
                .with_resource_name(text(resource.name))
        });
        loggers.merge(responses).into()
    }
}

impl Handle<AlterConfigsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: AlterConfigsRequest,
    ) -> HandlerResponse<AlterConfigsResponse, FileSlice> {
        let resources: Vec<_> = request
            .resources
            .into_iter()
            .map(|resource| {
                let configs = resource.configs.into_iter();
                let configs = configs.map(|c| (c.name.to_string(), c.value.map(|value| value.to_string())));
                let key = ConfigResource::new(ResourceType(resource.resource_type), resource.resource_name.as_str());
                (key, configs.collect())
            })
            .collect();
        let validate_only = request.validate_only;
        let results = self
            .alter(context, resources, |resources, may_alter_logins| {
                Event::AlterConfigs(AlterConfigs { resources, may_alter_logins, validate_only })
            })
            .await;
        let responses = results.into_iter().map(|(resource, error, message)| {
            AlterConfigsResourceResponse::default()
                .with_error_code(error)
                .with_error_message(text_or_null(message))
                .with_resource_type(resource.kind.0)
                .with_resource_name(text(resource.name))
        });
        AlterConfigsResponse::default().with_responses(responses.collect()).into()
    }
}

type ConfigResults = Vec<(ConfigResource, i16, Option<String>)>;

impl ControllerNode {
    /// Authorizes the resources, submits the event for the permitted ones, and returns one result for each resource, in
    /// the order of the request.
    async fn alter<C>(
        &self,
        context: &Context,
        resources: Vec<(ConfigResource, C)>,
        event: impl FnOnce(Vec<(ConfigResource, C)>, bool) -> Event,
    ) -> ConfigResults {
        let rights = self.authorization(context);
        let mut seen = BTreeSet::new();
        let duplicates: BTreeSet<ConfigResource> =
            resources.iter().map(|(resource, _)| resource).filter(|it| !seen.insert(*it)).cloned().collect_set();
        // Record each resource's authorization error, if any, so that these errors and the controller's results can be
        // merged in the order of the request.
        let mut errors = Vec::with_capacity(resources.len());
        let resources = resources.into_iter().filter(|(resource, _)| {
            // Skip authorization for duplicate resources: the controller rejects them as duplicates.
            let check = || rights.check_configs(AclOperation::AlterConfigs, resource.kind, &resource.name);
            let error = if duplicates.contains(resource) { None } else { check().err() };
            let is_authorized = error.is_none();
            errors.push(error.map(|error| (resource.clone(), Err(error))));
            is_authorized
        });
        let resources: Vec<_> = resources.collect();
        let submitted: Vec<ConfigResource> = resources.iter().map(|(resource, _)| resource.clone()).collect();
        let has_broker = submitted.iter().any(|resource| resource.kind == ResourceType::BROKER);
        let may_alter_logins = has_broker && rights.cluster_or_resource(AclOperation::Alter);
        let results = match self.submit_for(context, event(resources, may_alter_logins)).await {
            Ok(Reply::AlterConfigs(results)) => results,
            other => {
                let reject = |resource| (resource, Err(submit_error(context, &other)));
                submitted.into_iter().map(reject).collect()
            }
        };
        let to_result = |(resource, result): (ConfigResource, Result<(), ApiError>)| match result {
            Ok(()) => (resource, 0, None),
            Err(error) => (resource, error.code.code(), error.message),
        };
        let mut results = results.into_iter();
        let merged: Vec<_> = errors.into_iter().filter_map(|error| error.or_else(|| results.next())).collect();
        merged.into_iter().chain(results).map(to_result).collect()
    }
}
