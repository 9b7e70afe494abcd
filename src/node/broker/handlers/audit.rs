//! The audit lines of the changes that a broker decides itself.

pub(super) mod mirrors;
pub(super) mod offsets;
pub(super) mod streaks;
pub(super) mod transactions;

use model::{ApiError, ErrorCode};
use requests::audit::{Caller, Outcome};
use wire::HandlerResponse;

/// Responds with the result of `work`. The work runs to its end even if the client disconnects, so that its audit lines
/// are always written.
pub(super) fn to_the_end<T: Send + 'static, S: 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> HandlerResponse<T, S> {
    let task = host::task::spawn(work);
    HandlerResponse::Later(Box::pin(async { task.await.map_or(HandlerResponse::Close, HandlerResponse::Now) }))
}

/// Logs a change that has ended with `code`.
pub(super) fn log(caller: &Caller, code: ErrorCode, resource: &str, old: &str, new: &str) {
    match code {
        ErrorCode::None => caller.changed(resource, old, new),
        // Log nothing: the client will retry, here or at another broker.
        ErrorCode::NotLeaderOrFollower | ErrorCode::CoordinatorLoadInProgress => {}
        ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable | ErrorCode::RequestTimedOut => {
            caller.log(Outcome::Unknown, resource, old, new);
        }
        code => caller.log(Outcome::Refused(&ApiError::code(code)), resource, old, new),
    }
}
