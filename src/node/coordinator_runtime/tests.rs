//! Tests of the coordinator runtime, with a state machine that adds numbers.

use std::sync::Arc;

use bytes::BytesMut;
use host::sync::Mutex;
use machine::{EventContext, Machine, Outcome, Scope};
use model::batch::{Batch, BatchSettings, Compression, Record};
use model::{
    BrokerEpoch, ErrorCode, LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionIndex, Timestamp, TopicPartition,
};
use replicas::Partition;
use replication::leader::{FollowerFetch, PartitionLeadership};
use replication::validate::Rules;
use storage::log::{Log, LogConfig, OpenOptions};

use super::{Coordinator, CoordinatorShard, EncodedRecord, Runtime, RuntimeConfig, ShardEffect, run};

/// Each request is a number to add to the sum; 0 only reads the sum. See the constants below for other requests.
struct Sum {
    /// The reply tokens of the pending `REPLY_AT_TICK` requests.
    parked: Vec<u64>,
    /// When the next tick is due.
    ticks: Option<Timestamp>,
    gate: Gate,
}

/// A lock that a test holds to block the processing of a `SLOW` request.
type Gate = Arc<Mutex<()>>;

/// A request that gets its reply at the next tick.
const REPLY_AT_TICK: i64 = -1;
/// A request that waits until the `Gate` is unlocked, and then reads the sum.
const SLOW: i64 = -2;
/// A request that reads the sum and starts a command (background work). When the command completes, ten is added to the
/// sum.
const COMMAND: i64 = -3;
/// A request that adds one, and runs a command that adds ten.
const ADD_AND_COMMAND: i64 = -4;
/// A request that takes 3 ms.
const BUSY: i64 = -5;
/// A request that counts the pending `REPLY_AT_TICK` requests.
const COUNT_WAITING: i64 = -6;
/// The reply token for requests that no caller waits for.
const NO_REPLY: u64 = 0;

#[derive(Clone, Copy)]
enum Event {
    Request(u64, i64),
    Loaded,
    Tick,
}

#[derive(Debug)]
enum Effect {
    Reply(u64, i64),
    Command(i64),
}

impl Machine for Sum {
    type State = i64;
    type Event = Event;
    type Record = i64;
    type Effect = Effect;

    fn decide(&mut self, sum: &i64, at: EventContext, event: Event) -> Outcome<Self> {
        let nothing = Outcome { records: vec![], effects: vec![], atomic: false, scope: Scope::All };
        match event {
            Event::Request(to, REPLY_AT_TICK) => {
                self.parked.push(to);
                self.ticks = Some(at.now.plus_ms(20));
                nothing
            }
            Event::Request(to, COMMAND) => {
                Outcome { effects: vec![Effect::Command(10), Effect::Reply(to, *sum)], ..nothing }
            }
            Event::Request(to, ADD_AND_COMMAND) => {
                Outcome { records: vec![1], effects: vec![Effect::Command(10), Effect::Reply(to, sum + 1)], ..nothing }
            }
            Event::Request(to, n @ (0 | SLOW)) => {
                drop((n == SLOW).then(|| self.gate.lock()));
                Outcome::effect(Effect::Reply(to, *sum))
            }
            Event::Request(to, BUSY) => {
                let end = host::clock::steady().plus_ms(3);
                while host::clock::steady() < end {}
                Outcome::effect(Effect::Reply(to, *sum))
            }
            Event::Request(to, COUNT_WAITING) => Outcome::effect(Effect::Reply(to, self.parked.len() as i64)),
            Event::Request(to, n) => Outcome::atomic(vec![n], Effect::Reply(to, sum + n)),
            Event::Loaded => nothing,
            Event::Tick => {
                self.ticks = None;
                let effects = self.parked.drain(..).map(|to| Effect::Reply(to, *sum)).collect();
                Outcome { effects, ..nothing }
            }
        }
    }

    fn is_query(event: &Event) -> bool {
        matches!(event, Event::Request(_, 0 | SLOW))
    }

    fn replay(sum: &mut i64, n: &i64) {
        *sum += n;
    }
}

impl CoordinatorShard for Sum {
    type Machine = Self;
    type State = i64;
    type Event = Event;
    type Record = i64;
    type Effect = Effect;
    type Request = i64;
    type Reply = i64;
    type Command = i64;
    type Services = ();

    const TOPIC: &'static str = "__sums";

    fn request_event(to: u64, request: i64) -> Event {
        Event::Request(to, request)
    }

    fn loaded_event() -> Event {
        Event::Loaded
    }

