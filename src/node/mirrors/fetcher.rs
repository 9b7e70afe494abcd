//! Fetches records from one broker of the source, as a consumer with a fetch session, and appends them to the copies.
//!
//! After any error, a partition *rests*: it is not fetched until the copier has looked up the source's topics again.
//! That lookup notices a recreated topic, even if the source's fetches identify topics only by name.

mod continuity;
mod divergence;
pub mod pace;
mod removals;
pub mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::cluster::{Address, Dialer};
use client::{ClientError, Connection};
use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use kafka_protocol::messages::fetch_response::PartitionData;
use mirroring::Misfit;
use model::batch::{BatchError, Batches};
use model::{ErrorCode, LeaderEpoch, Offset, TopicId};
use replicas::delayed_produce::{DelayedProduce, wait_for_isr};
use replicas::{Copied, DiskFull, LeaderAppendError, Partition};
use replication::follower::{FetchRequestData, Fetcher, SessionStatus, TopicIdPartition as Key};
use storage::log::AppendError;
use storage::space::Writer;
use tokio::sync::{Notify, watch};

use crate::source::Obstacle;
use crate::{Mirror, Result, TIMEOUT};
use pace::{Cost, Pace};
use requests::Position;

/// How long an append waits for the followers to replicate the previous one. Without this wait, the leader could outrun
/// its followers during the initial copy.
const PATIENCE: Duration = Duration::from_secs(1);
/// How long a partition rests after its fetched records were discarded because a disk in this cluster is full.
const ROOM_PAUSE: Duration = Duration::from_secs(5);

/// A partition of this cluster with its leader epoch, and its topic id and leader epoch at the source.
#[derive(Clone)]
pub struct Route {
    pub partition: Arc<Partition>,
    pub epoch: LeaderEpoch,
    pub source_id: TopicId,
    pub source_epoch: LeaderEpoch,
}

pub struct Assignment {
    /// When the source was asked for its leaders.
    pub asked_at: Instant,
    pub routes: BTreeMap<Key, Route>,
}

/// What the fetchers of a mirror share with each other and with their copier.
pub struct Shared {
    pub is_stale: Notify,
    /// The leader epochs of batches that could not be appended, because the partition's own leader epoch was not above
    /// them.
    epochs: Mutex<BTreeMap<Key, LeaderEpoch>>,
    highest_producer_id: Mutex<Option<i64>>,
    pace: Pace,
}

impl Shared {
    pub fn new(max_bytes_per_second: Option<u64>) -> Self {
        Self {
            is_stale: Notify::new(),
            epochs: Mutex::default(),
            highest_producer_id: Mutex::default(),
            pace: Pace::new(max_bytes_per_second),
        }
    }

    pub fn take_highest(&self) -> (BTreeMap<Key, LeaderEpoch>, i64) {
        (std::mem::take(&mut *self.epochs.lock()), self.highest_producer_id.lock().unwrap_or(-1))
    }
}

#[derive(Clone)]
pub struct Job {
    pub mirror: Mirror,
    pub shared: Arc<Shared>,
    pub dialer: Dialer,
    pub broker: i32,
    pub address: Address,
    pub assignments: watch::Receiver<Arc<Assignment>>,
}

struct Task {
    job: Job,
    session: Fetcher,
    topics: requests::Topics,
    active: BTreeMap<Key, (Route, Position)>,
    /// The partitions whose last records have not been compared with the source's since their fetching began. Nothing
    /// is appended to them.
    unproven: BTreeSet<Key>,
    /// The partitions that have just diverged from the source, and may still need their marks.
    diverged: Vec<Route>,
    /// For each partition, since when the source's broker has led it in an older leader epoch than the copy has,
    /// without any sign that this broker is cut off from its cluster.
    outdated_since: BTreeMap<Key, Instant>,
    /// The partitions that rest. Each is fetched again once the copier has made a lookup after the given time.
    resting: BTreeMap<Key, Instant>,
    /// The source's log start offsets that have not been applied yet. Each waits until the copy's high watermark has
    /// reached it.
    starts: BTreeMap<Key, Offset>,
    heard_at: Arc<Mutex<Instant>>,
    unreplicated: Vec<DelayedProduce<()>>,
}

