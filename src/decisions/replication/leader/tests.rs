//! Tests of a partition that broker 1 leads, with brokers 2 and 3 as followers.

mod lone;

use std::cell::RefCell;
use std::collections::BTreeMap;

use super::*;

/// For each broker id, the broker epoch and whether the broker is active.
struct Cluster(RefCell<BTreeMap<i32, (i64, bool)>>);

impl BrokerView for Cluster {
    fn active(&self, broker: NodeId) -> Option<BrokerEpoch> {
        self.0.borrow().get(&broker.0).filter(|it| it.1).map(|it| BrokerEpoch(it.0))
    }

    fn registered(&self, broker: NodeId) -> Option<BrokerEpoch> {
        self.0.borrow().get(&broker.0).map(|it| BrokerEpoch(it.0))
    }

    fn is_alive(&self, broker: NodeId) -> bool {
        self.active(broker).is_some()
    }
}

impl Cluster {
    fn set(&self, broker: i32, epoch: i64, active: bool) {
        self.0.borrow_mut().insert(broker, (epoch, active));
    }
}

struct Case {
    leader: Leader,
    brokers: Cluster,
    now: i64,
}

const CONFIG: IsrConfig = IsrConfig { min_insync: 2, lag_max_ms: 1_000, syncs_alone: false };

fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn leadership(leader_epoch: i32, partition_epoch: i32, isr: &[i32]) -> PartitionLeadership {
    PartitionLeadership {
        leader_epoch: LeaderEpoch(leader_epoch),
        partition_epoch: PartitionEpoch(partition_epoch),
        replicas: nodes(&[1, 2, 3]),
        isr: nodes(isr),
        newcomers: Vec::new(),
        directories: Vec::new(),
    }
}

fn case(isr: &[i32], end: i64, high_watermark: i64) -> Case {
    let brokers = Cluster(RefCell::new((1..=3).map(|id| (id, (i64::from(id) * 10, true))).collect()));
    let (end, high_watermark) = (Offset(end), Offset(high_watermark));
    let (leader, effects) =
        Leader::new(NodeId(1), leadership(5, 7, isr), end, high_watermark, CONFIG, Timestamp(0), &brokers);
    assert_eq!(effects.isr_change, None);
    Case { leader, brokers, now: 0 }
}

impl Case {
    fn at(mut self, now: i64) -> Self {
        self.now = now;
        self
    }

    fn append(&mut self, end: i64) -> LeaderEffects {
        self.leader.on_appended(Offset(end), Timestamp(self.now), &self.brokers)
    }

    /// Fetches as `follower`, and returns the changes to the high watermark and the ISR.
    fn fetch(&mut self, follower: i32, from: i64) -> LeaderEffects {
        LeaderEffects { start_moved: false, ..self.fetch_as(follower, i64::from(follower) * 10, from).unwrap() }
    }

    fn fetch_as(&mut self, follower: i32, broker_epoch: i64, from: i64) -> Result<LeaderEffects, ErrorCode> {
        let fetch = FollowerFetch {
            follower: NodeId(follower),
            broker_epoch: BrokerEpoch(broker_epoch),
            fetch_offset: Offset(from),
            log_start: Offset(0),
            is_spared: false,
        };
        self.leader.on_follower_fetch(fetch, Timestamp(self.now), &self.brokers)
    }

    fn tick(&mut self) -> Option<IsrChange> {
        self.leader.on_tick(Timestamp(self.now), &self.brokers).isr_change
    }

    fn complete(&mut self, isr_change: &IsrChange, result: IsrChangeResult) -> LeaderEffects {
        self.leader.on_isr_change_result(isr_change, result, Timestamp(self.now), &self.brokers)
    }

    fn accept(&mut self, isr_change: &IsrChange) -> LeaderEffects {
        let result = IsrChangeResult::Altered {
            leader_epoch: isr_change.leader_epoch,
            partition_epoch: PartitionEpoch(isr_change.partition_epoch.0 + 1),
            isr: isr_change.isr.iter().map(|(id, _)| *id).collect(),
        };
        self.complete(isr_change, result)
    }
}

fn advanced(offset: i64) -> LeaderEffects {
    LeaderEffects { high_watermark: Some(Offset(offset)), ..LeaderEffects::default() }
}

