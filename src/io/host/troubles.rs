//! The lasting failures of this process, for `ottla cluster health`, the metrics and the alerts.
//!
//! Code that logs a failure and keeps running also reports the failure here. Which call to use depends on how the
//! failure ends:
//!
//! | the failure ends when | call |
//! |---|---|
//! | the caller drops a guard value | [`Trouble::hold`] or [`Trouble::keep`] |
//! | a repeated attempt has not failed for a while | [`Trouble::recurs`] |
//! | the code that failed reports that it has succeeded | [`Trouble::begin`] and [`Trouble::end`] |
//!
//! Some kinds of [`Trouble`] [are warnings](Trouble::is_warning) about a failure that has not happened yet, such as a
//! certificate that will soon expire. They are reported with the same calls.

mod kinds;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

pub use kinds::Trouble;
use parking_lot::Mutex;

use crate::clock::{Instant, monotonic};
use crate::system::PerProcess;

/// Most kinds of failure are reported only after this time, because shorter failures occur in any restart or election.
const LASTING_MS: u64 = 10_000;
/// The time that an attempt may take, besides the pauses around it.
const ATTEMPT_MS: u64 = 5_000;
/// For each kind of failure, [`Trouble::recurs`] tracks at most this many subjects, such as partitions, at a time.
/// Failures of further subjects are not recorded.
const MAX_RECURRING: usize = 100;
/// A longer cause is shortened in the middle, because its end names the root cause.
const MAX_CAUSE_BYTES: usize = 8 << 10;

static REGISTER: PerProcess<Mutex<Register>> = PerProcess::new(Mutex::default);

/// The key of a failure: what is affected, such as a partition, and the number of the [`Held`] guard that will end the
/// failure. The number is 0 for a failure without a guard.
type Key = (String, u64);

#[derive(Debug, Default)]
struct Register {
    by_kind: BTreeMap<Trouble, BTreeMap<Key, Entry>>,
    holders: u64,
}

#[derive(Debug)]
struct Entry {
    cause: String,
    first: Instant,
    last: Instant,
    /// When a recurring failure expires unless it is reported again; `None` if the failure must be ended explicitly.
    expires: Option<Instant>,
}

/// A failure that has lasted.
#[derive(Debug)]
pub struct Lasting {
    /// What fails.
    pub kind: Trouble,
    /// What is affected, such as a partition; empty for the whole node.
    pub subject: String,
    /// The latest cause.
    pub cause: String,
    /// The time since the first failure.
    pub duration_ms: u64,
}

/// A failure that ends when this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Held {
    register: Arc<Mutex<Register>>,
    kind: Trouble,
    key: Key,
}

impl Trouble {
    /// Reports a failed attempt that is repeated after `pause` at the latest.
    pub fn recurs(self, subject: impl Display, cause: impl Display, pause: Duration) {
        self.note(&subject, &cause, Some(pause));
    }

    /// Reports a failure that lasts until [`Trouble::end`].
    pub fn begin(self, subject: impl Display, cause: impl Display) {
        self.note(&subject, &cause, None);
    }

    fn note(self, subject: &dyn Display, cause: &dyn Display, pause: Option<Duration>) {
        let key = (subject.to_string(), 0);
        let cause = cause.to_string();
        REGISTER.get().lock().note(self, key, cause, pause);
    }

    /// Ends a failure, if there is one.
    pub fn end(self, subject: impl Display) {
        let key = (subject.to_string(), 0);
        REGISTER.get().lock().remove(self, &key);
    }

    /// Reports a failure that lasts until the returned value is dropped.
    pub fn hold(self, subject: impl Display, cause: impl Display) -> Held {
        let (register, subject, cause) = (REGISTER.get().into_owned(), subject.to_string(), cause.to_string());
        let mut locked = register.lock();
        locked.holders += 1;
        let key = (subject, locked.holders);
        locked.note(self, key.clone(), cause, None);
        drop(locked);
        Held { register, kind: self, key }
    }

    /// Returns true if a failure of this kind is [held](Trouble::hold).
    pub fn is_held(self) -> bool {
        REGISTER.get().lock().by_kind.get(&self).is_some_and(|entries| entries.keys().any(|(_, holder)| *holder != 0))
    }

    /// Holds a failure in `slot`. If the slot already holds a failure, only its cause is updated.
    pub fn keep(self, slot: &mut Option<Held>, subject: impl Display, cause: impl Display) {
        let cause = cause.to_string();
        match slot {
            Some(held) => held.register.lock().note(held.kind, held.key.clone(), cause, None),
            None => *slot = Some(self.hold(subject, cause)),
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.register.lock().remove(self.kind, &self.key);
    }
}

/// Returns the failures that have lasted and the warnings, sorted by their kinds and subjects.
pub fn lasting() -> Vec<Lasting> {
    REGISTER.get().lock().lasting()
}

impl Register {
    fn note(&mut self, kind: Trouble, key: Key, cause: String, pause: Option<Duration>) {
        let (now, entries) = (monotonic(), self.by_kind.entry(kind).or_default());
        if pause.is_some() {
            entries.retain(|_, entry| entry.is_current(now));
            if entries.len() >= MAX_RECURRING && !entries.contains_key(&key) {
                return;
            }
        }
        let first = entries.get(&key).map_or(now, |entry| entry.first);
        let pause_ms = pause.map(|pause| u32::try_from(pause.as_millis()).unwrap_or(u32::MAX));
        let expires = pause_ms.map(|ms| now.plus_ms(2 * u64::from(ms) + ATTEMPT_MS));
        entries.insert(key, Entry { cause: shortened(cause), first, last: now, expires });
    }

