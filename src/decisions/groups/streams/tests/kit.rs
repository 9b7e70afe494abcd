//! Test helpers: short notations for tasks and topologies, and a coordinator with the group `g`.

use std::sync::Arc;

use bytes::BytesMut;
use machine::{Call, Clocks, Machine, Shard};
use model::{ApiError, Offset, PartitionIndex, Timestamp, Uuid};

use crate::streams::tasks::{Role, Task, TaskId, Tasks};
use crate::streams::*;
use crate::{ClusterView, Effect, Event, Groups, Record, Request, Response, Settings, State, Token, Topic};

const ROLES: [(char, Role); 3] = [('A', Role::Active), ('S', Role::Standby), ('W', Role::Warmup)];

/// Reads a task such as `A0_2`: the first letter of its role, its subtopology and its partition.
pub(crate) fn task(text: &str) -> Task {
    let (_, role) = ROLES.into_iter().find(|(letter, _)| text.starts_with(*letter)).unwrap();
    let (subtopology, partition) = text[1..].split_once('_').unwrap();
    (role, TaskId { subtopology: subtopology.into(), partition: PartitionIndex(partition.parse().unwrap()) })
}

pub(crate) fn tasks(text: &str) -> Tasks {
    text.split_whitespace().map(task).collect()
}

pub(crate) fn show<'a>(tasks: impl IntoIterator<Item = &'a Task>) -> String {
    let one = |(role, id): &Task| format!("{}{}_{}", ROLES[*role as usize].0, id.subtopology, id.partition.0);
    tasks.into_iter().map(one).collect::<Vec<_>>().join(" ")
}

pub(crate) fn internal(name: &str, partitions: i32) -> InternalTopic {
    InternalTopic { name: name.into(), partitions, replication_factor: 0, configs: vec![] }
}

/// Reads a subtopology such as `a r1 > r2 c`: its inputs, then its outputs. Names that start with `r` are repartition
/// topics, and other outputs are changelogs.
pub(crate) fn subtopology(id: &str, text: &str) -> Subtopology {
    let (inputs, outputs) = text.split_once('>').unwrap();
    let named = |text: &str, repartition: bool| -> Vec<InternalTopic> {
        text.split_whitespace().filter(|it| it.starts_with('r') == repartition).map(|it| internal(it, 0)).collect()
    };
    let names = |topics: Vec<InternalTopic>| topics.into_iter().map(|topic| topic.name).collect();
    Subtopology {
        id: id.into(),
        sources: names(named(inputs, false)),
        repartition_sources: named(inputs, true),
        repartition_sinks: names(named(outputs, true)),
        changelogs: named(outputs, false),
        ..Subtopology::default()
    }
}

pub(crate) fn topology(subtopologies: Vec<Subtopology>) -> Topology {
    Topology { epoch: 0, subtopologies }
}

fn add_topics(cluster: &mut ClusterView, topics: &[(&str, usize)]) {
    for (name, partitions) in topics {
        let id = Uuid::from_bytes([name.bytes().fold(0, u8::wrapping_add); 16]);
        cluster.insert((*name).into(), Topic { id, racks: vec![vec![]; *partitions].into() });
    }
}

pub(crate) fn cluster(topics: &[(&str, usize)]) -> ClusterView {
    let mut cluster = ClusterView::new(5);
    add_topics(&mut cluster, topics);
    cluster
}

pub(crate) fn beat(member: &str, member_epoch: i32) -> StreamsGroupHeartbeat {
    StreamsGroupHeartbeat { group: "g".into(), member: member.into(), member_epoch, ..Default::default() }
}

pub(crate) fn owning(member: &str, epoch: i32, owned: &str) -> StreamsGroupHeartbeat {
    StreamsGroupHeartbeat { owned: Some(tasks(owned)), ..beat(member, epoch) }
}

/// The join of a member in a process of its own, with one stateful subtopology that reads the topic `a`.
pub(crate) fn join(member: &str) -> StreamsGroupHeartbeat {
    StreamsGroupHeartbeat {
        rebalance_timeout_ms: Some(9_000),
        topology: Some(topology(vec![subtopology("0", "a > c")])),
        process: Some(format!("process of {member}")),
        ..owning(member, 0, "")
    }
}

pub(crate) type Reply = Result<StreamsGroupHeartbeatResult, ApiError>;