fn replicas(isr_change: &IsrChange) -> Vec<(i32, i64)> {
    isr_change.isr.iter().map(|(id, epoch)| (id.0, epoch.0)).collect()
}

#[test]
fn the_high_watermark_is_the_lowest_log_end_offset_in_the_isr() {
    let mut case = case(&[1, 2, 3], 10, 10);
    assert_eq!(case.append(15), LeaderEffects::default());
    assert_eq!(case.fetch(2, 15), LeaderEffects::default());
    assert_eq!(case.fetch(3, 12), advanced(12));
    assert_eq!(case.leader.acknowledged(Offset(15)), None);
    assert_eq!(case.fetch(3, 15), advanced(15));
    assert_eq!(case.leader.acknowledged(Offset(15)), Some(Ok(())));
}

#[test]
fn a_leader_knows_before_a_fetch_whether_it_will_wait_for_the_follower() {
    let will_wait = |case: &Case, follower: i32, from: i64| {
        let fetch = FollowerFetch {
            follower: NodeId(follower),
            broker_epoch: BrokerEpoch(i64::from(follower) * 10),
            fetch_offset: Offset(from),
            log_start: Offset(0),
            is_spared: false,
        };
        case.leader.will_wait_for(&fetch, Timestamp(case.now), &case.brokers)
    };
    let mut case = case(&[1, 2], 10, 10);
    assert!(will_wait(&case, 2, 0), "the follower is in the ISR");
    assert!(!will_wait(&case, 3, 0));
    let _ = case.fetch(3, 0);
    let _ = case.append(20);
    assert_eq!(case.fetch(2, 20), advanced(20));

    // Broker 3 has reached the log end offset of its previous fetch, but not the high watermark.
    assert!(!will_wait(&case, 3, 9));
    assert!(will_wait(&case, 3, 10));
    let _ = case.fetch(3, 10);
    let _ = case.append(30);
    assert_eq!(case.fetch(2, 30), LeaderEffects::default());

    let case = case.at(1_001);
    assert!(!will_wait(&case, 3, 10));
}

#[test]
fn a_new_leader_does_not_advance_the_high_watermark_before_its_followers_fetch() {
    let mut case = case(&[1, 2, 3], 10, 4);
    assert_eq!(case.leader.high_watermark(), Offset(4));
    assert_eq!(case.fetch(2, 10), LeaderEffects::default());
    assert_eq!(case.fetch(3, 10), advanced(10));
}

#[test]
fn the_progress_of_followers_is_forgotten_if_another_broker_may_have_been_leader() {
    for (epoch, expected) in [(6, advanced(15)), (7, LeaderEffects::default())] {
        let mut case = case(&[1, 2, 3], 10, 10);
        let _ = case.append(15);
        let _ = case.fetch(2, 15);
        let _ = case.fetch(3, 10);
        // Remove follower 3 from the ISR, so that the high watermark depends only on follower 2's progress. A jump from
        // epoch 5 to 7 means that another broker may have led in between.
        let effects = case.leader.on_metadata(leadership(epoch, 9, &[1, 2]), Timestamp(0), &case.brokers);
        assert_eq!(effects, expected, "epoch {epoch}");
    }
}

#[test]
fn a_leader_alone_in_the_isr_commits_if_min_insync_replicas_allows() {
    let mut case = case(&[1], 10, 10);
    assert_eq!(case.append(12), LeaderEffects::default(), "nothing should commit while min.insync.replicas is 2");
    assert_eq!(case.leader.check_min_isr(), Err(ErrorCode::NotEnoughReplicas));
    let config = IsrConfig { min_insync: 1, ..CONFIG };
    assert_eq!(case.leader.on_config(config, Timestamp(0), &case.brokers), advanced(12));
}

#[test]
fn a_lagging_follower_holds_back_the_high_watermark_until_the_controller_removes_it() {
    let mut case = case(&[1, 2, 3], 0, 0);
    let _ = case.append(5);
    let _ = case.fetch(2, 5);
    let mut case = case.at(1_000);
    assert_eq!(case.tick(), None);
    let mut case = case.at(1_001);
    let isr_change = case.tick().unwrap();
    assert_eq!(replicas(&isr_change), [(1, 10), (2, 20)]);
    assert_eq!(case.tick(), None, "only one ISR change should be in flight");
    assert_eq!(case.leader.high_watermark(), Offset(0));
    assert_eq!(case.accept(&isr_change), advanced(5));
    assert_eq!(case.leader.isr(), nodes(&[1, 2]));
}

