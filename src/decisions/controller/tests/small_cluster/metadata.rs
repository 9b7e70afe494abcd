//! The real controller, as a function from one version of the metadata to the next.
//!
//! Each call goes to a controller that has just become active, so its outcome depends on the metadata alone, and on the
//! partition's [`Memory`] if that is carried along. Many states of the search share a version, which therefore remembers the outcomes.

use std::cell::RefCell;
use std::rc::Rc;

use machine::EventContext;
use metadata::records::{BrokerFeature, PartitionChangeRecord};
use metadata::{ConfigResource, Image, Partition, Record};
use mirroring::Mark;
use model::{BrokerEpoch, LogSummary, NodeId, Offset, PartitionIndex, Timestamp, TopicPartition};
use replication::leader::{BrokerView, IsrChange};

use super::Bounds;
use super::cluster::{BROKERS, Id, node};
use crate::configs::config_record;
use crate::recovery::Memory;
use crate::tests::kit;
use crate::*;

const TOPIC: u8 = 1;
const PARTITION: PartitionIndex = PartitionIndex(0);
/// The `metadata.version` of Apache Kafka 3.9.
const KAFKA_3_9: i16 = 21;

/// What the controller is told.
#[derive(PartialEq)]
pub(super) enum Call {
    /// A broker registers, is unfenced, and names the directory of its replica. The controller hears these others.
    Start(Id, Arrival, Vec<Id>),
    Fence(Id),
    AlterIsr(IsrChange),
    Report(Vec<(Id, LogSummary)>),
    /// A follower is told to drop committed records.
    Object(Id, LogSummary),
    /// A mirror's leader is about to start over at this offset.
    Skip(Offset),
}

#[derive(Clone, Copy, PartialEq)]
pub(super) struct Arrival {
    pub(super) was_clean: bool,
    pub(super) has_new_disk: bool,
    pub(super) is_short: bool,
}

#[derive(Clone)]
pub(super) enum Outcome {
    Unchanged,
    Changed(Rc<Metadata>),
    /// A replica must raise its log start offset to be elected.
    RequiresStart(Id, Offset),
}

/// One version of the metadata.
pub(super) struct Metadata {
    pub(super) partition: Partition,
    pub(super) is_unfenced: [bool; 3],
    pub(super) broker_epochs: [BrokerEpoch; 3],
    quorum: Quorum,
    outcomes: RefCell<Vec<(Call, Outcome)>>,
}

impl Metadata {
    /// Returns a cluster whose first broker leads a new partition, in leader epoch 1. A mirror's source has epoch 0.
    pub(super) fn new(bounds: Bounds) -> Rc<Self> {
        let script = if bounds.has_elr { kit::cluster(0) } else { kit::old_cluster(0, KAFKA_3_9) };
        // The search decides how long an election waits for a broker.
        let controller = Rc::new(RefCell::new(kit::machine_with("ottla.leader.recovery.wait.ms=0\n")));
        controller.borrow_mut().last_leader_wait_ms = 0;
        let mut quorum = Quorum {
            controller,
            image: script.shard.latest().clone(),
            next: script.shard.next_offset(),
            memory: bounds.remembers.then(Memory::default),
        };
        for id in BROKERS {
            quorum.start(id, Arrival { was_clean: false, has_new_disk: true, is_short: false });
        }
        let configs = vec![("min.insync.replicas".to_owned(), Some(bounds.min_isr.to_string()))];
        quorum.submit(kit::create(vec![NewTopic {
            configs,
            ..kit::assigned("t", TOPIC, &[(0, &[1, 2, 3][..bounds.replicas])])
        }]));
        quorum.write(
            PartitionChangeRecord {
                topic_id: kit::id(TOPIC),
                partition_id: PARTITION,
                leader: node(0),
                ..Default::default()
            }
            .into(),
        );
        Self::of(quorum)
    }

    fn of(quorum: Quorum) -> Rc<Self> {
        Rc::new(Self {
            partition: quorum.partition().clone(),
            is_unfenced: BROKERS.map(|id| quorum.image.is_unfenced(node(id))),
            broker_epochs: BROKERS.map(|id| quorum.epoch(node(id))),
            quorum,
            outcomes: RefCell::default(),
        })
    }

    pub(super) fn memory(&self) -> Option<&Memory> {
        self.quorum.memory.as_ref()
    }

    pub(super) fn after(&self, call: Call) -> Outcome {
        let mut outcomes = self.outcomes.borrow_mut();
        if let Some((_, outcome)) = outcomes.iter().find(|(known, _)| *known == call) {
            return outcome.clone();
        }
        let mut quorum = self.quorum.clone();
        quorum.call(&call);
        let outcome = if quorum.next > self.quorum.next { Outcome::Changed(Self::of(quorum)) } else { quorum.ruling() };
        outcomes.push((call, outcome.clone()));
        outcome
    }
}

impl BrokerView for Metadata {
    fn active(&self, broker: NodeId) -> Option<BrokerEpoch> {
        if self.is_alive(broker) { self.registered(broker) } else { None }
    }

    fn registered(&self, broker: NodeId) -> Option<BrokerEpoch> {
        Some(self.broker_epochs[broker.0 as usize - 1])
    }

    fn is_alive(&self, broker: NodeId) -> bool {
        self.is_unfenced[broker.0 as usize - 1]
    }
}

/// A controller whose records are committed at once.
#[derive(Clone)]
struct Quorum {
    controller: Rc<RefCell<Controller>>,
    image: Image,
    next: Offset,
    memory: Option<Memory>,
}

