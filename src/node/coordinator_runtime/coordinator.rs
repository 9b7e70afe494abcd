//! One coordinator (`CoordinatorRuntime`). It consists of a state machine, the partition that stores the state
//! machine's records, and the requests that are waiting for a reply.
//!
//! | phase | meaning | `send()` returns | next |
//! |---|---|---|---|
//! | `Loading` | the partition is being read | COORDINATOR_LOAD_IN_PROGRESS | `Serving` or `Failed` |
//! | `Serving` | requests are processed | replies | `Loading`, if the log and the state may have diverged |
//! | `Failed` | the partition could not be read | NOT_COORDINATOR | `Serving`, if a later attempt succeeds |
//!
//! When this broker stops leading the partition, the coordinator resigns, whatever its phase. From then on `send()`
//! returns NOT_COORDINATOR.
//!
//! A decision is the state machine's handling of one event. A cheap decision runs on the task that handles the request,
//! or on a separate task if the partition is replicated. Expensive decisions run on a blocking thread, in the order of
//! their arrival (see [`super::backlog`]), so that a large group cannot stall a network thread.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use host::clock;
use host::sync::{Mutex, MutexGuard};
use host::task::Turn;
use host::troubles::{Held, Trouble};
use machine::{Clocks, Shard};
use model::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use replicas::Partition;
use tokio::sync::{Notify, oneshot};

use super::Runtime;
use super::backlog::{Backlog, Job};
use super::load::LoadedLog;
use super::shard::{CoordinatorShard, ShardEffect};
use super::writer::{WriteError, Writer};

/// How long a request waits for the state machine's lock. After that, the request is queued in the backlog. Cheap
/// decisions hold the lock for only microseconds, so a longer wait suggests that an expensive decision is running.
const LOCK_TIMEOUT: Duration = Duration::from_millis(1);

/// The state machine's lock, and a *turn*: a permit to use the disk, for writing the records of a decision.
type Locked<'a, M> = (MutexGuard<'a, Core<M>>, Turn);

/// The reply channels of the requests that have no reply yet, by token (the number that identifies a request).
type Waiting<M> = Arc<Mutex<BTreeMap<u64, oneshot::Sender<CoordinatorResult<M>>>>>;

/// The reply of a coordinator, or the error of the request.
pub type CoordinatorResult<M> = Result<<M as CoordinatorShard>::Reply, ErrorCode>;

/// The reply to a request, which may have to wait until its records are committed.
pub enum PendingReply<M: CoordinatorShard> {
    /// The reply is known.
    Now(CoordinatorResult<M>),
    /// The reply will arrive on this channel. A closed channel means that the coordinator has resigned.
    Later(oneshot::Receiver<CoordinatorResult<M>>),
}

/// The coordinator of one partition, for one leader epoch.
pub struct Coordinator<M: CoordinatorShard> {
    runtime: Arc<Runtime<M>>,
    partition: Arc<Partition>,
    pub(super) epoch: LeaderEpoch,
    core: Mutex<Core<M>>,
    /// The requests that wait for a reply. The map is shared with `core`, so that they can be failed with
    /// NOT_COORDINATOR even while a write to a stalled disk holds the lock of `core`.
    waiting: Waiting<M>,
    backlog: Backlog<M>,
    last_token: AtomicU64,
    /// True once [`Coordinator::resign`] was called.
    resigned: AtomicBool,
    /// Why the last load has failed.
    unloaded: Mutex<Option<Held>>,
    /// Notified when the next deadline moves earlier, when the coordinator has to load again, and when it resigns.
    wakeup: Notify,
    /// Notified when the high watermark advances. Registered with the partition only while there are uncommitted
    /// records.
    committed: Arc<Notify>,
}

pub(super) struct Core<M: CoordinatorShard> {
    /// The state machine, with its committed and uncommitted state (`SnapshottableCoordinator`).
    shard: Shard<M::Machine>,
    phase: Phase,
    waiting: Waiting<M>,
    /// The token of the request that [`Coordinator::send`] is processing, and its reply if already known. Most replies
    /// are immediate, and storing them here avoids creating a channel.
    current: Option<(u64, Option<CoordinatorResult<M>>)>,
    /// True while `Coordinator::committed` is registered with the partition.
    parked: bool,
    /// When to check next for requests whose records were not committed in time.
    timeout_check_at: Option<Timestamp>,
    /// True while a `Job::Deadlines` is in the backlog. The timer ignores the state machine's deadlines meanwhile.
    deadlines_queued: bool,
    /// The deadline that the timer waits for.
    timer_deadline: Option<Timestamp>,
    writer: Writer,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The partition is being read.
    Loading,
    /// Requests are processed.
    Serving,
    /// The partition could not be read; it is loaded again later.
    Failed,
}

