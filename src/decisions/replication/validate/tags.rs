//! Collects the schema tags of a client's batch. The broker then looks them up in the schema registry.

use std::collections::BTreeSet;

use model::SchemaTag;
use model::batch::{Batch, BatchError, PartialRecord, for_each_tagged_record};

use super::{Findings, Rules};

/// The maximum number of different schema ids in a batch.
pub const MAX_TAGS: usize = 10_000;
/// The maximum number of records that a refusal names.
const MAX_NAMED: usize = 1_000;

/// Calls `visit` for every record of `batch`, and notes the tags and the decompressed size in `findings`.
pub(super) fn collect(
    batch: &Batch<'_>,
    rules: &Rules,
    findings: &mut Findings,
    mut visit: impl FnMut(PartialRecord),
) -> Result<(), BatchError> {
    let mut tags = BTreeSet::new();
    let mut previous = [None; 2];
    let scan = for_each_tagged_record(batch, rules.max_decompressed_bytes, rules.schemas, |record, of_record| {
        // Most records have the same tags as the one before them.
        if of_record != previous && tags.len() <= MAX_TAGS {
            tags.extend(of_record.into_iter().flatten());
            previous = of_record;
        }
        visit(record);
    });
    findings.decompressed_bytes = scan.decompressed_bytes;
    findings.tags = Some(scan.outcome.map(|()| tags));
    scan.outcome
}

/// Collects the tags of the first batch in `bytes`, whose header was rejected.
pub(super) fn collect_unvalidated(bytes: &[u8], rules: &Rules, findings: &mut Findings) {
    let collected = Batch::first(bytes).and_then(|batch| {
        if batch.len() > rules.max_message_bytes {
            return Err(BatchError::TooLarge(rules.max_message_bytes));
        }
        batch.check_crc()?;
        collect(&batch, rules, findings, |_| {})
    });
    if let Err(error) = collected {
        findings.tags = Some(Err(error));
    }
}

/// Returns the indexes of the first records that have one of the `wanted` tags, each with that tag. This reads the
/// batch once more: only a refusal needs the indexes, and keeping them for all tags could take much memory.
pub fn find_tagged_records(
    bytes: &[u8],
    rules: &Rules,
    wanted: &BTreeSet<SchemaTag>,
) -> Result<Vec<(i32, SchemaTag)>, BatchError> {
    let mut found = Vec::new();
    let mut index = 0;
    let scan = for_each_tagged_record(&Batch::first(bytes)?, rules.max_decompressed_bytes, rules.schemas, |_, tags| {
        if found.len() < MAX_NAMED
            && let Some(tag) = tags.into_iter().flatten().find(|tag| wanted.contains(tag))
        {
            found.push((index, tag));
        }
        index += 1;
    });
    scan.outcome.map(|()| found)
}
