//! A simulated cluster in memory, with three replicas of one partition and a controller. Messages are delivered,
//! delayed or lost, brokers crash and restart, and metadata arrives late.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::{BrokerEpoch, ErrorCode, LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionIndex, Timestamp, TopicId};

use crate::epochs::EpochCache;
use crate::follower::{
    Backoff, Fetcher, FollowerStep, LogView, PartitionRequest, PartitionResponse, SessionStatus, TopicIdPartition,
};
use crate::leader::{
    BrokerView, FollowerFetch, IsrChange, IsrChangeResult, IsrConfig, Leader, LeaderEffects, PartitionLeadership,
};

pub const BROKERS: [i32; 3] = [1, 2, 3];
const LAG: i64 = 100;

/// A record: leader epoch and value.
type Entry = (i32, u64);

/// The controller's metadata. Brokers apply one version after the other.
#[derive(Clone, Debug, Default)]
struct Image {
    leader: i32,
    leader_epoch: i32,
    partition_epoch: i32,
    isr: Vec<i32>,
    brokers: BTreeMap<i32, (i64, bool)>, // Each broker's epoch, and whether it is unfenced.
}

impl BrokerView for Image {
    fn active(&self, broker: NodeId) -> Option<BrokerEpoch> {
        self.brokers.get(&broker.0).filter(|it| it.1).map(|it| BrokerEpoch(it.0))
    }

    fn registered(&self, broker: NodeId) -> Option<BrokerEpoch> {
        self.brokers.get(&broker.0).map(|it| BrokerEpoch(it.0))
    }

    fn is_alive(&self, broker: NodeId) -> bool {
        self.active(broker).is_some()
    }
}

#[derive(Debug, Default)]
struct Disk {
    log: Vec<Entry>,
    high_watermark: i64,
    epochs: EpochCache,
}

impl LogView for Disk {
    fn start(&self) -> Offset {
        Offset(0)
    }

    fn end(&self) -> Offset {
        Offset(self.log.len() as i64)
    }

    fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark)
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest_epoch()
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        self.epochs.end_offset_for(epoch, self.end())
    }
}

impl Disk {
    fn push(&mut self, entry: Entry) {
        self.epochs.assign(LeaderEpoch(entry.0), self.end());
        self.log.push(entry);
    }

    fn truncate(&mut self, end: Offset) {
        self.log.truncate(end.0 as usize);
        self.epochs.truncate_from_end(end);
        self.high_watermark = self.high_watermark.min(end.0);
    }
}

#[derive(Debug)]
enum Role {
    Nothing,
    Leader(Box<Leader>),
    Follower(Fetcher),
}

#[derive(Debug)]
struct Broker {
    epoch: i64,
    up: bool,
    disk: Disk,
    role: Role,
    image: Image,
    isr_change: Option<IsrChange>,
    /// Fetch responses in flight to this broker.
    responses: VecDeque<(PartitionRequest, Response)>,
    pending: Option<PendingStep>,
    /// End offsets of the parked acks=all writes.
    writers: Vec<Offset>,
}

/// A fetch response that the follower is partway through processing. Metadata may arrive before each step.
#[derive(Debug)]
enum PendingStep {
    Responded {
        request: PartitionRequest,
        step: FollowerStep,
        response: Response,
    },
    /// The log has been appended to or truncated, but the fetcher has not been told yet.
    LogChanged {
        epoch: LeaderEpoch,
        end: Offset,
        last_epoch: Option<LeaderEpoch>,
        high_watermark: Option<i64>,
    },
}

/// Options for delivering a fetch response to a follower.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// True to deliver the newest response in flight, false for the oldest.
    pub newest: bool,
    /// True to keep a copy of the response in flight, so that it can be delivered again later.
    pub again: bool,
    /// The number of steps to run immediately. A follower processes a response in three steps: it decides what to do,
    /// changes its log, and updates its fetcher. The remaining steps run before its next fetch or response.
    pub steps: usize,
}