pub async fn run(mut job: Job) {
    job.assignments.mark_changed();
    let (session, topics, active, resting, starts, unreplicated) = Default::default();
    let mut task = Task {
        job,
        session,
        topics,
        active,
        unproven: BTreeSet::new(),
        diverged: Vec::new(),
        outdated_since: BTreeMap::new(),
        resting,
        starts,
        heard_at: Arc::new(Mutex::new(monotonic())),
        unreplicated,
    };
    let mut connection = None;
    loop {
        if task.job.assignments.has_changed().unwrap_or(false) {
            task.take_assignment();
        }
        let Some(request) = task.session.request(host::clock::uptime()) else {
            if task.job.assignments.changed().await.is_err() {
                return;
            }
            task.take_assignment();
            continue;
        };
        if let Err(error) = task.fetch(&mut connection, &request).await {
            connection = None;
            task.session.restart_session();
            let obstacle = Obstacle::Passing(format!("the source: {error}"));
            Vec::from_iter(task.active.keys().copied()).into_iter().for_each(|key| task.rest(key, &obstacle));
            task.store_divergences().await;
        }
    }
}

impl Task {
    fn take_assignment(&mut self) {
        let assignment = self.job.assignments.borrow_and_update().clone();
        let epochs = |route: &Route| (route.epoch, route.source_epoch);
        let outdated = self
            .active
            .iter()
            .filter(|(key, (route, _))| assignment.routes.get(key).map(epochs) != Some(epochs(route)));
        for key in Vec::from_iter(outdated.map(|(key, _)| *key)) {
            self.remove(key);
        }
        self.resting.retain(|_, since| *since >= assignment.asked_at);
        self.outdated_since.retain(|key, _| assignment.routes.contains_key(key));
        for (key, route) in &assignment.routes {
            if !self.active.contains_key(key) && !self.resting.contains_key(key) {
                self.add(route.clone(), Position::of(&route.partition.log()));
                self.unproven.insert(*key);
            } else if self.active.contains_key(key) && self.job.mirror.notes.with(*key, |it| it.was_paused) {
                // The partition was paused and resumed while this fetcher was busy, so the fetcher never dropped it.
                self.unproven.insert(*key);
                self.session.restart_session();
            } else if self.active.contains_key(key)
                && self.job.mirror.notes.with(*key, |it| it.progress.problem.is_some())
            {
                // Another task has noted a problem, which only a response that lists the partition can clear. A new
                // session makes the source list all partitions.
                self.session.restart_session();
            }
        }
    }

    /// Starts to fetch a partition. This also begins a new session, because only the first response of a session lists
    /// a partition that has no new records.
    fn add(&mut self, route: Route, position: Position) {
        debug_assert!(
            position.from == position.log_end || position.last_epoch.is_none(),
            "a copy that skips should claim no leader epoch at its new start"
        );
        let key = route.partition.key();
        self.topics.add(&route);
        self.session.remove(key);
        let _ = self.session.add(key, route.source_epoch, &position);
        self.session.restart_session();
        self.active.insert(key, (route, position));
    }

    fn remove(&mut self, key: Key) -> Option<Route> {
        self.session.remove(key);
        self.unproven.remove(&key);
        self.job.mirror.notes.with(key, |note| note.freeze_if_shared(&self.heard_at));
        self.active.remove(&key).map(|(route, _)| route)
    }

    fn rest(&mut self, key: Key, obstacle: &Obstacle) {
        let Some(route) = self.remove(key) else { return };
        let since = match obstacle {
            Obstacle::Passing(problem) => {
                self.job.mirror.notes.hinder(key, problem);
                monotonic()
            }
            Obstacle::Lasting(misfit) => {
                self.job.mirror.notes.fail(&route.partition, *misfit);
                if misfit.is_divergence() {
                    self.diverged.push(route);
                }
                monotonic().plus(TIMEOUT)
            }
        };
        self.resting.insert(key, since);
        self.job.shared.is_stale.notify_one();
    }