impl Quorum {
    fn call(&mut self, call: &Call) {
        self.controller.borrow_mut().become_active();
        // It stands for one that knows that neither the replicas nor their minimum have ever changed.
        self.controller.borrow_mut().reports.memories.note_first_metadata(&Image::default());
        *self.controller.borrow_mut().reports.memories.of_mut((kit::id(TOPIC), PARTITION)) =
            self.memory.clone().unwrap_or_default();
        match call {
            Call::Start(id, arrival, others) => {
                for other in others {
                    self.controller.borrow_mut().sessions.touch(node(*other), self.epoch(node(*other)));
                }
                self.start(*id, *arrival);
            }
            Call::Fence(id) => {
                self.submit(Event::FenceBroker(node(*id)));
            }
            Call::Object(id, log) => {
                let objections = [((kit::id(TOPIC), PARTITION), (self.partition().leader_epoch, log.clone()))].into();
                self.submit(Event::Doubts(Doubts { objections, ..self.no_doubts(*id) }));
            }
            Call::AlterIsr(change) => self.alter_isr(change),
            Call::Report(logs) => {
                for (id, log) in logs {
                    self.report(node(*id), log);
                }
            }
            Call::Skip(start) => {
                let partition = TopicPartition::new("t", 0);
                let start = Mark::Start.of(&self.image, &partition).max(Some(start.0));
                for (topic, key, value) in Mark::Start.set(&self.image, vec![(partition, start)]) {
                    self.write(config_record(&ConfigResource::topic(&topic), &key, value).into());
                }
            }
        }
    }

    fn start(&mut self, id: Id, Arrival { was_clean, has_new_disk, is_short }: Arrival) {
        let broker = node(id);
        let unique = kit::id(self.next.0 as u8);
        let directory = if has_new_disk { unique } else { self.image.brokers[&broker].log_dirs[0] };
        let mut request = RegisterBroker {
            incarnation: unique,
            log_dirs: vec![directory],
            previous_epoch: if was_clean { self.epoch(broker) } else { BrokerEpoch(-1) },
            ..kit::registration(broker.0)
        };
        request.features.push(BrokerFeature { name: REPORTS_FEATURE.into(), ..Default::default() });
        // The broker of the controller's own node need not wait for the end of its former session.
        self.controller.borrow_mut().config.node_id = broker;
        self.submit(Event::RegisterBroker(request));
        assert_eq!(self.image.brokers[&broker].incarnation_id, unique, "the broker should be registered");

        if is_short {
            self.submit(Event::Doubts(Doubts { short: vec![(kit::id(TOPIC), PARTITION)], ..self.no_doubts(id) }));
        }
        let epoch = self.epoch(broker);
        self.submit(Event::BrokerHeartbeat(BrokerHeartbeat {
            broker,
            epoch,
            metadata_offset: self.next,
            unreached: None,
            lacks_oauth_keys: false,
            want_fence: false,
            want_shut_down: false,
            offline_log_dirs: vec![],
            cordoned_log_dirs: None,
        }));
        if has_new_disk {
            let replicas = vec![(directory, kit::id(TOPIC), PARTITION)];
            self.submit(Event::AssignReplicas(AssignReplicas { broker, epoch, replicas }));
        }
    }

    fn alter_isr(&mut self, change: &IsrChange) {
        let broker = self.partition().leader;
        let partitions = vec![NewIsr {
            topic_id: kit::id(TOPIC),
            partition: PARTITION,
            leader_epoch: change.leader_epoch,
            partition_epoch: change.partition_epoch,
            isr: change.isr.clone(),
            recovering: false,
        }];
        self.submit(Event::AlterPartition(AlterPartition { broker, epoch: self.epoch(broker), partitions }));
    }

    fn report(&mut self, broker: NodeId, log: &LogSummary) {
        self.submit(Event::BrokerReport(BrokerReport {
            broker,
            epoch: self.epoch(broker),
            leaderless: [((kit::id(TOPIC), PARTITION), (self.partition().leader_epoch, log.clone()))].into(),
            usable_bytes: None,
            shortages: Default::default(),
            wanted_replicas: Default::default(),
        }));
    }

    fn ruling(&mut self) -> Outcome {
        for id in BROKERS {
            if let Reply::Rulings(rulings) = self.submit(Event::Doubts(self.no_doubts(id)))
                && let Some((_, start)) = rulings.starts.values().next()
            {
                return Outcome::RequiresStart(id, *start);
            }
        }
        Outcome::Unchanged
    }

    fn no_doubts(&self, id: Id) -> Doubts {
        Doubts { broker: node(id), epoch: self.epoch(node(id)), short: vec![], objections: Default::default() }
    }

    fn submit(&mut self, event: Event) -> Reply {
        let at = EventContext { now: Timestamp(0), wall: Timestamp(0), next: self.next };
        let mut controller = self.controller.borrow_mut();
        let decision = controller.decide_event(&self.image, at, event);
        if let Some(memory) = &mut self.memory {
            let defaults = controller.effective_config.election_defaults(&self.image);
            controller.reports.memories.note_decision(&self.image, defaults, &decision.records);
            memory.clone_from(controller.reports.memories.of((kit::id(TOPIC), PARTITION)));
        }
        drop(controller);
        for record in decision.records {
            self.write(record);
        }
        decision.reply
    }

    fn write(&mut self, record: Record) {
        self.image.replay(&record);
        self.next = self.next.plus(1);
    }

    fn partition(&self) -> &Partition {
        kit::partition(&self.image, "t", PARTITION.0)
    }

    fn epoch(&self, broker: NodeId) -> BrokerEpoch {
        self.image.brokers[&broker].broker_epoch
    }
}
