//! BrokerRegistration v0 to v4: registers a broker's new incarnation, and returns its broker epoch (KIP-631, KIP-858,
//! KIP-966).

use controller::{Event, MIRRORS_FEATURE, REGISTRY_FEATURE, REPORTS_FEATURE, RegisterBroker, Reply, rules};
use kafka_protocol::messages::{BrokerRegistrationRequest, BrokerRegistrationResponse};
use metadata::records::{BrokerEndpoint, BrokerFeature};
use model::acl::AclOperation;
use model::{BrokerEpoch, ClusterId, ErrorCode, NodeId, Uuid};
use requests::FileSlice;
use requests::text::owned_or_none;
use wire::own_fields::{self, BrokerState};
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

impl Handle<BrokerRegistrationRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: BrokerRegistrationRequest,
    ) -> HandlerResponse<BrokerRegistrationResponse, FileSlice> {
        let reject =
            |code: ErrorCode| BrokerRegistrationResponse::default().with_error_code(code.code()).with_broker_epoch(-1);
        // Until this node has caught up, it trusts no ACLs, and could deny the broker wrongly. The broker would take a
        // denial as final, but it retries after NOT_CONTROLLER.
        if !self.is_caught_up() {
            return reject(ErrorCode::NotController).into();
        }
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::ClusterAction) {
            return reject(error.code).into();
        }
        let endpoints = request.listeners.iter().map(|listener| BrokerEndpoint {
            name: listener.name.to_string(),
            host: listener.host.to_string(),
            port: listener.port,
            security_protocol: listener.security_protocol,
            ..BrokerEndpoint::default()
        });
        let features = request.features.iter().map(|feature| BrokerFeature {
            name: feature.name.to_string(),
            min_supported_version: feature.min_supported_version,
            max_supported_version: feature.max_supported_version,
            ..BrokerFeature::default()
        });
        // A broker announces Ottla's own capabilities in tagged fields, which are converted to features of the
        // registration here. The broker does not list them as features itself, so that a controller that runs Apache
        // Kafka never sees them.
        let reports = own_fields::is_requested::<BrokerState>(&request.unknown_tagged_fields)
            .then(|| BrokerFeature { name: REPORTS_FEATURE.to_owned(), ..BrokerFeature::default() });
        let registry = own_fields::is_requested::<own_fields::RegistryCall>(&request.unknown_tagged_fields)
            .then(|| BrokerFeature { name: REGISTRY_FEATURE.to_owned(), ..BrokerFeature::default() });
        let mirrors = request
            .unknown_tagged_fields
            .contains_key(&mirroring::TAG)
            .then(|| BrokerFeature { name: MIRRORS_FEATURE.to_owned(), ..BrokerFeature::default() });
        let defaults = request.unknown_tagged_fields.get(&rules::FILE_DEFAULTS_TAG);
        let defaults = defaults.and_then(|field| rules::file_defaults_feature(field));
        let registration = RegisterBroker {
            broker: NodeId(request.broker_id.0),
            cluster_id: ClusterId(request.cluster_id.to_string()),
            incarnation: Uuid::from(request.incarnation_id),
            endpoints: endpoints.collect(),
            features: features.chain(reports).chain(registry).chain(mirrors).chain(defaults).collect(),
            rack: owned_or_none(request.rack),
            log_dirs: request.log_dirs.into_iter().map(Uuid::from).collect(),
            previous_epoch: BrokerEpoch(request.previous_broker_epoch),
        };
        let (code, epoch) = match self.submit_for(context, Event::RegisterBroker(registration)).await {
            Ok(Reply::RegisterBroker(Ok(epoch))) => (ErrorCode::None, epoch),
            Ok(Reply::RegisterBroker(Err(error))) => {
                tracing::warn!(broker = request.broker_id.0, %error, "rejecting the registration of a broker");
                (error.code, BrokerEpoch(-1))
            }
            other => (submit_error(context, &other).code, BrokerEpoch(-1)),
        };
        BrokerRegistrationResponse::default().with_error_code(code.code()).with_broker_epoch(epoch.0).into()
    }
}
