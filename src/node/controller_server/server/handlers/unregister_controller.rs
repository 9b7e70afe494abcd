//! UnregisterController v0: removes the registration of a controller (KIP-1312).

use controller::{Event, Reply};
use model::acl::AclOperation;
use requests::FileSlice;
use wire::messages::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};
use wire::{Context, Handle, HandlerResponse};

use super::submit_error;
use crate::server::ControllerNode;

impl Handle<UnregisterControllerRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: UnregisterControllerRequest,
    ) -> HandlerResponse<UnregisterControllerResponse, FileSlice> {
        let id = request.controller_id;
        let event = Event::UnregisterController { id, is_voter: self.voter_ids().contains(&id) };
        let result = match self.authorization(context).check_cluster(AclOperation::Alter) {
            Err(error) => Err(error),
            Ok(()) => match self.submit_for(context, event).await {
                Ok(Reply::UnregisterController(result)) => result,
                other => Err(submit_error(context, &other)),
            },
        };
        // On success, Kafka sends an empty message rather than none.
        let (error_code, error_message) =
            result.map_or_else(|it| (it.code.code(), it.message), |()| (0, Some(String::new())));
        UnregisterControllerResponse { error_code, error_message, ..Default::default() }.into()
    }
}
