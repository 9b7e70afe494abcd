//! The watch notices the partitions of a subscribed topic that no member of a classic group reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use model::{Offset, PartitionIndex, Timestamp};
use wire::own_fields::UnreadAnswer;

use super::kit::*;
use crate::watch::{Kind, Outcome, Question, Round, Watch};
use crate::*;

const STALL_MS: i64 = 180_000;

/// A coordinator and its watch. The group `g` has read the only record of `t-0`.
struct Scene {
    script: Script,
    watch: Watch,
    uptime: Timestamp,
    /// The end offset of each partition of `t`; `None` if its leader does not answer.
    ends: Vec<Option<i64>>,
}

/// Encodes an assignment of partitions of `t`.
fn assignment(partitions: &[u8]) -> Bytes {
    let mut bytes = vec![0, 0, 0, 0, 0, 1, 0, 1, b't', 0, 0, 0, partitions.len() as u8];
    bytes.extend(partitions.iter().flat_map(|partition| [0, 0, 0, *partition]));
    bytes.extend([0xff; 4]); // No user data.
    bytes.into()
}

impl Scene {
    fn without_members(ends: &[Option<i64>]) -> Self {
        let mut scene = Self { script: script(), watch: Watch::default(), uptime: Timestamp(0), ends: ends.to_vec() };
        scene.set_partitions(ends.len());
        commit(&mut scene.script, committing("t", 1));
        scene
    }

    /// The only member has the partition 0.
    fn new(ends: &[Option<i64>]) -> Self {
        let mut scene = Self::without_members(ends);
        join(&mut scene.script, 1, joining("a"));
        pass(&mut scene.script, 6_000);
        scene.assign(1, assignment(&[0]));
        scene
    }

    fn set_partitions(&mut self, count: usize) {
        let mut cluster = ClusterView::new(1);
        cluster.insert("t".into(), Topic { id: uuid(1), racks: vec![Vec::new(); count].into() });
        self.script.event("", Event::ClusterView(Arc::new(cluster)));
    }

    fn assign(&mut self, generation: i32, assignment: Bytes) {
        let assignments = [(id("a"), assignment)].into_iter().collect();
        sync(&mut self.script, 1, SyncGroup { assignments, ..syncing("a", generation, &[]) });
    }

    fn observe(&self) -> Vec<ObservedGroup> {
        self.script.shard.machine().observe(self.script.shard.latest(), Timestamp(i64::MAX))
    }

    /// Plays a round each minute, and returns the last outcome.
    fn minutes(&mut self, count: usize) -> Outcome {
        let groups = &self.observe();
        let mut outcome = Outcome::default();
        for _ in 0..count {
            self.uptime = self.uptime.plus_ms(60_000);
            let mut answers = BTreeMap::new();
            for question in self.watch.questions(groups) {
                answers.extend(self.answer(&question).map(|answer| (question, answer)));
            }
            let uptime = self.uptime;
            let round =
                Round { groups, groups_afterwards: groups, answers: &answers, uptime, now: uptime, stall_ms: STALL_MS };
            outcome = self.watch.update(&round);
        }
        outcome
    }

    fn answer(&self, question: &Question) -> Option<UnreadAnswer> {
        let end = Offset(self.ends[question.at.partition.0 as usize]?);
        let has_record = question.searches && question.offset < end;
        Some(UnreadAnswer { end, high_watermark: end, skipped_to: question.offset, has_record, ..Default::default() })
    }

    /// Returns the warning about unowned partitions after some minutes.
    fn warning_after(&mut self, minutes: usize) -> Option<String> {
        let mut findings = self.minutes(minutes).findings.into_iter();
        findings.find(|finding| finding.kind == Kind::Unowned).map(|finding| finding.message)
    }

    fn is_lag_a_lower_bound(&mut self) -> bool {
        self.minutes(1).time_lags[0].is_lower_bound()
    }
}

