//! AlterUserScramCredentials v0: creates, replaces and deletes the SCRAM credentials of users (KIP-554).

use bytes::Bytes;
use controller::{AlterScramCredentials, ApiError, Event, Reply, ScramDeletion, ScramUpsertion};
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use kafka_protocol::protocol::StrBytes;
use model::ErrorCode;
use model::acl::AclOperation;
use requests::FileSlice;
use requests::text::{text, text_or_null};
use security::scram::SaltedPassword;
use sorting::Collect as _;
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

impl Handle<AlterUserScramCredentialsRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: AlterUserScramCredentialsRequest,
    ) -> HandlerResponse<AlterUserScramCredentialsResponse, FileSlice> {
        let users = request.deletions.iter().map(|it| &it.name).chain(request.upsertions.iter().map(|it| &it.name));
        let users: Vec<StrBytes> = users.cloned().collect();
        let reject_all = |error: ApiError| {
            let users = users.iter().map(|name| (name.to_string(), Err(error.clone())));
            users.collect_map().into_iter().collect()
        };
        let rights = self.authorization(context);
        let sets_own = request.upsertions.iter().any(|it| it.name.as_str() == context.session().principal.name);
        let results = match rights.check_cluster(AclOperation::Alter) {
            Err(error) => reject_all(error),
            Ok(()) if sets_own && !rights.may_shed_groups() => {
                let message = "A user whose group has a DENY cannot set its own password.";
                reject_all(ApiError::new(ErrorCode::ClusterAuthorizationFailed, message))
            }
            Ok(()) => match self.submit_for(context, Event::AlterScramCredentials(event(request))).await {
                Ok(Reply::AlterScramCredentials(results)) => results,
                other => reject_all(submit_error(context, &other)),
            },
        };
        let results = results.into_iter().map(|(user, result)| {
            let entry = AlterUserScramCredentialsResult::default().with_user(text(user)).with_error_message(None);
            match result {
                Ok(()) => entry,
                Err(error) => entry.with_error_code(error.code.code()).with_error_message(text_or_null(error.message)),
            }
        });
        AlterUserScramCredentialsResponse::default().with_results(results.collect()).into()
    }
}

/// Consumes the request, so that its entries are not in memory twice while the controller decides.
fn event(request: AlterUserScramCredentialsRequest) -> AlterScramCredentials {
    let deletions =
        request.deletions.iter().map(|it| ScramDeletion { user: it.name.to_string(), mechanism: it.mechanism });
    let upsertions = request.upsertions.iter().map(|it| ScramUpsertion {
        user: it.name.to_string(),
        mechanism: it.mechanism,
        iterations: it.iterations,
        // Copy the salt, so that the metadata image does not keep the whole request buffer alive.
        salt: Bytes::copy_from_slice(&it.salt),
        password: SaltedPassword(it.salted_password.clone()),
    });
    AlterScramCredentials { deletions: deletions.collect(), upsertions: upsertions.collect() }
}
