//! RemoveRaftVoter v0: forwarded to the active controller, and to its successor if it is the voter to remove (KIP-853).

use model::ErrorCode;
use requests::FileSlice;
use wire::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

/// A transfer of the leadership can fail, or end with the same leader.
const MAX_TRANSFERS: usize = 5;

impl Handle<RemoveRaftVoterRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: RemoveRaftVoterRequest,
    ) -> HandlerResponse<RemoveRaftVoterResponse, FileSlice> {
        // Forwarding itself retries only if the controller that resigned is on another node.
        for _ in 0..MAX_TRANSFERS {
            match self.controllers.forward_typed(context, request.clone()).await {
                Some(response) if response.error_code != ErrorCode::NotLeaderOrFollower.code() => {
                    return response.into();
                }
                _ => self.controllers.pause().await,
            }
        }
        RemoveRaftVoterResponse { error_code: ErrorCode::RequestTimedOut.code(), ..Default::default() }.into()
    }
}
