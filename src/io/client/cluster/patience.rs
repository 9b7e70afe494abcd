//! Decides how long a client waits for nodes that do not respond.

use std::collections::BTreeMap;
use std::time::Duration;

use host::clock::{Instant, monotonic};

use super::RETRY_INTERVAL;
use crate::error::ClientError;

/// The time limits of a client.
///
/// A client that needs complete results may wait the whole timeout for each request. A client that accepts partial
/// results has one timeout as a budget for all its requests. Each wait may take a third of the remaining budget, so
/// that a frozen node leaves time to ask the healthy ones. Only waits that end without success are subtracted from the
/// budget, so long work on a healthy cluster is never cut short.
#[derive(Debug)]
pub struct Patience {
    timeout: Duration,
    /// What is left of the timeout; `None` if complete results are needed.
    left: Option<Duration>,
    /// The end of the last unsuccessful wait. It prevents nested waits from being counted twice.
    spent_until: Instant,
    /// The brokers that are not asked again until the given time, with the error that they caused.
    given_up: BTreeMap<i32, (Instant, ClientError)>,
}

/// A series of retries.
#[derive(Clone, Copy, Debug)]
pub struct Retries {
    started: Instant,
    deadline: Instant,
}

impl Patience {
    /// Returns the limits of a client that needs complete results.
    pub fn new(timeout: Duration) -> Self {
        Self { timeout, left: None, spent_until: monotonic(), given_up: BTreeMap::new() }
    }

    /// Returns the limits of a client that accepts partial results.
    pub fn partial(timeout: Duration) -> Self {
        Self { left: Some(timeout), ..Self::new(timeout) }
    }

    /// Returns the whole timeout.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns true if partial results are accepted.
    pub fn is_partial(&self) -> bool {
        self.left.is_some()
    }

    /// Returns how long to wait for a connection or a response. Even if earlier waits have used up the timeout, this is
    /// at least a tenth of the timeout, so that a healthy node can still respond.
    pub fn for_response(&self) -> Duration {
        self.for_retries().max(self.timeout / 10)
    }

    fn for_retries(&self) -> Duration {
        self.left.map_or(self.timeout, |left| left / 3)
    }

    /// Starts a series of retries.
    pub fn start_retries(&self) -> Retries {
        let started = monotonic();
        Retries { started, deadline: started.plus(self.for_retries()) }
    }

    /// Sleeps before the next attempt and returns true, or returns false if the time for retries is up.
    pub async fn backs_off(&mut self, retries: Retries) -> bool {
        if monotonic().plus(RETRY_INTERVAL) >= retries.deadline {
            self.spend(retries.started);
            return false;
        }
        host::task::sleep(RETRY_INTERVAL).await;
        true
    }

    /// Records that the wait since `started` was unsuccessful, and subtracts it from the remaining timeout.
    pub fn spend(&mut self, started: Instant) {
        let now = monotonic();
        let spent = now.duration_since(started.max(self.spent_until));
        (self.left, self.spent_until) = (self.left.map(|left| left.saturating_sub(spent)), now);
    }

    /// If partial results are accepted, makes further requests to a broker fail at once with `error`.
    pub fn give_up_on(&mut self, broker: i32, error: &ClientError) {
        if self.is_partial() && self.given_up(broker).is_none() {
            self.given_up.insert(broker, (monotonic().plus(self.timeout), error.clone()));
        }
    }

    /// Returns the error of a broker that is not asked again.
    pub fn given_up(&self, broker: i32) -> Option<ClientError> {
        self.given_up.get(&broker).filter(|(until, _)| monotonic() < *until).map(|(_, error)| error.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn any_number_of_waits_in_vain_fit_into_the_timeout() {
        let (started, mut patience) = (monotonic(), Patience::partial(Duration::from_secs(30)));
        for _ in 0..1_000 {
            let retries = patience.start_retries();
            while patience.backs_off(retries).await {}
        }
        assert!((29_000..=30_000).contains(&started.elapsed_ms()), "{}", started.elapsed_ms());
        assert_eq!(patience.for_response(), Duration::from_secs(3));
    }

    #[tokio::test(start_paused = true)]
    async fn useful_work_does_not_use_up_the_timeout() {
        let patience = Patience::partial(Duration::from_secs(30));
        host::task::sleep(Duration::from_secs(100)).await;
        assert_eq!(patience.for_response(), Duration::from_secs(10));
    }
}