    fn remove(&mut self, kind: Trouble, key: &Key) {
        if let Some(entries) = self.by_kind.get_mut(&kind) {
            entries.remove(key);
        }
    }

    fn lasting(&self) -> Vec<Lasting> {
        let (now, mut found) = (monotonic(), Vec::<Lasting>::new());
        for (kind, entries) in &self.by_kind {
            for ((subject, _), entry) in entries {
                let known_until = if entry.expires.is_some() { entry.last } else { now };
                // Report these kinds at once, without waiting for `LASTING_MS`. They usually need an operator, and a
                // rolling restart must see them in time to stop at the first affected node.
                let is_immediate = matches!(
                    kind,
                    Trouble::Config
                        | Trouble::Unelectable
                        | Trouble::CertificateExpired
                        | Trouble::DiskFull
                        | Trouble::MissingDirectory
                        | Trouble::TwoLogs
                        | Trouble::SchemasLost
                        | Trouble::OAuthKeys
                ) || kind.is_warning();
                let needed_ms = if is_immediate { 0 } else { LASTING_MS };
                let has_lasted = entry.is_current(now) && known_until >= entry.first.plus_ms(needed_ms);
                // Leave out a logged error if another kind already reports the same cause, in better words.
                let is_told = *kind == Trouble::Logged && found.iter().any(|other| entry.cause.contains(&other.cause));
                if has_lasted && !is_told {
                    let (subject, cause) = (subject.clone(), entry.cause.clone());
                    found.push(Lasting { kind: *kind, subject, cause, duration_ms: entry.first.elapsed_ms() });
                }
            }
        }
        found
    }
}

impl Entry {
    fn is_current(&self, now: Instant) -> bool {
        self.expires.is_none_or(|expires| now < expires)
    }
}

fn shortened(mut cause: String) -> String {
    if cause.len() > MAX_CAUSE_BYTES {
        let kept = MAX_CAUSE_BYTES / 2;
        cause.replace_range(cause.floor_char_boundary(kept)..cause.ceil_char_boundary(cause.len() - kept), " ... ");
    }
    cause
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::task::sleep;

    const SECOND: Duration = Duration::from_secs(1);

    fn causes(subject: &str) -> Vec<String> {
        lasting().into_iter().filter(|it| it.subject == subject).map(|it| it.cause).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_held_failure_is_reported_once_it_has_lasted_and_until_it_is_dropped() {
        let mut slot = None;
        Trouble::Fetch.keep(&mut slot, "held", "refused");
        sleep(SECOND * 9).await;
        Trouble::Fetch.keep(&mut slot, "held", "timed out");
        assert!(causes("held").is_empty());
        sleep(SECOND).await;
        drop(Trouble::Fetch.hold("held", "of another holder"));
        assert_eq!(causes("held"), ["timed out"]);
        drop(slot);
        assert!(causes("held").is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_must_recur_to_be_reported_and_ends_by_itself() {
        Trouble::Follower.recurs("once", "cause", SECOND * 60);
        for _ in 0..=10 {
            assert!(causes("often").is_empty());
            Trouble::Follower.recurs("often", "wrong checksum", SECOND);
            Trouble::Logged.recurs("often", "cannot go on: wrong checksum", SECOND);
            sleep(SECOND).await;
        }
        assert!(causes("once").is_empty());
        assert_eq!(causes("often"), ["wrong checksum"]);
        sleep(SECOND * 6).await;
        Trouble::Follower.recurs("often", "wrong checksum", SECOND);
        assert!(causes("often").is_empty(), "a failure that has ended should start its time anew");
    }

    #[test]
    fn subjects_and_causes_are_bounded_and_the_root_cause_is_kept() {
        let (mut register, cause) = (Register::default(), format!("a{}: root", "é".repeat(MAX_CAUSE_BYTES)));
        for subject in 0..2 * MAX_RECURRING {
            register.note(Trouble::Follower, (subject.to_string(), 0), cause.clone(), Some(Duration::MAX));
        }
        let entries = &register.by_kind[&Trouble::Follower];
        assert_eq!(entries.len(), MAX_RECURRING);
        assert!(entries.values().all(|it| it.cause.len() <= MAX_CAUSE_BYTES + 5 && it.cause.ends_with(": root")));
    }
}
