//! Creating topics, deleting topics and adding partitions (`ReplicationControlManager`).

pub(crate) mod assignment;
mod create;
mod create_partitions;
mod delete;

use model::ErrorCode;

use crate::ApiError;
pub(crate) use create_partitions::new_partitions;

/// The maximum number of partitions in one CreateTopics request, so that its records fit into one batch.
const MAX_PARTITIONS: i64 = 10_000;
/// The maximum number of records for one request (`QuorumController.MAX_RECORDS_PER_USER_OP`).
pub(crate) const MAX_RECORDS: usize = 10_000;

/// Returns the error for a request that is too large to be applied at once.
pub fn batch_too_large() -> ApiError {
    policy("Unable to perform excessively large batch operation.")
}

pub(crate) fn policy(message: &str) -> ApiError {
    ApiError::new(ErrorCode::PolicyViolation, message)
}

fn duplicate() -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, "Duplicate topic name.")
}