impl Arrival {
    pub const IN_ORDER: Self = Self { newest: true, again: false, steps: 3 };
}

#[derive(Clone, Debug)]
enum Response {
    Records { entries: Vec<Entry>, high_watermark: i64 },
    Diverging { epoch: LeaderEpoch, end: Offset },
    Failed(ErrorCode),
}

fn key() -> TopicIdPartition {
    (TopicId::from_bytes([1; 16]), PartitionIndex(0))
}

pub struct Cluster {
    brokers: BTreeMap<i32, Broker>,
    image: Image,
    history: Vec<Image>,
    now: i64,
    next_value: u64,
    next_broker_epoch: i64,
    min_insync: usize,
    committed: Vec<Entry>,
    pub elections: usize,
    pub truncations: usize,
}

impl Cluster {
    pub fn new(min_insync: usize) -> Self {
        let disk = || Disk::default();
        let broker = |id: i32| Broker {
            epoch: i64::from(id),
            up: true,
            disk: disk(),
            role: Role::Nothing,
            image: Image::default(),
            isr_change: None,
            responses: VecDeque::new(),
            pending: None,
            writers: Vec::new(),
        };
        let image = Image {
            leader: 1,
            leader_epoch: 0,
            partition_epoch: 0,
            isr: BROKERS.to_vec(),
            brokers: BROKERS.iter().map(|id| (*id, (i64::from(*id), true))).collect(),
        };
        let mut cluster = Self {
            brokers: BROKERS.iter().map(|id| (*id, broker(*id))).collect(),
            history: vec![image.clone()],
            image,
            now: 0,
            next_value: 0,
            next_broker_epoch: 10,
            min_insync,
            committed: Vec::new(),
            elections: 0,
            truncations: 0,
        };
        BROKERS.iter().for_each(|id| cluster.apply_metadata(*id, usize::MAX));
        cluster
    }

    fn config(&self) -> IsrConfig {
        IsrConfig { min_insync: self.min_insync, lag_max_ms: LAG, syncs_alone: false }
    }

    /// Applies up to `versions` versions of the metadata on a broker, one after the other.
    pub fn apply_metadata(&mut self, id: i32, versions: usize) {
        let from = self.brokers[&id].image.partition_epoch;
        let fresh = matches!(self.brokers[&id].role, Role::Nothing);
        let newer: Vec<Image> = self.history.iter().filter(|it| fresh || it.partition_epoch > from).cloned().collect();
        // A broker that has just started applies the newest metadata only.
        let newer = if fresh { &newer[newer.len() - 1..] } else { &newer[..newer.len().min(versions)] };
        for image in newer {
            self.apply(id, image.clone());
        }
    }

    fn apply(&mut self, id: i32, image: Image) {
        let (config, now) = (self.config(), Timestamp(self.now));
        let Some(broker) = self.brokers.get_mut(&id).filter(|broker| broker.up) else { return };
        let leadership = PartitionLeadership {
            leader_epoch: LeaderEpoch(image.leader_epoch),
            partition_epoch: PartitionEpoch(image.partition_epoch),
            replicas: BROKERS.map(NodeId).to_vec(),
            isr: image.isr.iter().copied().map(NodeId).collect(),
            newcomers: Vec::new(),
            directories: Vec::new(),
        };
        let mut effects = LeaderEffects::default();
        if image.leader == id {
            match &mut broker.role {
                Role::Leader(leader) => effects = leader.on_metadata(leadership, now, &image),
                role => {
                    let (end, high_watermark) = (broker.disk.end(), broker.disk.high_watermark());
                    broker.disk.epochs.assign(leadership.leader_epoch, end);
                    let (leader, first) = Leader::new(NodeId(id), leadership, end, high_watermark, config, now, &image);
                    *role = Role::Leader(Box::new(leader));
                    broker.writers.clear();
                    effects = first;
                    broker.isr_change = None;
                }
            }
        } else {
            if !matches!(broker.role, Role::Follower(_)) {
                broker.role = Role::Follower(Fetcher::default());
                broker.isr_change = None;
            }
            if let Role::Follower(fetcher) = &mut broker.role {
                let step = fetcher.add(key(), LeaderEpoch(image.leader_epoch), &broker.disk);
                fetcher.restart_session();
                carry_out(step, fetcher, &mut broker.disk, &mut self.truncations);
            }
        }
        broker.image = image;
        self.apply_effects(id, effects);
    }

