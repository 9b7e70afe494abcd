//! Examples of a share partition's decisions.

use std::ops::Range;

use model::{ErrorCode, LeaderEpoch, Offset, ProducerId, Timestamp};
use share_state::{PartitionState, StateBatch};

use super::{RULES, batch, batches_of, load, offsets};
use crate::AcknowledgeType::{self, Accept, Gap, Reject, Release, Renew};
use crate::dead_letters::{Cause, DeadLetter};
use crate::{Acknowledgement, Demand, LogBatch, LogRead, Rules, SharePartition};

/// A share partition with its log.
struct Queue {
    records: SharePartition,
    log: Vec<LogBatch>,
    aborted: Vec<(ProducerId, Offset)>,
    rules: Rules,
    now: Timestamp,
    is_strict: bool,
    batch_size: i64,
}

/// The start offset, the delivery-complete count and the batches (first, last, state, count) of a write.
type Written = (i64, i32, Vec<(i64, i64, i8, i16)>);

impl Queue {
    /// Creates a log of `count` batches with `size` records each.
    fn new(count: i64, size: i64) -> Self {
        Self::of((0..count).map(|at| batch(at * size..(at + 1) * size)).collect())
    }

    fn of(log: Vec<LogBatch>) -> Self {
        let (records, now) = (load(0, vec![], &RULES), Timestamp(0));
        Self { records, log, aborted: vec![], rules: RULES, now, is_strict: false, batch_size: 500 }
    }

    fn fetch(&mut self, member: &str, max_records: i64) -> Vec<(Range<i64>, i16)> {
        let Some(wanted) = self.records.wanted(max_records, &self.rules) else { return vec![] };
        let batches = batches_of(&self.log, &wanted);
        let read = LogRead { from: wanted.start, end: Offset(i64::MAX), batches, aborted: self.aborted.clone() };
        let demand =
            Demand { member: member.into(), max_records, is_strict: self.is_strict, batch_size: self.batch_size };
        let acquired = self.records.acquire(&demand, &read, self.now, &self.rules).records;
        acquired.into_iter().map(|it| (it.offsets.start.0..it.offsets.end.0, it.deliveries)).collect()
    }

    fn ack(&mut self, member: &str, all: &[(Range<i64>, AcknowledgeType)]) -> Result<bool, ErrorCode> {
        let all: Vec<_> =
            all.iter().map(|(range, kind)| Acknowledgement { offsets: offsets(range.clone()), kind: *kind }).collect();
        self.records.acknowledge(member, &all, self.now, &self.rules).map_err(|error| error.code)
    }

    fn write(&mut self, is_stored: bool) -> Written {
        let update = self.records.begin_write().expect("there should be something to write");
        self.records.end_write(is_stored);
        let flat = |it: &StateBatch| (it.first_offset.0, it.last_offset.0, it.delivery_state, it.delivery_count);
        (update.start_offset.0, update.delivery_complete_count, update.batches.iter().map(flat).collect())
    }

    fn wait(&mut self, ms: i64) -> i64 {
        self.now = self.now.plus_ms(ms);
        self.records.expire(self.now, &self.rules)
    }
}

fn stored(first: i64, last: i64, delivery_state: i8, delivery_count: i16) -> StateBatch {
    StateBatch { first_offset: Offset(first), last_offset: Offset(last), delivery_state, delivery_count }
}

#[test]
fn whole_batches_are_acquired_unless_the_limit_is_strict() {
    let mut queue = Queue::new(9, 10);
    assert_eq!(queue.fetch("a", 15), [(0..20, 1)]);
    queue.batch_size = 15;
    assert_eq!(queue.fetch("b", 30), [(20..40, 1), (40..50, 1)]);
    queue.is_strict = true;
    assert_eq!(queue.fetch("a", 23), [(50..73, 1)]);
    assert_eq!(queue.fetch("b", 2), [(73..75, 1)]);
}

#[test]
fn acknowledgements_share_a_write_and_move_the_start() {
    let mut queue = Queue::new(3, 10);
    for member in ["a", "b", "c"] {
        queue.fetch(member, 10);
    }
    assert_eq!(queue.ack("c", &[(20..30, Accept)]), Ok(true));
    assert_eq!(queue.ack("b", &[(10..12, Reject), (12..13, Gap), (13..15, Release), (15..20, Accept)]), Ok(true));
    assert_eq!(queue.write(true), (0, 18, vec![(10, 12, 4, 1), (13, 14, 0, 1), (15, 29, 2, 1)]));
    queue.ack("a", &[(0..10, Accept)]).unwrap();
    assert_eq!(queue.write(true), (13, 15, vec![]));
    assert_eq!(queue.fetch("a", 10), [(13..15, 2)]);
    queue.ack("a", &[(13..15, Accept)]).unwrap();
    assert_eq!(queue.write(true), (30, 0, vec![]));
    assert!(queue.records.is_settled());
}

