//! RemoveRaftVoter v0 (KIP-853). The request is forwarded to the active controller. If that controller is the voter to
//! remove, it hands over its leadership, and the request is forwarded again to its successor.

use model::ErrorCode;
use requests::FileSlice;
use wire::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use wire::{Context, Handle, HandlerResponse};

use crate::node::Node;

/// The maximum number of attempts. Several may be needed, because a transfer of the leadership can fail, or end with
/// the same leader.
const MAX_TRANSFERS: usize = 5;

impl Handle<RemoveRaftVoterRequest> for Node {
    async fn handle(
        &self,
        context: &Context,
        request: RemoveRaftVoterRequest,
    ) -> HandlerResponse<RemoveRaftVoterResponse, FileSlice> {
        // Retry here: `forward_typed` retries by itself only if the controller that resigned is on another node.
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
