//! Transcripts of a fetcher. A line begins with the partitions that it is about.

mod histories;
mod logs;
mod world;

use expect_test::{Expect, expect};
use model::{ErrorCode, Offset};

use super::{Fetched, Lane, Place, ReadOutcome};
use logs::Source;
use world::{Work, World, key};

impl World {
    /// Returns a world whose partitions each have two records, which are copied.
    fn copied(partitions: usize) -> Self {
        let mut world = Self::new(partitions);
        for index in 0..partitions {
            world.write(index, false);
            world.write(index, false);
        }
        world.go_on(|_| false);
        world.transcript.clear();
        world
    }

    /// Restarts the source with these logs, and lets the fetcher notice that. The transcript leaves that out.
    fn reconnect(&mut self, sources: Vec<Source>) {
        let length = self.transcript.len();
        self.restart(sources);
        self.run(|work| work.slot().is_some());
        self.transcript.truncate(length);
    }

    /// Copies a third record of partition 0, and restores the source to the time before. Returns the replaced logs.
    fn roll_back(&mut self) -> Vec<Source> {
        let snapshot = self.sources.clone();
        self.write(0, false);
        self.run(|_| false);
        self.transcript.clear();
        let original = self.sources.clone();
        self.reconnect(snapshot);
        original
    }

    fn go_on(&mut self, stuck: impl Fn(&Work) -> bool) {
        self.look_up(11_000);
        self.run(stuck);
    }

    /// Lets time pass, and ends the running read of the source with this answer for each partition.
    fn answer_after(&mut self, ms: i64, answer: &Fetched) {
        self.now = self.now.plus_ms(ms);
        let answers = (0..self.sources.len()).map(|index| (key(index), answer.clone())).collect();
        self.end_read(self.find(Place::Source), ReadOutcome::Answered(answers));
    }

    fn find(&self, place: Place) -> usize {
        self.running.iter().position(|work| is_at(work, place)).unwrap()
    }

    fn check(&mut self, expected: Expect) {
        expected.assert_eq(&std::mem::take(&mut self.transcript));
    }
}

fn is_at(work: &Work, place: Place) -> bool {
    work.slot().is_some_and(|(_, at)| at == place)
}