pub(crate) struct Kit {
    pub shard: Shard<Groups>,
    pub now: i64,
    cluster: ClusterView,
    /// True if the log rejects the next append.
    pub rejects: bool,
    /// The keys and values in the log.
    log: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Kit {
    /// Creates a coordinator that assigns without delays. The topics `a` and `c` have two partitions.
    pub(crate) fn new() -> Self {
        let mut cluster = cluster(&[("a", 2), ("c", 2)]);
        (cluster.streams.initial_rebalance_delay_ms, cluster.streams.assignment_interval_ms) = (0, 0);
        let shard = Shard::new(Groups::new(Settings::default()));
        let mut kit = Self { shard, now: 1_000, cluster, rejects: false, log: vec![] };
        kit.reload(false);
        kit
    }

    /// Replaces the coordinator by one that loads the log. If `compacted`, only the last record of each key is left.
    pub(crate) fn reload(&mut self, compacted: bool) {
        let mut state = State::default();
        for (at, (key, value)) in self.log.iter().enumerate() {
            if !compacted || self.log[at + 1..].iter().all(|(later, _)| later != key) {
                Groups::replay(&mut state, &Record::decode(key, value.as_deref()).unwrap().unwrap());
            }
        }
        self.shard = Shard::resume(Groups::new(Settings::default()), state, Offset(self.log.len() as i64));
        self.change(|_| {});
        self.event(Event::Loaded);
    }

    pub(crate) fn change(&mut self, change: impl FnOnce(&mut ClusterView)) {
        change(&mut self.cluster);
        self.event(Event::ClusterView(Arc::new(self.cluster.clone())));
    }

    pub(crate) fn create(&mut self, topics: &[(&str, usize)]) {
        self.change(|cluster| add_topics(cluster, topics));
    }

    /// Handles an event and commits its records. Returns the response; `None` if the log rejects the records.
    pub(crate) fn event(&mut self, event: Event) -> Option<Response> {
        let now = Clocks { steady: Timestamp(self.now), wall: Timestamp(self.now) };
        let step = self.shard.on_event(now, event);
        if let Some(append) = step.append.as_ref().filter(|_| std::mem::take(&mut self.rejects)) {
            self.shard.on_append_rejected(now, append);
            return None;
        }
        for record in step.append.iter().flat_map(|append| &append.records) {
            self.write(record);
        }
        let mut effects = step.effects.into_iter().chain(self.shard.on_committed(self.shard.next_offset()));
        effects.find_map(|effect| if let Effect::Response { body, .. } = effect { Some(body) } else { None })
    }

    pub(crate) fn call<C: Call<Request, Response>>(&mut self, request: C) -> Option<C::Reply> {
        self.event(Event::Request { to: Token(1), request: request.into() }).map(|it| C::reply(it).unwrap())
    }

    pub(crate) fn try_send(&mut self, request: StreamsGroupHeartbeat) -> Option<Reply> {
        request.check().map_or_else(|error| Some(Err(error)), |()| self.call(Box::new(request)))
    }

    /// Sends a heartbeat. Returns the error code, or the epoch, the assignment if it is sent, and the status codes.
    pub(crate) fn send(&mut self, request: StreamsGroupHeartbeat) -> String {
        match self.try_send(request).unwrap() {
            Err(error) => format!("{:?}", error.code),
            Ok(it) => {
                let tasks = it.assignment.map(|tasks| format!(" [{}]", show(tasks.keys())));
                let status: String = it.status.iter().map(|it| format!(" {:?}", it.code)).collect();
                format!("{}{}{status}", it.epoch, tasks.unwrap_or_default())
            }
        }
    }

    /// Advances the time, with a tick at each deadline.
    pub(crate) fn pass(&mut self, ms: i64) {
        let end = self.now + ms;
        while let Some(at) = self.shard.machine().next_deadline().filter(|at| at.0 <= end) {
            self.now = self.now.max(at.0);
            self.event(Event::Tick);
        }
        self.now = end;
    }

    pub(crate) fn described(&mut self) -> DescribedStreamsGroup {
        self.call(StreamsGroupDescribe("g".into())).unwrap().unwrap()
    }

    /// Adds a record to the log, where a reloaded coordinator finds it.
    pub(crate) fn write(&mut self, record: &Record) {
        let mut bytes = BytesMut::new();
        let (key, value) = record.encode(&mut bytes).unwrap();
        self.log.push((key.to_vec(), value.map(<[u8]>::to_vec)));
    }
}
