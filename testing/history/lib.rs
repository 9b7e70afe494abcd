//! The history of what transactional producers wrote and consumers read, and a pure function that verifies it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};

/// Outcome of a transaction, as far as its producer knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// EndTxn(commit) succeeded.
    Committed,
    /// The producer never sent EndTxn(commit), or was fenced before it did.
    Aborted,
    /// The response to EndTxn(commit) was lost. The transaction may be committed or aborted, but must not be partly
    /// visible.
    Unknown,
}

/// A transaction of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// Index of the producer. Producer instances with the same transactional id have the same index.
    pub producer: usize,
    /// Index of this transaction among the producer's transactions.
    pub number: u64,
    /// Number of records that were sent to each partition.
    pub records: BTreeMap<i32, u64>,
    /// Start and end offsets of the input that the transaction consumed. The transaction commits the end offset.
    pub consumed: Option<(i64, i64)>,
    /// What the producer knows of its end.
    pub outcome: Outcome,
}

/// Identity of a record, stored as its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Written {
    /// Index of the producer.
    pub producer: usize,
    /// Number of the transaction.
    pub transaction: u64,
    /// Index of the record among those that its transaction wrote to this partition.
    pub record: u64,
}

impl Written {
    /// Returns the record's value.
    pub fn value(self) -> String {
        format!("{}:{}:{}", self.producer, self.transaction, self.record)
    }

    /// Parses a record's value.
    ///
    /// # Errors
    /// The value was not produced by [`Written::value`].
    pub fn read(value: &[u8]) -> Result<Self> {
        let text = std::str::from_utf8(value)?;
        let mut fields = text.split(':');
        let mut next = || fields.next().with_context(|| format!("{text:?} is not a record of this test"));
        Ok(Self { producer: next()?.parse()?, transaction: next()?.parse()?, record: next()?.parse()? })
    }
}

/// Records that a consumer has read from a partition, with their offsets.
#[derive(Clone, Debug)]
pub struct View {
    /// Name of the consumer.
    pub consumer: &'static str,
    /// The partition's index.
    pub partition: i32,
    /// True if the consumer reads only committed records (`isolation.level=read_committed`).
    pub is_committed: bool,
    /// The offsets and records, in the order in which they were read.
    pub records: Vec<(i64, Written)>,
}

/// The observations of all producers and consumers in a test.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// All transactions, those of each producer in order.
    pub transactions: Vec<Transaction>,
    /// What each consumer has read: all partitions, at both isolation levels.
    pub views: Vec<View>,
    /// Final committed input offset of each consume-transform-produce producer.
    pub committed_offsets: BTreeMap<usize, i64>,
    /// Last stable offset and high watermark of each partition, after all producers have stopped.
    pub ends: BTreeMap<i32, (i64, i64)>,
}