#[test]
fn a_partition_with_new_records_overtakes_the_idle_ones() {
    let in_background = |work: &Work| work.slot() == Some((Lane::Background, Place::Source));
    let mut world = World::copied(3);
    world.reconnect(world.sources.clone());
    world.write(2, false);
    world.go_on(in_background);
    world.check(expect![[r#"
        0 is unproven
        1 is unproven
        2 is unproven
        [2] Urgent: read Disk
        [0, 1] Background: read Disk
        0 has no problem
        1 has no problem
        [2] Urgent: read Source
        [0, 1] Background: read Source
        2 appends from 2
        2 fits the source, which ends at 3
    "#]]);
    world.write(1, false);
    world.run(in_background);
    world.check(expect![[r#"
        [1] Urgent: read Source
        1 appends from 2
        1 fits the source, which ends at 3
    "#]]);
    world.run(|_| false);
    world.check(expect![[r#"
        0 fits the source, which ends at 2
    "#]]);
}

#[test]
fn a_restored_source_of_the_same_length_fails_the_copy_until_the_original_returns() {
    let mut world = World::copied(1);
    let original = world.roll_back();
    world.write(0, false);
    world.go_on(|_| false);
    world.check(expect![[r#"
        0 is unproven
        [0] Background: read Disk
        0 has no problem
        [0] Background: read Source
        0 is marked at 3
        0 fails: OtherRecords
    "#]]);
    world.replace_leader();
    world.restart(original);
    world.write(0, false);
    world.go_on(|_| false);
    world.go_on(|_| false);
    world.check(expect![[r#"
        0 is unproven
        0 rests: disconnected
        0 is unproven
        [0] Background: read Disk
        [0] Background: read Source
        0 Unmark
        0 appends from 3
        0 fits the source, which ends at 4
    "#]]);
}

#[test]
fn a_failed_partition_is_compared_again_only_after_the_healthy_ones() {
    let mut world = World::copied(2);
    world.roll_back();
    world.write(0, false);
    world.go_on(|_| false);
    world.reconnect(world.sources.clone());
    world.go_on(|work| is_at(work, Place::Source));
    assert_eq!(world.transcript.lines().last(), Some("[1, 0] Background: read Source"));
}

#[test]
fn only_the_partition_whose_last_record_is_in_the_tier_waits_for_the_tier() {
    let mut world = World::copied(2);
    world.roll_back();
    world.copies.0[0].local_start = Offset(3);
    for index in [0, 0, 1] {
        world.write(index, false);
    }
    world.go_on(|work| is_at(work, Place::Tier));
    world.check(expect![[r#"
        0 is unproven
        1 is unproven
        [0, 1] Urgent: read Disk
        [0] Urgent: read Tier
        [1] Urgent: read Source
        0 shows: it waits for its last records from this cluster's remote storage, to compare them with the source's
        1 appends from 2
        1 fits the source, which ends at 3
    "#]]);
    world.fail(world.find(Place::Tier));
    world.run(|_| false);
    world.check(expect![[r#"
        [0] Urgent: read Tier
        0 shows: it waits for its last records from this cluster's remote storage, to compare them with the source's: down
        [0] Urgent: read Source
        0 is marked at 3
        0 fails: OtherRecords
    "#]]);
}

#[test]
fn a_healthy_copy_skips_what_has_expired_and_a_failed_or_protected_one_does_not() {
    let mut world = World::copied(3);
    world.roll_back();
    world.go_on(|_| false);
    world.replace_leader();
    world.copies.0[2].rule = Some("keep".to_owned());
    for index in 0..3 {
        (0..3).for_each(|_| world.write(index, false));
        world.sources[index].expire(Offset(4));
    }
    world.transcript.clear();
    world.go_on(|_| false);
    world.check(expect![[r#"
        0 is unproven
        1 is unproven
        2 is unproven
        0 is unproven
        0 ListStart
        1 is unproven
        1 ListStart
        2 is unproven
        2 ListStart
        0 fails: Diverged
        1 is unproven
        2 releases below 2
        2 rests: the source has deleted its next records, and to go on behind them would delete those that the rule keep protects here
        1 stores a skip from 2 to 4
        1 appends from 4
        1 fits the source, which ends at 5
    "#]]);
}

#[test]
fn the_start_follows_the_source_once_the_records_are_committed_and_even_on_a_full_disk() {
    let mut world = World::copied(1);
    world.copies.0[0].uncommitted = 2;
    world.sources[0].expire(Offset(1));
    world.run(|_| false);
    world.check(expect![[r#"
        0 fits the source, which ends at 2
    "#]]);
    world.copies.0[0].uncommitted = 0;
    world.run(|_| false);
    world.check(expect![[r#"
        0 trims to 1
    "#]]);
    world.is_disk_full = true;
    world.write(0, false);
    world.sources[0].expire(Offset(2));
    world.run(|_| false);
    world.check(expect![[r#"
        0 appends from 2
        0 trims to 2
        0 rests: it waits for space on the disk of broker 1 here
    "#]]);
}

#[test]
fn a_gap_that_leads_beyond_the_end_of_the_source_is_not_copied() {
    let mut world = World::copied(1);
    world.write(0, false);
    let intact = world.sources[0].batches[2].clone();
    let mut damaged = intact.to_vec();
    damaged[5] ^= 2;
    world.sources[0].batches[2] = damaged.into();
    world.run(|_| false);
    world.check(expect![[r#"
        0 rests: the source sends a batch with offset 131074, but ends at 3: its log may be damaged
    "#]]);
    world.sources[0].batches[2] = intact;
    world.go_on(|_| false);
    assert_eq!(world.copies.0[0].offsets.end, Offset(3));
}

#[test]
fn an_epoch_that_the_source_has_compacted_away_is_no_divergence() {
    let mut world = World::copied(1);
    world.sources[0].elect();
    world.write(0, false);
    world.go_on(|_| false);
    world.go_on(|_| false);
    world.sources[0].elect();
    world.write(0, false);
    world.sources[0].compact(Offset(2));
    world.sources[0].forget_epochs();
    world.reconnect(world.sources.clone());
    world.transcript.clear();
    world.go_on(|_| false);
    world.check(expect![[r#"
        0 is unproven
        0 is unproven
        0 ListStart
        [0] Urgent: read Source
        0 stores a doubt below 3
        0 is unproven
        [0] Urgent: read Disk
        [0] Urgent: read Source
        0 appends from 3
        0 fits the source, which ends at 4
    "#]]);
}

#[test]
fn a_leader_in_an_older_epoch_fails_the_copy_only_after_ten_seconds_without_a_sign_of_a_split() {
    let mut world = World::copied(1);
    let snapshot = world.sources.clone();
    world.sources[0].elect();
    world.write(0, false);
    world.go_on(|_| false);
    world.go_on(|_| false);
    world.reconnect(snapshot);
    world.transcript.clear();
    for split in [None, Some("the source may be split"), None, None] {
        world.split = split.map(str::to_owned);
        world.go_on(|_| false);
    }
    world.transcript =
        world.transcript.lines().filter(|line| line.starts_with("0 ")).map(|it| format!("{it}\n")).collect();
    world.check(expect![[r#"
        0 is unproven
        0 CheckSplit
        0 rests: the source names a leader that was replaced
        0 is unproven
        0 CheckSplit
        0 rests: the source may be split
        0 is unproven
        0 CheckSplit
        0 rests: the source names a leader that was replaced
        0 is unproven
        0 CheckSplit
        0 is marked at 3
        0 fails: Diverged
    "#]]);
}

#[test]
fn a_copy_that_an_older_leader_has_spliced_is_compared_at_its_mark() {
    let mut world = World::copied(1);
    world.roll_back();
    world.write(0, false);
    world.write(0, false);
    let copy = &mut world.copies.0[0];
    copy.batches.push(world.sources[0].batches[3].clone());
    (copy.offsets.end, copy.mark) = (Offset(4), Some(Offset(3)));
    world.go_on(|_| false);
    world.check(expect![[r#"
        0 is unproven
        [0] Background: read Disk
        0 has no problem
        [0] Background: read Source
        [0] Background: read Disk
        [0] Background: read Source
        0 fails: OtherRecords
    "#]]);
}

#[test]
fn a_read_that_the_quota_withholds_is_given_up_only_if_nothing_else_uses_the_quota() {
    let mut world = World::copied(2);
    world.reconnect(world.sources.clone());
    world.go_on(|work| is_at(work, Place::Source));
    world.transcript.clear();
    for is_fetch_throttled in [false, true, false] {
        world.say(format_args!("# 12 seconds later"));
        world.look_up(12_000);
        world.decide(|fetcher, inputs| fetcher.on_fetched(Vec::new(), is_fetch_throttled, inputs));
        world.end_read(world.find(Place::Source), ReadOutcome::Withheld);
        world.run(|work| is_at(work, Place::Source));
    }
    world.check(expect![[r#"
        # 12 seconds later
        [0] Background: read Source
        # 12 seconds later
        [0] Background: read Source
        # 12 seconds later
        [1] Background: read Source
        0 fits the source, which ends at 2
    "#]]);
}

/// Returns an answer without records.
fn nothing_below(high_watermark: i64) -> Fetched {
    Fetched { high_watermark: Offset(high_watermark), ..Fetched::default() }
}

/// Returns a world whose source was restored and has grown beyond the copy. The comparison is waiting for the source.
fn comparing_a_restored_source() -> World {
    let mut world = World::copied(1);
    world.roll_back();
    world.write(0, false);
    world.write(0, false);
    world.go_on(|work| is_at(work, Place::Source));
    world.transcript.clear();
    world
}

#[test]
fn a_comparison_waits_and_says_so_for_as_long_as_the_source_sends_nothing() {
    let mut world = comparing_a_restored_source();
    for ms in [500, 500, 500, 500, 500, 3_600_000] {
        world.answer_after(ms, &nothing_below(4));
        world.run(|work| is_at(work, Place::Source));
    }
    world.run(|_| false);
    world.check(expect![[r#"
        [0] Urgent: read Source
        [0] Urgent: read Source
        [0] Urgent: read Source
        [0] Urgent: read Source
        0 shows: it waits until its last records are compared with the source's, which --throttle and the source's quota slow down
        [0] Background: read Source
        0 shows: it waits for the source to send the last copied records, to compare them; the source's disk or remote storage may be slow
        [0] Background: read Source
        0 shows: it waits for the source to send the last copied records, to compare them; the source's disk or remote storage may be slow
        0 is marked at 3
        0 fails: OtherRecords
    "#]]);
}

#[test]
fn a_comparison_starts_over_after_an_error_a_damaged_batch_or_no_answer() {
    let mut damaged = World::copied(1).sources[0].batches[1].to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    let cases = [
        (Some(Fetched { error: ErrorCode::KafkaStorageError.code(), ..Fetched::default() }), "KAFKA_STORAGE_ERROR"),
        (Some(Fetched { error: ErrorCode::UnknownServerError.code(), ..Fetched::default() }), "UNKNOWN_SERVER_ERROR"),
        (Some(Fetched { records: damaged.into(), ..nothing_below(4) }), "a damaged batch at offset 2"),
        (Some(nothing_below(2)), "high watermark is still below"),
        (None, "does not answer"),
    ];
    for (answer, problem) in cases {
        let mut world = comparing_a_restored_source();
        let answers = answer.into_iter().map(|answer| (key(0), answer)).collect();
        world.end_read(world.find(Place::Source), ReadOutcome::Answered(answers));
        assert!(
            world.transcript.starts_with("0 rests: ") && world.transcript.contains(problem),
            "{}",
            world.transcript
        );
        world.go_on(|_| false);
        assert_eq!(world.transcript.lines().last(), Some("0 fails: OtherRecords"), "{problem}");
    }
}

#[test]
fn a_healthy_copy_goes_on_if_its_last_records_expire_during_the_comparison() {
    let mut world = World::copied(1);
    world.reconnect(world.sources.clone());
    world.write(0, false);
    world.go_on(|work| is_at(work, Place::Source));
    world.sources[0].expire(Offset(2));
    world.run(|_| false);
    assert_eq!(world.copies.0[0].offsets, Offset(2)..Offset(3));
}

#[test]
fn an_idle_log_without_its_last_batch_fits_and_is_compared_again_before_the_next_append() {
    let mut world = World::copied(1);
    world.sources[0].batches.pop();
    world.reconnect(world.sources.clone());
    world.go_on(|work| is_at(work, Place::Source));
    world.transcript.clear();
    for ms in [500, 5_000, 5_000] {
        world.answer_after(ms, &nothing_below(2));
    }
    world.run(|_| false);
    world.check(expect![[r#"
        [0] Background: read Source
        [0] Background: read Source
        0 fits the source, which ends at 2
    "#]]);
    world.write(0, false);
    world.run(|_| false);
    world.check(expect![[r#"
        0 is unproven
        [0] Urgent: read Disk
        [0] Urgent: read Source
        0 appends from 2
        0 fits the source, which ends at 3
    "#]]);
}

/// The last record of partition 0 is in remote storage that hangs. Partition 1 was restored, and has another one.
#[test]
fn partitions_that_get_nothing_take_turns_at_the_front_of_a_read() {
    let mut world = World::copied(2);
    let snapshot = world.sources.clone();
    world.write(1, false);
    world.run(|_| false);
    world.transcript.clear();
    world.reconnect(snapshot);
    world.write(1, false);
    world.go_on(|work| is_at(work, Place::Source));
    for _ in 0..3 {
        world.answer_after(500, &nothing_below(3));
    }
    world.run(|_| false);
    world.check(expect![[r#"
        0 is unproven
        1 is unproven
        [0, 1] Background: read Disk
        0 has no problem
        1 has no problem
        [0, 1] Background: read Source
        [1, 0] Background: read Source
        [0, 1] Background: read Source
        [1, 0] Background: read Source
        1 is marked at 3
        1 fails: OtherRecords
        0 fits the source, which ends at 2
    "#]]);
}

#[test]
fn empty_answers_count_for_all_partitions_whose_last_records_are_uncommitted() {
    let mut world = World::copied(2);
    world.reconnect(world.sources.clone());
    world.go_on(|work| is_at(work, Place::Source));
    world.answer_after(500, &nothing_below(1));
    assert!(!world.running.iter().any(|work| is_at(work, Place::Source)), "{}", world.transcript);
}