    fn tick_event() -> Event {
        Event::Tick
    }

    fn shard_effect(effect: Effect) -> ShardEffect<Self> {
        match effect {
            Effect::Reply(to, sum) => ShardEffect::Reply(to, sum),
            Effect::Command(n) => ShardEffect::Command(n),
        }
    }

    fn is_reply(effect: &Effect) -> bool {
        matches!(effect, Effect::Reply(..))
    }

    async fn run_command(n: i64, _: LeaderEpoch, _: Arc<()>) -> Option<Event> {
        Some(Event::Request(NO_REPLY, n))
    }

    fn is_heavy(_: &Self, _: &i64, event: &Event) -> bool {
        matches!(event, Event::Request(_, SLOW | BUSY))
    }

    fn next_deadline(sum: &Self) -> Option<Timestamp> {
        sum.ticks
    }

    fn encode<'a>(record: &i64, out: &'a mut BytesMut) -> Result<EncodedRecord<'a>, String> {
        out.clear();
        out.extend_from_slice(record.to_string().as_bytes());
        Ok(EncodedRecord { key: b"sum", value: Some(out), batch: BatchSettings::default() })
    }

    fn decode(_: &Batch<'_>, record: &Record<'_>) -> Result<Option<i64>, String> {
        let text = record.value.and_then(|value| std::str::from_utf8(value).ok()).ok_or("the record is not text")?;
        text.parse().map(Some).map_err(|_| "the record is not a number".to_owned())
    }
}

/// Creates a partition with replicas on brokers 1 and 2, led by broker 1 with this ISR.
fn partition(dir: &std::path::Path, isr: &[i32]) -> Arc<Partition> {
    let log = Log::open(OpenOptions::new(dir, LogConfig::default()), Timestamp(0)).unwrap();
    let id = TopicPartition { topic: Sum::TOPIC.into(), partition: PartitionIndex(0) };
    let partition = Arc::new(Partition::new(id, host::random::uuid(), Arc::new(log), Rules::default(), Arc::default()));
    let (replicas, isr) = (vec![NodeId(1), NodeId(2)], isr.iter().copied().map(NodeId).collect());
    let leadership = PartitionLeadership {
        leader_epoch: EPOCH,
        partition_epoch: PartitionEpoch(0),
        replicas,
        isr,
        newcomers: Vec::new(),
        directories: Vec::new(),
    };
    partition.become_leader(NodeId(1), leadership, 30_000).unwrap();
    partition
}

const EPOCH: LeaderEpoch = LeaderEpoch(3);

fn runtime(gate: &Gate) -> Runtime<Sum> {
    runtime_with(gate, 5_000)
}

fn runtime_with(gate: &Gate, commit_timeout_ms: i64) -> Runtime<Sum> {
    let gate = gate.clone();
    let config = RuntimeConfig { compression: Compression::None, load_buffer: 1 << 20, commit_timeout_ms };
    Runtime::new(config, (), move || Sum { parked: vec![], ticks: None, gate: gate.clone() })
}

/// Starts loading a coordinator. If `add_30` is true, its first event adds 30 to the sum.
fn start(partition: &Arc<Partition>, runtime: Runtime<Sum>, add_30: bool) -> Arc<Coordinator<Sum>> {
    let runtime = Arc::new(runtime);
    let coordinator = Coordinator::new(runtime.clone(), partition.clone(), EPOCH);
    let first = move || if add_30 { vec![Event::Request(NO_REPLY, 30)] } else { vec![] };
    drop(host::task::spawn(run(runtime, coordinator.clone(), Arc::default(), first)));
    coordinator
}

async fn send(coordinator: &Arc<Coordinator<Sum>>, request: i64) -> Result<i64, ErrorCode> {
    coordinator.send(request)?.result().await
}

/// Sends a request, and retries while the coordinator is loading.
async fn send_when_loaded(coordinator: &Arc<Coordinator<Sum>>, request: i64) -> Result<i64, ErrorCode> {
    loop {
        match send(coordinator, request).await {
            Err(ErrorCode::CoordinatorLoadInProgress) => host::task::yield_now().await,
            result => return result,
        }
    }
}

#[tokio::test]
async fn a_coordinator_serves_after_loading_and_its_successor_restores_the_state() {
    let dir = tempfile::tempdir().unwrap();
    let partition = partition(dir.path(), &[1]);
    let first = start(&partition, runtime(&Gate::default()), false);
    assert_eq!(send(&first, 1).await, Err(ErrorCode::CoordinatorLoadInProgress));
    assert_eq!(send_when_loaded(&first, 5).await, Ok(5));
    assert_eq!(send(&first, 7).await, Ok(12));
    first.resign();
    assert_eq!(send(&first, 0).await, Err(ErrorCode::NotCoordinator));
    let second = start(&partition, runtime(&Gate::default()), true);
    assert_eq!(send_when_loaded(&second, 0).await, Ok(42));
}