impl<M: CoordinatorShard> Coordinator<M> {
    /// Creates a coordinator that responds with COORDINATOR_LOAD_IN_PROGRESS until it is loaded.
    pub(super) fn new(runtime: Arc<Runtime<M>>, partition: Arc<Partition>, epoch: LeaderEpoch) -> Arc<Self> {
        let machine = (runtime.make)();
        let core = Core {
            shard: Shard::new(machine),
            phase: Phase::Loading,
            waiting: Arc::default(),
            current: None,
            parked: false,
            timeout_check_at: None,
            deadlines_queued: false,
            timer_deadline: None,
            writer: Writer::new(epoch, runtime.config.compression),
        };
        Arc::new(Self {
            runtime,
            partition,
            epoch,
            waiting: core.waiting.clone(),
            core: Mutex::new(core),
            backlog: Backlog::default(),
            last_token: AtomicU64::new(0),
            resigned: AtomicBool::new(false),
            unloaded: Mutex::default(),
            wakeup: Notify::new(),
            committed: Arc::default(),
        })
    }

    /// Returns true if this coordinator was created for `partition` and for its current leader epoch. The `Partition`
    /// objects are compared by identity, because the partition of a recreated topic may have the same leader epoch.
    pub fn serves(&self, partition: &Arc<Partition>) -> bool {
        Arc::ptr_eq(&self.partition, partition) && self.epoch == partition.leader_epoch()
    }

    /// Returns the partition with the coordinator's records.
    pub fn partition(&self) -> &Arc<Partition> {
        &self.partition
    }

    /// Reads the partition up to its end and starts serving. The `initial_events` are processed before any
    /// request. Returns false if the partition cannot be read or the leadership has ended. Blocks on the disk.
    ///
    /// Records above the high watermark, written by earlier leaders, are replayed too, without waiting for them to be
    /// committed (`CoordinatorLoaderImpl`). So OffsetFetch still works while the ISR is below its minimum and the high
    /// watermark cannot advance. These records could be lost if this leader fails, so the replies and commands that
    /// depend on them are held back until the records are committed (see `Machine::record_scope`). Read-only queries
    /// do not wait.
    pub(super) fn load(self: &Arc<Self>, initial_events: impl FnOnce() -> Vec<M::Event>) -> bool {
        let begun = clock::monotonic();
        let loaded =
            super::load::read::<M>(&self.partition.log(), self.runtime.config.load_buffer, || !self.has_resigned());
        let mut core = self.core.lock();
        if self.has_resigned() {
            return false;
        }
        let partition = &self.partition.id;
        match loaded {
            Err(error) => {
                tracing::error!(%partition, %error, "cannot load the coordinator; retrying later");
                Trouble::Coordinator.keep(&mut self.unloaded.lock(), partition, &error);
                core.phase = Phase::Failed;
                false
            }
            Ok(LoadedLog { state, end, uncommitted }) => {
                let machine = (self.runtime.make)();
                let high_watermark = self.high_watermark();
                core.shard = Shard::resume(machine, state, end).with_uncommitted(high_watermark, uncommitted);
                core.phase = Phase::Serving;
                *self.unloaded.lock() = None;
                core.deadlines_queued = false;
                tracing::debug!(%partition, %end, took_ms = begun.elapsed_ms(), "coordinator loaded");
                for event in initial_events().into_iter().chain([M::loaded_event()]) {
                    self.handle_event(&mut core, event, None);
                }
                true
            }
        }
    }

