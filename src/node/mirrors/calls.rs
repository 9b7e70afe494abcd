//! Errors of the calls to a cluster.

use client::ClientError;

/// Returns the error for an entry that is missing from a response.
pub fn unanswered() -> ClientError {
    ClientError::Connection("the response leaves it out".to_owned())
}