#[tokio::test]
async fn deadlines_wake_a_coordinator_and_resigning_fails_pending_requests() {
    let dir = tempfile::tempdir().unwrap();
    let coordinator = start(&partition(dir.path(), &[1]), runtime(&Gate::default()), false);
    assert_eq!(send_when_loaded(&coordinator, REPLY_AT_TICK).await, Ok(0), "the reply should arrive at the tick");
    let waiting = coordinator.send(REPLY_AT_TICK).unwrap();
    coordinator.resign();
    assert_eq!(waiting.result().await, Err(ErrorCode::NotCoordinator));
}

#[tokio::test]
async fn a_failed_write_leaves_the_state_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let partition = partition(dir.path(), &[1]);
    let coordinator = start(&partition, runtime(&Gate::default()), false);
    assert_eq!(send_when_loaded(&coordinator, 1).await, Ok(1));
    partition.rules.store(Arc::new(Rules { max_message_bytes: 10, ..Rules::default() }));
    assert_eq!(send(&coordinator, 5).await, Err(ErrorCode::UnknownServerError), "the batch should be too large");
    partition.rules.store(Arc::new(Rules::default()));
    partition.set_isr_config(2, 30_000);
    assert_eq!(send(&coordinator, 5).await, Err(ErrorCode::CoordinatorNotAvailable), "the ISR should be too small");
    partition.set_isr_config(1, 30_000);
    assert_eq!(send(&coordinator, 6).await, Ok(7));
}

#[tokio::test]
async fn a_write_that_is_not_replicated_times_out_and_does_not_block_reads() {
    let dir = tempfile::tempdir().unwrap();
    let partition = partition(dir.path(), &[1, 2]);
    let first = start(&partition, runtime_with(&Gate::default(), 50), false);
    assert_eq!(send_when_loaded(&first, 0).await, Ok(0));
    let pending_write = first.send(5).unwrap();
    assert_eq!(send(&first, 0).await, Ok(0), "reads should return the committed state at once");
    assert_eq!(pending_write.result().await, Err(ErrorCode::CoordinatorNotAvailable));
    assert_eq!(send(&first, 6).await, Err(ErrorCode::CoordinatorNotAvailable), "the next write should fail too");
    first.resign();
    let second = start(&partition, runtime(&Gate::default()), false);
    assert_eq!(
        send_when_loaded(&second, 0).await,
        Ok(11),
        "the records of an earlier coordinator should be loaded, replicated or not"
    );
}

#[tokio::test]
async fn a_pending_write_is_not_acknowledged_after_the_broker_becomes_a_follower() {
    let dir = tempfile::tempdir().unwrap();
    let partition = partition(dir.path(), &[1, 2]);
    let coordinator = start(&partition, runtime(&Gate::default()), false);
    assert_eq!(send_when_loaded(&coordinator, 0).await, Ok(0));
    let pending_write = coordinator.send(5).unwrap();
    assert_eq!(send(&coordinator, 0).await, Ok(0), "the write should be uncommitted");
    // Make the partition a follower, and advance its high watermark as if the new leader had sent it. The coordinator
    // is still running, as it is in a real broker until the metadata publisher stops it.
    partition.become_follower(LeaderEpoch(EPOCH.0 + 1));
    partition.log().set_high_watermark(Offset(1));
    assert_eq!(pending_write.result().await, Err(ErrorCode::NotCoordinator));
    assert_eq!(send(&coordinator, 0).await, Err(ErrorCode::NotCoordinator), "reads should fail too");
}

#[tokio::test]
async fn a_coordinator_reloads_if_another_writer_has_appended_to_its_partition() {
    let dir = tempfile::tempdir().unwrap();
    let partition = partition(dir.path(), &[1]);
    let coordinator = start(&partition, runtime(&Gate::default()), false);
    assert_eq!(send_when_loaded(&coordinator, 5).await, Ok(5));
    let other_writer = start(&partition, runtime(&Gate::default()), false);
    assert_eq!(send_when_loaded(&other_writer, 100).await, Ok(105));
    assert!(send(&coordinator, 1).await.is_err(), "a write based on outdated state should fail");
    assert_eq!(send_when_loaded(&coordinator, 1).await, Ok(106));
}

