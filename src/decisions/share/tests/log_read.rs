//! Which headers are believed.

use model::{Offset, ProducerId};

use super::batch;
use crate::{LogBatch, LogRead};

/// Returns a read from offset 10 of a log that ends at 30, and in which producer 7 has aborted a transaction.
fn read(batches: &[LogBatch]) -> LogRead {
    LogRead { from: Offset(10), end: Offset(30), batches: batches.to_vec(), aborted: vec![(ProducerId(7), Offset(0))] }
}

#[test]
fn a_dense_read_needs_no_check() {
    let committed = LogBatch { transaction_of: Some(ProducerId(8)), ..batch(12..20) };
    assert!(!read(&[batch(8..12), committed, batch(20..30)]).needs_check());
}

#[test]
fn whatever_passes_over_an_offset_needs_a_check() {
    for batches in [
        vec![batch(11..12)],
        vec![batch(10..12), batch(13..15)],
        vec![batch(10..12), batch(12..31)],
        vec![batch(10..12), LogBatch { is_full: false, ..batch(12..15) }],
        vec![batch(10..12), LogBatch { is_empty: true, ..batch(12..15) }],
        vec![batch(10..12), LogBatch { transaction_of: Some(ProducerId(7)), ..batch(12..15) }],
        vec![LogBatch { is_control: true, ..batch(10..11) }, batch(11..12)],
        vec![batch(10..12), LogBatch { is_control: true, ..batch(12..13) }],
    ] {
        assert!(read(&batches).needs_check(), "{batches:?}");
    }
}

#[test]
fn a_header_counts_only_if_it_is_the_same_before_and_after_the_check() {
    let confirmed = |before: &[LogBatch], after: &[LogBatch]| {
        let mut checked = read(after);
        checked.keep_confirmed(&read(before));
        checked.batches.len()
    };
    let compacted = [batch(10..12), batch(15..18), batch(18..20)];
    assert_eq!(confirmed(&compacted, &compacted), 3);
    assert_eq!(confirmed(&compacted, &compacted[..1]), 1, "the check has found damage");
    assert_eq!(confirmed(&compacted, &[batch(10..12), batch(23..26)]), 1, "a bit has flipped after the check");
    let beyond_the_end = [batch(10..12), batch(28..31)];
    assert_eq!(confirmed(&beyond_the_end, &beyond_the_end), 1);
}