    /// Appends a record on a broker that considers itself the leader.
    pub fn append(&mut self, id: i32) {
        let now = Timestamp(self.now);
        let Some(broker) = self.brokers.get_mut(&id).filter(|broker| broker.up) else { return };
        let Role::Leader(leader) = &mut broker.role else { return };
        self.next_value += 1;
        broker.disk.push((leader.leader_epoch().0, self.next_value));
        let effects = leader.on_appended(broker.disk.end(), now, &broker.image);
        broker.writers.push(broker.disk.end());
        self.apply_effects(id, effects);
    }

    /// Sends the next fetch of a follower. The leader responds with at most `max` records.
    pub fn fetch(&mut self, id: i32, max: usize) {
        (0..2).for_each(|_| self.continue_response(id));
        let now = Timestamp(self.now);
        let Some(broker) = self.brokers.get_mut(&id).filter(|broker| broker.up) else { return };
        let Role::Follower(fetcher) = &mut broker.role else { return };
        fetcher.restart_session(); // Open a new fetch session each time: earlier responses may be lost or late.
        let Some(request) = fetcher.request(now) else { return };
        let Some((_, request)) = request.partitions.first().copied() else { return };
        let (leader_id, broker_epoch) = (broker.image.leader, BrokerEpoch(broker.epoch));
        let response = self.serve(
            leader_id,
            FollowerFetch {
                follower: NodeId(id),
                broker_epoch,
                fetch_offset: request.fetch_offset,
                log_start: request.log_start,
                is_spared: false,
            },
            request,
            max,
        );
        if let Some(response) = response {
            self.brokers.get_mut(&id).unwrap().responses.push_back((request, response));
        }
    }

    fn serve(&mut self, id: i32, fetch: FollowerFetch, request: PartitionRequest, max: usize) -> Option<Response> {
        let now = Timestamp(self.now);
        let broker = self.brokers.get_mut(&id).filter(|broker| broker.up)?;
        let Role::Leader(leader) = &mut broker.role else {
            return Some(Response::Failed(ErrorCode::NotLeaderOrFollower));
        };
        if request.leader_epoch != leader.leader_epoch() {
            let newer = request.leader_epoch > leader.leader_epoch();
            let error = if newer { ErrorCode::UnknownLeaderEpoch } else { ErrorCode::FencedLeaderEpoch };
            return Some(Response::Failed(error));
        }
        if let Some(last) = request.last_fetched_epoch {
            let (epoch, end) = broker.disk.end_of_epoch(last);
            if epoch < last || end < request.fetch_offset {
                return Some(Response::Diverging { epoch, end });
            }
        }
        if request.fetch_offset > broker.disk.end() {
            return Some(Response::Failed(ErrorCode::OffsetOutOfRange));
        }
        // As in Kafka, respond with the high watermark as it was before this fetch.
        let high_watermark = leader.high_watermark().0;
        match leader.on_follower_fetch(fetch, now, &broker.image) {
            Err(error) => Some(Response::Failed(error)),
            Ok(effects) => {
                let entries = broker.disk.log.iter().skip(request.fetch_offset.0 as usize).take(max).copied().collect();
                self.apply_effects(id, effects);
                Some(Response::Records { entries, high_watermark })
            }
        }
    }

