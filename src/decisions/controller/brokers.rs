//! Broker heartbeats, fencing, controlled shutdown and unregistration
//! (`ReplicationControlManager.processBrokerHeartbeat`).
//!
//! A registered broker is in one of these states ([`BrokerState`]):
//!
//! ```text
//! Fenced              -> Unfenced             it has applied its own registration and does not ask to stay fenced
//! Unfenced            -> Fenced               it asks to be fenced
//! Unfenced            -> ControlledShutdown   it asks to shut down and leads partitions
//! Fenced, Unfenced    -> ShutdownNow          it asks to shut down and leads no partition
//! ControlledShutdown  -> ShutdownNow          it leads no partition, and all active brokers know the new leaders
//! any                 -> Fenced               its session expires, its process has ended, or its pings have stopped
//! ```
//!
//! An active broker is one that is neither fenced nor in controlled shutdown. The metadata has no `ShutdownNow` state:
//! it shows such a broker as fenced. After a controlled shutdown, a broker must register again before it can be
//! unfenced.

use std::collections::BTreeSet;

use machine::EventContext;
use metadata::records::{BrokerRegistrationChangeRecord, RegisterBrokerRecord, UnregisterBrokerRecord};
use metadata::{Image, MetadataVersion, Record};
use model::{BrokerEpoch, ErrorCode, NodeId, Offset, Uuid};
use sorting::Collect as _;

use crate::draft::Draft;
use crate::partition_change::BrokerChange;
use crate::sessions::BrokerSession;
use crate::{ApiError, BrokerHeartbeat, BrokerStatus, Controller, Decision, Reply};

/// Returns STALE_BROKER_EPOCH unless the broker is registered with this broker epoch.
pub(crate) fn check_epoch(image: &Image, broker: NodeId, epoch: BrokerEpoch) -> Result<(), ApiError> {
    let stale = |message| Err(ApiError::new(ErrorCode::StaleBrokerEpoch, message));
    match image.brokers.get(&broker).map(|registered| registered.broker_epoch) {
        None => stale(format!("No broker registration found for broker id {broker}")),
        Some(registered) if registered != epoch => {
            stale(format!("Expected broker epoch {registered}, but got broker epoch {epoch}"))
        }
        Some(_) => Ok(()),
    }
}

impl Controller {
    pub(crate) fn broker_heartbeat(&mut self, image: &Image, at: EventContext, request: BrokerHeartbeat) -> Decision {
        let id = request.broker;
        if let Err(error) = check_epoch(image, id, request.epoch) {
            return Decision::reply(Reply::BrokerHeartbeat(Err(error)));
        }
        let Some(broker) = image.brokers.get(&id) else {
            return Decision::reply(Reply::BrokerHeartbeat(Err(ApiError::code(ErrorCode::StaleBrokerEpoch))));
        };
        let elapsed = self.sessions.advance(image, at.now);
        let was_unheard = self.sessions.is_unheard(id);
        let session = self.sessions.touch(id, request.epoch);
        let registration_offset = session.registration_offset.unwrap_or(Offset(broker.broker_epoch.0));
        let caught_up = request.metadata_offset >= registration_offset;
        let proves_alive = session.liveness.on_heartbeat(elapsed);
        let state = BrokerState::of(broker, session);
        let next = match proves_alive {
            true => self.next_state(image, state, caught_up, &request),
            false if request.want_shut_down => BrokerState::ShutdownNow,
            false => state,
        };
        let mut draft = Draft::new(image);
        if state != next {
            // This comes first, so that the elections below can tell a planned stop from a failure.
            if matches!(next, BrokerState::ControlledShutdown(_)) && !broker.in_controlled_shutdown {
                let (_, records) = draft.next_step();
                records.push(BrokerRegistrationChangeRecord { in_controlled_shutdown: 1, ..change_of(broker) }.into());
            }
            let (image, records) = draft.next_step();
            match next {
                BrokerState::Fenced | BrokerState::ShutdownNow => self.write_fenced(image, broker, records),
                BrokerState::Unfenced => self.write_unfenced(image, broker, records),
                BrokerState::ControlledShutdown(_) => self.leave_isrs(image, id, records),
            }
        }
        if reports_failed_directory(image, &request) {
            let (image, records) = draft.next_step();
            self.write_offline_directories(image, broker, &request.offline_log_dirs, records);
        }
        if was_unheard && state == BrokerState::Unfenced && next == state {
            let (image, records) = draft.next_step();
            let has_waited =
                |it: &metadata::Partition| it.leader == NodeId::NONE && (it.isr.contains(&id) || it.elr.contains(&id));
            self.update_leaders(image, BrokerChange::None, records, has_waited);
        }
        let mut records = draft.into_records();
        write_cordoned_directories(image, broker, request.cordoned_log_dirs, &mut records);

        let session = self.sessions.touch(id, request.epoch);
        session.metadata_offset = request.metadata_offset;
        session.unreached = request.unreached;
        session.lacks_oauth_keys = request.lacks_oauth_keys;
        session.may_shut_down = next == BrokerState::ShutdownNow;
        session.controlled_shutdown_offset = match next {
            BrokerState::ControlledShutdown(Some(shutdown_offset)) => Some(shutdown_offset),
            BrokerState::ControlledShutdown(None) => Some(at.next.plus(records.len() as i64 - 1)),
            _ => None,
        };
        let status = BrokerStatus {
            caught_up,
            fenced: matches!(next, BrokerState::Fenced | BrokerState::ShutdownNow),
            in_controlled_shutdown: matches!(next, BrokerState::ControlledShutdown(_)),
            should_shut_down: next == BrokerState::ShutdownNow,
            awaits_peers: self.sessions.awaits_peers(image, id),
        };
        Decision::of(records, Reply::BrokerHeartbeat(Ok(status)))
    }

