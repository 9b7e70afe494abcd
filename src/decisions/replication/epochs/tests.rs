//! Tests of the leader epoch cache (`LeaderEpochFileCache`) and its checkpoint file.

use super::*;

fn cache(entries: &[(i32, i64)]) -> EpochCache {
    let mut cache = EpochCache::default();
    for (epoch, start) in entries {
        cache.assign(LeaderEpoch(*epoch), Offset(*start));
    }
    cache
}

fn entries(cache: &EpochCache) -> Vec<(i32, i64)> {
    cache.entries().map(|(e, o)| (e.0, o.0)).collect()
}

#[test]
fn epochs_and_start_offsets_increase() {
    type Entries<'a> = &'a [(i32, i64)];
    let table: &[(Entries<'_>, Entries<'_>)] = &[
        (&[(2, 10), (2, 15)], &[(2, 10)]),
        (&[(2, 10), (2, 5)], &[(2, 5)]),
        (&[(2, 6), (3, 4)], &[(3, 4)]),
        (&[(2, 6), (4, 8), (3, 7)], &[(2, 6), (3, 7)]),
        (&[(2, 6), (3, 6)], &[(3, 6)]),
        (&[(0, 0), (-1, 5), (1, -1)], &[(0, 0)]),
    ];
    for (given, expected) in table {
        assert_eq!(entries(&cache(given)), *expected, "{given:?}");
    }
    assert!(!cache(&[(2, 10)]).assign(LeaderEpoch(2), Offset(10)), "the cache should report no change");
}

#[test]
fn an_epoch_ends_where_the_next_epoch_with_records_starts() {
    let known = cache(&[(2, 11), (4, 20), (7, 30)]);
    for (requested, expected) in
        [(-1, (-1, -1)), (1, (1, 11)), (2, (2, 20)), (3, (2, 20)), (5, (4, 30)), (7, (7, 99)), (8, (-1, -1))]
    {
        let (epoch, end) = known.end_offset_for(LeaderEpoch(requested), Offset(99));
        assert_eq!((epoch.0, end.0), expected, "epoch {requested}");
    }
    assert_eq!(
        EpochCache::default().end_offset_for(LeaderEpoch(0), Offset(9)),
        (LeaderEpoch::NONE, Offset::NONE),
        "an empty cache should have no end offset"
    );
}

#[test]
fn epochs_are_found_by_offset() {
    let known = cache(&[(2, 11), (4, 20)]);
    let found: Vec<_> = [10, 11, 19, 20, 99].iter().map(|o| known.epoch_for_offset(Offset(*o)).map(|e| e.0)).collect();
    assert_eq!(found, [None, Some(2), Some(2), Some(4), Some(4)]);
    assert_eq!(known.previous_epoch(LeaderEpoch(4)), Some(LeaderEpoch(2)));
}

#[test]
fn truncation_removes_epochs_from_the_start_or_from_the_end() {
    let known = cache(&[(2, 6), (3, 8), (4, 11)]);
    let from_start = |offset| {
        let mut truncated = known.clone();
        let changed = truncated.truncate_from_start(Offset(offset));
        (changed, entries(&truncated))
    };
    assert_eq!(from_start(5), (false, vec![(2, 6), (3, 8), (4, 11)]));
    assert_eq!(from_start(6), (false, vec![(2, 6), (3, 8), (4, 11)]));
    assert_eq!(from_start(8), (true, vec![(3, 8), (4, 11)]));
    assert_eq!(from_start(9), (true, vec![(3, 9), (4, 11)]));
    assert_eq!(from_start(99), (true, vec![(4, 99)]));
    let from_end = |offset| {
        let mut truncated = known.clone();
        let changed = truncated.truncate_from_end(Offset(offset));
        (changed, entries(&truncated))
    };
    assert_eq!(from_end(-1), (false, vec![(2, 6), (3, 8), (4, 11)]));
    assert_eq!(from_end(12), (false, vec![(2, 6), (3, 8), (4, 11)]));
    assert_eq!(from_end(11), (true, vec![(2, 6), (3, 8)]));
    assert_eq!(from_end(7), (true, vec![(2, 6)]));
    assert_eq!(from_end(0), (true, vec![]));
}

#[test]
fn the_checkpoint_has_kafkas_version_0_format() {
    let known = cache(&[(0, 0), (5, 120)]);
    assert_eq!(known.to_checkpoint(), "0\n2\n0 0\n5 120\n");
    assert_eq!(EpochCache::from_checkpoint(&known.to_checkpoint()), Ok(known));
    assert_eq!(EpochCache::from_checkpoint(""), Ok(EpochCache::default()));
    assert_eq!(EpochCache::from_checkpoint("1\n0\n"), Err(CheckpointError::Version(1)));
    assert_eq!(EpochCache::from_checkpoint("0\n2\n0 0\n"), Err(CheckpointError::Count { expected: 2, found: 1 }));
    assert_eq!(EpochCache::from_checkpoint("0\n1\n0 x\n"), Err(CheckpointError::Line("0 x".into())));
}

mod properties {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(seed::cases(256))]

        #[test]
        fn epochs_and_offsets_always_increase(steps in vec((0u8..3, -2i32..9, -2i64..40), 0..30)) {
            let mut cache = EpochCache::default();
            for (operation, epoch, offset) in steps {
                let before = cache.clone();
                let changed = match operation {
                    0 => cache.assign(LeaderEpoch(epoch), Offset(offset)),
                    1 => cache.truncate_from_start(Offset(offset)),
                    _ => cache.truncate_from_end(Offset(offset)),
                };
                prop_assert_eq!(changed, cache != before, "the result should say whether the cache changed");
                let entries = entries(&cache);
                prop_assert!(entries.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 < pair[1].1));
                let read = EpochCache::from_checkpoint(&cache.to_checkpoint());
                prop_assert_eq!(read.as_ref(), Ok(&cache));
            }
        }

        #[test]
        fn parsing_arbitrary_text_does_not_panic(text in "[0-9 \\-\n]{0,40}", other in "\\PC{0,40}") {
            let _ = (EpochCache::from_checkpoint(&text), EpochCache::from_checkpoint(&other));
        }
    }
}

#[test]
fn a_clone_shares_the_entries_until_one_of_the_two_changes() {
    let mut epochs = EpochCache::default();
    for epoch in 0..1_000 {
        epochs.assign(LeaderEpoch(epoch), Offset(i64::from(epoch) * 10));
    }
    let clone = epochs.clone();
    assert!(!epochs.truncate_from_start(Offset(0)) && !epochs.truncate_from_end(Offset(9_991)));
    assert!(Arc::ptr_eq(&epochs.starts, &clone.starts));
    assert!(epochs.truncate_from_end(Offset(5_000)));
    assert_eq!(epochs.epoch_for_offset(Offset(7_777)), Some(LeaderEpoch(499)));
    assert_eq!(clone.epoch_for_offset(Offset(7_777)), Some(LeaderEpoch(777)));
}
