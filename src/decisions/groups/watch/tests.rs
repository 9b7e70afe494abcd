use model::{PartitionIndex, TopicName};

use super::*;
use crate::Offsets;
use crate::history::{JOINED, LEFT, Reason, SESSION_EXPIRED, event};
use crate::records::{OffsetCommitKey, OffsetCommitValue};

const ROUND_MS: i64 = 10_000;
const STALL_MS: i64 = 30_000;

/// A group with one member, and a leader with one partition.
struct Scene {
    watch: Watch,
    group: ObservedGroup,
    now: Timestamp,
    start: i64,
    /// For each offset, whether it is a record.
    log: Vec<bool>,
    /// The first offset of an open transaction.
    open_from: Option<i64>,
    /// False if the leader runs Ottla 0.7.0.
    tells_high_watermark: bool,
    retention_used: i8,
    /// What the group commits while the leader is asked.
    commits_meanwhile: Option<i64>,
    /// The lags of the last round.
    time_lags: Vec<TopicTimeLag>,
}

fn with_offset(group: &ObservedGroup, offset: i64) -> ObservedGroup {
    let topic = TopicName::from("t");
    let key =
        OffsetCommitKey { group: "g".into(), topic: topic.clone(), partition: PartitionIndex(0), ..Default::default() };
    let mut offsets = Offsets::default();
    offsets.replay(&key, Some(&OffsetCommitValue { offset: Offset(offset), ..Default::default() }));
    let partitions = offsets.of_group("g").unwrap().get("t").unwrap().clone();
    ObservedGroup { offsets: vec![(topic, partitions)], ..group.clone() }
}

impl Scene {
    /// `log` has an `r` for each record and an `m` for each marker.
    fn new(log: &str, committed: i64) -> Self {
        let members = vec![Client::new("app", "/10.0.0.1")];
        let group = ObservedGroup { id: "g".into(), members, rebalance_timeout_ms: Some(8_000), ..Default::default() };
        Self {
            watch: Watch::default(),
            group: with_offset(&group, committed),
            now: Timestamp(1_000_000),
            start: 0,
            log: log.chars().map(|kind| kind == 'r').collect(),
            open_from: None,
            tells_high_watermark: true,
            retention_used: 0,
            commits_meanwhile: None,
            time_lags: Vec::new(),
        }
    }

    fn commit(&mut self, offset: i64) {
        self.group = with_offset(&self.group, offset);
    }

    /// Commits the first offset in the topic `t`, and the second in a topic `u` that has the same log.
    fn commit_both(&mut self, offsets: [i64; 2]) {
        let of_second = with_offset(&self.group, offsets[1]).offsets.remove(0).1;
        self.commit(offsets[0]);
        self.group.offsets.push(("u".into(), of_second));
    }

    /// Writes a record, lets it wait for `rounds`, and commits it. Returns true if the group was called stalled.
    fn pause(&mut self, rounds: usize) -> bool {
        self.log.push(true);
        let is_stalled = !self.rounds(rounds).is_empty();
        self.commit(self.log.len() as i64);
        is_stalled
    }

    fn pauses(&mut self, rounds: &[usize]) -> Vec<bool> {
        rounds.iter().map(|rounds| self.pause(*rounds)).collect()
    }

    fn happens(&mut self, after_ms: i64, reason: Reason) {
        let mut entry = event(["member", "app", "/10.0.0.1"], reason);
        entry.event.timestamp = self.now.plus_ms(after_ms);
        self.group.events.push(entry);
    }

    fn answer(&self, question: &Question) -> UnreadAnswer {
        let end = self.open_from.unwrap_or(self.log.len() as i64);
        let mut answer = UnreadAnswer {
            start: Offset(self.start),
            end: Offset(end),
            skipped_to: question.offset,
            retention_used: self.retention_used,
            ..UnreadAnswer::default()
        };
        if self.tells_high_watermark {
            answer.high_watermark = Offset(self.log.len() as i64);
        }
        if question.searches && question.offset.0 >= self.start {
            let record = (question.offset.0..end).find(|offset| self.log[*offset as usize]);
            answer.skipped_to = Offset(record.unwrap_or(end));
            answer.has_record = record.is_some();
        }
        answer
    }

    /// Plays rounds, and returns the lag in time.
    fn lag_after(&mut self, rounds: usize) -> String {
        self.rounds(rounds);
        let lag = &self.time_lags[0].partitions[0];
        format!("{}{} s", if lag.is_lower_bound { "at least " } else { "" }, lag.lag_ms / 1_000)
    }

