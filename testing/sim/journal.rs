//! What the nodes, the clients and the checkers of one run report to: its story, its rare events, its first violation.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

use crate::rare::Rare;
use crate::site::Site;
use crate::watchdog;

/// Far more steps than any run needs. Tasks that keep each other busy would go on for hours.
const MOST_STEPS: u64 = 20_000_000;

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub at_ms: u64,
    /// What is wrong, in the same words for all violations of a kind.
    pub kind: &'static str,
    pub evidence: String,
}

#[derive(Default)]
pub struct Journal {
    now_ms: AtomicU64,
    steps: AtomicU64,
    /// The word that a line of the story must have to be printed. `None` prints nothing.
    subject: Option<String>,
    violation: OnceLock<Violation>,
    rare: Mutex<BTreeMap<Rare, u64>>,
    is_about_destination: AtomicBool,
    /// The logged fields of those that are not judged yet.
    mirror_failures: Mutex<Vec<String>>,
}

impl Journal {
    pub fn new(subject: Option<String>) -> Self {
        Self { subject, ..Self::default() }
    }

    pub fn now_ms(&self) -> u64 {
        self.now_ms.load(Relaxed)
    }

    /// Call it between any two steps.
    pub fn set_now(&self, ms: u64) {
        self.now_ms.store(ms, Relaxed);
        watchdog::note_step();
        if self.steps.fetch_add(1, Relaxed) == MOST_STEPS {
            self.violate("the tasks never come to rest", format!("{MOST_STEPS} steps"));
        }
    }

    pub fn has_story(&self) -> bool {
        self.subject.is_some()
    }

    /// Marks what `work` reports as being about one of the clusters, whose nodes have the same ids.
    pub fn about<T>(&self, site: Site, work: impl FnOnce() -> T) -> T {
        self.is_about_destination.store(site == Site::Destination, Relaxed);
        let result = work();
        self.is_about_destination.store(false, Relaxed);
        result
    }

    fn place(&self) -> &'static str {
        if self.is_about_destination.load(Relaxed) { "at the destination, " } else { "" }
    }

    pub fn note_mirror_failure(&self, fields: String) {
        self.mirror_failures.lock().push(fields);
    }

    pub fn take_mirror_failures(&self) -> Vec<String> {
        std::mem::take(&mut self.mirror_failures.lock())
    }

    /// Adds a line to the story. Faults and violations belong to the story of every partition.
    pub fn tell(&self, who: &str, what: fmt::Arguments<'_>) {
        let Some(subject) = &self.subject else { return };
        let line = format!("{who:<10} {}{what}", self.place());
        let is_whole = |at: usize| !line[at + subject.len()..].starts_with(|next: char| next.is_ascii_digit());
        let is_named = line.match_indices(subject.as_str()).any(|(at, _)| is_whole(at));
        if subject == "all" || matches!(who, "fault" | "violation") || is_named {
            println!("{:>8} {line}", Seconds(self.now_ms()).to_string());
        }
    }

    pub fn count(&self, event: Rare) {
        *self.rare.lock().entry(event).or_default() += 1;
    }

    pub fn has_seen(&self, event: Rare) -> bool {
        self.rare.lock().contains_key(&event)
    }

    pub fn rare_events(&self) -> BTreeMap<Rare, u64> {
        self.rare.lock().clone()
    }

    /// Reports a violation, which ends the run.
    pub fn violate(&self, kind: &'static str, evidence: String) {
        self.tell("violation", format_args!("{kind}: {evidence}"));
        let evidence = format!("{}{evidence}", self.place());
        self.violation.get_or_init(|| Violation { at_ms: self.now_ms(), kind, evidence });
    }

    pub fn violation(&self) -> Option<&Violation> {
        self.violation.get()
    }
}

/// Milliseconds, shown as seconds.
pub struct Seconds(pub u64);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:03}", self.0 / 1_000, self.0 % 1_000)
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {} s, {}: {}", Seconds(self.at_ms), self.kind, self.evidence)
    }
}