#[test]
fn an_overdue_isr_shrink_is_proposed_as_soon_as_an_expansion_succeeds_or_is_rejected() {
    for rejected in [true, false] {
        let mut case = case(&[1, 2], 10, 10).at(1_001);
        let expansion = case.fetch(3, 10).isr_change.unwrap();
        let _ = case.append(11);
        assert_eq!(case.tick(), None, "only one ISR change should be in flight");
        let effects = match rejected {
            true => case.complete(&expansion, IsrChangeResult::Failed(ErrorCode::IneligibleReplica)),
            false => case.accept(&expansion),
        };
        let shrink = effects.isr_change.unwrap();
        assert!(replicas(&shrink).iter().all(|(id, _)| *id != 2), "{shrink:?}");
        let effects = case.complete(&shrink, IsrChangeResult::Failed(ErrorCode::IneligibleReplica));
        assert_eq!(effects.isr_change, None, "a rejected shrink should not be retried before the next tick");
        assert!(case.tick().is_some());
    }
}

#[test]
fn a_fenced_follower_outside_the_isr_does_not_hold_back_the_high_watermark() {
    let mut case = case(&[1, 2], 10, 10);
    let expansion = case.fetch(3, 10).isr_change.unwrap();
    let _ = case.complete(&expansion, IsrChangeResult::Failed(ErrorCode::IneligibleReplica));
    let _ = case.append(12);
    assert_eq!(case.fetch(2, 12), LeaderEffects::default(), "the leader should wait for caught-up follower 3");
    case.brokers.set(3, 30, false);
    assert_eq!(case.leader.on_brokers_changed(Timestamp(0), &case.brokers), advanced(12));
}

#[test]
fn a_follower_that_lags_by_one_fetch_stays_in_the_isr() {
    let mut case = case(&[1, 2, 3], 0, 0);
    for round in 1..20 {
        case.now = round * 400;
        let _ = case.append(round * 10);
        // Keep both followers one append behind: they fetch from the leader's log end offset of the previous round.
        let _ = case.fetch(2, (round - 1) * 10);
        let _ = case.fetch(3, (round - 1) * 10);
        assert_eq!(case.tick(), None, "round {round}");
    }
}

#[test]
fn a_follower_proposed_for_the_isr_holds_back_the_high_watermark_at_once() {
    let mut case = case(&[1, 2], 10, 10);
    let _ = case.fetch(2, 10);
    let isr_change = case.fetch(3, 10).isr_change.unwrap();
    assert_eq!(replicas(&isr_change), [(1, 10), (2, 20), (3, 30)]);
    let _ = case.append(11);
    assert_eq!(case.fetch(2, 11), LeaderEffects::default(), "the leader should wait for proposed follower 3");
    assert_eq!(case.accept(&isr_change), LeaderEffects::default());
    assert_eq!(case.fetch(3, 11), advanced(11));
}

#[test]
fn a_follower_below_the_start_of_the_leader_epoch_does_not_join_the_isr() {
    // Start the epoch at offset 10 with a stale high watermark of 4. The previous leader may have committed all 10
    // records, so follower 3 must have them all before it joins.
    let mut case = case(&[1, 2], 10, 4);
    assert_eq!(case.fetch(3, 9).isr_change, None);
    assert!(case.fetch(3, 10).isr_change.is_some());
}

#[test]
fn a_follower_that_is_fenced_or_has_a_stale_broker_epoch_does_not_join_the_isr() {
    let mut case = case(&[1, 2], 10, 10);
    case.brokers.set(3, 30, false);
    assert_eq!(case.fetch(3, 10).isr_change, None);
    case.brokers.set(3, 31, true);
    assert_eq!(case.fetch_as(3, 30, 10), Err(ErrorCode::NotLeaderOrFollower), "broker epoch 30 should be stale");
    assert_eq!(replicas(&case.fetch_as(3, 31, 10).unwrap().isr_change.unwrap()), [(1, 10), (2, -1), (3, 31)]);
}

