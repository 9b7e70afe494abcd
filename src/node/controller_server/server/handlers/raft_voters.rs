//! AddRaftVoter v0 and v1, RemoveRaftVoter v0 and UpdateRaftVoter v0: change the voters of a dynamic quorum (KIP-853).

use std::sync::atomic::Ordering;
use std::time::Duration;

use controller::ApiError;
use model::acl::AclOperation;
use model::{DirectoryId, ErrorCode, NodeId};
use quorum::{Endpoint, Reconfiguration, ReplicaKey, SubmitError, VoterChangeError};
use requests::FileSlice;
use requests::audit::{Caller, Outcome};
use wire::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use wire::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use wire::messages::update_raft_voter::{CurrentLeader, UpdateRaftVoterRequest, UpdateRaftVoterResponse};
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

/// The longest wait for a new voter to catch up. The timeout error must reach a forwarding broker before that broker
/// gives up on the request.
const MAX_CATCH_UP: Duration = Duration::from_secs(15);

impl Handle<AddRaftVoterRequest> for ControllerNode {
    /// Responds once the change is committed, even if `ack_when_committed` allows an earlier response.
    async fn handle(
        &self,
        context: &Context,
        request: AddRaftVoterRequest,
    ) -> HandlerResponse<AddRaftVoterResponse, FileSlice> {
        let added = async {
            let voters = self.reconfiguration(context, AclOperation::Alter, request.cluster_id.as_deref())?;
            let key = voter_key("Add", request.voter_id, request.voter_directory_id)?;
            let endpoints = request.listeners.iter().map(|it| endpoint(&it.name, &it.host, it.port)).collect();
            let timeout = Duration::from_millis(request.timeout_ms.max(0).unsigned_abs().into()).min(MAX_CATCH_UP);
            self.change_voters(context, key.id, voters.add(key, endpoints, timeout)).await
        };
        let (error_code, error_message) = outcome(added.await);
        AddRaftVoterResponse { error_code, error_message, ..Default::default() }.into()
    }
}

impl Handle<RemoveRaftVoterRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: RemoveRaftVoterRequest,
    ) -> HandlerResponse<RemoveRaftVoterResponse, FileSlice> {
        let removed = async {
            let voters = self.reconfiguration(context, AclOperation::Alter, request.cluster_id.as_deref())?;
            let key = voter_key("Remove", request.voter_id, request.voter_directory_id)?;
            self.change_voters(context, key.id, voters.remove(key)).await
        };
        let (error_code, error_message) = outcome(removed.await);
        RemoveRaftVoterResponse { error_code, error_message, ..Default::default() }.into()
    }
}

impl Handle<UpdateRaftVoterRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: UpdateRaftVoterRequest,
    ) -> HandlerResponse<UpdateRaftVoterResponse, FileSlice> {
        let response = UpdateRaftVoterResponse::default();
        if let Err(error) = self.authorization(context).check_cluster(AclOperation::ClusterAction) {
            return UpdateRaftVoterResponse { error_code: error.code.code(), ..response }.into();
        }
        let (error_code, _) = outcome(self.update_voter(context, request).await);
        let status = self.status.borrow().clone();
        let listener = &context.session().listener;
        let (host, port) = status.leader.and_then(|leader| self.address_on(listener, leader)).unwrap_or_default();
        let current_leader = CurrentLeader {
            leader_id: status.leader.unwrap_or(NodeId::NONE),
            leader_epoch: status.epoch,
            host,
            port: port.into(),
            ..Default::default()
        };
        UpdateRaftVoterResponse { error_code, current_leader, ..response }.into()
    }
}

impl ControllerNode {
    /// Waits for a change of the voters, and writes its audit line.
    async fn change_voters(
        &self,
        context: &Context,
        voter: NodeId,
        change: impl Future<Output = Result<(), VoterChangeError>>,
    ) -> Result<(), ApiError> {
        let voters = || format!("voters={}", Vec::from_iter(self.voter_ids().iter().map(NodeId::to_string)).join(","));
        let old = voters();
        let result = change.await.map_err(|error| api_error(context, &error));
        let caller = Caller::of(context);
        let resource = format!("controller {voter}");
        match &result {
            Ok(()) => caller.changed(&resource, &old, &voters()),
            Err(error) if matches!(error.code, ErrorCode::NotLeaderOrFollower | ErrorCode::RequestTimedOut) => {
                caller.log(Outcome::Unknown, &resource, &old, "");
            }
            Err(error) => caller.refused(&resource, error),
        }
        result
    }