    /// Sends a request to the coordinator. Dropping the reply does not cancel the request.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS and NOT_COORDINATOR.
    pub(crate) fn send(self: &Arc<Self>, request: M::Request) -> Result<PendingReply<M>, ErrorCode> {
        let token = self.last_token.fetch_add(1, Ordering::Relaxed) + 1;
        let event = M::request_event(token, request);
        // If the partition has other in-sync replicas, queue the event for a separate task. Handling it here could
        // block this task on a stalled disk, and with it the client's connection. The client then could not learn that
        // another replica has taken over.
        let is_replicated = self.partition.isr_size() > 1;
        let locked = if is_replicated { None } else { self.lock_if_idle(&event)? };
        let Some((mut core, turn)) = locked else {
            let (sender, receiver) = oneshot::channel();
            self.waiting.lock().insert(token, sender);
            if self.has_resigned() {
                self.waiting.lock().remove(&token);
                return Err(ErrorCode::NotCoordinator);
            }
            self.enqueue(Job::Event(event, Some(token)));
            return Ok(PendingReply::Later(receiver));
        };
        core.current = Some((token, None));
        self.handle_event(&mut core, event, Some(turn));
        if let Some((_, Some(result))) = core.current.take() {
            return Ok(PendingReply::Now(result));
        }
        core.check_serving()?;
        let (sender, receiver) = oneshot::channel();
        core.waiting.lock().insert(token, sender);
        Ok(PendingReply::Later(receiver))
    }

    /// Sends an event that has no reply. The event is always queued instead of being processed at once, because the
    /// caller serves all coordinators and must not wait for the disk of any one of them.
    ///
    /// If the coordinator is still loading, the event is dropped. This is safe, because the `initial_events` of
    /// [`Coordinator::load`] bring the state machine up to date afterwards.
    pub fn notify(self: &Arc<Self>, event: M::Event) {
        if !self.has_resigned() {
            self.enqueue(Job::Event(event, None));
        }
    }

    /// Like [`Coordinator::notify`], but processes the event at once if it can. Call this only on a task that serves no
    /// other coordinator.
    fn notify_directly(self: &Arc<Self>, event: M::Event) {
        match self.lock_if_idle(&event) {
            Ok(Some((mut core, turn))) => self.handle_event(&mut core, event, Some(turn)),
            Ok(None) => self.enqueue(Job::Event(event, None)),
            Err(_) => {}
        }
    }

    /// Stops the coordinator when its leadership ends: requests get NOT_COORDINATOR. Returns at once, even during a
    /// long decision or write.
    pub fn resign(self: &Arc<Self>) {
        self.resigned.store(true, Ordering::Release);
        self.backlog.clear();
        self.waiting.lock().clear();
        self.wakeup.notify_one();
    }

    /// Waits for the end of the leadership.
    pub(super) async fn until_resigned(&self) {
        while !self.has_resigned() {
            self.wakeup.notified().await;
        }
    }

    /// Returns true once the leadership has ended. Also checks the partition's leader epoch, which changes before the
    /// metadata publisher calls [`Coordinator::resign`].
    pub(super) fn has_resigned(&self) -> bool {
        self.resigned.load(Ordering::Acquire) || self.partition.leader_epoch() != self.epoch
    }

    /// Returns the partition's high watermark, or 0 once the leadership has ended. After this broker becomes a
    /// follower, its high watermark no longer proves that this coordinator's records are committed: the new leader may
    /// have other records at the same offsets. Returning 0 keeps the waiting replies from being sent.
    fn high_watermark(&self) -> Offset {
        // Check the leadership after reading the offset, to be sure that the offset was read as the leader.
        let high_watermark = self.partition.log().high_watermark();
        if self.has_resigned() { Offset(0) } else { high_watermark }
    }

