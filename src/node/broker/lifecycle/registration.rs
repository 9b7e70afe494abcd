//! Registers a new incarnation of this broker with the controller.

use std::sync::Arc;

use anyhow::{Context, bail};
use controller::rules;
use controller_server::Controllers;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::{BrokerId, BrokerRegistrationRequest};
use metadata::Image;
use metadata::records::BrokerEndpoint;
use model::{BrokerEpoch, ErrorCode, Uuid};
use quorum::LastingWait;
use replicas::{MetadataCache, Published};
use requests::text::{text, text_or_null};
use storage::manager::LogManager;
use tracing::{info, warn};
use wire::own_fields::{self, BrokerState};

use super::{Replacement, checks};

/// The registration of this incarnation of the broker.
#[derive(Clone)]
pub struct BrokerRegistration {
    /// Endpoints of the broker's advertised listeners.
    pub endpoints: Vec<BrokerEndpoint>,
    /// Ids of the broker's online log directories.
    pub log_dirs: Vec<Uuid>,
    /// Broker epoch of the previous run if it ended with a clean shutdown; otherwise -1.
    pub previous_epoch: BrokerEpoch,
}

/// Builds the BrokerRegistration request with a new incarnation id.
pub fn registration_request(
    metadata: &MetadataCache,
    cluster_id: &str,
    registration: BrokerRegistration,
) -> BrokerRegistrationRequest {
    let mut abilities = own_fields::request::<BrokerState>();
    abilities.insert(mirroring::TAG, bytes::Bytes::new());
    abilities.insert(rules::FILE_DEFAULTS_TAG, rules::file_defaults(&metadata.config()).into());
    if metadata.config().registry.is_some() {
        abilities.extend(own_fields::request::<own_fields::RegistryCall>());
    }
    let features = quorum::SUPPORTED.iter().map(|feature| {
        Feature::default()
            .with_name(text(feature.name))
            .with_min_supported_version(feature.min)
            .with_max_supported_version(feature.max)
    });
    let listeners = registration.endpoints.into_iter().map(|endpoint| {
        Listener::default()
            .with_name(text(endpoint.name))
            .with_host(text(endpoint.host))
            .with_port(endpoint.port)
            .with_security_protocol(endpoint.security_protocol)
    });
    let incarnation: Uuid = host::random::uuid();
    BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(metadata.id().0))
        .with_cluster_id(text(cluster_id))
        .with_incarnation_id(incarnation.0)
        .with_listeners(listeners.collect())
        .with_features(features.collect())
        .with_rack(text_or_null(metadata.config().server.rack.clone()))
        .with_log_dirs(registration.log_dirs.into_iter().map(|dir| dir.0).collect())
        .with_previous_broker_epoch(registration.previous_epoch.0)
        .with_unknown_tagged_fields(abilities)
}

/// Registers this incarnation of the broker. On return the published metadata includes the registration, and
/// therefore all earlier metadata changes. Returns the epoch of the registration that this one replaces, if any.
///
/// # Errors
/// The controller rejects the broker or has forgotten its topics, or no controller has registered the broker within
/// `initial.broker.registration.timeout.ms`, or another process has registered with the same id right afterwards.
pub async fn register(
    metadata: &MetadataCache,
    controllers: &Controllers,
    logs: &Arc<LogManager>,
    replacement: &Replacement,
    registration: BrokerRegistration,
) -> anyhow::Result<Option<BrokerEpoch>> {
    let Registered { published, replaced_epoch } =
        register_incarnation(metadata, controllers, logs, replacement, registration).await?;
    // Another process may have registered with the same id just after us. The metadata then has that process's replica
    // assignment, which must not be applied to our logs. Fail the start, as if the other process had registered first.
    if replacement.check(metadata, &published.image) {
        bail!("another process has registered as broker {} while this one was starting", metadata.id());
    }
    metadata.publish(published);
    Ok(replaced_epoch)
}