    /// Delivers a fetch response to a follower, which first finishes processing the previous one.
    pub fn receive(&mut self, id: i32, Arrival { newest, again, steps }: Arrival) {
        (0..2).for_each(|_| self.continue_response(id));
        let backoff = Backoff { now: Timestamp(self.now), max_ms: 10 };
        let Some(broker) = self.brokers.get_mut(&id).filter(|broker| broker.up) else { return };
        let next = if newest { broker.responses.pop_back() } else { broker.responses.pop_front() };
        let (Some((request, response)), Role::Follower(fetcher)) = (next, &mut broker.role) else { return };
        if again {
            broker.responses.push_front((request, response.clone()));
        }
        let disk = &broker.disk;
        let _ = fetcher.on_response(SessionStatus { error: ErrorCode::None, session_id: 0 });
        let applies = fetcher.current_follower(key()).is_some_and(|it| {
            it.fetch_offset() == request.fetch_offset
                && it.leader_epoch() == request.leader_epoch
                && it.last_fetched_epoch() == request.last_fetched_epoch
        });
        if !applies {
            return;
        }
        let data = match &response {
            Response::Records { .. } => PartitionResponse::Records { log_start: Offset(0) },
            Response::Diverging { epoch, end } => PartitionResponse::Diverging { epoch: *epoch, end: *end },
            Response::Failed(error) => PartitionResponse::Failed(*error),
        };
        let step =
            fetcher.update(key(), request.leader_epoch, Offset(0), |it| it.on_response(data, disk, backoff)).unwrap();
        broker.pending = Some(PendingStep::Responded { request, step, response });
        (1..steps).for_each(|_| self.continue_response(id));
    }

    /// Carries out the next step in processing a fetch response.
    fn continue_response(&mut self, id: i32) {
        let broker = self.brokers.get_mut(&id).unwrap();
        let (pending, Role::Follower(fetcher)) = (broker.pending.take(), &mut broker.role) else { return };
        let disk = &mut broker.disk;
        match pending {
            // The leader epoch has changed since the request was sent, so discard the response.
            Some(PendingStep::Responded { request, .. }) if request.leader_epoch.0 != broker.image.leader_epoch => {
                fetcher.remove_in_epoch(key(), request.leader_epoch);
            }
            Some(PendingStep::Responded { request, step, response }) => {
                let high_watermark = match (step, response) {
                    (FollowerStep::Append, Response::Records { entries, high_watermark }) => {
                        assert_eq!(request.fetch_offset, disk.end(), "broker {id} should append at its log end");
                        entries.into_iter().for_each(|entry| disk.push(entry));
                        disk.high_watermark = disk.high_watermark.max(high_watermark.min(disk.end().0));
                        Some(high_watermark)
                    }
                    (FollowerStep::Truncate(end), _) => {
                        self.truncations += usize::from(end < disk.end());
                        disk.truncate(end);
                        None
                    }
                    // Fail the test: an offset can be out of range only after an unclean election, and the simulation
                    // has none.
                    (FollowerStep::ListOffsets, _) => panic!("the fetch offset of broker {id} is out of range"),
                    _ => return,
                };
                let (epoch, end, last_epoch) = (request.leader_epoch, disk.end(), disk.latest_epoch());
                broker.pending = Some(PendingStep::LogChanged { epoch, end, last_epoch, high_watermark });
            }
            Some(PendingStep::LogChanged { epoch, end, last_epoch, high_watermark }) => {
                fetcher.update(key(), epoch, Offset(0), |it| match high_watermark {
                    Some(high_watermark) => {
                        it.appended(end, last_epoch);
                        it.note_high_watermark(Offset(high_watermark), Offset(0), Timestamp(0));
                    }
                    None => it.truncated(end, last_epoch),
                });
            }
            None => {}
        }
    }