    /// Locks the state machine if it is idle, the event is cheap and the disk keeps up; otherwise returns `None`, and
    /// the caller must queue the event.
    fn lock_if_idle(&self, event: &M::Event) -> Result<Option<Locked<'_, M>>, ErrorCode> {
        if self.has_resigned() {
            return Err(ErrorCode::NotCoordinator);
        }
        if self.backlog.is_busy() {
            return Ok(None);
        }
        let Some(core) = self.core.try_lock_for(LOCK_TIMEOUT) else { return Ok(None) };
        core.check_serving()?;
        let is_cheap = !M::is_heavy(core.shard.machine(), core.shard.latest(), event);
        Ok(is_cheap.then(|| self.partition.try_write_turn()).flatten().map(|turn| (core, turn)))
    }

    fn enqueue(self: &Arc<Self>, job: Job<M>) {
        if self.backlog.put(job) {
            let this = self.clone();
            drop(host::task::spawn(async move {
                if host::task::catch_future_panic(this.drain_backlog()).await != Ok(true) {
                    this.backlog.clear();
                    this.reload(&mut this.core.lock(), "a panic occurred while processing an event");
                }
            }));
        }
    }

    /// Processes the queued events. Cheap events run in this task. As soon as an event is expensive or would have to
    /// wait, that event and the rest of the queue run on a blocking thread. Returns false if that thread has panicked.
    async fn drain_backlog(self: &Arc<Self>) -> bool {
        while self.run_cheap_job() {
            host::task::consume_budget().await;
        }
        let this = self.clone();
        self.backlog.end_if_empty() || host::task::background(move || this.run_backlog()).await.is_ok()
    }

    /// Processes the next queued event if it is cheap, the state machine is idle and the disk keeps up.
    fn run_cheap_job(self: &Arc<Self>) -> bool {
        let Some(mut core) = self.core.try_lock_for(LOCK_TIMEOUT) else { return false };
        let Some(turn) = self.partition.try_write_turn() else { return false };
        let is_cheap = |event: &M::Event| !M::is_heavy(core.shard.machine(), core.shard.latest(), event);
        let Some(Job::Event(event, token)) = self.backlog.next_event_if(is_cheap) else { return false };
        self.handle_queued(&mut core, event, token, Some(turn));
        MutexGuard::unlock_fair(core);
        true
    }

    /// Processes queued events one by one. Blocks.
    ///
    /// Every loop over decisions hands the lock over after each of them. Otherwise the timer, which sends the replies
    /// whose records have been committed, would wait until the loop has run out of work.
    fn run_backlog(self: &Arc<Self>) {
        while let Some(job) = self.backlog.next() {
            match job {
                Job::Event(event, token) => {
                    let mut core = self.core.lock();
                    self.handle_queued(&mut core, event, token, None);
                    MutexGuard::unlock_fair(core);
                }
                Job::Deadlines(until) => self.process_queued_deadlines(until),
            }
        }
    }

    fn handle_queued(self: &Arc<Self>, core: &mut Core<M>, event: M::Event, token: Option<u64>, turn: Option<Turn>) {
        match (self.check_serving(core), token) {
            // Skip the request, because a reload has already failed it.
            (Ok(()), Some(token)) if !self.waiting.lock().contains_key(&token) => {}
            (Ok(()), _) => self.handle_event(core, event, turn),
            (Err(error), Some(token)) => core.reply(token, Err(error)),
            (Err(_), None) => {}
        }
    }

    fn check_serving(&self, core: &Core<M>) -> Result<(), ErrorCode> {
        if self.has_resigned() { Err(ErrorCode::NotCoordinator) } else { core.check_serving() }
    }

    fn handle_event(self: &Arc<Self>, core: &mut Core<M>, event: M::Event, turn: Option<Turn>) {
        let (steady, wall) = clock::steady_and_wall();
        let transaction_check = M::transaction_check(&event);
        M::set_max_batch_bytes(core.shard.machine_mut(), self.partition.rules.load().max_message_bytes);
        let written = core.shard.on_event_written(Clocks { steady, wall }, event, |append| {
            let turn = turn.unwrap_or_else(|| self.partition.log().disk().writes.take_or_exceed());
            core.writer.append::<M>(&turn, &self.partition, append, transaction_check, wall)?;
            Ok(self.high_watermark())
        });
        match written {
            Ok(effects) => self.apply_effects(core, effects, Ok(())),
            Err((effects, WriteError::Rejected(error))) => self.apply_effects(core, effects, Err(client_error(error))),
            Err((_, WriteError::Diverged(reason))) => self.reload(core, &reason),
        }
        self.watch_commits(core, steady);
        let deadline = core.deadline();
        if deadline.is_some_and(|deadline| core.timer_deadline.is_none_or(|current| deadline < current)) {
            core.timer_deadline = deadline;
            self.wakeup.notify_one();
        }
    }

    /// Reloads the partition, because the log and the state machine may have diverged. Pending requests fail with
    /// NOT_COORDINATOR, although their records may have been written.
    fn reload(&self, core: &mut Core<M>, reason: &str) {
        let partition = &self.partition.id;
        Trouble::Coordinator.recurs(partition, reason, std::time::Duration::from_secs(5));
        tracing::warn!(%partition, reason, "reloading the coordinator's partition");
        core.phase = Phase::Loading;
        self.waiting.lock().clear();
        self.wakeup.notify_one();
    }

    /// Carries out the effects of a decision: sends its replies and runs its commands. If `outcome` is an error, sends
    /// that error in place of each reply, and drops the commands.
    fn apply_effects(self: &Arc<Self>, core: &mut Core<M>, effects: Vec<M::Effect>, outcome: Result<(), ErrorCode>) {
        for effect in effects {
            match (M::shard_effect(effect), outcome) {
                (ShardEffect::Reply(to, reply), Ok(())) => core.reply(to, Ok(reply)),
                (ShardEffect::Reply(to, _), Err(error)) => core.reply(to, Err(error)),
                (ShardEffect::Command(command), Ok(())) => self.run_command(command),
                (ShardEffect::Command(_), Err(_)) => {}
            }
        }
    }

    /// Runs a command (work that the state machine requested) in a task, and feeds its result back as an event.
    fn run_command(self: &Arc<Self>, command: M::Command) {
        let this = self.clone();
        drop(host::task::spawn(async move {
            if let Some(event) = M::run_command(command, this.epoch, this.runtime.services.clone()).await {
                this.notify_directly(event);
            }
        }));
    }

    /// Reports the high watermark to the state machine and sends the replies whose records are now committed.
    fn on_committed(self: &Arc<Self>, core: &mut Core<M>) {
        let effects = core.shard.on_committed(self.high_watermark());
        self.apply_effects(core, effects, Ok(()));
    }

    /// Subscribes to the partition's high watermark while there are uncommitted records, and unsubscribes afterwards.
    fn watch_commits(self: &Arc<Self>, core: &mut Core<M>, now: Timestamp) {
        match (core.shard.is_fully_committed(), core.parked) {
            (true, true) => {
                self.partition.delayed_produces.remove(&self.committed);
                core.parked = false;
            }
            (false, false) => {
                self.partition.delayed_produces.park(&self.committed);
                core.parked = true;
                // Check the high watermark again. If it advanced just before we subscribed, we got no notification.
                self.on_committed(core);
            }
            _ => {}
        }
        if core.parked {
            // If a timeout check is already scheduled, keep it, so that the timer is not reset for every write.
            core.timeout_check_at.get_or_insert_with(|| now.plus_ms(self.runtime.config.commit_timeout_ms));
        }
    }

    /// Replies with an error to requests whose records were not committed in time. The records may be committed later.
    fn expire_uncommitted(self: &Arc<Self>, core: &mut Core<M>, now: Timestamp) {
        if core.timeout_check_at.is_none_or(|at| at > now) {
            return;
        }
        let timeout_ms = self.runtime.config.commit_timeout_ms;
        let late = core.shard.on_timeout(now.plus_ms(-timeout_ms), M::is_reply);
        self.apply_effects(core, late, Err(client_error(ErrorCode::RequestTimedOut)));
        core.timeout_check_at = core.shard.parked_since().map(|since| since.plus_ms(timeout_ms));
    }

    /// Runs the timer until the leadership ends or the partition has to be loaded again.
    pub(super) async fn serve(self: &Arc<Self>) {
        loop {
            let free = self.core.try_lock_for(LOCK_TIMEOUT).map(|mut core| self.next_timer_action(&mut core));
            let action = match free {
                Some(action) => action,
                // A long decision holds the lock: wait for it on a blocking thread.
                None => {
                    let this = self.clone();
                    host::task::blocking(move || this.next_timer_action(&mut this.core.lock()))
                        .await
                        .unwrap_or(TimerAction::Process)
                }
            };
            let left = match action {
                TimerAction::Stop => return,
                TimerAction::Process => {
                    let this = self.clone();
                    if host::task::background(move || this.process_deadlines()).await.is_err() {
                        self.reload(&mut self.core.lock(), "the processing of a deadline panicked");
                    }
                    continue;
                }
                TimerAction::Wait(left) => left,
            };
            let woken = async {
                tokio::select! {
                    biased;
                    () = self.wakeup.notified() => {}
                    () = self.committed.notified() => {}
                }
            };
            match left {
                // Ignore whether the wait timed out: the next iteration checks the deadline either way.
                Some(left) => drop(host::task::timeout(left, woken).await),
                None => woken.await,
            }
        }
    }

    fn next_timer_action(self: &Arc<Self>, core: &mut Core<M>) -> TimerAction {
        if self.check_serving(core).is_err() {
            return TimerAction::Stop;
        }
        let now = clock::steady();
        self.on_committed(core);
        self.watch_commits(core, now);
        self.expire_uncommitted(core, now);
        core.timer_deadline = core.deadline();
        match core.timer_deadline.map(|deadline| deadline.ms_since(now)) {
            Some(..=0) => TimerAction::Process,
            left => TimerAction::Wait(left.map(|left| Duration::from_millis(left.unsigned_abs()))),
        }
    }

    /// Processes all deadlines that have passed. Blocks, but releases the lock between deadlines.
    ///
    /// If requests are waiting in the backlog, the deadlines are not processed now but queued behind those requests.
    /// This keeps a member's session from expiring while its heartbeat is waiting in the queue.
    fn process_deadlines(self: &Arc<Self>) {
        loop {
            let mut core = self.core.lock();
            let (next, now) = (core.machine_deadline(), clock::steady());
            if self.check_serving(&core).is_err() || next.is_none_or(|next| next > now) {
                return;
            }
            if self.backlog.is_busy() {
                core.deadlines_queued = true;
                drop(core);
                return self.enqueue(Job::Deadlines(now));
            }
            self.handle_event(&mut core, M::tick_event(), None);
            MutexGuard::unlock_fair(core);
        }
    }

    /// Processes the deadlines that were due at `until`, the time at which the `Job::Deadlines` was queued. A later
    /// deadline must wait for the timer to fire again, because a heartbeat that extends it may still be in the queue.
    fn process_queued_deadlines(self: &Arc<Self>, until: Timestamp) {
        loop {
            let mut core = self.core.lock();
            let is_due = M::next_deadline(core.shard.machine()).is_some_and(|next| next <= until);
            if !is_due || self.check_serving(&core).is_err() {
                core.deadlines_queued = false;
                return self.wakeup.notify_one();
            }
            self.handle_event(&mut core, M::tick_event(), None);
            MutexGuard::unlock_fair(core);
        }
    }

    /// Fails all pending requests after the leadership has ended.
    pub(super) fn close(&self) {
        self.backlog.clear();
        // Wait for a decision in progress, because it may still add its request to `waiting`.
        let _core = self.core.lock();
        self.waiting.lock().clear();
    }
}

