//! Polling with a time limit.
//!
//! An attempt succeeds, is not ready ([`ready_if`], [`not_yet`]) and is repeated, or fails and ends the wait.

use std::fmt::{self, Display};
use std::time::Duration;

use anyhow::{Error, Result, ensure};

use crate::kit::Stopwatch;
use crate::pause;

/// How long a state may take to come about on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(240);

#[derive(Debug)]
struct NotYet(String);

impl Display for NotYet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// Turns a message or an error into an error that [`until`] retries.
pub fn not_yet(why: impl Display) -> Error {
    Error::msg(NotYet(format!("{why:#}")))
}

/// Evaluates to `Ok(())` if the condition holds, and otherwise to [`not_yet`] with the formatted message.
macro_rules! ready_if {
    ($condition:expr, $($message:tt)+) => {
        if $condition { Ok(()) } else { Err($crate::wait::not_yet(format!($($message)+))) }
    };
}
pub(crate) use ready_if;

/// Repeats `attempt`, with short pauses, while it returns [`not_yet`]. Makes at least one attempt.
///
/// # Errors
/// Any other error, at once. After `limit`, a timeout with the last attempt's message.
pub fn until<T>(limit: Duration, attempt: impl FnMut() -> Result<T>) -> Result<T> {
    until_every(limit, pause::SHORT, attempt)
}

/// Like [`until`], but pauses for `interval` between attempts.
///
/// # Errors
/// Those of [`until`].
pub fn until_every<T>(limit: Duration, interval: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let since = Stopwatch::start();
    loop {
        let why = match attempt() {
            Err(error) if error.is::<NotYet>() => error,
            result => return result,
        };
        // The timeout is a new error, so that an enclosing wait does not take it for `NotYet`.
        ensure!(since.left_of(limit).is_some(), "timed out after {limit:?}: {why:#}");
        pause::until(Stopwatch::start(), interval);
    }
}

/// Like [`until`], but retries every error.
///
/// # Errors
/// The last error, if no attempt succeeds in time.
pub fn retry<T>(limit: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    until(limit, || attempt().map_err(not_yet))
}

/// Retries every error for [`TIMEOUT`], with pauses of 50 ms.
///
/// # Errors
/// The last error, if no attempt succeeds in time.
pub fn eventually<T>(what: &str, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    until_every(TIMEOUT, Duration::from_millis(50), || {
        attempt().map_err(|error| not_yet(format!("waiting until {what}: {error:#}")))
    })
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn only_retry_goes_on_after_a_fatal_error() {
        let attempts = || {
            let mut results = [Err(not_yet("starting")), Err(anyhow!("exited")), Ok(7)].into_iter();
            move || results.next().unwrap()
        };
        assert_eq!(until(TIMEOUT, attempts()).unwrap_err().to_string(), "exited");
        assert_eq!(retry(TIMEOUT, attempts()).unwrap(), 7);
    }

    #[test]
    fn a_timeout_has_the_message_and_ends_an_enclosing_wait() {
        let mut count = 0;
        let result = until(TIMEOUT, || {
            count += 1;
            until(Duration::ZERO, || ready_if!(count > 1, "the count is {count}"))
        });
        assert_eq!(result.unwrap_err().to_string(), "timed out after 0ns: the count is 1");
    }
}