#[test]
fn added_partitions_with_records_are_reported_after_six_minutes_until_a_member_has_them() {
    let mut scene = Scene::new(&[Some(1)]);
    assert_eq!(scene.warning_after(10), None);
    scene.ends.extend([Some(0), Some(100), Some(100)]);
    scene.set_partitions(4);
    assert_eq!(scene.warning_after(6), None);
    let warning = "does not read the records of t-2: no member has had that partition for 6 min";
    assert_eq!(scene.warning_after(1), Some(format!("{warning} (one of 2 such partitions)")));

    join(&mut scene.script, 1, rejoining("a"));
    assert_eq!(scene.warning_after(1), None, "the owners are unknown during a rebalance");
    scene.assign(2, assignment(&[0, 2]));
    assert!(scene.warning_after(1).unwrap().ends_with("t-3: no member has had that partition for 8 min"));
    join(&mut scene.script, 1, rejoining("a"));
    scene.assign(3, assignment(&[0, 2, 3]));
    assert_eq!(scene.warning_after(1), None);
}

#[test]
fn an_unowned_partition_with_a_commit_is_reported_only_if_it_has_unread_records() {
    let mut scene = Scene::new(&[Some(1), Some(5)]);
    let mut request = OffsetCommit { member: id("a"), generation: 1, ..committing("t", 5) };
    request.topics[0].partitions[0].index = PartitionIndex(1);
    commit(&mut scene.script, request);
    assert_eq!(scene.warning_after(10), None);
    scene.ends[1] = Some(6);
    assert!(scene.warning_after(2).is_some());
}

#[test]
fn what_is_unknown_raises_no_warning() {
    assert_eq!(Scene::new(&[Some(1), None]).warning_after(10), None, "the leader does not answer");
    let mut scene = Scene::new(&[Some(1), Some(100)]);
    join(&mut scene.script, 1, rejoining("a"));
    scene.assign(2, Bytes::from_static(b"a format of its own"));
    assert_eq!(scene.warning_after(10), None);
}

#[test]
fn a_group_that_assigns_partitions_by_hand_stays_silent() {
    let mut scene = Scene::without_members(&[Some(1), Some(100)]);
    assert_eq!(scene.minutes(10).findings, []);
    assert!(!scene.is_lag_a_lower_bound());
}

#[test]
fn the_lag_is_a_lower_bound_while_a_subscribed_partition_may_have_records_but_has_no_commit() {
    let mut scene = Scene::new(&[Some(1), Some(0)]);
    assert!(!scene.is_lag_a_lower_bound());
    for end in [None, Some(100)] {
        scene.ends[1] = end;
        assert!(scene.is_lag_a_lower_bound(), "{end:?}");
    }
    leave(&mut scene.script, 1, vec![leaving(&id("a"), None)]);
    assert!(scene.is_lag_a_lower_bound(), "the records are unread after the group has stopped, too");
    assert_eq!(scene.minutes(10).findings, [], "a stopped group has no owners");
}

#[test]
fn the_lag_is_a_lower_bound_while_the_leader_of_a_committed_partition_is_silent() {
    let mut scene = Scene::without_members(&[Some(1), None]);
    let mut request = committing("t", 0);
    request.topics[0].partitions[0].index = PartitionIndex(1);
    commit(&mut scene.script, request);
    assert!(scene.is_lag_a_lower_bound());
}

#[test]
fn a_huge_subscription_is_left_out_and_does_not_crowd_out_a_small_one() {
    let mut scene = Scene::new(&[Some(1), Some(100)]);
    let small = ObservedGroup { id: "small".into(), ..scene.observe().remove(0) };
    scene.set_partitions(200_001);
    let huge = scene.observe().remove(0);
    assert_eq!(scene.watch.questions(&[huge, small]).len(), 2);
    scene.set_partitions(200_002);
    scene.ends[1] = Some(0);
    assert!(scene.is_lag_a_lower_bound());
}
