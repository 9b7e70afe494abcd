//! A leader that is alone in its ISR commits acks=all records only after a sync.

use super::*;

const SYNCING: IsrConfig = IsrConfig { min_insync: 1, syncs_alone: true, ..CONFIG };

fn syncing(isr: &[i32], end: i64, high_watermark: i64) -> Case {
    let Case { brokers, now, .. } = case(isr, end, high_watermark);
    let (end, high_watermark) = (Offset(end), Offset(high_watermark));
    let (leader, _) =
        Leader::new(NodeId(1), leadership(5, 7, isr), end, high_watermark, SYNCING, Timestamp(now), &brokers);
    Case { leader, brokers, now }
}

impl Case {
    fn append_for_all(&mut self, end: i64) -> LeaderEffects {
        self.leader.protect(Offset(end));
        self.append(end)
    }

    fn synced(&mut self, sync: LoneSync, end: i64) -> LeaderEffects {
        self.leader.on_synced(Some(sync), Offset(end), Timestamp(self.now), &self.brokers)
    }
}

#[test]
fn only_acks_all_asks_for_a_sync_and_appends_share_the_next_one() {
    let mut case = syncing(&[1], 0, 0);
    assert_eq!((case.append(2), case.leader.next_sync()), (advanced(2), None));
    assert_eq!(case.append_for_all(3), LeaderEffects::default());
    assert_eq!(case.leader.next_sync(), Some(LoneSync::Awaited));
    assert_eq!((case.append_for_all(4), case.leader.next_sync()), (LeaderEffects::default(), None));
    assert_eq!(case.append(5), LeaderEffects::default());

    assert_eq!(case.synced(LoneSync::Awaited, 3), advanced(3));
    assert_eq!([3, 4].map(|end| case.leader.awaits_sync(Offset(end))), [false, true]);
    assert_eq!(case.leader.next_sync(), Some(LoneSync::Awaited));
    assert_eq!((case.synced(LoneSync::Awaited, 4), case.leader.next_sync()), (advanced(5), None));
}

#[test]
fn a_follower_that_is_leaving_the_isr_is_no_second_copy() {
    let mut case = syncing(&[1, 2], 0, 0).at(2_000);
    assert_eq!((case.append_for_all(1), case.leader.next_sync()), (LeaderEffects::default(), None));
    let shrink = case.tick().unwrap();
    assert_eq!(case.leader.next_sync(), Some(LoneSync::Awaited));
    assert_eq!(case.fetch(2, 1), LeaderEffects::default());
    assert_eq!(case.accept(&shrink), LeaderEffects::default());
    assert_eq!(case.synced(LoneSync::Awaited, 1), advanced(1));
}

#[test]
fn a_follower_that_is_joining_the_isr_is_a_second_copy_once_it_is_accepted() {
    let mut case = syncing(&[1], 0, 0);
    let expansion = case.fetch(2, 0).isr_change.unwrap();
    assert_eq!(case.append_for_all(1), LeaderEffects::default());
    assert_eq!(case.fetch(2, 1), LeaderEffects::default());
    assert_eq!((case.accept(&expansion), case.leader.next_sync()), (advanced(1), None));
}

#[test]
fn a_new_leader_syncs_the_uncommitted_records_that_it_finds() {
    let mut case = syncing(&[1], 10, 4);
    assert_eq!((case.leader.high_watermark(), case.leader.next_sync()), (Offset(4), Some(LoneSync::Awaited)));
    assert_eq!(case.synced(LoneSync::Awaited, 10), advanced(10));
}

#[test]
fn committed_records_are_synced_as_a_precaution_that_holds_up_no_write() {
    let mut case = syncing(&[1], 10, 10);
    assert_eq!(case.leader.next_sync(), Some(LoneSync::Precaution));
    assert_eq!((case.append(11), case.leader.next_sync()), (advanced(11), None));
    assert_eq!(case.append_for_all(12), LeaderEffects::default());
    assert_eq!(case.leader.next_sync(), Some(LoneSync::Awaited));
    assert_eq!(case.synced(LoneSync::Awaited, 12), advanced(12));
}

#[test]
fn turning_the_syncs_off_releases_the_records_that_wait() {
    let mut case = syncing(&[1], 10, 4);
    let config = IsrConfig { syncs_alone: false, ..SYNCING };
    assert_eq!(case.leader.on_config(config, Timestamp(0), &case.brokers), advanced(10));
    assert_eq!(case.leader.next_sync(), None);
}