#[test]
fn fetches_from_brokers_without_a_replica_are_rejected() {
    let mut case = case(&[1, 2], 10, 10);
    assert_eq!(case.fetch_as(4, 40, 10), Err(ErrorCode::UnknownLeaderEpoch));
}

#[test]
fn a_caught_up_follower_outside_the_isr_holds_back_the_high_watermark() {
    let mut case = case(&[1, 2], 10, 10);
    let first = case.fetch(3, 10).isr_change.unwrap();
    assert_eq!(case.complete(&first, IsrChangeResult::Failed(ErrorCode::IneligibleReplica)), LeaderEffects::default());
    let _ = case.append(12);
    assert_eq!(case.fetch(2, 12), LeaderEffects::default(), "the leader should wait for caught-up follower 3");
    case.now = 5_000;
    let _ = case.append(13);
    assert_eq!(case.fetch(2, 13), advanced(13));
}

#[test]
fn a_failed_isr_change_is_retried_dropped_or_kept_pending() {
    let fail_with = |error| {
        let mut case = case(&[1, 2], 10, 10);
        let isr_change = case.fetch(3, 10).isr_change.unwrap();
        let again = case.complete(&isr_change, IsrChangeResult::Failed(error)).isr_change;
        (again.is_some(), case.fetch(3, 10).isr_change.is_some())
    };
    // Each pair says whether the same change is resent at once, and whether the next fetch proposes a new one.
    assert_eq!(fail_with(ErrorCode::RequestTimedOut), (true, false));
    assert_eq!(fail_with(ErrorCode::OperationNotAttempted), (false, true));
    assert_eq!(fail_with(ErrorCode::InvalidUpdateVersion), (false, false), "the leader should wait for metadata");
}

#[test]
fn newer_metadata_drops_a_pending_isr_change() {
    let mut case = case(&[1, 2], 10, 10);
    let isr_change = case.fetch(3, 10).isr_change.unwrap();
    let _ = case.leader.on_metadata(leadership(5, 8, &[1]), Timestamp(0), &case.brokers);
    assert_eq!(case.accept(&isr_change), LeaderEffects::default());
    assert_eq!((case.leader.isr(), case.leader.partition_epoch()), (&*nodes(&[1]), PartitionEpoch(8)));
    let _ = case.leader.on_metadata(leadership(5, 6, &[1, 2, 3]), Timestamp(0), &case.brokers);
    assert_eq!(case.leader.isr(), nodes(&[1]), "older metadata should be ignored");
}

#[test]
fn late_metadata_for_an_accepted_isr_change_does_not_drop_the_next_one() {
    let mut case = case(&[1], 10, 10);
    let first = case.fetch(2, 10).isr_change.unwrap();
    let _ = case.accept(&first);
    let second = case.fetch(3, 10).isr_change.unwrap();
    let _ = case.leader.on_metadata(leadership(5, 8, &[1, 2]), Timestamp(0), &case.brokers);
    case.now = 5_000;
    let _ = case.append(11);
    assert_eq!(case.fetch(2, 11), LeaderEffects::default(), "the leader should still wait for proposed follower 3");
    let _ = case.accept(&second);
    assert_eq!(case.fetch(3, 11), advanced(11));
}

#[test]
fn an_acks_all_append_fails_if_the_isr_shrinks_below_min_insync_replicas() {
    let mut case = case(&[1, 2], 10, 10);
    let _ = case.append(11);
    let _ = case.fetch(2, 11);
    let _ = case.leader.on_metadata(leadership(5, 8, &[1]), Timestamp(0), &case.brokers);
    assert_eq!(case.leader.acknowledged(Offset(11)), Some(Err(ErrorCode::NotEnoughReplicasAfterAppend)));
}

#[test]
fn consumers_read_from_the_replica_in_their_rack() {
    let mut case = case(&[1, 2, 3], 10, 10);
    let _ = case.fetch(2, 10);
    let _ = case.fetch(3, 8);
    let racks = |it: Candidate| (it, Some(if it.node == NodeId(1) { "a" } else { "b" }.to_owned()));
    let choose = |case: &Case, rack: &str, from: i64| {
        closest_replica(rack, Some("a"), case.leader.candidates(Offset(from), Timestamp(0)).map(racks))
    };
    assert_eq!(choose(&case, "b", 5), Some(NodeId(2)), "the most caught-up replica should be chosen");
    assert_eq!(choose(&case, "a", 5), None, "a consumer in the leader's rack should stay with the leader");
    assert_eq!(choose(&case, "c", 5), None);
    assert_eq!(choose(&case, "", 5), None);
}

