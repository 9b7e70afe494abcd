//! Limits the error messages of a reply that has a result for each partition.

use crate::ApiError;

/// The number of bytes that are left for the error messages of one reply.
///
/// A request names a topic once, and needs only four bytes for each partition. But each partition's error message
/// repeats the topic's name. Without a limit, a request of 40 KiB with a very long name would get a reply of 64 MiB,
/// which is copied several times on its way to the client.
pub(crate) struct MessageBudget {
    bytes_left: usize,
}

impl MessageBudget {
    /// Enough for the messages of tens of thousands of partitions.
    const BYTES: usize = 4 << 20;

    pub(crate) fn new() -> Self {
        Self { bytes_left: Self::BYTES }
    }

    /// Returns the result, but without its error message if that does not fit. Clients then show their own text for the
    /// error code.
    pub(crate) fn fit(&mut self, result: Result<(), ApiError>) -> Result<(), ApiError> {
        let Err(error) = result else { return Ok(()) };
        let bytes = error.message.as_ref().map_or(0, String::len);
        if bytes > self.bytes_left {
            return Err(ApiError::code(error.code));
        }
        self.bytes_left -= bytes;
        Err(error)
    }
}
