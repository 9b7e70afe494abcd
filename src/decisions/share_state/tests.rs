//! Tests of the share coordinator.

mod histories;
mod lower;

use bytes::BytesMut;
use machine::own_logs::NoLogs;
use machine::{Call, Shard};
use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};

use crate::batches::combine;
use crate::*;

const SETTINGS: Settings = Settings { updates_per_snapshot: 3, cold_snapshot_interval_ms: 1_000 };

fn coordinator() -> ShareStates {
    ShareStates { settings: SETTINGS, logs: Arc::new(NoLogs) }
}

fn key(partition: i32) -> SharePartitionKey {
    SharePartitionKey {
        group: "g:1".into(),
        topic_id: TopicId::from_bytes([1; 16]),
        partition: PartitionIndex(partition),
    }
}

fn batch(first: i64, last: i64, delivery_state: i8, delivery_count: i16) -> StateBatch {
    StateBatch { first_offset: Offset(first), last_offset: Offset(last), delivery_state, delivery_count }
}

fn update(state_epoch: i32, leader_epoch: i32, start: i64, batches: &[StateBatch]) -> StateUpdate {
    let (leader_epoch, start_offset) = (LeaderEpoch(leader_epoch), Offset(start));
    StateUpdate { state_epoch, leader_epoch, start_offset, delivery_complete_count: 0, batches: batches.to_vec() }
}

/// A coordinator whose records are committed at once.
struct Kit {
    shard: Shard<ShareStates>,
    now: Timestamp,
}

impl Kit {
    fn new() -> Self {
        Self { shard: Shard::new(coordinator()), now: Timestamp(5_000) }
    }

    fn event(&mut self, event: Event) -> Vec<Effect> {
        let written = self.shard.on_event_written(self.now, event, |append| {
            Ok::<_, machine::RejectedAppend<()>>(append.base.plus(append.records.len() as i64))
        });
        written.unwrap()
    }

    fn call<C: Call<Request, Response>>(&mut self, request: C) -> C::Reply {
        let Effect::Reply(_, response) = self.event(Event::Request(0, request.into())).remove(0) else {
            panic!("a request should get a reply")
        };
        C::reply(response).unwrap()
    }

    fn on<T, R>(&mut self, partition: i32, operation: T) -> Result<R, ErrorCode>
    where
        Addressed<T>: Call<Request, Response, Reply = Result<R, model::ApiError>>,
    {
        self.call(Addressed { key: key(partition), exists: true, operation }).map_err(|error| error.code)
    }
}

