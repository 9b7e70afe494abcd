//! Fetches records from one broker of the source, as a consumer with a fetch session, and appends them to the copies.
//!
//! [`mirroring::fetcher`] makes the decisions, and this task carries them out. Whatever may wait long for the source or
//! the tier runs in a task of its own, the fetch too. So this task is free to handle each outcome as it arrives.

mod copies;
mod effects;
pub mod jobs;
pub mod pace;
pub mod requests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::cluster::{Address, Dialer};
use client::{ClientError, Connection};
use host::clock::{Instant, monotonic, uptime};
use host::memory::Part;
use host::sync::Mutex;
use host::task::{JoinSet, may_block, sleep_until};
use kafka_protocol::messages::FetchResponse;
use mirroring::fetcher::{
    Fetcher, Found, Inputs, Key, Lane, Leaders, Read, ReadOutcome, Search, SessionChange, Ticket,
};
use model::{ErrorCode, LeaderEpoch, Offset, Timestamp, TopicId};
use replicas::Partition;
use replicas::delayed_produce::{DelayedProduce, wait_for_isr};
use replication::follower::{self, SessionStatus};
use sorting::Collect as _;
use tokio::sync::{Notify, watch};

use crate::producer_ids::CopiedProducerIds;
use crate::{Mirror, Result, TIMEOUT};
use copies::Assigned;
use pace::{Cost, Pace};

/// How long an append waits for the followers to replicate the previous one. Without this wait, the leader could outrun
/// its followers during the initial copy.
const PATIENCE: Duration = Duration::from_secs(1);
/// How long a fetch waits for records at the source while another partition is about to join the session.
const HURRIED_WAIT_MS: i32 = 50;

/// A partition of this cluster with its leader epoch, and its topic id and leader epoch at the source.
#[derive(Clone)]
pub struct Route {
    pub partition: Arc<Partition>,
    pub epoch: LeaderEpoch,
    pub source_id: TopicId,
    pub source_epoch: LeaderEpoch,
}

pub struct Assignment {
    /// The uptime at which the source was asked for its leaders.
    pub asked_at: Timestamp,
    pub routes: BTreeMap<Key, Route>,
}

/// What the fetchers of a mirror share with each other and with their copier.
pub struct Shared {
    pub is_stale: Notify,
    /// The leader epochs of batches that could not be appended, because the partition's own leader epoch was not above
    /// them.
    epochs: Mutex<BTreeMap<Key, LeaderEpoch>>,
    pub producer_ids: CopiedProducerIds,
    pace: Pace,
}

impl Shared {
    pub fn new(max_bytes_per_second: Option<u64>) -> Self {
        Self {
            is_stale: Notify::new(),
            epochs: Mutex::default(),
            producer_ids: CopiedProducerIds::default(),
            pace: Pace::new(max_bytes_per_second),
        }
    }

