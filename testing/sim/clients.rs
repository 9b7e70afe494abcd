//! The clients of a run, and what they have seen. They pipeline and retry as real clients do, and never give up.

mod admin;
mod classic_member;
mod consumer;
mod consumer_member;
mod fetch_session;
mod fetcher;
mod group;
mod leader_acks;
mod operator;
mod outcomes;
mod producer;
mod progress;
mod registrar;
mod resuming_group;
mod session;
mod share_member;
mod throttled_move;
mod transactional;
mod trimmer;
mod waits;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::time::Duration;

use host::simulation::Machine;
use metadata::Image;
use parking_lot::Mutex;
use seed::Dice;
use tokio::sync::Notify;

use self::consumer::Subscription;
use self::outcomes::Outcomes;
pub use self::progress::Progress;
use self::session::Session;
use crate::cluster::Cluster;
use crate::destination::plan::MirrorPlan;
use crate::dice::Draw;
use crate::faults::STORM_MS;
use crate::invariants::commits::{Commits, Committed};
use crate::invariants::origin::Source;
use crate::journal::Journal;
use crate::plan::{Crashes, Shape, TOPIC};
use crate::siege;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    IdempotentProducer,
    /// A producer with acks=1.
    LeaderAcksProducer,
    /// With version 2 of KIP-890, each transaction has an epoch of its own.
    TransactionalProducer {
        version: u8,
    },
    /// Reads all partitions at both isolation levels.
    Consumer,
    /// A consumer that begins in the middle of the storm, and so reads old segments.
    LateConsumer,
    ClassicMember,
    ConsumerMember,
    ShareMember,
    /// Writes with acks=1 to a lone leader, and reads in a group that the same node coordinates.
    ResumingGroup,
    Administrator,
    Trimmer,
    /// A client of the schema registry.
    Registrar,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    Storm,
    /// There are no more faults. Members stay in their groups, and administrators stop.
    Calm,
    /// Only those who read go on.
    Ending,
}

pub struct Clients {
    journal: Arc<Journal>,
    commits: Arc<Mutex<Commits>>,
    shape: Shape,
    /// By node id, from 1.
    controller_ports: Vec<Arc<AtomicU16>>,
    phase: Mutex<Phase>,
    wake: Notify,
    tasks: Mutex<BTreeMap<String, Status>>,
    outcomes: Mutex<Outcomes>,
    leader_acks: Mutex<Vec<leader_acks::Ack>>,
    consumers: Mutex<Vec<Arc<Subscription>>>,
    groups: Mutex<BTreeMap<&'static str, group::Record>>,
    /// `None` without members.
    share_group: Mutex<Option<share_member::Record>>,
    topics: Mutex<admin::Topics>,
    schema_ids: Mutex<registrar::Ids>,
}

#[derive(Default)]
struct Status {
    /// True if the task has completed a piece of its work since the calm began.
    has_got_on: bool,
    /// When the task was last served; `None` if it never was.
    served_ms: Option<u64>,
    /// True for a task that reads until the run ends.
    is_endless: bool,
    last_failure: String,
}

/// One task of a client.
struct Client {
    all: Arc<Clients>,
    name: String,
    dice: Dice,
    session: Session,
}

impl Role {
    pub fn draw_all(dice: &mut Dice, shape: &Shape) -> Vec<Self> {
        let mut roles = vec![Self::IdempotentProducer, Self::Consumer];
        roles.extend(vec![Self::IdempotentProducer; dice.index(shape.partitions as usize)]);
        roles.extend(vec![Self::TransactionalProducer { version: 2 }; dice.pick(&[0, 0, 1, 2])]);
        if shape.has_old_transactions {
            roles.extend(vec![Self::TransactionalProducer { version: 1 }; dice.pick(&[1, 2])]);
        }
        for member in [Self::ClassicMember, Self::ConsumerMember, Self::ShareMember] {
            roles.extend(vec![member; dice.pick(&[0, 0, 0, 0, 2, 3])]);
        }
        // An administrator could take the healthy majority away from a siege.
        let has_administrator = (dice.one_in(2) && shape.outcast.is_none()) || shape.has_only_planned_changes;
        roles.extend(has_administrator.then_some(Self::Administrator));
        roles.extend((shape.has_store || shape.cleanup.compacts).then_some(Self::LateConsumer));
        roles.extend(shape.cleanup.is_trimmed.then_some(Self::Trimmer));
        // A lone leader commits acks=1 records without a sync, so a power cut may take them. They get their own topic.
        roles.extend(shape.has_lone_leaders.then_some(Self::ResumingGroup));
        let has_leader_acks = (shape.crashes == Crashes::Never || dice.one_in(4)) && !shape.has_lone_leaders;
        roles.extend(has_leader_acks.then_some(Self::LeaderAcksProducer));
        roles.extend([Self::Registrar; 2].into_iter().filter(|_| shape.has_registry));
        roles
    }
}

