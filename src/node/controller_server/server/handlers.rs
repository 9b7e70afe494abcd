//! Handlers of the controller's APIs, one file per API or family of APIs.

mod allocate_producer_ids;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition;
mod alter_partition_reassignments;
mod alter_user_scram_credentials;
mod api_versions;
mod assign_replicas_to_dirs;
mod broker_heartbeat;
mod broker_registration;
mod controller_registration;
mod create_acls;
mod create_partitions;
mod create_topics;
mod delegation_tokens;
mod delete_acls;
mod delete_topics;
mod describe_acls;
mod describe_cluster;
mod describe_configs;
mod describe_quorum;
mod describe_user_scram_credentials;
mod elect_leaders;
mod envelope;
mod fetch;
mod fetch_snapshot;
mod list_partition_reassignments;
mod raft_voters;
mod sasl;
mod unregister_broker;
mod unregister_controller;
mod update_features;

use std::sync::atomic::Ordering;

use controller::{ApiError, Reply};
use model::ErrorCode;
use quorum::SubmitError;
use wire::Context;

pub use describe_quorum::METADATA_TOPIC;
pub use envelope::APPLIED;

/// Returns the error for CreateAcls and DeleteAcls when no authorizer is configured.
fn no_authorizer() -> ApiError {
    ApiError::new(ErrorCode::SecurityDisabled, "No Authorizer is configured.")
}

/// Returns the error for a request that was submitted to the controller, but did not get the expected reply.
fn submit_error(context: &Context, result: &Result<Reply, SubmitError>) -> ApiError {
    match result {
        Err(SubmitError::TooLarge) => controller::batch_too_large(),
        _ => not_controller(context),
    }
}

/// Returns NOT_CONTROLLER. If the request arrived in an Envelope, the Envelope fails too, so that the broker retries.
///
/// Brokers use these handlers too: if a broker fails to forward a request, it runs the handler locally, only to build
/// the error response. In that case this function returns the forwarding error instead of NOT_CONTROLLER.
fn not_controller(context: &Context) -> ApiError {
    context.session().got_not_controller.store(true, Ordering::Relaxed);
    ApiError::code(context.session().forwarding_error.unwrap_or(ErrorCode::NotController))
}
