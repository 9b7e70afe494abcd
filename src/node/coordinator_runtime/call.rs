//! Requests to a coordinator, each with its own type of reply.

use std::sync::Arc;

use machine::{Call, ForCall};
use model::ErrorCode;
use wire::{HandlerResponse, Slice};

use crate::coordinator::{Coordinator, PendingReply};
use crate::shard::CoordinatorShard;

/// The pending reply to a request of type `C`, or the error if the request could not be sent.
pub type Pending<M, C> = Result<ForCall<C, PendingReply<M>>, ErrorCode>;

impl<M: CoordinatorShard> Coordinator<M> {
    /// Sends a request. Requests are processed in the order in which they are sent. A reply may be delayed, for example
    /// until the request's records are committed.
    ///
    /// # Errors
    /// Those of [`coordinator_result`].
    pub fn call<C: Call<M::Request, M::Reply>>(self: &Arc<Self>, request: C) -> Pending<M, C> {
        self.send(request.into()).map(ForCall::new)
    }
}

/// Waits for the reply of a coordinator.
///
/// # Errors
/// NOT_COORDINATOR if this broker is not the coordinator, COORDINATOR_LOAD_IN_PROGRESS if the coordinator is still
/// loading, and COORDINATOR_NOT_AVAILABLE if it cannot write.
pub async fn coordinator_result<M: CoordinatorShard, C: Call<M::Request, M::Reply>>(
    pending: Pending<M, C>,
) -> Result<C::Reply, ErrorCode> {
    pending?.into_inner().result().await.and_then(C::reply)
}

/// Calls `respond` to turn a coordinator's reply into a response. If the reply is still pending, returns a delayed
/// response that waits for it.
pub fn coordinator_response<M: CoordinatorShard, C: Call<M::Request, M::Reply>, T: Send + 'static, S: Slice>(
    pending: Pending<M, C>,
    respond: impl FnOnce(Result<C::Reply, ErrorCode>) -> T + Send + 'static,
) -> HandlerResponse<T, S> {
    match pending.map(ForCall::into_inner) {
        Err(error) => respond(Err(error)).into(),
        Ok(PendingReply::Now(result)) => respond(result.and_then(C::reply)).into(),
        Ok(later) => {
            HandlerResponse::Later(Box::pin(async move { respond(later.result().await.and_then(C::reply)).into() }))
        }
    }
}