    async fn update_voter(&self, context: &Context, request: UpdateRaftVoterRequest) -> Result<(), ApiError> {
        self.check_cluster_id(request.cluster_id.as_deref())?;
        let epoch = self.status.borrow().epoch;
        if request.current_leader_epoch != epoch {
            let is_stale = request.current_leader_epoch < epoch;
            return Err(ApiError::code(if is_stale {
                ErrorCode::FencedLeaderEpoch
            } else {
                ErrorCode::UnknownLeaderEpoch
            }));
        }
        let voters = self.reconfiguration(context, AclOperation::ClusterAction, None)?;
        let key = voter_key("Update", request.voter_id, request.voter_directory_id)?;
        let (supported, level) = (&request.k_raft_version_feature, self.images.borrow().kraft_version);
        if !(0..=level).contains(&supported.min_supported_version) || supported.max_supported_version < level {
            return Err(ApiError::code(ErrorCode::InvalidRequest));
        }
        let endpoints = request.listeners.iter().map(|it| endpoint(&it.name, &it.host, it.port)).collect();
        voters.update(key, endpoints).await.map_err(|error| api_error(context, &error))
    }

    /// Returns the handle that changes the voters. Fails unless the client is authorized, any given cluster id matches,
    /// and this node is the active controller.
    fn reconfiguration(
        &self,
        context: &Context,
        operation: AclOperation,
        cluster_id: Option<&str>,
    ) -> Result<&Reconfiguration, ApiError> {
        if !self.authorization(context).cluster(operation) {
            return Err(ApiError::new(ErrorCode::ClusterAuthorizationFailed, "Cluster authorization failed."));
        }
        self.check_cluster_id(cluster_id)?;
        let quorum = self.quorum.as_ref().filter(|_| self.is_active());
        quorum.map(|quorum| quorum.reconfiguration()).ok_or_else(|| not_leader(context))
    }

    fn check_cluster_id(&self, given: Option<&str>) -> Result<(), ApiError> {
        let Some(given) = given.filter(|given| *given != self.cluster_id.0) else { return Ok(()) };
        let message = format!("The given id \"{given}\" doesn't match the cluster id \"{}\"", self.cluster_id);
        Err(ApiError::new(ErrorCode::InconsistentClusterId, message))
    }
}

fn voter_key(action: &str, id: NodeId, directory: DirectoryId) -> Result<ReplicaKey, ApiError> {
    if id.0 < 0 || directory.is_zero() {
        let message = format!("{action} voter request didn't include a valid voter");
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    Ok(ReplicaKey { id, directory })
}

fn endpoint(listener: &str, host: &str, port: u16) -> Endpoint {
    Endpoint { listener: listener.to_uppercase(), host: host.to_owned(), port }
}

/// Returns a response's error code and message.
fn outcome(result: Result<(), ApiError>) -> (i16, Option<String>) {
    result.map_or_else(|error| (error.code.code(), error.message), |()| (ErrorCode::None.code(), None))
}

fn api_error(context: &Context, error: &VoterChangeError) -> ApiError {
    let code = match error {
        VoterChangeError::Submit(SubmitError::NotController { .. } | SubmitError::ShutDown) => {
            return not_leader(context);
        }
        VoterChangeError::Submit(SubmitError::Failed(_) | SubmitError::TooLarge) => ErrorCode::UnknownServerError,
        VoterChangeError::Submit(SubmitError::NoMajority)
        | VoterChangeError::Unavailable(_)
        | VoterChangeError::TimedOut => ErrorCode::RequestTimedOut,
        VoterChangeError::Static(_) => ErrorCode::UnsupportedVersion,
        VoterChangeError::Duplicate(..) => ErrorCode::DuplicateVoter,
        VoterChangeError::NotFound(..) => ErrorCode::VoterNotFound,
        VoterChangeError::Invalid(_) => ErrorCode::InvalidRequest,
    };
    ApiError::new(code, error.to_string())
}

/// As [`super::not_controller`], with the code that Kafka's Raft layer uses.
fn not_leader(context: &Context) -> ApiError {
    context.session().got_not_controller.store(true, Ordering::Relaxed);
    ApiError::code(context.session().forwarding_error.unwrap_or(ErrorCode::NotLeaderOrFollower))
}