/// The next action of a coordinator's timer.
enum TimerAction {
    /// End the timer: the coordinator no longer serves.
    Stop,
    /// A deadline has passed.
    Process,
    /// Wait until woken, or until the next deadline if there is one.
    Wait(Option<Duration>),
}

impl<M: CoordinatorShard> PendingReply<M> {
    /// Waits for the reply.
    ///
    /// # Errors
    /// The error of the request; NOT_COORDINATOR if the coordinator has resigned.
    pub async fn result(self) -> CoordinatorResult<M> {
        match self {
            Self::Now(result) => result,
            Self::Later(receiver) => receiver.await.unwrap_or(Err(ErrorCode::NotCoordinator)),
        }
    }
}

impl<M: CoordinatorShard> Core<M> {
    fn check_serving(&self) -> Result<(), ErrorCode> {
        match self.phase {
            Phase::Loading => Err(ErrorCode::CoordinatorLoadInProgress),
            Phase::Serving => Ok(()),
            Phase::Failed => Err(ErrorCode::NotCoordinator),
        }
    }

    /// Returns the state machine's next deadline or the next commit timeout check, whichever is earlier.
    fn deadline(&self) -> Option<Timestamp> {
        self.machine_deadline().into_iter().chain(self.timeout_check_at).min()
    }

    /// Returns the next deadline of the state machine, unless deadlines are already queued in the backlog.
    fn machine_deadline(&self) -> Option<Timestamp> {
        M::next_deadline(self.shard.machine()).filter(|_| !self.deadlines_queued)
    }

    fn reply(&mut self, to: u64, result: CoordinatorResult<M>) {
        match &mut self.current {
            Some((current, reply)) if *current == to => *reply = Some(result),
            _ => {
                // Ignore a failed send: the receiver is gone if the client's connection has closed.
                let _ = self.waiting.lock().remove(&to).map(|waiter| waiter.send(result));
            }
        }
    }
}

/// Maps the error of a failed write to the error that the client gets (`CoordinatorOperationExceptionHelper`).
fn client_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::NotEnoughReplicas | ErrorCode::RequestTimedOut => {
            ErrorCode::CoordinatorNotAvailable
        }
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        error => error,
    }
}