    /// Returns the broker's state after a heartbeat (`BrokerHeartbeatManager.calculateNextBrokerState`).
    fn next_state(&self, image: &Image, state: BrokerState, caught_up: bool, request: &BrokerHeartbeat) -> BrokerState {
        let leads = || image.topics().flat_map(|topic| topic.partitions.values()).any(|it| it.leader == request.broker);
        match state {
            BrokerState::Fenced if request.want_shut_down => BrokerState::ShutdownNow,
            // Stay fenced: a broker that has begun a controlled shutdown must register again to be unfenced. This
            // heartbeat does not ask to shut down, so it was sent before the shutdown began and has arrived late.
            BrokerState::Fenced if image.brokers.get(&request.broker).is_some_and(|it| it.in_controlled_shutdown) => {
                state
            }
            // Unfence the broker, unless this heartbeat reports a newly failed directory. The failure must be recorded
            // first, or replicas in that directory could be elected leader.
            BrokerState::Fenced if !request.want_fence && caught_up && !reports_failed_directory(image, request) => {
                BrokerState::Unfenced
            }
            BrokerState::Fenced => BrokerState::Fenced,
            BrokerState::Unfenced => match (request.want_fence, request.want_shut_down) {
                (false, false) => BrokerState::Unfenced,
                (true, false) => BrokerState::Fenced,
                (false, true) if leads() => BrokerState::ControlledShutdown(None),
                (_, true) => BrokerState::ShutdownNow,
            },
            BrokerState::ControlledShutdown(_) if leads() => state,
            BrokerState::ControlledShutdown(shutdown_offset) => {
                match self.active_brokers_have_applied(image, shutdown_offset) {
                    true => BrokerState::ShutdownNow,
                    false => state,
                }
            }
            BrokerState::ShutdownNow => BrokerState::ShutdownNow,
        }
    }

    /// Returns whether every active broker has applied the metadata up to `shutdown_offset`, and therefore knows the
    /// leaders that the controlled shutdown elected.
    fn active_brokers_have_applied(&self, image: &Image, shutdown_offset: Option<Offset>) -> bool {
        let active = image.brokers.keys().filter(|id| image.is_active(**id));
        let mut applied = active.map(|id| self.sessions.metadata_offset(*id));
        applied.all(|offset| shutdown_offset.is_none_or(|shutdown_offset| shutdown_offset <= offset))
    }

    pub(crate) fn fence_broker(&mut self, image: &Image, broker: NodeId) -> Decision {
        let mut records = Vec::new();
        if let Some(broker) = image.brokers.get(&broker).filter(|broker| !broker.fenced) {
            self.write_fenced(image, broker, &mut records);
        }
        Decision::of(records, Reply::FenceBroker)
    }

    pub(crate) fn unregister_broker(&mut self, image: &Image, id: NodeId) -> Decision {
        let Some(broker) = image.brokers.get(&id) else {
            let message = format!("Broker ID {id} is not currently registered");
            let error = ApiError::new(ErrorCode::BrokerIdNotRegistered, message);
            return Decision::reply(Reply::UnregisterBroker(Err(error)));
        };
        let mut records = Vec::new();
        let affected = |partition: &metadata::Partition| partition.isr.contains(&id) || partition.elr.contains(&id);
        self.update_leaders(image, BrokerChange::Removed(id), &mut records, affected);
        let broker_epoch = broker.broker_epoch;
        records.push(UnregisterBrokerRecord { broker_id: id, broker_epoch, ..Default::default() }.into());
        self.sessions.remove(id);
        Decision::of(records, Reply::UnregisterBroker(Ok(())))
    }