impl History {
    /// Returns all faults: lost, duplicated and reordered records, visible aborted records, torn (partly visible)
    /// transactions, committed offsets that do not match the output, and transactions that do not end.
    pub fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        for view in &self.views {
            view.check_order(&mut faults);
        }
        self.compare_views(&mut faults);
        for consumer in self.views.iter().map(|view| view.consumer).collect::<BTreeSet<_>>() {
            self.check_transactions(consumer, &mut faults);
        }
        for (partition, (stable, end)) in &self.ends {
            if stable != end {
                faults.push(format!("partition {partition} has last stable offset {stable}, but high watermark {end}"));
            }
        }
        faults
    }

    /// Verifies that all consumers of a partition with the same isolation level have read the same records.
    fn compare_views(&self, faults: &mut Vec<String>) {
        let mut first: BTreeMap<(i32, bool), &View> = BTreeMap::new();
        for view in &self.views {
            let other = *first.entry((view.partition, view.is_committed)).or_insert(view);
            if other.records != view.records {
                let same = other.records.iter().zip(&view.records).take_while(|(one, two)| one == two).count();
                let (one, two) = (other.records.get(same), view.records.get(same));
                let (name, level) = (view.name(), if view.is_committed { "committed" } else { "all" });
                faults.push(format!("{name} has read {two:?}, but {} read {one:?} ({level} records)", other.name()));
            }
        }
    }

    /// Verifies that what a consumer has read matches the outcomes of the transactions and the committed offsets.
    fn check_transactions(&self, consumer: &str, faults: &mut Vec<String>) {
        let mut found: BTreeMap<(bool, usize, u64), BTreeMap<i32, u64>> = BTreeMap::new();
        for view in self.views.iter().filter(|view| view.consumer == consumer) {
            for (_, record) in &view.records {
                let partitions = found.entry((view.is_committed, record.producer, record.transaction)).or_default();
                *partitions.entry(view.partition).or_default() += 1;
            }
        }
        let mut processed_up_to: BTreeMap<usize, i64> = BTreeMap::new();
        for transaction in &self.transactions {
            let Transaction { producer, number, records, outcome, .. } = transaction;
            let committed = found.remove(&(true, *producer, *number)).unwrap_or_default();
            let all = found.remove(&(false, *producer, *number)).unwrap_or_default();
            let name = format!("{outcome:?} transaction {number} of producer {producer}");
            let mut fault = |what: &str, found: &BTreeMap<i32, u64>| {
                faults.push(format!("{consumer}: {name} {what}: {records:?} sent, {found:?} found"));
            };
            match outcome {
                Outcome::Committed if committed.is_empty() && !records.is_empty() => fault("is lost", &committed),
                Outcome::Aborted if !committed.is_empty() => fault("is visible", &committed),
                _ if !committed.is_empty() && committed != *records => fault("is torn", &committed),
                _ if !committed.is_empty() && all != *records => fault("is incomplete with read_uncommitted", &all),
                _ => {}
            }
            if let Some((from, to)) = transaction.consumed.filter(|_| !committed.is_empty()) {
                let next = processed_up_to.entry(*producer).or_default();
                if *next != from {
                    faults.push(format!(
                        "{consumer}: {name} consumed from {from}, but the output covers the input up to {next}"
                    ));
                }
                *next = to;
            }
        }
        for (_, producer, number) in found.into_keys() {
            faults.push(format!("{consumer}: transaction {number} of producer {producer} was read but never sent"));
        }
        for (producer, offset) in &self.committed_offsets {
            let next = processed_up_to.get(producer).copied().unwrap_or_default();
            if next != *offset {
                faults.push(format!(
                    "producer {producer} committed offset {offset}, its output covers the input up to {next}"
                ));
            }
        }
    }
}

impl View {
    /// Creates the view of a consumer that has not read anything.
    pub fn new(consumer: &'static str, partition: i32, is_committed: bool) -> Self {
        Self { consumer, partition, is_committed, records: Vec::new() }
    }

    fn name(&self) -> String {
        format!("consumer {} on partition {}", self.consumer, self.partition)
    }