    /// Delivers an ISR change to the controller. The response reaches the leader only if `is_answered`.
    pub fn alter(&mut self, id: i32, is_answered: bool) {
        let Some(isr_change) = self.brokers.get_mut(&id).filter(|it| it.up).and_then(|it| it.isr_change.take()) else {
            return;
        };
        let result = self.decide(id, &isr_change);
        let result = if is_answered { result } else { IsrChangeResult::Failed(ErrorCode::RequestTimedOut) };
        let now = Timestamp(self.now);
        let broker = self.brokers.get_mut(&id).unwrap();
        let Role::Leader(leader) = &mut broker.role else { return };
        let effects = leader.on_isr_change_result(&isr_change, result, now, &broker.image);
        self.apply_effects(id, effects);
    }

    fn decide(&mut self, id: i32, isr_change: &IsrChange) -> IsrChangeResult {
        let eligible = |(it, epoch): &(NodeId, BrokerEpoch)| {
            self.image.active(*it).is_some_and(|registered| epoch.0 == -1 || registered == *epoch)
        };
        if isr_change.leader_epoch.0 < self.image.leader_epoch || self.image.leader != id {
            return IsrChangeResult::Failed(ErrorCode::FencedLeaderEpoch);
        }
        if isr_change.partition_epoch.0 < self.image.partition_epoch {
            return IsrChangeResult::Failed(ErrorCode::InvalidUpdateVersion);
        }
        if !isr_change.isr.iter().all(eligible) {
            return IsrChangeResult::Failed(ErrorCode::IneligibleReplica);
        }
        self.image.isr = isr_change.isr.iter().map(|(id, _)| id.0).collect();
        self.publish();
        IsrChangeResult::Altered {
            leader_epoch: LeaderEpoch(self.image.leader_epoch),
            partition_epoch: PartitionEpoch(self.image.partition_epoch),
            isr: self.image.isr.iter().copied().map(NodeId).collect(),
        }
    }

    /// Stops a broker. Its log survives, and the controller is not told of the crash.
    pub fn crash(&mut self, id: i32) {
        let broker = self.brokers.get_mut(&id).unwrap();
        broker.up = false;
        broker.role = Role::Nothing;
        broker.isr_change = None;
        broker.responses.clear();
        broker.pending = None;
    }

    /// Fences a broker, even if it is still running. Removes it from the ISR, unless it is the ISR's only member.
    pub fn fence(&mut self, id: i32) {
        if let Some(broker) = self.image.brokers.get_mut(&id) {
            broker.1 = false;
        }
        if self.image.isr != [id] {
            self.image.isr.retain(|it| *it != id);
        }
        if self.image.leader == id {
            self.elect();
        } else {
            self.publish();
        }
    }

    /// Restarts a crashed or fenced broker with a new broker epoch. Does nothing if it is running and unfenced.
    pub fn restart(&mut self, id: i32) {
        if self.brokers[&id].up && self.image.active(NodeId(id)).is_some() {
            return;
        }
        if self.image.active(NodeId(id)).is_some() {
            self.fence(id);
        }
        self.crash(id);
        self.next_broker_epoch += 1;
        let broker = self.brokers.get_mut(&id).unwrap();
        (broker.up, broker.epoch) = (true, self.next_broker_epoch);
        self.image.brokers.insert(id, (self.next_broker_epoch, true));
        self.publish();
        if self.image.leader == -1 {
            self.elect();
        }
        self.apply_metadata(id, usize::MAX);
    }

    /// Elects an unfenced ISR member as leader. Leadership rotates through the broker ids in ascending order.
    pub fn elect(&mut self) {
        let before = self.image.leader;
        let unfenced: BTreeSet<i32> =
            self.image.isr.iter().copied().filter(|id| self.image.active(NodeId(*id)).is_some()).collect();
        let next = unfenced.iter().copied().find(|id| *id > before).or(unfenced.first().copied());
        self.image.leader = next.unwrap_or(-1);
        self.image.leader_epoch += 1;
        self.publish();
        self.elections += 1;
        let Some(leader) = next else { return };
        let log = &self.brokers[&leader].disk.log;
        assert!(
            log.len() >= self.committed.len() && log[..self.committed.len()] == self.committed[..],
            "leader {leader} of epoch {} lacks committed records: it has {} records, {} are committed",
            self.image.leader_epoch,
            log.len(),
            self.committed.len()
        );
    }