    /// Returns the messages of the last round.
    fn rounds(&mut self, count: usize) -> Vec<String> {
        let mut findings = Vec::new();
        for _ in 0..count {
            self.now = self.now.plus_ms(ROUND_MS);
            let before = self.group.clone();
            let groups = std::slice::from_ref(&before);
            let questions = self.watch.questions(groups);
            let answers = &questions.iter().map(|question| (question.clone(), self.answer(question))).collect();
            if let Some(offset) = self.commits_meanwhile.take() {
                self.commit(offset);
            }
            let groups_afterwards = std::slice::from_ref(&self.group);
            let now = self.now;
            let outcome =
                self.watch.update(&Round { groups, groups_afterwards, answers, uptime: now, now, stall_ms: STALL_MS });
            findings = outcome.findings;
            self.time_lags = outcome.time_lags;
        }
        findings.into_iter().map(|finding| finding.message).collect()
    }
}

#[test]
fn a_stall_begins_with_members_and_a_record_and_ends_with_a_commit() {
    let mut scene = Scene::new("rrmm", 2);
    assert!(scene.rounds(20).is_empty(), "markers should be no lag");
    scene.log.push(true);
    let members = std::mem::take(&mut scene.group.members);
    assert!(scene.rounds(20).is_empty());
    scene.group.members = members;
    assert!(scene.rounds(2).is_empty(), "the time without members should not count");
    assert_eq!(scene.rounds(1), ["has not moved from offset 2 of t-0 for 30 s, with a lag of 1"]);
    scene.group.members.clear();
    assert_eq!(scene.rounds(6), ["has not moved from offset 2 of t-0 for 90 s, with a lag of 1"]);
    scene.commit(5);
    assert!(scene.rounds(1).is_empty());
}

#[test]
fn a_loss_is_told_for_an_hour_after_the_group_has_moved_on() {
    let mut scene = Scene::new("rrrrr", 1);
    scene.start = 4;
    let loss = ["has lost records: offsets 1 to 3 of t-0 were deleted before it committed them"];
    assert_eq!(scene.rounds(1), loss);
    scene.commit(5);
    assert_eq!(scene.rounds(360), loss);
    assert!(scene.rounds(1).is_empty());
}

#[test]
fn deleted_markers_and_a_trim_after_a_commit_are_no_loss() {
    let mut searched = Scene::new("rmmm", 1);
    searched.rounds(2);
    searched.start = 4;
    let mut unsearched = Scene::new("rm", 1);
    unsearched.start = 2;
    let mut trimmed = Scene::new("rrrrr", 1);
    trimmed.start = 5;
    trimmed.commits_meanwhile = Some(5);
    let mut awaits_marker = Scene::new("rrrrr", 1);
    awaits_marker.start = 5;
    awaits_marker.group.has_pending_offsets = true;
    for mut scene in [searched, unsearched, trimmed, awaits_marker] {
        assert_eq!(scene.rounds(3), [""; 0]);
    }
    let mut single = Scene::new("rr", 1);
    single.rounds(2);
    single.start = 2;
    assert_eq!(single.rounds(1).len(), 1, "a single record that was seen should count");
}

#[test]
fn retention_threatens_only_a_group_that_is_behind() {
    let mut scene = Scene::new("rrrrrr", 0);
    scene.retention_used = 85;
    scene.rounds(1);
    scene.commit(1);
    assert_eq!(
        scene.rounds(1),
        ["is about to lose records: offset 1 of t-0 has used up 85 % of its retention, with a lag of 5"]
    );
    scene.commit(6);
    scene.log.extend([true; 5]);
    assert!(scene.rounds(1).is_empty());
}

#[test]
fn a_member_that_keeps_coming_back_is_named_until_it_stays() {
    for (stay_ms, reason, visits) in [(9_000, LEFT, 4), (1_000, SESSION_EXPIRED, 4), (1_000, LEFT, 11)] {
        let mut scene = Scene::new("", 0);
        for visit in 1..=visits {
            scene.happens(1, JOINED);
            scene.happens(stay_ms, reason.clone());
            assert_eq!(scene.rounds(1).len(), usize::from(visit == visits), "{reason:?}: visit {visit}");
        }
        assert!(scene.rounds(1)[0].ends_with(&format!("times within 5 min, and the last time it {}", reason.text)));
        assert!(scene.rounds(3).is_empty());
    }
}

#[test]
fn a_deployment_raises_no_warning_but_endless_rebalances_do() {
    let mut scene = Scene::new("", 0);
    scene.group.members = vec![scene.group.members[0].clone(); 12];
    for _ in 0..12 {
        scene.happens(9_000, LEFT);
        scene.happens(9_001, JOINED);
        scene.group.epoch += 2;
        assert!(scene.rounds(1).is_empty());
    }
    for _ in 0..5 {
        scene.group.epoch += 1;
        scene.rounds(1);
    }
    assert_eq!(scene.rounds(1), ["keeps rebalancing: it has had no rest for 2 min"]);
    assert!(scene.rounds(3).is_empty());
}

