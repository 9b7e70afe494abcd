//! The traffic between one topic and remote storage (KIP-405).

use crate::Counter;

/// Counts this broker's requests to remote storage for one topic.
#[derive(Debug, Default)]
pub struct RemoteMetrics {
    /// Attempts to copy a segment.
    pub copy_requests: Counter,
    /// Attempts to copy a segment that failed.
    pub copy_errors: Counter,
    /// The bytes of the copied segments, before any compression.
    pub copy_bytes: Counter,
    /// Reads below the local log start offset, one for each partition of a request.
    pub fetch_requests: Counter,
    /// Reads that failed.
    pub fetch_errors: Counter,
    /// The record bytes that the reads returned.
    pub fetch_bytes: Counter,
    /// Attempts to delete a segment.
    pub delete_requests: Counter,
    /// Attempts to delete a segment that failed.
    pub delete_errors: Counter,
    /// Attempts of a follower to rebuild its leader epochs and producer state from a remote segment.
    pub build_aux_state_requests: Counter,
    /// Attempts to rebuild that failed.
    pub build_aux_state_errors: Counter,
}

impl RemoteMetrics {
    /// Returns the counters, in the order of the fields.
    pub fn counters(&self) -> [&Counter; 10] {
        [
            &self.copy_requests,
            &self.copy_errors,
            &self.copy_bytes,
            &self.fetch_requests,
            &self.fetch_errors,
            &self.fetch_bytes,
            &self.delete_requests,
            &self.delete_errors,
            &self.build_aux_state_requests,
            &self.build_aux_state_errors,
        ]
    }
}