    async fn fetch(&mut self, slot: &mut Option<Connection>, request: &FetchRequestData) -> Result<()> {
        let connection = match slot {
            Some(connection) => connection,
            None => {
                // The source may have been restored from a snapshot since the last connection.
                self.unproven.extend(self.active.keys());
                slot.insert(self.job.dialer.connect_to_broker(self.job.broker, &self.job.address, TIMEOUT).await?)
            }
        };
        if request.epoch <= 0 {
            self.topics.choose_version(connection);
        }
        let request = self.topics.fetch(connection, request, &self.job.shared.pace);
        let response = connection.call_with_idle_timeout(&request, 3 * TIMEOUT).await;
        let response = response.map_err(|error| ClientError::Connection(format!("{}: {error}", self.job.address)))?;
        let may_be_wrong_node = connection.may_be_wrong_node_after(&response);
        let heard_at = monotonic();
        let cost = Cost::of(&response);
        let error = ErrorCode::from_code(response.error_code).unwrap_or(ErrorCode::UnknownServerError);
        if self.session.on_response(SessionStatus { error, session_id: response.session_id }).is_err() {
            return if request.session_epoch > 0 { Ok(()) } else { client::error::check(response.error_code, None) };
        }
        wait_for_isr(std::mem::take(&mut self.unreplicated), PATIENCE, |(), _| {}).await;
        let mut outside = Vec::new();
        let mut forgotten = Vec::new();
        let partitions = self.topics.partitions(response);
        self.prove_continuity(connection, &partitions).await?;
        self.announce_skips(&partitions).await;
        for (key, data) in partitions {
            if self.active.get(&key).is_some_and(|(route, position)| is_deposed(route, position)) {
                self.rest(key, &Obstacle::Passing("the source names a leader that was replaced".to_owned()));
            } else if data.error_code == ErrorCode::OffsetOutOfRange.code() {
                outside.extend(self.active.get(&key).cloned());
            } else if self.active.get(&key).is_some_and(|(route, it)| continuity::may_be_forgotten(route, it, &data)) {
                forgotten.push((key, LeaderEpoch(data.diverging_epoch.epoch)));
            } else if let Err(obstacle) = self.append(key, &data).await {
                self.rest(key, &obstacle);
            }
        }
        self.follow_starts().await;
        self.realign(connection, outside).await?;
        for (key, known_epoch) in forgotten {
            if let Err(obstacle) = self.pass_forgotten_epoch(connection, key, known_epoch).await? {
                self.rest(key, &obstacle);
            }
        }
        if may_be_wrong_node {
            *slot = None;
            self.session.restart_session();
        }
        self.store_divergences().await;
        self.job.mirror.notes.bytes.add(cost.bytes);
        if cost.throttle_ms == 0 {
            *self.heard_at.lock() = heard_at;
        }
        self.job.shared.pace.wait_after(cost, heard_at).await;
        Ok(())
    }

    async fn append(&mut self, key: Key, data: &PartitionData) -> Result<(), Obstacle> {
        let Some((route, position)) = self.active.get(&key).cloned() else { return Ok(()) };
        let (partition, bytes) = (&route.partition, data.records.as_deref().unwrap_or_default());
        if data.error_code != 0 {
            return Err(Obstacle::of_code(data.error_code));
        }
        if data.diverging_epoch.epoch >= 0 {
            return Err(Obstacle::Lasting(Misfit::Diverged));
        }
        debug_assert!(!self.unproven.contains(&key), "a copy should be compared with its source before it goes on");
        self.check_batches(&route, bytes)?;
        self.check_deletes(&route, &position, data).await?;
        // A response may be empty only because other partitions have filled it. So skip ahead without a batch only if
        // the source really has no records there. Otherwise the first batch decides where the log starts.
        if !bytes.is_empty() || (position.from != position.log_end && data.high_watermark <= position.from.0) {
            if let Err(full) = self.job.mirror.all.partitions.room.admit(partition, Writer::Mirror) {
                self.wait_for_room(key, data, full).await;
                return Ok(());
            }
            let _turn = partition.write_turn().await.ok_or_else(|| self.explain(partition, None))?;
            let copied = Copied { end: position.log_end, from: position.from, bytes };
            let append = partition.append_copied(route.epoch, &copied, host::clock::now());
            let append = append.map_err(|error| self.explain(partition, Some(error)))?;
            self.unreplicated
                .extend(append.acknowledged.is_none().then(|| DelayedProduce::new((), partition.clone(), &append)));
            let next = Position::of(&partition.log());
            self.session
                .update(key, route.source_epoch, Offset::NONE, |it| it.appended(next.from, next.last_epoch, next.from));
            self.active.insert(key, (route.clone(), next));
        }
        let log = partition.log();
        if data.log_start_offset > log.start_offset().0 {
            self.starts.insert(key, Offset(data.log_start_offset));
        }
        self.job.mirror.notes.with(key, |note| {
            note.on_copied(log.end_offset(), Offset(data.high_watermark), &self.heard_at);
        });
        Ok(())
    }

