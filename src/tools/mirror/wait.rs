//! Polls, and says on stderr what a command waits for.

use std::time::Duration;

use host::clock::{Instant, monotonic};
use model::ErrorCode;

use crate::error::ToolError;
use crate::report::note;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Reasons have counts, which change with every poll.
const NOTE_INTERVAL_MS: u64 = 2_000;
const MAX_REASONS: usize = 21;

pub struct Wait {
    pub started: Instant,
    max_ms: Option<i64>,
    shown: Vec<String>,
    shown_at: Instant,
}

impl Wait {
    pub fn new(max_ms: Option<i64>) -> Self {
        Self { started: monotonic(), max_ms, shown: Vec::new(), shown_at: monotonic() }
    }

    /// Sleeps before the next poll.
    ///
    /// # Errors
    /// The time is up.
    pub async fn because(&mut self, mut reasons: Vec<String>) -> Result<(), ToolError> {
        if reasons.len() > MAX_REASONS {
            let more = reasons.split_off(MAX_REASONS - 1).len();
            reasons.push(format!("and {more} more"));
        }
        if self.max_ms.is_some_and(|max| self.started.elapsed_ms() >= max.unsigned_abs()) {
            let message = format!("`--max-wait` has passed: {}", reasons.join("; "));
            return Err(ToolError::kafka(ErrorCode::RequestTimedOut, message));
        }
        if reasons != self.shown && self.shown_at.elapsed_ms() >= NOTE_INTERVAL_MS {
            for reason in &reasons {
                note(format!("waiting: {reason}"));
            }
            (self.shown, self.shown_at) = (reasons, monotonic());
        }
        host::task::sleep(POLL_INTERVAL).await;
        Ok(())
    }
}