#[test]
fn a_wrong_acknowledgement_changes_nothing() {
    let mut queue = Queue::new(3, 10);
    assert_eq!(queue.ack("a", &[(0..1, Accept)]), Err(ErrorCode::InvalidRecordState));
    queue.fetch("a", 10);
    queue.fetch("b", 10);
    assert_eq!(queue.ack("a", &[(0..5, Accept), (5..11, Accept)]), Err(ErrorCode::InvalidRecordState));
    assert_eq!(queue.ack("a", &[(0..5, Accept), (4..6, Release)]), Err(ErrorCode::InvalidRecordState));
    assert_eq!(queue.ack("b", &[(10..21, Accept)]), Err(ErrorCode::InvalidRequest));
    assert!(queue.records.begin_write().is_none());
    queue.ack("a", &[(0..5, Accept)]).unwrap();
    assert_eq!(queue.ack("a", &[(0..5, Accept)]), Err(ErrorCode::InvalidRecordState));
    queue.write(true);
    assert_eq!(queue.ack("a", &[(0..5, Reject)]), Ok(false), "offsets below the start offset are ignored");
}

#[test]
fn a_refused_write_gives_the_records_back_to_their_member() {
    let mut queue = Queue::new(1, 10);
    queue.fetch("a", 10);
    queue.ack("a", &[(0..5, Accept), (5..10, Release)]).unwrap();
    assert_eq!((queue.fetch("b", 10), queue.wait(999)), (vec![], 0));
    queue.write(false);
    assert_eq!(queue.ack("a", &[(0..5, Accept)]), Ok(true));
    assert_eq!(queue.wait(1), 5, "only the records without an acknowledgement expire");
    queue.write(false);
    assert_eq!(queue.records.next_expiry(), Some(Timestamp(1000)));
    assert_eq!(queue.wait(0), 5);
    assert_eq!(queue.fetch("b", 10), [], "nothing is delivered while writes fail");
    assert_eq!(queue.write(true), (0, 0, vec![(0, 9, 0, 1)]));
    assert_eq!(queue.fetch("b", 10), [(0..10, 2)]);
}

#[test]
fn a_late_acknowledgement_is_not_confirmed_before_the_start_offset_is_stored() {
    let mut queue = Queue::new(1, 1);
    queue.records = load(0, vec![stored(0, 0, 0, 4)], &RULES);
    assert_eq!((queue.fetch("a", 1), queue.wait(1000)), (vec![(0..1, 5)], 1));
    assert_eq!(queue.ack("a", &[(0..1, Accept)]), Err(ErrorCode::InvalidRecordState));
    queue.write(true);
    assert_eq!(queue.ack("a", &[(0..1, Accept)]), Ok(false));
}

#[test]
fn a_renewed_lock_lasts_longer() {
    let mut queue = Queue::new(1, 10);
    queue.fetch("a", 10);
    queue.wait(600);
    assert_eq!(queue.ack("a", &[(3..4, Renew)]), Ok(false));
    assert_eq!(queue.wait(600), 9);
    assert_eq!(queue.fetch("b", 10), [(0..3, 2), (4..10, 2)]);
    queue.rules.may_renew = false;
    assert_eq!(queue.ack("a", &[(3..4, Renew)]), Err(ErrorCode::InvalidRecordState));
    assert_eq!(queue.wait(400), 1);
}

#[test]
fn a_poison_record_is_isolated_before_it_is_given_up() {
    let mut queue = Queue::new(1, 8);
    queue.rules = Rules { delivery_limit: 6, has_dead_letter_queue: true, ..RULES };
    let mut deliveries = Vec::new();
    while let [(range, count)] = &queue.fetch("a", 8)[..] {
        deliveries.push((range.clone(), *count));
        match range.contains(&1) {
            true => assert!(queue.records.release("a", queue.now, &queue.rules)),
            false => assert_eq!(queue.ack("a", &[(range.clone(), Accept)]), Ok(true)),
        }
        queue.write(true);
    }
    let isolation = [(0..4, 4), (0..2, 5), (0..1, 6), (1..2, 6), (2..4, 5), (4..8, 4)];
    assert_eq!(deliveries, [&[(0..8, 1), (0..8, 2), (0..8, 3)], &isolation[..]].concat());
    let letters = queue.records.dead_letters();
    assert_eq!(letters, [DeadLetter { offsets: offsets(1..2), deliveries: 6, cause: Cause::DeliveryLimit }]);
    queue.records.archive(&letters);
    assert_eq!(queue.write(true), (8, 0, vec![]));
}

#[test]
fn a_dead_letter_is_due_only_once_it_is_stored() {
    let mut queue = Queue::new(1, 3);
    queue.rules.has_dead_letter_queue = true;
    queue.fetch("a", 3);
    queue.ack("a", &[(0..1, Reject)]).unwrap();
    assert_eq!(queue.records.dead_letters(), []);
    assert_eq!(queue.write(true), (0, 0, vec![(0, 0, 3, 1)]));
    let letter = DeadLetter { offsets: offsets(0..1), deliveries: 1, cause: Cause::Rejected };
    assert_eq!(queue.records.dead_letters(), std::slice::from_ref(&letter));
    assert_eq!(load(0, vec![stored(0, 0, 3, 1)], &RULES).dead_letters(), [letter]);
}

