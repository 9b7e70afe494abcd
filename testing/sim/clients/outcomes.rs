//! What the producers know of their transactions, and its comparison with the committed records.

use std::collections::BTreeSet;

use history::History;

use crate::invariants::commits::Commits;
use crate::journal::Journal;
use crate::plan::TOPIC;
use crate::rare::Rare;

#[derive(Default)]
pub struct Outcomes {
    /// Has no views until it is checked.
    pub history: History,
    /// The producer and number of each transaction of version 1 that follows, in its epoch, on a request or a marker
    /// without a response. That may still arrive, so the transaction is not promised to be atomic (KIP-890).
    pub exposed: BTreeSet<(usize, u64)>,
}

impl Outcomes {
    /// Returns the number of records.
    pub fn check(&mut self, commits: &Commits, partitions: i32, journal: &Journal) -> usize {
        for partition in 0..partitions {
            let records = &commits.named(TOPIC, partition).expect("the topic has replicas").records;
            self.history.views.extend([false, true].map(|is_committed| records.view(partition, is_committed)));
        }
        let count = self.history.views.iter().filter(|it| !it.is_committed).map(|it| it.records.len()).sum();
        if self.history.faults().is_empty() {
            return count;
        }
        self.leave_out_exposed();
        match &self.history.faults()[..] {
            [] => journal.count(Rare::LateRequestCounts),
            faults @ [first, ..] => {
                journal.violate("the history is wrong", format!("{first} (1 of {} faults)", faults.len()));
            }
        }
        count
    }

    /// Removes the exposed transactions, and the offsets of their producers.
    fn leave_out_exposed(&mut self) {
        let Self { history, exposed } = self;
        let producers: BTreeSet<usize> = exposed.iter().map(|(producer, _)| *producer).collect();
        history.transactions.retain(|it| !exposed.contains(&(it.producer, it.number)));
        for transaction in history.transactions.iter_mut().filter(|it| producers.contains(&it.producer)) {
            transaction.consumed = None;
        }
        history.committed_offsets.retain(|producer, _| !producers.contains(producer));
        for view in &mut history.views {
            view.records.retain(|(_, it)| !exposed.contains(&(it.producer, it.transaction)));
        }
    }
}
