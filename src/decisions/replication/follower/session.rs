//! The client's side of a fetch session (KIP-227, `FetchSessionHandler`): session id and epoch of the next Fetch
//! request.

use model::ErrorCode;

use crate::fetch_sessions::{INITIAL_EPOCH, INVALID_SESSION_ID};

/// The top-level fields of a Fetch response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionStatus {
    /// The top-level error.
    pub error: ErrorCode,
    /// The session id for the next request; 0 if there is no session.
    pub session_id: i32,
}

/// The fetch session with one leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FetchSessionHandler {
    id: i32,
    epoch: i32,
}

impl FetchSessionHandler {
    pub(super) fn id(self) -> i32 {
        self.id
    }

    pub(super) fn epoch(self) -> i32 {
        self.epoch
    }

    /// Returns true if the next request must contain all partitions.
    pub(super) fn is_full(self) -> bool {
        self.epoch == INITIAL_EPOCH
    }

    /// Applies a response.
    ///
    /// # Errors
    /// The top-level error of the response. The next request then opens a new session, and closes the current session
    /// if it still exists.
    pub(super) fn on_response(&mut self, status: SessionStatus) -> Result<(), ErrorCode> {
        match status.error {
            ErrorCode::None => {}
            ErrorCode::FetchSessionIdNotFound => {
                *self = Self::default();
                return Err(status.error);
            }
            error => {
                self.restart();
                return Err(error);
            }
        }
        *self = match status.session_id {
            INVALID_SESSION_ID => Self::default(),
            id => Self { id, epoch: if self.epoch == i32::MAX { 1 } else { self.epoch + 1 } },
        };
        Ok(())
    }

    /// Makes the next request replace the current session with a new one. Call this when the follower no longer knows
    /// which session epoch the leader expects.
    pub(super) fn restart(&mut self) {
        self.epoch = INITIAL_EPOCH;
    }
}
