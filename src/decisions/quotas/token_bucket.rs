//! A token bucket (`TokenBucket`, KIP-599): its capacity is the quota per second times the length of the quota window.

use model::Timestamp;

use crate::Window;

/// A client's token balance. It goes negative when a request overdraws the bucket.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TokenBucket {
    tokens: f64,
    /// Tokens per second.
    quota: f64,
    updated: Timestamp,
}

impl TokenBucket {
    /// Returns a full bucket.
    pub fn new(quota: f64, window: Window, now: Timestamp) -> Self {
        Self { tokens: quota * window.seconds(), quota, updated: now }
    }

    /// Adds the tokens accrued since the last update, and sets the quota.
    pub fn refill(&mut self, quota: f64, window: Window, now: Timestamp) {
        let seconds = now.ms_since(self.updated).max(0) as f64 / 1_000.0;
        self.tokens = (self.tokens + quota * seconds).min(quota * window.seconds());
        (self.quota, self.updated) = (quota, now);
    }

    /// Takes tokens, even if that overdraws the bucket.
    pub fn take(&mut self, tokens: f64) {
        self.tokens -= tokens;
    }

    /// Returns the time in milliseconds until the balance is back at zero; 0 if it is not negative.
    pub fn throttle_ms(&self) -> i64 {
        if self.tokens < 0.0 { (-self.tokens / self.quota * 1_000.0).round() as i64 } else { 0 }
    }

    /// Refills the bucket, and returns true if it is then full. A full bucket is equivalent to a new one.
    pub fn is_full(&mut self, window: Window, now: Timestamp) -> bool {
        self.refill(self.quota, window, now);
        self.tokens >= self.quota * window.seconds()
    }
}