impl Clients {
    pub fn new(cluster: &Cluster) -> Arc<Self> {
        Arc::new(Self {
            journal: cluster.journal.clone(),
            commits: cluster.invariants.commits.clone(),
            shape: cluster.shape.clone(),
            controller_ports: cluster.nodes.iter().map(|node| node.controller_port.clone()).collect(),
            phase: Mutex::new(Phase::Storm),
            wake: Notify::new(),
            tasks: Mutex::default(),
            outcomes: Mutex::default(),
            leader_acks: Mutex::default(),
            consumers: Mutex::default(),
            groups: Mutex::default(),
            share_group: Mutex::default(),
            topics: Mutex::default(),
            schema_ids: Mutex::default(),
        })
    }

    /// Starts to create the topic, and to configure the groups.
    pub fn set_up(self: &Arc<Self>, cluster: &mut Cluster, seed: u64) {
        self.spawn(&cluster.add_client_machine("setup"), "setup".to_owned(), seed, admin::set_up);
    }

    /// Starts a client on a machine of its own. `number` is its number in the plan.
    pub fn start(self: &Arc<Self>, cluster: &mut Cluster, number: usize, role: Role, seed: u64) {
        let name = format!("client{number}");
        let machine = &cluster.add_client_machine(&name);
        match role {
            Role::IdempotentProducer => self.spawn(machine, name, seed, |client| producer::run(client, number)),
            Role::LeaderAcksProducer => self.spawn(machine, name, seed, |client| leader_acks::run(client, number)),
            Role::TransactionalProducer { version } => {
                self.spawn(machine, name, seed, |client| transactional::run(client, number, version));
            }
            Role::Consumer => self.start_consumer(machine, seed, 0),
            Role::LateConsumer if self.shape.outcast.is_some() => self.start_consumer(machine, seed, siege::PEACE_MS),
            Role::LateConsumer => self.start_consumer(machine, seed, STORM_MS),
            Role::Trimmer => self.spawn(machine, name, seed, trimmer::run),
            Role::Registrar => self.spawn(machine, name, seed, registrar::run),
            Role::ClassicMember => self.spawn(machine, name, seed, classic_member::run),
            Role::ConsumerMember => self.spawn(machine, name, seed, consumer_member::run),
            Role::ShareMember => self.spawn(machine, name, seed, share_member::run),
            Role::ResumingGroup => self.spawn(machine, name, seed, resuming_group::run),
            Role::Administrator => self.spawn(machine, name, seed, admin::run),
        }
    }

    /// Starts to read all partitions from their start, and the committed offsets of all groups.
    pub fn read_everything(self: &Arc<Self>, cluster: &mut Cluster) {
        let machine = &cluster.add_client_machine("auditor");
        self.start_consumer(machine, self.journal.now_ms(), 0);
        self.spawn(machine, "auditor".to_owned(), 0, |mut client| async move {
            transactional::read_offsets(&mut client).await;
            group::check_offsets(&mut client).await;
        });
    }

    /// Starts to make every controller a voter of the dynamic quorum. The cluster must be healthy.
    pub fn restore_voters(self: &Arc<Self>, cluster: &mut Cluster) {
        let machine = &cluster.add_client_machine("voters");
        self.spawn(machine, "voters".to_owned(), self.journal.now_ms(), admin::restore_voters);
    }

    /// Starts to move a topic of its own under a throttle. The cluster must be healthy.
    pub fn move_under_throttle(self: &Arc<Self>, cluster: &mut Cluster) {
        let machine = &cluster.add_client_machine("mover");
        self.spawn(machine, "mover".to_owned(), self.journal.now_ms(), throttled_move::run);
    }

    /// Starts the destination's operator. `others` are the source's clients.
    pub fn start_operator(
        self: &Arc<Self>,
        cluster: &mut Cluster,
        plan: &MirrorPlan,
        others: Arc<Self>,
        source: Arc<Source>,
    ) {
        let failover_ms = plan.failover_ms.map(|ms| self.journal.now_ms() + ms - plan.begin_ms);
        let run = |client| operator::run(client, others, source, failover_ms);
        self.spawn(&cluster.add_client_machine("operator"), "operator".to_owned(), plan.seed, run);
    }

    pub fn start_consumer(self: &Arc<Self>, machine: &Machine, seed: u64, within_ms: u64) {
        let mut dice = Dice::new(seed);
        for (is_committed, level) in [(false, "uncommitted"), (true, "committed")] {
            let (name, delay_ms) = (format!("{}.{level}", machine.name()), dice.within(0..=within_ms));
            let subscription = Arc::new(Subscription::new(name.clone(), is_committed, self.shape.partitions));
            self.consumers.lock().push(subscription.clone());
            self.spawn(machine, name, dice.next_u64(), |client| consumer::run(client, subscription, delay_ms));
        }
    }