    /// Verifies that offsets increase, and that each producer's records are in order and not duplicated.
    fn check_order(&self, faults: &mut Vec<String>) {
        let mut last: BTreeMap<usize, Written> = BTreeMap::new();
        let mut last_offset = -1;
        for (offset, record) in &self.records {
            if *offset <= last_offset {
                faults.push(format!("{}: offset {offset} follows {last_offset}", self.name()));
            }
            last_offset = *offset;
            if let Some(before) = last.insert(record.producer, *record) {
                let what = if before == *record { "duplicated" } else { "out of order" };
                if before >= *record {
                    faults.push(format!("{}: {record:?} at {offset} is {what}, after {before:?}", self.name()));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Written = Written { producer: 0, transaction: 1, record: 0 };
    const B: Written = Written { producer: 1, transaction: 1, record: 0 };
    const B2: Written = Written { producer: 1, transaction: 2, record: 0 };

    fn transaction(producer: usize, number: u64, outcome: Outcome) -> Transaction {
        let consumed = (producer == 0).then_some((0, 2));
        Transaction { producer, number, records: BTreeMap::from([(0, 1), (1, 2)]), consumed, outcome }
    }

    fn records(all: &[Written]) -> Vec<(i64, Written)> {
        let mut records = Vec::new();
        for written in all {
            // Leave gaps between the offsets, as transaction markers do in a real log.
            records.push((3 * records.len() as i64, *written));
        }
        records
    }

    /// Returns a valid history. Producer 0 has committed a transaction that consumed up to offset 2. Producer 1 has
    /// aborted its first transaction, and does not know the outcome of its second.
    fn valid() -> History {
        let second = |record: Written| Written { record: 1, ..record };
        let view = |consumer, partition, is_committed, all: &[Written]| View {
            consumer,
            partition,
            is_committed,
            records: records(all),
        };
        let views = ["early", "late"].into_iter().flat_map(|name| {
            [
                view(name, 0, true, &[A, B2]),
                view(name, 0, false, &[A, B, B2]),
                view(name, 1, true, &[A, second(A), B2, second(B2)]),
                view(name, 1, false, &[A, second(A), B, second(B), B2, second(B2)]),
            ]
        });
        History {
            transactions: vec![
                transaction(0, 1, Outcome::Committed),
                transaction(1, 1, Outcome::Aborted),
                transaction(1, 2, Outcome::Unknown),
            ],
            views: views.collect(),
            committed_offsets: BTreeMap::from([(0, 2)]),
            ends: BTreeMap::from([(0, (9, 9)), (1, (15, 15))]),
        }
    }

    /// Applies a change to the valid history, in the views of both consumers, and returns the faults.
    fn after(change: impl Fn(&mut View)) -> String {
        let mut history = valid();
        history.views.iter_mut().for_each(change);
        history.faults().join("\n")
    }

    #[test]
    fn a_transaction_with_an_unknown_outcome_may_be_committed_or_aborted() {
        assert_eq!(valid().faults(), Vec::<String>::new());
        assert_eq!(
            after(|view| view.records.retain(|(_, it)| !view.is_committed || *it < B2)),
            "",
            "aborting the unknown transaction should be valid"
        );
    }

    #[test]
    fn a_violation_of_each_kind_is_found() {
        let same_transaction = |record: &Written, other: Written| {
            (record.producer, record.transaction) == (other.producer, other.transaction)
        };
        for (expected, faults) in [
            ("is lost", after(|view| view.records.retain(|(_, it)| !same_transaction(it, A)))),
            (
                "Committed transaction 1 of producer 0 is torn",
                after(|view| view.records.retain(|(_, it)| !same_transaction(it, A) || view.partition == 0)),
            ),
            (
                "Unknown transaction 2 of producer 1 is torn",
                after(|view| view.records.retain(|(_, it)| !same_transaction(it, B2) || view.partition == 0)),
            ),
            (
                "incomplete with read_uncommitted",
                after(|view| view.records.retain(|(_, it)| !same_transaction(it, A) || view.is_committed)),
            ),
            ("Aborted transaction 1 of producer 1 is visible", after(|view| view.is_committed = true)),
            ("was read but never sent", after(|view| view.records.push((99, Written { transaction: 7, ..B })))),
            ("is duplicated", after(|view| view.records.push((99, view.records.last().unwrap().1)))),
            ("out of order", after(|view| view.records.push((99, B)))),
            ("offset 3 follows 99", after(|view| view.records[0].0 = 99)),
        ] {
            assert!(faults.contains(expected), "{expected:?} is not in {faults:?}");
        }
    }

    #[test]
    fn detects_wrong_offsets_and_unfinished_transactions_and_disagreeing_consumers() {
        let after = |change: fn(&mut History)| {
            let mut history = valid();
            change(&mut history);
            history.faults().join("\n")
        };
        for (expected, faults) in [
            (
                "committed offset 3, its output covers the input up to 2",
                after(|it| _ = it.committed_offsets.insert(0, 3)),
            ),
            (
                "consumed from 1, but the output covers the input up to 0",
                after(|it| it.transactions[0].consumed = Some((1, 2))),
            ),
            ("last stable offset 8", after(|it| _ = it.ends.insert(0, (8, 9)))),
            ("consumer late on partition 0 has read None", after(|it| _ = it.views[4].records.pop())),
        ] {
            assert!(faults.contains(expected), "{expected:?} is not in {faults:?}");
        }
    }
}