    /// Suspends the fetching of a partition because a disk is full. The partition still deletes what the source has
    /// deleted, which may free some space.
    async fn wait_for_room(&mut self, key: Key, data: &PartitionData, DiskFull(broker): DiskFull) {
        self.starts.insert(key, Offset(data.log_start_offset));
        self.follow_starts().await;
        self.rest(key, &Obstacle::Passing(format!("it waits for space on the disk of broker {broker} here")));
        self.resting.insert(key, monotonic().plus(ROOM_PAUSE));
    }

    /// Reports the batches' highest leader epoch and producer id to the copier task, if this cluster must raise its own
    /// epoch or next producer id above them. Fails if the batches cannot be appended yet because of their leader epoch.
    fn check_batches(&self, route: &Route, bytes: &[u8]) -> Result<(), Obstacle> {
        let (shared, batches) = (&self.job.shared, || Batches::new(bytes).map_while(Result::ok));
        let producer_id = batches().map(|batch| batch.producer_id().0).filter(|id| *id < i64::MAX / 2).max();
        let mut highest = shared.highest_producer_id.lock();
        if producer_id > *highest {
            *highest = producer_id;
            if producer_id
                >= Some(self.job.mirror.all.metadata.with_image(|image| image.next_producer_id.map_or(0, |id| id.0)))
            {
                shared.is_stale.notify_one();
            }
        }
        drop(highest);
        match batches().map(|batch| batch.leader_epoch()).max() {
            // The checksum does not cover a batch's leader epoch, so an epoch that the source has not reached may be
            // damage.
            Some(epoch) if route.source_epoch.0 >= 0 && epoch > route.source_epoch => Err(Obstacle::Passing(format!(
                "the source sends a batch of leader epoch {epoch}, which it has not reached"
            ))),
            Some(epoch) if epoch >= route.epoch => {
                shared.epochs.lock().insert(route.partition.key(), epoch);
                Err(Obstacle::Passing(format!("its leader epoch is being raised above {epoch}")))
            }
            _ => Ok(()),
        }
    }

    fn explain(&self, partition: &Partition, error: Option<LeaderAppendError>) -> Obstacle {
        match error {
            None | Some(LeaderAppendError::Rejected(_)) => Obstacle::Passing("its leader here is changing".to_owned()),
            Some(LeaderAppendError::Log(AppendError::OutOfOrder { .. })) => Obstacle::Lasting(Misfit::Diverged),
            Some(LeaderAppendError::Log(AppendError::Batch(BatchError::Magic(0 | 1)))) => {
                Obstacle::Lasting(Misfit::OldFormat)
            }
            Some(LeaderAppendError::Log(AppendError::Storage(error))) => {
                self.job.mirror.all.partitions.storage_failed(&partition.id, &error);
                Obstacle::Passing(format!("its log here cannot be written: {error}"))
            }
            Some(LeaderAppendError::Log(error)) => {
                Obstacle::Passing(format!("the source sends a damaged batch: {error}"))
            }
        }
    }
}

/// Returns true if the source names a leader whose epoch is older than that of the last copied batch. A broker that is
/// cut off from its controller still leads in such an old epoch, and its shorter log does not prove a divergence.
fn is_deposed(route: &Route, position: &Position) -> bool {
    !route.source_id.is_zero() && route.source_epoch.0 >= 0 && Some(route.source_epoch) < position.last_epoch
}