#[test]
fn the_low_watermark_is_the_lowest_log_start_offset_of_live_replicas() {
    let mut case = case(&[1, 2, 3], 10, 10);
    let report_log_start = |case: &mut Case, follower: i32, log_start: i64| {
        let fetch = FollowerFetch {
            follower: NodeId(follower),
            broker_epoch: BrokerEpoch(-1),
            fetch_offset: Offset(10),
            log_start: Offset(log_start),
            is_spared: false,
        };
        case.leader.on_follower_fetch(fetch, Timestamp(0), &case.brokers).unwrap().start_moved
    };
    let low = |case: &Case, start: i64| case.leader.low_watermark(Offset(start), &case.brokers).0;
    assert!(report_log_start(&mut case, 2, 4));
    assert_eq!(low(&case, 5), -1, "the low watermark should be unknown until replica 3 has fetched");
    assert!(report_log_start(&mut case, 3, 7));
    assert_eq!(low(&case, 5), 4);
    assert!(report_log_start(&mut case, 2, 5));
    assert!(!report_log_start(&mut case, 2, 5));
    assert_eq!(low(&case, 6), 5);
    case.brokers.set(2, 2, false);
    assert_eq!(low(&case, 8), 5, "broker 2 could be elected while it is in the ISR");
    case.leader.isr = nodes(&[1, 3]);
    assert_eq!(low(&case, 8), 7, "fenced broker 2 should be ignored");
    assert_eq!(low(&case, 6), 6, "the leader's own log start offset should count too");
}

#[test]
fn a_new_replica_counts_towards_min_insync_replicas_once_it_has_been_in_sync() {
    let mut case = case(&[1], 10, 10);
    let growing = PartitionLeadership { newcomers: nodes(&[2, 3]), ..leadership(5, 8, &[1]) };
    let _ = case.leader.on_metadata(growing, Timestamp(0), &case.brokers);
    assert_eq!(case.append(11), advanced(11));
    assert_eq!(case.leader.acknowledged(Offset(11)), Some(Ok(())));
    let joining = case.fetch(2, 11).isr_change.unwrap();
    let _ = case.accept(&joining);
    let _ = case.append(12);
    case.now = 2 * CONFIG.lag_max_ms;
    let leaving = case.leader.on_tick(Timestamp(case.now), &case.brokers).isr_change.unwrap();
    assert_eq!(case.accept(&leaving).high_watermark, None, "replica 2 is eligible, before any metadata says so");
    assert_eq!(case.leader.check_min_isr(), Err(ErrorCode::NotEnoughReplicas));
}

#[test]
fn a_follower_in_an_offline_directory_leaves_the_isr_and_returns_only_in_an_online_one() {
    let mut case = case(&[1, 2, 3], 10, 10);
    let assign = |case: &mut Case, partition_epoch, isr: &[i32], directory| {
        let directories = vec![DirectoryId::UNASSIGNED_DIR, DirectoryId::UNASSIGNED_DIR, directory];
        let leadership = PartitionLeadership { directories, ..leadership(5, partition_epoch, isr) };
        let _ = case.leader.on_metadata(leadership, Timestamp(0), &case.brokers);
    };
    let _ = (case.fetch(2, 10), case.fetch(3, 10));
    assign(&mut case, 8, &[1, 2, 3], DirectoryId::LOST_DIR);
    let shrink = case.tick().unwrap();
    assert_eq!(replicas(&shrink), [(1, 10), (2, 20)]);
    let _ = case.accept(&shrink);
    assert_eq!(case.fetch(3, 10).isr_change, None);
    let _ = case.append(12);
    assert_eq!(case.fetch(2, 12), advanced(12), "the high watermark should not wait for follower 3");
    assign(&mut case, 10, &[1, 2], DirectoryId::UNASSIGNED_DIR);
    assert!(case.fetch(3, 12).isr_change.is_some());
}