#[test]
fn a_single_poll_timeout_is_named_if_the_client_reports_it() {
    let mut scene = Scene::new("", 0);
    scene.happens(5_000, LEFT.with_given(Some("consumer poll timeout has expired.")));
    assert_eq!(scene.rounds(6), ["lost a member 55 s ago that did not poll within max.poll.interval.ms"]);
    scene.happens(1, JOINED);
    assert!(scene.rounds(1).is_empty());
}

#[test]
fn only_an_idle_group_that_was_not_in_lasting_use_is_abandoned() {
    for (active_rounds, is_abandoned) in [(0, true), (5, true), (70, false)] {
        let mut scene = Scene::new("rr", 2);
        scene.rounds(active_rounds);
        scene.group.members.clear();
        scene.rounds(4);
        assert_eq!(scene.watch.groups["g"].usage.looks_abandoned(scene.now, STALL_MS), is_abandoned);
    }
}

#[test]
fn a_job_that_reads_everything_and_closes_does_not_keep_rebalancing() {
    for (committed, warnings) in [(2, 0), (1, 1)] {
        let mut scene = Scene::new("rr", committed);
        scene.group.members.clear();
        for _ in 0..30 {
            scene.group.epoch += 2;
            scene.rounds(1);
        }
        assert_eq!(scene.rounds(1).len(), warnings);
    }
}

#[test]
fn a_group_that_commits_rarely_but_regularly_is_stalled_only_after_twice_its_pause() {
    let mut scene = Scene::new("", 0);
    assert_eq!(scene.pauses(&[10, 10, 10, 3, 10, 10]), [true, true, false, false, false, false]);
    scene.log.push(true);
    assert!(scene.rounds(17).is_empty());
    assert_eq!(scene.rounds(1), ["has not moved from offset 6 of t-0 for 2 min, with a lag of 1"]);
}

#[test]
fn a_group_that_usually_commits_promptly_is_stalled_as_soon_as_ever() {
    let incidents: [&[usize]; 4] = [&[], &[1, 1, 20], &[20, 20, 1, 1], &[20, 1, 1, 20, 1, 1, 20]];
    for earlier in incidents {
        let mut scene = Scene::new("", 0);
        scene.pauses(earlier);
        assert!(scene.pause(5), "after {earlier:?}");
    }
}

#[test]
fn idle_times_and_very_long_pauses_teach_no_rhythm() {
    let mut idle = Scene::new("", 0);
    for _ in 0..4 {
        idle.rounds(20);
        idle.pause(1);
    }
    let mut slow = Scene::new("", 0);
    slow.pauses(&[33; 4]);
    assert!(idle.pause(5) && slow.pause(5));
}

#[test]
fn partitions_that_wait_at_the_same_time_make_one_pause() {
    let mut scene = Scene::new("rr", 0);
    for (offsets, rounds) in [([0, 0], 20), ([1, 0], 2), ([1, 1], 3)] {
        scene.commit_both(offsets);
        scene.rounds(rounds);
    }
    assert_eq!(scene.rounds(1).len(), 1);
}

#[test]
fn a_new_coordinator_warns_falsely_at_most_once() {
    for rounds_left in 1..=20 {
        let mut scene = Scene::new("", 0);
        // The last commit was at the time 0.
        scene.now = Timestamp((20 - rounds_left as i64) * ROUND_MS + 1);
        scene.group.coordinated_since = scene.now;
        let warnings = scene.pauses(&[rounds_left, 20, 20, 20, 20]);
        assert!(warnings.iter().filter(|it| **it).count() <= 1, "{rounds_left}: {warnings:?}");
    }
}

#[test]
fn a_new_coordinator_learns_nothing_from_idle_time_or_a_short_pause() {
    for (idle_rounds, first_pause, reported_pause) in [(3, 4, 5), (0, 4, 5), (3, 5, 8)] {
        let mut scene = Scene::new("", 0);
        // The last commit was at the time 0.
        scene.now = Timestamp(20 * ROUND_MS);
        scene.group.coordinated_since = scene.now;
        scene.rounds(idle_rounds);
        scene.pause(first_pause);
        assert!(scene.pause(reported_pause), "after {idle_rounds} idle rounds and a pause of {first_pause}");
    }
}

#[test]
fn two_prompt_commits_clear_past_incidents_however_far_apart() {
    let mut scene = Scene::new("", 0);
    scene.pauses(&[20, 20]);
    for _ in 0..2 {
        scene.pause(1);
        scene.rounds(10);
    }
    assert!(scene.pause(5));
}