    pub fn pass(&mut self, ms: i64) {
        self.now += ms;
        for id in BROKERS {
            let now = Timestamp(self.now);
            let broker = self.brokers.get_mut(&id).unwrap();
            let Role::Leader(leader) = &mut broker.role else { continue };
            let effects = leader.on_tick(now, &broker.image);
            self.apply_effects(id, effects);
        }
    }

    /// Restarts crashed and fenced brokers, lets replication catch up, and checks that all logs are equal.
    pub fn settle(&mut self) {
        for id in BROKERS {
            self.restart(id);
        }
        for _ in 0..60 {
            self.pass(20);
            for id in BROKERS {
                self.apply_metadata(id, usize::MAX);
                self.brokers.get_mut(&id).unwrap().responses.clear();
                self.fetch(id, usize::MAX);
                self.receive(id, Arrival::IN_ORDER);
                self.alter(id, true);
            }
        }
        self.append(self.image.leader);
        for _ in 0..3 {
            self.pass(20);
            for id in BROKERS {
                self.fetch(id, usize::MAX);
                self.receive(id, Arrival::IN_ORDER);
            }
        }
        assert_eq!(
            self.image.isr.iter().copied().collect::<BTreeSet<_>>(),
            BTreeSet::from(BROKERS),
            "{:?}",
            self.image
        );
        let logs: BTreeSet<_> = self.brokers.values().map(|it| it.disk.log.clone()).collect();
        assert_eq!(logs.len(), 1, "all replicas should have the same log");
        assert_eq!(self.committed.len(), self.brokers[&1].disk.log.len(), "all records should be committed");
    }

    /// Applies a leader's effects: its ISR change request and its new high watermark. Checks that the leader's log
    /// below that high watermark agrees with the records that were committed earlier.
    fn apply_effects(&mut self, id: i32, effects: LeaderEffects) {
        let broker = self.brokers.get_mut(&id).unwrap();
        if let Some(isr_change) = effects.isr_change {
            broker.isr_change = Some(isr_change);
        }
        if let Some(high_watermark) = effects.high_watermark {
            assert!(high_watermark.0 >= broker.disk.high_watermark, "the high watermark of broker {id} decreased");
            broker.disk.high_watermark = high_watermark.0;
            let log = &broker.disk.log[..high_watermark.0 as usize];
            let known = log.len().min(self.committed.len());
            assert_eq!(log[..known], self.committed[..known], "broker {id} should have the committed records");
            self.committed.extend_from_slice(&log[known..]);
        }
        let Role::Leader(leader) = &broker.role else { return };
        if effects.high_watermark.is_some() {
            broker.writers.retain(|end| leader.acknowledged(*end).is_none());
        }
        // Check that no committed write is still parked: its produce request would wait until it times out.
        let forgotten = broker.writers.iter().find(|end| leader.acknowledged(**end).is_some());
        assert_eq!(forgotten, None, "broker {id} has committed a record without waking its produce request");
    }

    fn publish(&mut self) {
        self.image.partition_epoch += 1;
        self.history.push(self.image.clone());
    }

    pub fn committed(&self) -> usize {
        self.committed.len()
    }
}

fn carry_out(step: FollowerStep, fetcher: &mut Fetcher, disk: &mut Disk, truncations: &mut usize) {
    if let FollowerStep::Truncate(end) = step {
        if end < disk.end() {
            *truncations += 1;
        }
        disk.truncate(end);
        let epoch = fetcher.follower(key()).unwrap().leader_epoch();
        fetcher.update(key(), epoch, Offset(0), |it| it.truncated(end, disk.latest_epoch()));
    }
}
