//! Registers this controller's endpoints and features with the active controller, at startup and after it
//! was unregistered (`ControllerRegistrationManager`, KIP-919).

use std::sync::Arc;

use controller::rules;
use host::task::JoinHandle;
use host::troubles::Trouble;
use kafka_protocol::messages::ControllerRegistrationRequest;
use kafka_protocol::messages::controller_registration_request::{Feature, Listener};
use metadata::records::ControllerEndpoint;
use metadata::{Image, MetadataVersion};
use model::{ErrorCode, NodeId, Uuid};
use quorum::LastingWait;
use requests::text::text;

use crate::channel::{ControllerError, Controllers};

/// The registration task. Start it once the controller's listener accepts requests.
pub struct ControllerRegistration {
    task: JoinHandle<()>,
}

impl ControllerRegistration {
    /// Starts the task. `defaults` is the text of [`rules::file_defaults`].
    pub fn start(
        controllers: Controllers,
        node_id: NodeId,
        endpoints: Vec<ControllerEndpoint>,
        defaults: &str,
    ) -> Self {
        let incarnation: Uuid = host::random::uuid();
        let request = request(node_id, incarnation, endpoints, defaults);
        let controllers = Arc::new(controllers);
        let register = move || stay_registered(controllers.clone(), node_id, incarnation, request.clone());
        Self { task: host::task::spawn(host::task::restart_on_panic("registration of the controller", register)) }
    }

    /// Cancels the task without waiting for it.
    pub fn abort(&self) {
        self.task.abort();
    }

    /// Cancels the task and waits for it to exit.
    pub async fn stop(mut self) {
        self.abort();
        // Ignore the error, which says only that the task was cancelled.
        let _ = (&mut self.task).await;
    }
}

/// Cancels the task, which never ends by itself and would keep the quorum and its directory open.
impl Drop for ControllerRegistration {
    fn drop(&mut self) {
        self.abort();
    }
}

async fn stay_registered(
    controllers: Arc<Controllers>,
    node_id: NodeId,
    incarnation: Uuid,
    request: ControllerRegistrationRequest,
) {
    loop {
        register(&controllers, node_id, incarnation, &request).await;
        controllers.until_applied(|image| !image.controllers.contains_key(&node_id)).await;
    }
}

/// Returns once the registration is in this node's metadata.
async fn register(
    controllers: &Controllers,
    node_id: NodeId,
    incarnation: Uuid,
    request: &ControllerRegistrationRequest,
) {
    let is_registered = |image: &Image| {
        image.controllers.get(&node_id).is_some_and(|registered| registered.incarnation_id == incarnation)
    };
    let (mut wait, mut failing) = (LastingWait::default(), None);
    loop {
        controllers.until_applied(may_register).await;
        let reason = match controllers.call(request.clone()).await.map(|it| ErrorCode::from_code(it.error_code)) {
            Ok(Some(ErrorCode::None)) => break,
            Ok(code) => Some(code.map_or("an unknown error", ErrorCode::name).to_owned()),
            // No active controller is known. The quorum reports that already, so do not report it here too.
            Err(ControllerError::Unknown) => None,
            Err(error) => Some(error.to_string()),
        };
        if let Some(reason) = &reason {
            Trouble::Controller.keep(&mut failing, "its registration", reason);
        }
        if let Some(reason) = reason.filter(|reason| wait.should_report(reason)) {
            tracing::warn!(reason, "this controller is not registered with the active controller yet; retrying");
        }
        controllers.pause().await;
    }
    controllers.until_applied(is_registered).await;
}

/// Returns true if the metadata version supports controller registration, or is not known yet.
///
/// A controller that has lost its log must not wait to learn the version, or it might wait forever. A leader that runs
/// an earlier release notices the loss, and sends the log again, only when it replicates a new record. In an idle
/// cluster, the only new record would be this controller's registration.
fn may_register(image: &Image) -> bool {
    image.metadata_version().is_none_or(MetadataVersion::has_controller_registration)
}

fn request(
    node_id: NodeId,
    incarnation: Uuid,
    endpoints: Vec<ControllerEndpoint>,
    defaults: &str,
) -> ControllerRegistrationRequest {
    let listeners = endpoints.into_iter().map(|endpoint| {
        Listener::default()
            .with_name(text(endpoint.name))
            .with_host(text(endpoint.host))
            .with_port(endpoint.port)
            .with_security_protocol(endpoint.security_protocol)
    });
    let features = quorum::SUPPORTED.iter().map(|feature| {
        Feature::default()
            .with_name(text(feature.name))
            .with_min_supported_version(feature.min)
            .with_max_supported_version(feature.max)
    });
    let defaults = rules::file_defaults_feature(defaults.as_bytes());
    let features = features.chain(defaults.map(|feature| Feature::default().with_name(text(feature.name))));
    ControllerRegistrationRequest::default()
        .with_controller_id(node_id.0)
        .with_incarnation_id(incarnation.0)
        .with_zk_migration_ready(false)
        .with_listeners(listeners.collect())
        .with_features(features.collect())
}
