//! Collects the records of a decision that has several steps, and lets each step see the effect of the earlier ones.
//!
//! A PartitionChangeRecord holds only the fields that change. If two steps built their records from the same state of a
//! partition, the two records together could produce a state that neither step intended.

use metadata::{Image, Record};

/// The records that a decision has produced so far.
pub(crate) struct Draft {
    image: Image,
    records: Vec<Record>,
    /// The number of records that have been applied to `image`.
    replayed: usize,
}

impl Draft {
    pub(crate) fn new(image: &Image) -> Self {
        Self { image: image.clone(), records: vec![], replayed: 0 }
    }

    /// Returns the image after all earlier steps, and the records for the next step to add to.
    pub(crate) fn next_step(&mut self) -> (&Image, &mut Vec<Record>) {
        self.records.iter().skip(self.replayed).for_each(|record| self.image.replay(record));
        self.replayed = self.records.len();
        (&self.image, &mut self.records)
    }

    pub(crate) fn into_records(self) -> Vec<Record> {
        self.records
    }
}
