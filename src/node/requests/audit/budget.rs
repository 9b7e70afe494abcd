//! Limits how much each client may write to the audit log, and counts the changes that did not get a line.
//!
//! Each action has its own budgets, one for changes and one for refusals. So a flood of one kind of line cannot hide
//! any other kind.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::Timestamp;

/// The maximum number of budgets that are tracked. A budget limits the audit lines of one kind that one client may
/// cause with one action. Once this many exist, all further clients are treated as a single client.
const MAX_SOURCES: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Changed,
    PerhapsRoutine,
    Refused,
    /// A routine change, which is only counted and never gets a line.
    Routine,
}

impl Kind {
    /// Returns the size of the budget in bytes, and the bytes by which it refills each second.
    fn allowance(self) -> (i64, i64) {
        match self {
            Self::Changed => (8 << 20, 1_000),
            Self::PerhapsRoutine => (1 << 20, 200),
            Self::Refused | Self::Routine => (64 << 10, 100),
        }
    }
}

/// Identifies whose lines count against one budget of the audit log. The client id is not part of this key, because a
/// client could change its id to get a fresh budget.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    pub(super) action: String,
    pub(super) kind: Kind,
    /// The principal and the address. `None` stands for all clients that did not fit into the table.
    pub(super) client: Option<(String, IpAddr)>,
}

#[derive(Debug, Default)]
pub(super) struct Count {
    pub(super) changes: u64,
    pub(super) last_client_id: String,
    pub(super) last_resource: String,
}

#[derive(Default)]
pub(super) struct Budgets {
    /// The time at which each budget will be full again, in milliseconds.
    whole_at: BTreeMap<Source, i64>,
    next_sweep: i64,
    counts: BTreeMap<Source, Count>,
}

impl Budgets {
    /// Takes `bytes` from a budget. Returns false, and takes nothing, if the budget has less than that.
    pub(super) fn take(&mut self, source: &Source, bytes: usize, now: Timestamp) -> bool {
        if now.0 >= self.next_sweep {
            self.whole_at.retain(|_, whole_at| *whole_at > now.0);
            self.next_sweep = now.0 + 1_000;
        }
        let (burst, per_second) = source.kind.allowance();
        let whole_at = self.whole_at.entry(place_in(&self.whole_at, source.clone())).or_default();
        let next = (*whole_at).max(now.0) + bytes as i64 * 1_000 / per_second;
        if next - now.0 > burst * 1_000 / per_second {
            return false;
        }
        *whole_at = next;
        true
    }

    /// Counts a change that got no line. Returns true if it is the first such change since [`Budgets::take_counts`].
    pub(super) fn count(&mut self, source: Source, client_id: &str, resource: &str) -> bool {
        let is_first = self.counts.is_empty();
        let count = self.counts.entry(place_in(&self.counts, source)).or_default();
        count.changes += 1;
        client_id.clone_into(&mut count.last_client_id);
        resource.clone_into(&mut count.last_resource);
        is_first
    }

    pub(super) fn take_counts(&mut self) -> BTreeMap<Source, Count> {
        std::mem::take(&mut self.counts)
    }
}

fn place_in<T>(table: &BTreeMap<Source, T>, source: Source) -> Source {
    if table.len() < MAX_SOURCES || table.contains_key(&source) { source } else { Source { client: None, ..source } }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(action: &str, user: usize) -> Source {
        Source {
            action: action.to_owned(),
            kind: Kind::Refused,
            client: Some((user.to_string(), [10, 0, 0, 1].into())),
        }
    }

    fn lines(budgets: &mut Budgets, source: &Source, now: i64) -> usize {
        (0..1_000).filter(|_| budgets.take(source, 1 << 10, Timestamp(now))).count()
    }

    #[test]
    fn a_flood_hides_neither_another_action_nor_another_client() {
        let mut budgets = Budgets::default();
        assert_eq!(lines(&mut budgets, &source("CreateTopics", 1), 0), 64);
        assert_eq!(lines(&mut budgets, &source("DeleteTopics", 1), 0), 64);
        assert_eq!(lines(&mut budgets, &source("CreateTopics", 2), 0), 64);
        assert_eq!(lines(&mut budgets, &source("CreateTopics", 1), 21_000), 2);
    }

    #[test]
    fn clients_beyond_the_table_share_one_budget_and_one_count() {
        let mut budgets = Budgets::default();
        for user in 0..MAX_SOURCES {
            assert!(budgets.take(&source("a", user), 200, Timestamp(0)));
            assert_eq!(budgets.count(source("a", user), "", ""), user == 0);
        }
        assert_eq!(lines(&mut budgets, &source("a", MAX_SOURCES), 0), 64);
        assert_eq!(lines(&mut budgets, &source("a", MAX_SOURCES + 1), 0), 0);
        (MAX_SOURCES..2 * MAX_SOURCES).for_each(|user| _ = budgets.count(source("a", user), "", ""));
        let counts = budgets.take_counts();
        assert_eq!(counts[&Source { client: None, ..source("a", 0) }].changes, MAX_SOURCES as u64);
    }
}