#[test]
fn the_oldest_record_limits_those_in_flight() {
    let mut queue = Queue::new(20, 10);
    queue.fetch("a", 10);
    assert_eq!(queue.fetch("b", 500), [(10..100, 1)]);
    queue.ack("b", &[(10..99, Accept), (99..100, Release)]).unwrap();
    queue.write(true);
    assert_eq!(queue.fetch("b", 500), [(99..100, 2)]);
    assert_eq!(queue.records.wanted(500, &RULES), None);
    queue.ack("a", &[(0..10, Accept)]).unwrap();
    queue.write(true);
    assert_eq!(queue.fetch("a", 500), [(100..200, 1)]);
}

#[test]
fn a_huge_batch_is_acquired_in_parts() {
    assert_eq!(Queue::new(1, 9_000_000).fetch("a", 1), [(0..20_000, 1)]);
}

#[test]
fn aborted_compacted_and_deleted_offsets_are_passed_over() {
    let of = |producer, is_control, range| LogBatch {
        transaction_of: Some(ProducerId(producer)),
        is_control,
        ..batch(range)
    };
    let log = [of(1, false, 2..4), of(2, false, 4..6), of(1, true, 6..7), of(1, false, 7..9), batch(5000..5002)];
    let mut queue = Queue::of(log.to_vec());
    queue.aborted = vec![(ProducerId(1), Offset(2))];
    assert_eq!(queue.fetch("a", 50), [(4..9, 1), (5000..5002, 1)]);
    assert_eq!(queue.records.in_flight(), 7);
    assert_eq!(queue.write(true), (4, 4991, vec![(9, 4999, 4, 0)]));
    queue.ack("a", &[(6..9, Release), (9..5000, Gap)]).unwrap();
    queue.write(true);
    queue.records.move_log_start(Offset(6000));
    assert_eq!(queue.records.wanted(1, &RULES), Some(offsets(6000..6001)));
    queue.ack("a", &[(4..6, Accept), (5000..5002, Accept)]).unwrap();
    assert_eq!(queue.write(true), (6000, 0, vec![]));
}

#[test]
fn no_member_gets_only_control_batches_or_empty_ones() {
    let control = |range| LogBatch { is_control: true, ..batch(range) };
    let empty = |range| LogBatch { is_empty: true, ..batch(range) };
    let mut queue = Queue::of(vec![control(0..1), empty(1..5), control(5..6)]);
    assert_eq!(queue.fetch("a", 50), []);
    assert_eq!(queue.records.start_offset(), Offset(6));

    let mut queue = Queue::of(vec![control(0..1), batch(1..3), control(3..4)]);
    assert_eq!(queue.fetch("a", 50), [(1..4, 1)]);
    queue.ack("a", &[(1..3, Accept), (3..4, Release)]).unwrap();
    queue.write(true);
    assert_eq!(queue.fetch("b", 50), [], "the marker should not be delivered again by itself");
    assert_eq!(queue.records.start_offset(), Offset(4));
}

#[test]
fn a_new_leader_delivers_what_the_stored_state_leaves_open() {
    let mut queue = Queue::new(3, 10);
    queue.records =
        load(2, vec![stored(2, 3, 2, 1), stored(6, 7, 0, 2), stored(8, 9, 4, 1), stored(10, 10, 0, 5)], &RULES);
    assert_eq!(queue.records.start_offset(), Offset(4));
    assert_eq!(queue.fetch("a", 10), [(4..6, 1), (6..8, 3), (11..20, 1)]);
    for invalid in [stored(1, 3, 0, 1), stored(4, 3, 0, 1), stored(2, 3, 1, 1), stored(2, i64::MAX, 0, 1)] {
        let state = PartitionState { state_epoch: 1, start_offset: Offset(2), batches: vec![invalid] };
        assert!(SharePartition::load(&state, LeaderEpoch(0), &RULES).is_err(), "{invalid:?}");
    }
}

#[test]
fn acknowledgement_batches_are_checked_and_split() {
    let parse = |batches: &[(i64, i64, &[i8])], may_renew| {
        let parsed = Acknowledgement::parse(batches.iter().copied(), may_renew).ok()?;
        Some(parsed.into_iter().map(|it| (it.offsets.start.0..it.offsets.end.0, it.kind)).collect::<Vec<_>>())
    };
    let expected = vec![(0..2, Accept), (2..3, Gap), (5..10, Renew)];
    assert_eq!(parse(&[(0, 2, &[1, 1, 0]), (5, 9, &[4])], true), Some(expected));
    let invalid: [(i64, i64, &[i8]); 7] =
        [(1, 0, &[1]), (0, 0, &[]), (0, 2, &[1, 1]), (0, 0, &[5]), (0, 0, &[4]), (-2, 0, &[1]), (-1, i64::MAX, &[1])];
    invalid.into_iter().for_each(|batch| assert_eq!(parse(&[batch], false), None, "{batch:?}"));
    assert_eq!(parse(&[(5, 9, &[1]), (0, 4, &[1])], false), None);
}