#[test]
fn commits_of_fresh_records_are_not_prompt_while_another_partition_waits() {
    let mut scene = Scene::new("", 0);
    for is_reported in [true, true, false, false] {
        let waiting = scene.log.len() as i64;
        let mut messages = Vec::new();
        for rounds in [5, 4, 1] {
            scene.log.push(true);
            scene.commit_both([waiting, scene.log.len() as i64]);
            messages = scene.rounds(rounds);
        }
        assert_eq!(messages.len(), usize::from(is_reported));
    }
}

#[test]
fn a_group_that_leaves_during_its_usual_pause_is_stalled_only_if_it_may_have_hung() {
    for (poll_interval_ms, warnings) in [(100_000, 1), (300_000, 0)] {
        let mut scene = Scene::new("", 0);
        scene.group.rebalance_timeout_ms = Some(poll_interval_ms);
        scene.pauses(&[10, 10]);
        scene.log.push(true);
        assert!(scene.rounds(10).is_empty());
        scene.group.members.clear();
        assert_eq!(scene.rounds(50).len(), warnings, "{poll_interval_ms}");
    }
}

#[test]
fn the_lag_in_time_is_the_wait_of_the_first_unread_record() {
    let mut scene = Scene::new("rr", 0);
    assert_eq!(scene.lag_after(4), "at least 30 s");
    scene.commit(2);
    assert_eq!(scene.lag_after(100), "0 s");
    scene.log.push(true);
    assert_eq!(scene.lag_after(7), "60 s", "the pause before the record should not count");
    scene.log.push(true);
    assert_eq!(scene.lag_after(3), "90 s");
    scene.commit(3);
    assert_eq!(scene.lag_after(2), "40 s");
    scene.commit(2);
    assert_eq!(scene.lag_after(2), "130 s", "the history should outlast the commits");
    scene.start = 4;
    assert_eq!(scene.lag_after(1), "0 s", "deleted records should not wait");
}

#[test]
fn a_transaction_marker_is_no_lag_in_time() {
    let mut scene = Scene::new("", 0);
    scene.rounds(1);
    scene.log.extend([true, false]);
    assert_eq!(scene.lag_after(100), "995 s", "the first of two offsets arrives in the middle of its round");
    scene.commit(1);
    for _ in 0..3 {
        assert_eq!(scene.lag_after(1), "0 s");
    }
    scene.log.push(true);
    assert_eq!(scene.lag_after(3), "20 s");
}

#[test]
fn records_behind_an_open_transaction_are_lag_but_no_stall() {
    for read in ["r", "rm"] {
        let mut scene = Scene::new(read, 1);
        scene.rounds(3);
        scene.open_from = Some(scene.log.len() as i64);
        scene.log.push(true);
        assert_eq!(scene.lag_after(7), "60 s", "after {read}");
        scene.log.extend([true; 3]);
        assert_eq!(scene.rounds(6), [""; 0], "a consumer cannot read these records");
        scene.open_from = None;
        scene.log.push(false);
        assert_eq!(scene.lag_after(2), "140 s", "the end of the transaction should not begin the count again");
    }
}

#[test]
fn a_last_offset_beyond_an_open_transaction_may_be_a_record() {
    let mut scene = Scene::new("r", 1);
    scene.open_from = Some(0);
    assert_eq!(scene.lag_after(1), "0 s");
    scene.log.push(true);
    assert_eq!(scene.lag_after(7), "at least 0 s");
}

#[test]
fn a_leader_of_the_previous_release_gives_only_lower_bounds() {
    let mut scene = Scene::new("r", 1);
    scene.tells_high_watermark = false;
    scene.rounds(1);
    scene.open_from = Some(1);
    scene.log.push(true);
    assert_eq!(scene.lag_after(7), "at least 0 s");
    scene.tells_high_watermark = true;
    assert_eq!(scene.lag_after(3), "at least 20 s", "the record has waited since before the upgrade");
    scene.open_from = None;
    scene.commit(2);
    scene.log.push(true);
    assert_eq!(scene.lag_after(3), "20 s");
}

#[test]
fn the_lag_of_a_topic_is_a_lower_bound_at_a_new_coordinator_until_the_older_records_are_read() {
    let mut scene = Scene::new("", 0);
    scene.rounds(1);
    scene.log.push(true);
    assert_eq!(scene.lag_after(10), "90 s");
    assert!(!scene.time_lags[0].is_lower_bound());
    scene.watch = Watch::default();
    assert_eq!(scene.lag_after(3), "at least 20 s");
    assert!(scene.time_lags[0].is_lower_bound());
    scene.log.push(true);
    scene.commit(1);
    scene.rounds(2);
    assert!(!scene.time_lags[0].is_lower_bound());
}