#[tokio::test]
async fn a_slow_request_blocks_no_caller_and_replies_keep_their_order() {
    let (dir, gate) = (tempfile::tempdir().unwrap(), Gate::default());
    let coordinator = start(&partition(dir.path(), &[1]), runtime(&gate), false);
    assert_eq!(send_when_loaded(&coordinator, 1).await, Ok(1));
    let gate_guard = gate.lock();
    // The gate is locked, so the slow request cannot finish. If `send` processed that request on this thread or waited
    // for its result, the test would deadlock.
    let (slow, behind) = (coordinator.send(SLOW).unwrap(), coordinator.send(5).unwrap());
    drop(gate_guard);
    assert_eq!((slow.result().await, behind.result().await), (Ok(1), Ok(6)));
}

#[tokio::test]
async fn a_tick_waits_for_requests_that_arrived_before_it_was_due() {
    let dir = tempfile::tempdir().unwrap();
    let coordinator = start(&partition(dir.path(), &[1]), runtime(&Gate::default()), false);
    assert_eq!(send_when_loaded(&coordinator, 0).await, Ok(0));
    let until_tick = coordinator.send(REPLY_AT_TICK).unwrap();
    // Queue 120 ms of work, so that the tick (due after 20 ms) falls due while requests are still waiting.
    let busy_requests: Vec<_> = (0..40).map(|_| coordinator.send(BUSY).unwrap()).collect();
    let count_waiting = coordinator.send(COUNT_WAITING).unwrap();
    assert_eq!(count_waiting.result().await, Ok(1), "a request that arrived before the tick should be processed first");
    assert_eq!(until_tick.result().await, Ok(0), "the tick should follow the queued requests");
    drop(busy_requests);
}

#[tokio::test]
async fn the_result_of_a_command_is_delivered_as_an_event() {
    let dir = tempfile::tempdir().unwrap();
    let coordinator = start(&partition(dir.path(), &[1]), runtime(&Gate::default()), false);
    assert_eq!(send_when_loaded(&coordinator, COMMAND).await, Ok(0));
    while send(&coordinator, 0).await != Ok(10) {
        host::task::yield_now().await;
    }
}

#[tokio::test]
async fn replies_and_commands_wait_until_the_loaded_records_are_committed() {
    let dir = tempfile::tempdir().unwrap();
    let partition = partition(dir.path(), &[1, 2]);
    let first = start(&partition, runtime_with(&Gate::default(), 20), false);
    assert_eq!(send_when_loaded(&first, 0).await, Ok(0));
    assert_eq!(
        send(&first, ADD_AND_COMMAND).await,
        Err(ErrorCode::CoordinatorNotAvailable),
        "the write should time out"
    );
    first.resign();
    let second = start(&partition, runtime_with(&Gate::default(), 20), false);
    assert_eq!(send_when_loaded(&second, 0).await, Ok(1), "a read should see the loaded record at once");
    let error = Err(ErrorCode::CoordinatorNotAvailable);
    assert_eq!(send(&second, COMMAND).await, error, "the reply should time out: the loaded record is uncommitted");
    assert_eq!(partition.log().end_offset(), Offset(1), "the command should wait for the loaded record's commit");
    let (fetch_offset, log_start) = (Offset(1), Offset(0));
    let fetch =
        FollowerFetch { follower: NodeId(2), broker_epoch: BrokerEpoch(-1), fetch_offset, log_start, is_spared: false };
    partition.on_follower_fetch(fetch, EPOCH.0).unwrap();
    while partition.log().end_offset() != Offset(2) {
        host::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_coordinator_with_a_damaged_partition_does_not_serve() {
    let dir = tempfile::tempdir().unwrap();
    let partition = partition(dir.path(), &[1]);
    let first = start(&partition, runtime(&Gate::default()), false);
    assert_eq!((send_when_loaded(&first, 5).await, send(&first, 7).await), (Ok(5), Ok(12)));
    first.resign();
    let end = partition.log().size();
    // First corrupt a record, so that the CRC check fails. Then corrupt a batch header, so that reading fails.
    for position in [end - 3, end / 2 + 16] {
        let path = dir.path().join("00000000000000000000.log");
        let mut bytes = host::fs::read(&path).unwrap();
        bytes[position as usize] ^= 0x40;
        host::fs::File::open_rw(&path).unwrap().write_all_at(&bytes, 0).unwrap();
        let second = start(&partition, runtime(&Gate::default()), false);
        assert_eq!(send_when_loaded(&second, 0).await, Err(ErrorCode::NotCoordinator));
        assert!(!partition.log().is_offline());
        second.resign();
    }
}