    fn spawn<F>(self: &Arc<Self>, machine: &Machine, name: String, seed: u64, run: impl FnOnce(Client) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.tasks.lock().insert(name.clone(), Status::default());
        let (all, mut dice) = (self.clone(), Dice::new(seed));
        let longest_timeout_ms = if self.shape.outcast.is_some() { siege::TIMEOUT_MS } else { 10_000 };
        let session =
            Session::new(dice.pick(&[1_000, 3_000, longest_timeout_ms]), dice.pick(&[20_000, 300_000, 300_000]));
        let work = run(Client { all: all.clone(), name: name.clone(), dice, session });
        machine.spawn(async move {
            work.await;
            all.tasks.lock().remove(&name);
        });
    }

    pub fn enter(&self, phase: Phase) {
        *self.phase.lock() = phase;
        self.wake();
    }

    /// Ends the pauses of all clients.
    pub fn wake(&self) {
        self.wake.notify_waiters();
    }

    /// Names a task that has not got on in the calm, or a group that has not shared out its partitions.
    pub fn stuck(&self) -> Option<String> {
        let unbalanced =
            || self.groups.lock().iter().find_map(|(id, group)| group.unbalanced(id, self.shape.partitions));
        self.task_that(|status| !status.has_got_on).or_else(unbalanced)
    }

    /// Names a task that has an end, and has not reached it.
    pub fn unfinished(&self) -> Option<String> {
        self.task_that(|status| !status.is_endless)
    }

    fn task_that(&self, is_wanted: impl Fn(&Status) -> bool) -> Option<String> {
        let tasks = self.tasks.lock();
        let (name, status) = tasks.iter().find(|(_, status)| is_wanted(status))?;
        Some(format!("{name}; its last failure: {}", status.last_failure))
    }

    /// Names a committed record that a consumer or the share group has not got.
    pub fn unread(&self) -> Option<String> {
        let commits = self.commits.lock();
        if let Some(unread) = self.consumers.lock().iter().find_map(|consumer| consumer.unread(&commits)) {
            return Some(unread);
        }
        let share_group = self.share_group.lock();
        (0..self.shape.partitions).find_map(|partition| share_group.as_ref()?.undelivered(&commits, partition))
    }

    /// Checks what was committed against what was written, and returns the number of records.
    pub fn check_history(&self, image: &Image) -> usize {
        let commits = self.commits.lock();
        if self.shape.crashes == Crashes::Never {
            leader_acks::check(&self.leader_acks.lock(), &commits, &self.journal);
        }
        self.topics.lock().check(image, &self.journal);
        self.outcomes.lock().check(&commits, self.shape.partitions, &self.journal)
    }
}

impl Client {
    /// Returns another task of this client, with connections of its own.
    fn fork(&mut self) -> Self {
        let session = Session::new(self.session.timeout_ms, self.session.metadata_age_ms);
        Self { all: self.all.clone(), name: self.name.clone(), dice: Dice::new(self.dice.next_u64()), session }
    }

    fn phase(&self) -> Phase {
        *self.all.phase.lock()
    }

    fn with_status(&self, change: impl FnOnce(&mut Status)) {
        if let Some(status) = self.all.tasks.lock().get_mut(&self.name) {
            change(status);
        }
    }

    /// Notes that a piece of work is complete.
    fn got_on(&self) {
        let is_calm = self.phase() >= Phase::Calm;
        self.with_status(|status| status.has_got_on |= is_calm);
        self.was_served();
    }

    /// Notes that a piece of work, or a large part of one, is complete.
    fn was_served(&self) {
        self.with_status(|status| status.served_ms = Some(self.all.journal.now_ms()));
    }

    fn tell(&self, what: std::fmt::Arguments<'_>) {
        self.all.journal.tell(&self.name, what);
    }

    fn violate(&self, kind: &'static str, evidence: String) {
        self.all.journal.violate(kind, format!("{}: {evidence}", self.name));
    }

    /// Reports an error code that a correct client must not get.
    fn unexpected(&self, api: &str, code: i16) {
        self.violate("a client gets an unexpected error", format!("{api} returns {}", client::error::name(code)));
    }

    /// Waits for up to `longest_ms`, or until shortly before the next fault.
    async fn pause(&mut self, longest_ms: u64) {
        let time = Duration::from_millis(self.dice.within(1..=longest_ms));
        let _ = host::task::timeout(time, self.all.wake.notified()).await;
    }

    fn any_partition(&mut self) -> i32 {
        self.dice.below(self.all.shape.partitions as u64) as i32
    }

    /// Looks at what a partition of [`TOPIC`] has committed, which no real client can.
    fn with_committed<T>(&self, partition: i32, look: impl FnOnce(&mut Committed) -> T) -> T {
        look(self.all.commits.lock().named_mut(TOPIC, partition).expect("a replica of the partition has been seen"))
    }

    /// Returns the newest epoch of a partition, and its leader. No real client can know this. A deposed leader may
    /// answer a read from its old state, so only the answers of the newest one are judged.
    fn newest_leader(&self, topic: &str, partition: i32) -> Option<(i32, i32)> {
        self.all.commits.lock().named(topic, partition)?.leader()
    }
}