    pub fn take_highest_epochs(&self) -> BTreeMap<Key, LeaderEpoch> {
        std::mem::take(&mut *self.epochs.lock())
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

impl Job {
    async fn connect(&self) -> Result<Box<Connection>> {
        Ok(Box::new(self.dialer.connect_to_broker(self.broker, &self.address, TIMEOUT).await?))
    }
}

/// The connection for fetches.
enum Link {
    Closed,
    /// A task is opening it, or fetching on it.
    Busy,
    Ready(Box<Connection>),
}

/// The outcome of a task that the fetcher has started.
enum Done {
    Connected(Result<Box<Connection>>),
    Fetched(Result<Response>),
    Searched(Search, Vec<(Ticket, Found)>),
    Read(Read, ReadOutcome, jobs::Reader),
    MarksChanged { unmarked: Vec<Ticket> },
    SplitChecked(Vec<Ticket>, Option<String>),
}

struct Response {
    connection: Box<Connection>,
    body: FetchResponse,
    is_incremental: bool,
    /// The size limit that the request had.
    max_bytes: i32,
    heard_at: Instant,
}

struct Task {
    job: Job,
    machine: Fetcher,
    /// The routes of exactly those partitions that the machine has.
    assignment: Arc<Assignment>,
    running: JoinSet<Done>,
    link: Link,
    /// The number of times that the connection for fetches was closed.
    generation: u64,
    /// The connections for comparisons that are not in use.
    readers: BTreeMap<Lane, jobs::Reader>,
    session: follower::Fetcher,
    /// True if the next response must list all partitions. Only the first response of a session lists those that have
    /// no new records.
    needs_new_session: bool,
    topics: requests::Topics,
    memory: Part,
    /// The earliest time of the next fetch.
    fetch_at: Instant,
    heard_at: Arc<Mutex<Instant>>,
    unreplicated: Vec<DelayedProduce<()>>,
}

pub async fn run(mut job: Job) {
    job.assignments.mark_changed();
    let mut task = Task {
        memory: job.mirror.all.memory.join(),
        job,
        machine: Fetcher::default(),
        assignment: Arc::new(Assignment { asked_at: uptime(), routes: BTreeMap::new() }),
        running: JoinSet::new(),
        link: Link::Closed,
        generation: 0,
        readers: BTreeMap::new(),
        session: follower::Fetcher::default(),
        needs_new_session: false,
        topics: requests::Topics::default(),
        fetch_at: monotonic(),
        heard_at: Arc::new(Mutex::new(monotonic())),
        unreplicated: Vec::new(),
    };
    loop {
        task.settle().await;
        let is_early = monotonic() < task.fetch_at;
        if !is_early {
            task.start_fetch();
        }
        tokio::select! {
            biased;
            changed = task.job.assignments.changed() => match changed {
                Ok(()) => task.take_assignment(),
                Err(_) => return,
            },
            Some(done) = task.running.join_next() => match done {
                Ok(done) => task.on_done(done).await,
                Err(error) if error.is_cancelled() => return,
                Err(error) => std::panic::resume_unwind(error.into_panic()),
            },
            () = sleep_until(task.fetch_at), if is_early => {}
        }
    }
}

impl Task {
    fn decide(&mut self, event: impl FnOnce(&mut Fetcher, Inputs<'_>)) {
        let copies = Assigned { mirror: &self.job.mirror, routes: &self.assignment.routes };
        event(&mut self.machine, Inputs { copies: &copies, now: uptime() });
    }

    /// Starts the machine's jobs and carries out its effects, until it has none left.
    async fn settle(&mut self) {
        loop {
            self.start_jobs();
            let effects = self.machine.take_effects();
            if effects.is_empty() {
                return;
            }
            self.carry_out(effects).await;
        }
    }

    fn take_assignment(&mut self) {
        let assignment = self.job.assignments.borrow_and_update().clone();
        let notes = &self.job.mirror.notes;
        for key in self.assignment.routes.keys().filter(|key| !assignment.routes.contains_key(*key)) {
            notes.with(*key, |note| note.freeze_if_shared(&self.heard_at));
        }
        // Another task may have noted a problem or a pause, which only a response that lists the partition can clear.
        for key in assignment.routes.keys().filter(|key| self.machine.is_copying(**key)) {
            self.needs_new_session |= notes.with(*key, |note| note.is_unproven || note.progress.problem.is_some());
        }
        let leaders = assignment.routes.iter().map(|(key, route)| {
            let has_topic_id = !route.source_id.is_zero();
            (*key, Leaders { epoch: route.epoch, source_epoch: route.source_epoch, has_topic_id })
        });
        let (leaders, asked_at) = (leaders.collect_map(), assignment.asked_at);
        self.assignment = assignment;
        self.decide(|machine, inputs| machine.assign(&leaders, asked_at, inputs));
    }

    async fn on_done(&mut self, done: Done) {
        match done {
            Done::Connected(Ok(connection)) => self.link = Link::Ready(connection),
            Done::Connected(Err(error)) | Done::Fetched(Err(error)) => self.disconnect(Some(&error)),
            Done::Fetched(Ok(response)) => self.on_response(response).await,
            Done::Searched(search, found) => self.decide(|machine, inputs| machine.on_searched(&search, found, inputs)),
            Done::Read(read, outcome, reader) => {
                self.readers.insert(read.lane, reader);
                self.decide(|machine, inputs| may_block(|| machine.on_read(&read, outcome, inputs)));
            }
            Done::MarksChanged { unmarked } => self.on_unmarked(unmarked),
            Done::SplitChecked(tickets, sign) => self.on_split_checked(tickets, sign.as_deref()),
        }
    }

    fn disconnect(&mut self, error: Option<&ClientError>) {
        self.link = Link::Closed;
        self.generation += 1;
        self.needs_new_session = true;
        let problem = error.map(|error| format!("the source: {error}"));
        self.decide(|machine, inputs| machine.on_disconnected(problem.as_deref(), inputs));
    }

    /// Sends the next fetch, or opens the connection for it. Does nothing while one of these is under way.
    fn start_fetch(&mut self) {
        if matches!(self.link, Link::Busy) {
            return;
        }
        self.update_session();
        let Some(request) = self.session.request(uptime()) else { return };
        let Link::Ready(mut connection) = std::mem::replace(&mut self.link, Link::Busy) else {
            let job = self.job.clone();
            self.running.spawn(async move { Done::Connected(job.connect().await) });
            return;
        };
        let is_incremental = request.epoch > 0;
        if !is_incremental {
            self.topics.choose_version(&mut connection);
        }
        let mut request = self.topics.fetch(&connection, &request, &self.job.shared.pace, &self.memory);
        if self.machine.is_in_a_hurry() {
            request.max_wait_ms = HURRIED_WAIT_MS;
        }
        let (address, unreplicated) = (self.job.address.clone(), std::mem::take(&mut self.unreplicated));
        self.running.spawn(async move {
            let body = match connection.call_with_idle_timeout(&request, 3 * TIMEOUT).await {
                Ok(body) => body,
                Err(error) => return Done::Fetched(Err(ClientError::Connection(format!("{address}: {error}")))),
            };
            let heard_at = monotonic();
            wait_for_isr(unreplicated, PATIENCE, |(), _| {}).await;
            Done::Fetched(Ok(Response { connection, body, is_incremental, max_bytes: request.max_bytes, heard_at }))
        });
    }

    fn update_session(&mut self) {
        for (key, change) in self.machine.take_changes() {
            match (change, self.assignment.routes.get(&key)) {
                (SessionChange::Begin(position), Some(route)) => {
                    self.topics.add(route);
                    self.session.remove(key);
                    let _ = self.session.add(key, route.source_epoch, &requests::Untruncated(position));
                    self.needs_new_session = true;
                }
                (SessionChange::Advance(next), Some(route)) => {
                    self.session.update(key, route.source_epoch, Offset::NONE, |follower| {
                        follower.appended(next.from, next.last_epoch);
                    });
                }
                (SessionChange::Remove, _) | (_, None) => {
                    self.session.remove(key);
                }
            }
        }
        if std::mem::take(&mut self.needs_new_session) {
            self.session.restart_session();
        }
    }

    async fn on_response(&mut self, Response { connection, body, is_incremental, max_bytes, heard_at }: Response) {
        let may_be_wrong_node = connection.may_be_wrong_node_after(&body);
        self.link = Link::Ready(connection);
        let error = ErrorCode::from_code(body.error_code).unwrap_or(ErrorCode::UnknownServerError);
        if self.session.on_response(SessionStatus { error, session_id: body.session_id }).is_err() {
            // The next fetch opens a new session. That cannot help if this one has tried to open one.
            if !is_incremental && let Err(error) = client::error::check(body.error_code, None) {
                self.disconnect(Some(&error));
            }
            return;
        }
        let cost = Cost::of(&body);
        self.memory.record_response(cost.bytes as usize);
        let answers = self.topics.partitions(body);
        let with_records = answers.iter().filter(|(_, fetched)| !fetched.records.is_empty());
        let with_records = Vec::from_iter(with_records.map(|(key, _)| *key));
        self.decide(|machine, inputs| machine.on_fetched(answers, cost.throttle_ms > 0, inputs));
        self.settle().await;
        let has_copied = with_records.iter().any(|key| self.machine.is_copying(*key));
        if may_be_wrong_node {
            self.disconnect(None);
        }
        self.job.mirror.notes.bytes.add(cost.bytes);
        if cost.throttle_ms == 0 {
            *self.heard_at.lock() = heard_at;
        }
        let pace = &self.job.shared.pace;
        self.fetch_at =
            if has_copied { pace.charge_fetch(cost, max_bytes, heard_at) } else { pace.charge_dropped(cost, heard_at) };
    }
}
