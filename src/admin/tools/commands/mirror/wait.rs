//! Polls, and says on stderr what a command waits for, and what goes on if it is interrupted.

use std::time::Duration;

use host::clock::{Instant, monotonic};
use model::ErrorCode;

use crate::frame::error::ToolError;
use crate::frame::report::interruption::{self, Signals};
use crate::frame::report::note;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The shortest time between two notes. The reasons contain counts, so they may change with every poll.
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

    /// Prints the `reasons` for waiting from time to time, and sleeps until the next poll.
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

/// Catches Ctrl-C and SIGTERM. The command must not simply exit, because the broker completes a promotion or failover
/// even if the client is gone, and the user needs to learn the outcome.
pub struct Interrupt {
    stop: Signals,
    has_come: bool,
}

impl Interrupt {
    pub fn listen() -> Self {
        Self { stop: interruption::take_over(), has_come: false }
    }

    /// Waits for the broker's answer to the request `order`, even after a first signal. A second signal ends the wait.
    /// `risk` tells the user what the broker may still do after the interruption.
    pub async fn finish<T>(
        &mut self,
        order: impl Future<Output = Result<T, ToolError>>,
        risk: &str,
    ) -> Result<T, ToolError> {
        let mut order = std::pin::pin!(order);
        loop {
            tokio::select! {
                biased;
                result = &mut order => return result,
                _ = self.stop.requested() => {}
            }
            if std::mem::replace(&mut self.has_come, true) {
                return Err(ToolError::Interrupted(format!("interrupted, but {risk}: see `ottla mirror describe`")));
            }
            note(format!("interrupted, but {risk}: waiting for its answer; interrupt again to leave"));
        }
    }

    pub fn has_come(&self) -> bool {
        self.has_come
    }

    /// Ends `work` at the next signal, or at once if one has come.
    pub async fn cancel<T>(&mut self, work: impl Future<Output = Result<T, ToolError>>) -> Result<T, ToolError> {
        if !self.has_come {
            tokio::select! {
                biased;
                _ = self.stop.requested() => self.has_come = true,
                result = work => return result,
            }
        }
        Err(ToolError::Interrupted("interrupted".to_owned()))
    }
}