    pub(crate) fn write_fenced(&mut self, image: &Image, broker: &RegisterBrokerRecord, records: &mut Vec<Record>) {
        self.leave_isrs(image, broker.broker_id, records);
        records.push(fencing_of(broker));
    }

    fn write_unfenced(&mut self, image: &Image, broker: &RegisterBrokerRecord, records: &mut Vec<Record>) {
        records.push(BrokerRegistrationChangeRecord { fenced: -1, ..change_of(broker) }.into());
        let leaderless = |partition: &metadata::Partition| partition.leader == NodeId::NONE;
        self.update_leaders(image, BrokerChange::Added(broker.broker_id), records, leaderless);
    }

    fn leave_isrs(&mut self, image: &Image, id: NodeId, records: &mut Vec<Record>) {
        self.update_leaders(image, BrokerChange::Removed(id), records, |partition| partition.isr.contains(&id));
    }

    fn write_offline_directories(
        &mut self,
        image: &Image,
        broker: &RegisterBrokerRecord,
        offline: &[Uuid],
        records: &mut Vec<Record>,
    ) {
        let id = broker.broker_id;
        let (failed, online): (Vec<Uuid>, Vec<Uuid>) = broker.log_dirs.iter().partition(|dir| offline.contains(dir));
        self.update_leaders(image, BrokerChange::Removed(id), records, |partition| {
            partition.directory(id).is_some_and(|dir| failed.contains(&dir))
        });
        records.push(BrokerRegistrationChangeRecord { log_dirs: online, ..change_of(broker) }.into());
    }
}

/// Returns true if a heartbeat reports an offline directory that the metadata still lists as online.
fn reports_failed_directory(image: &Image, request: &BrokerHeartbeat) -> bool {
    let Some(broker) = image.brokers.get(&request.broker) else { return false };
    image.metadata_version().is_some_and(MetadataVersion::has_directories)
        && broker.log_dirs.iter().any(|dir| request.offline_log_dirs.contains(dir))
}

/// The state of a broker (`BrokerControlState`). The module documentation lists the transitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BrokerState {
    Fenced,
    Unfenced,
    /// Holds the metadata offset that all active brokers must apply before this broker may stop. The offset is `None`
    /// only while the heartbeat that starts the shutdown is being handled.
    ControlledShutdown(Option<Offset>),
    ShutdownNow,
}

impl BrokerState {
    /// Returns the broker's current state. The progress of a controlled shutdown is kept only in memory: a new active
    /// controller assumes `Unfenced` until the broker asks to shut down again.
    fn of(broker: &RegisterBrokerRecord, session: &BrokerSession) -> Self {
        match (broker.fenced, session.controlled_shutdown_offset) {
            (true, _) => Self::Fenced,
            (false, Some(shutdown_offset)) => Self::ControlledShutdown(Some(shutdown_offset)),
            (false, None) => Self::Unfenced,
        }
    }
}

pub(crate) fn fencing_of(broker: &RegisterBrokerRecord) -> Record {
    BrokerRegistrationChangeRecord { fenced: 1, ..change_of(broker) }.into()
}

pub(crate) fn change_of(broker: &RegisterBrokerRecord) -> BrokerRegistrationChangeRecord {
    let (broker_id, broker_epoch) = (broker.broker_id, broker.broker_epoch);
    BrokerRegistrationChangeRecord { broker_id, broker_epoch, ..Default::default() }
}

fn write_cordoned_directories(
    image: &Image,
    broker: &RegisterBrokerRecord,
    cordoned: Option<Vec<Uuid>>,
    records: &mut Vec<Record>,
) {
    let is_supported = image.metadata_version().is_some_and(MetadataVersion::has_cordoned_directories);
    if is_supported && cordoned.is_some() && sorted(&cordoned) != sorted(&broker.cordoned_log_dirs) {
        let record = BrokerRegistrationChangeRecord { cordoned_log_dirs: cordoned, ..change_of(broker) };
        records.push(record.into());
    }
}

fn sorted(dirs: &Option<Vec<Uuid>>) -> Option<BTreeSet<Uuid>> {
    dirs.as_ref().map(|dirs| dirs.iter().copied().collect_set())
}