/// Registers this broker again as if it had crashed, so that the controller removes its replicas from the eligible
/// leader replicas (ELR). Stop the heartbeats first, because the controller accepts the new registration only after the
/// old session has expired. The metadata publisher applies the resulting metadata.
///
/// # Errors
/// As [`register`].
pub async fn register_as_unclean(
    metadata: &MetadataCache,
    controllers: &Controllers,
    logs: &Arc<LogManager>,
    replacement: &Replacement,
    first: BrokerRegistration,
) -> anyhow::Result<()> {
    warn!("an eligible replica has lost records since the clean shutdown; registering again, as after a crash");
    let registration = BrokerRegistration { previous_epoch: BrokerEpoch(-1), ..first };
    register_incarnation(metadata, controllers, logs, replacement, registration).await.map(drop)
}

/// The result of a registration.
struct Registered {
    /// Metadata that includes the new registration.
    published: Published,
    /// The epoch of the broker's previous registration, if it had one.
    replaced_epoch: Option<BrokerEpoch>,
}

async fn register_incarnation(
    metadata: &MetadataCache,
    controllers: &Controllers,
    logs: &Arc<LogManager>,
    replacement: &Replacement,
    registration: BrokerRegistration,
) -> anyhow::Result<Registered> {
    let request = registration_request(metadata, metadata.cluster_id(), registration);
    replacement.note_own(Uuid(request.incarnation_id));
    let timeout_ms = metadata.config().kraft.initial_broker_registration_timeout_ms.max(1);
    let deadline = host::clock::monotonic().plus_ms(timeout_ms.unsigned_abs().into());
    let mut wait = LastingWait::default();
    let Epochs { new: epoch, replaced: replaced_epoch } = loop {
        let reason = match try_to_register(metadata, controllers, logs, &request).await? {
            Ok(epochs) => break epochs,
            Err(reason) => reason,
        };
        if wait.should_report(&reason) {
            warn!(reason, "this broker is not registered with the controller yet; retrying");
        }
        if host::clock::monotonic() >= deadline {
            bail!("no controller has registered this broker within {timeout_ms} ms: {reason}");
        }
        controllers.pause().await;
    };
    metadata.set_epoch(epoch);
    let id = metadata.id();
    let registration_applied =
        controllers.until_applied(|image| image.brokers.get(&id).is_some_and(|it| it.broker_epoch >= epoch));
    let applied = host::task::timeout_at(deadline, registration_applied)
        .await
        .context("timed out waiting for this broker's registration in the metadata log")?;
    let image = Image::clone(&applied.image);
    info!(epoch = epoch.0, "registered with the controller");
    Ok(Registered { published: Published { image, offset: applied.end.0 - 1 }, replaced_epoch })
}

/// The broker epochs of an accepted registration, and of the one before it.
struct Epochs {
    new: BrokerEpoch,
    replaced: Option<BrokerEpoch>,
}

/// Makes one attempt to register. The inner error is the reason to try again.
async fn try_to_register(
    metadata: &MetadataCache,
    controllers: &Controllers,
    logs: &Arc<LogManager>,
    request: &BrokerRegistrationRequest,
) -> anyhow::Result<Result<Epochs, String>> {
    let image = match controllers.current_image() {
        Ok(image) => image,
        Err(error) => return Ok(Err(error.to_string())),
    };
    let (current, id, logs) = (image.clone(), metadata.id(), logs.clone());
    host::task::blocking(move || checks::require_remembered(&current, id, &logs)).await??;
    let response = match controllers.call(request.clone()).await {
        Ok(response) => response,
        Err(error) => return Ok(Err(error.to_string())),
    };
    match ErrorCode::from_code(response.error_code).unwrap_or(ErrorCode::UnknownServerError) {
        ErrorCode::None => {
            let replaced = image.brokers.get(&id).map(|broker| broker.broker_epoch);
            Ok(Ok(Epochs { new: BrokerEpoch(response.broker_epoch), replaced }))
        }
        // Both errors are temporary. A duplicate registration ends when this broker's previous incarnation is
        // fenced. NOT_CONTROLLER ends when another controller takes over.
        error @ (ErrorCode::DuplicateBrokerRegistration | ErrorCode::NotController) => Ok(Err(error.name().to_owned())),
        error => bail!(checks::rejection(error, &image)),
    }
}