#[test]
fn earlier_leaders_and_earlier_states_are_fenced() {
    let mut kit = Kit::new();
    assert_eq!(kit.on(0, Read(LeaderEpoch(0))), Err(ErrorCode::InvalidRequest), "the state should need initializing");
    assert_eq!(kit.on(0, Initialize { state_epoch: 2, start_offset: Offset(-1) }), Ok(()));
    assert_eq!(kit.on(0, update(2, 0, 10, &[batch(12, 14, 2, 1)])), Ok(()));
    let expected = PartitionState { state_epoch: 2, start_offset: Offset(10), batches: vec![batch(12, 14, 2, 1)] };
    assert_eq!(kit.on(0, Read(LeaderEpoch(4))), Ok(expected));
    assert_eq!(kit.on(0, update(2, 3, 20, &[])), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(kit.on(0, Read(LeaderEpoch(3))), Err(ErrorCode::FencedLeaderEpoch));

    assert_eq!(kit.on(0, Initialize { state_epoch: 3, start_offset: Offset(5) }), Ok(()));
    assert_eq!(kit.on(0, update(2, 4, 20, &[])), Err(ErrorCode::FencedStateEpoch));
    assert_eq!(kit.on(0, update(9, 4, 20, &[])), Err(ErrorCode::FencedStateEpoch));
    assert_eq!(
        kit.on(0, update(3, 3, 20, &[])),
        Err(ErrorCode::FencedLeaderEpoch),
        "the fence should outlast the state"
    );
    assert_eq!(kit.on(0, Initialize { state_epoch: 2, start_offset: Offset(0) }), Err(ErrorCode::FencedStateEpoch));
    let expected = PartitionState { state_epoch: 3, start_offset: Offset(5), batches: vec![] };
    assert_eq!(kit.on(0, Read(LeaderEpoch(4))), Ok(expected));
}

#[test]
fn a_cold_snapshot_lets_the_log_be_pruned_past_an_idle_partition() {
    let mut kit = Kit::new();
    for partition in [0, 1] {
        assert_eq!(kit.on(partition, Initialize { state_epoch: 2, start_offset: Offset(0) }), Ok(()));
    }
    kit.now = Timestamp(6_000);
    (1..=4).for_each(|start| assert_eq!(kit.on(1, update(2, 0, start, &[])), Ok(())));
    assert_eq!(kit.call(TakeInventory).first_needed, Offset(0));
    kit.event(Event::SnapshotCold);
    assert_eq!(kit.call(TakeInventory).first_needed, Offset(5), "the fourth write should have been a snapshot");

    // Once every snapshot is a cold one, an idle coordinator writes no more.
    for now in [7_000, 8_000, 9_000] {
        kit.now = Timestamp(now);
        kit.event(Event::SnapshotCold);
        assert_eq!(kit.shard.next_offset(), Offset(9));
    }
    kit.event(Event::TopicsDeleted([key(0).topic_id].into()));
    assert_eq!(kit.call(TakeInventory), Inventory { topics: [].into(), first_needed: Offset(11) });
}

#[test]
fn an_update_after_cold_snapshots_can_be_pruned_too() {
    let mut kit = Kit::new();
    for partition in [0, 1] {
        assert_eq!(kit.on(partition, Initialize { state_epoch: 2, start_offset: Offset(0) }), Ok(()));
    }
    kit.now = Timestamp(6_000);
    kit.event(Event::SnapshotCold);
    assert_eq!(kit.on(1, update(2, 0, 1, &[])), Ok(()));
    let after_update = kit.shard.next_offset();
    for now in [7_000, 8_000] {
        kit.now = Timestamp(now);
        kit.event(Event::SnapshotCold);
        assert_eq!(kit.call(TakeInventory).first_needed, after_update);
    }
}

#[test]
fn the_higher_delivery_count_wins_and_then_the_higher_state() {
    let batches = [batch(0, 9, 0, 1), batch(3, 4, 2, 1), batch(4, 12, 0, 2), batch(13, 13, 0, 2), batch(20, 19, 4, 9)];
    assert_eq!(combine(batches, Offset(2)), [batch(2, 2, 0, 1), batch(3, 3, 2, 1), batch(4, 13, 0, 2)]);
    assert_eq!(combine([batch(i64::MIN, i64::MAX, 2, 1)], Offset(-1)), [batch(-1, i64::MAX, 2, 1)]);
}

#[test]
fn the_key_of_find_coordinator_is_parsed_from_the_right() {
    assert_eq!(key(7).to_string(), "g:1:AQEBAQEBAQEBAQEBAQEBAQ:7");
    assert_eq!(SharePartitionKey::parse("g:1:AQEBAQEBAQEBAQEBAQEBAQ:7"), Some(key(7)));
    for text in ["", "g", " :AQEBAQEBAQEBAQEBAQEBAQ:7", "g:topic:7", "g:AQEBAQEBAQEBAQEBAQEBAQ:x"] {
        assert_eq!(SharePartitionKey::parse(text), None, "{text}");
    }
}

#[test]
fn unknown_records_are_skipped_and_malformed_ones_rejected() {
    let (tombstone, mut out) = (Record { key: key(0), change: Change::Delete, offset: Offset(0) }, BytesMut::new());
    let (key, _) = tombstone.encode(&mut out).unwrap();
    assert_eq!(Record::decode(&[0, 9], None, Offset(0)), Ok(None));
    for (key, value) in [(&key[..1], None), (&key[..5], None), (key, Some(&[0_u8, 0, 1][..])), (key, Some(&[0, 9]))] {
        assert!(Record::decode(key, value, Offset(0)).is_err(), "{key:?} = {value:?}");
    }
}
