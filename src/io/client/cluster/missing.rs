//! What a partial result lacks.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::sync::Arc;

use model::TopicPartition;
use parking_lot::Mutex;

/// The number of names that a message lists before it counts the rest.
const MAX_NAMES: usize = 5;

/// A part of a result that could not be found out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// The part, such as `the groups of broker 2`.
    pub what: String,
    /// The cause.
    pub reason: String,
    /// True if the result has all its entries, and only some of their values are unknown.
    pub is_detail: bool,
}

impl Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.what, self.reason)
    }
}

/// What the queries on a cluster have left out. Clones share the list.
#[derive(Clone, Debug, Default)]
pub struct MissingList(Arc<Mutex<Items>>);

#[derive(Debug, Default)]
struct Items {
    list: Vec<Missing>,
    /// The number of items that were ever added, including repeated ones.
    added: usize,
}

impl MissingList {
    /// Returns the items in the order in which they were added, and empties the list.
    pub fn take(&self) -> Vec<Missing> {
        std::mem::take(&mut self.0.lock().list)
    }

    /// Returns a number that grows whenever a query leaves something out.
    pub fn gaps(&self) -> usize {
        self.0.lock().added
    }

    /// Records that a result may lack entries.
    pub fn add_entries(&self, what: impl Into<String>, reason: &dyn Display) {
        self.add(Missing { what: what.into(), reason: reason.to_string(), is_detail: false });
    }

    /// Records that some values of a result are unknown.
    pub fn add_detail(&self, what: impl Into<String>, reason: &dyn Display) {
        self.add(Missing { what: what.into(), reason: reason.to_string(), is_detail: true });
    }

    /// Records that `what` is unknown for the partitions that failed, with one item for each cause.
    pub fn add_partitions<'a, E: Display + 'a>(
        &self,
        what: &str,
        is_detail: bool,
        failures: impl IntoIterator<Item = (&'a TopicPartition, &'a E)>,
    ) {
        let mut by_reason = BTreeMap::<String, Vec<&TopicPartition>>::new();
        for (partition, error) in failures {
            by_reason.entry(error.to_string()).or_default().push(partition);
        }
        for (reason, partitions) in by_reason {
            self.add(Missing { what: format!("{what} of {}", summary(&partitions)), reason, is_detail });
        }
    }

    fn add(&self, missing: Missing) {
        let mut items = self.0.lock();
        items.added += 1;
        if !items.list.contains(&missing) {
            items.list.push(missing);
        }
    }
}

/// Lists the first few names, and counts the others.
fn summary(names: &[impl Display]) -> String {
    let first = names.iter().take(MAX_NAMES).map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(MAX_NAMES) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
