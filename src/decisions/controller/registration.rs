//! Registration of brokers and controllers (`ClusterControlManager`).

use machine::EventContext;
use metadata::records::{RegisterBrokerRecord, RegisterControllerRecord, UnregisterControllerRecord};
use metadata::{Image, MetadataVersion, Partition, Record};
use model::{BrokerEpoch, ErrorCode, NodeId};
use sorting::Collect as _;

use crate::partition_change::BrokerChange;
use crate::{ApiError, Controller, Decision, RegisterBroker, RegisterController, Reply};

impl Controller {
    pub(crate) fn register_controller(&self, image: &Image, request: RegisterController) -> Decision {
        if !image.metadata_version().is_some_and(MetadataVersion::has_controller_registration) {
            let message = "The current MetadataVersion is too old to support controller registrations.";
            let error = ApiError::new(ErrorCode::UnsupportedVersion, message);
            return Decision::reply(Reply::RegisterController(Err(error)));
        }
        let record = RegisterControllerRecord {
            controller_id: request.controller,
            incarnation_id: request.incarnation,
            zk_migration_ready: false,
            end_points: request.endpoints,
            features: request.features,
            ..Default::default()
        };
        Decision::atomic(vec![record.into()], Reply::RegisterController(Ok(())))
    }

    /// Removes the registration of a controller, whose supported levels would otherwise hold back every upgrade.
    pub(crate) fn unregister_controller(&self, image: &Image, id: NodeId, is_voter: bool) -> Decision {
        let reject =
            |code, message: &str| Decision::reply(Reply::UnregisterController(Err(ApiError::new(code, message))));
        if id == self.config.node_id {
            return reject(ErrorCode::InvalidRequest, "Controller cannot unregister itself while it is active.");
        }
        // The quorum still relies on a voter, so its supported feature levels must continue to limit upgrades
        // (KAFKA-20865).
        if is_voter {
            let message = format!("Controller {id} is a voter. Remove it from the quorum before you unregister it.");
            return reject(ErrorCode::InvalidRequest, &message);
        }
        if !image.metadata_version().is_some_and(MetadataVersion::has_controller_unregistration) {
            let message = "The current MetadataVersion is too old to support controller unregistration.";
            return reject(ErrorCode::UnsupportedVersion, message);
        }
        if !image.controllers.contains_key(&id) {
            let message = format!("Controller ID {id} is not currently registered.");
            return reject(ErrorCode::ControllerIdNotRegistered, &message);
        }
        let record = UnregisterControllerRecord { controller_id: id, ..Default::default() };
        Decision::atomic(vec![record.into()], Reply::UnregisterController(Ok(())))
    }

    /// Registers a broker. The broker epoch of a new incarnation is the offset of the first record that its
    /// registration writes.
    pub(crate) fn register_broker(&mut self, image: &Image, at: EventContext, request: RegisterBroker) -> Decision {
        self.sessions.advance(image, at.now);
        if let Err(error) = self.check_registration(image, &request) {
            return Decision::reply(Reply::RegisterBroker(Err(error)));
        }
        let id = request.broker;
        let existing = image.brokers.get(&id).cloned();
        let same_incarnation = existing.as_ref().filter(|it| it.incarnation_id == request.incarnation);
        let mut records = Vec::new();
        if same_incarnation.is_none() {
            let clean = existing.as_ref().map_or(BrokerEpoch(-2), |it| it.broker_epoch) == request.previous_epoch;
            self.remove_previous_incarnation(image, id, clean, &mut records);
        }
        let epoch = same_incarnation.map_or(BrokerEpoch(at.next.0), |it| it.broker_epoch);
        let with_directories = image.metadata_version().is_some_and(MetadataVersion::has_directories);
        let record = RegisterBrokerRecord {
            broker_id: id,
            incarnation_id: request.incarnation,
            broker_epoch: epoch,
            end_points: request.endpoints,
            features: request.features,
            rack: request.rack,
            fenced: same_incarnation.is_none_or(|it| it.fenced),
            in_controlled_shutdown: same_incarnation.is_some_and(|it| it.in_controlled_shutdown),
            log_dirs: if with_directories { request.log_dirs } else { vec![] },
            ..Default::default()
        };
        self.sessions.register(id, epoch, at.next.plus(records.len() as i64));
        records.push(record.into());
        // Write the records non-atomically, because the partition changes may need several batches. The registration
        // record comes last. So if only the first batches are committed, the broker is not registered yet, and simply
        // registers again.
        Decision::of(records, Reply::RegisterBroker(Ok(epoch)))
    }

    fn remove_previous_incarnation(&mut self, image: &Image, id: NodeId, clean: bool, records: &mut Vec<Record>) {
        if image.has_elr() && !clean {
            let affected = |partition: &Partition| partition.isr.contains(&id) || partition.elr.contains(&id);
            self.update_leaders(image, BrokerChange::UncleanShutdown(id), records, affected);
        } else {
            self.update_leaders(image, BrokerChange::Removed(id), records, |partition| partition.isr.contains(&id));
        }
    }

    fn check_registration(&self, image: &Image, request: &RegisterBroker) -> Result<(), ApiError> {
        let expected = &self.config.cluster_id;
        if *expected != request.cluster_id {
            return Err(ApiError::new(
                ErrorCode::InconsistentClusterId,
                format!("Expected cluster ID {expected}, but got cluster ID {}", request.cluster_id),
            ));
        }
        crate::mirrors::check_broker(image, &request.features)?;
        let existing = image.brokers.get(&request.broker);
        let other = existing.filter(|it| it.incarnation_id != request.incarnation);
        if self.sessions.is_valid(request.broker) && other.is_some_and(|it| !self.replaces_ended_process(it, request)) {
            return Err(ApiError::new(
                ErrorCode::DuplicateBrokerRegistration,
                "Another broker is registered with that broker id. If the broker was recently restarted this should self-resolve once the heartbeat manager expires the broker's session.",
            ));
        }
        check_directories(image, request)?;
        check_features(image, request)
    }

    /// Returns whether a new incarnation may register before the session of the previous one expires. Apache Kafka
    /// always makes a broker wait after a crash. Ottla skips the wait if both of these conditions hold:
    ///
    /// - The new incarnation has one of the previous incarnation's log directories. Only one process can lock a
    ///   directory, so this suggests that the previous process is gone. It is not proof, since a copy of the disk has
    ///   the same directory id.
    /// - The previous process is presumed to have ended ([`crate::sessions::BrokerSessions::has_ended`]).
    ///
    /// The broker in the controller's own process is exempt from both conditions, since it restarts with the
    /// controller. The exemption lasts from the time this controller becomes active until that broker's first
    /// heartbeat.
    fn replaces_ended_process(&self, existing: &RegisterBrokerRecord, request: &RegisterBroker) -> bool {
        let is_exempt = request.broker == self.config.node_id && !self.sessions.has_sent_heartbeat(request.broker);
        let shares_log_dir = request.log_dirs.iter().any(|dir| existing.log_dirs.contains(dir));
        let heartbeat_ms = self.config.node.kraft.broker_heartbeat_interval_ms;
        is_exempt || (shares_log_dir && self.sessions.has_ended(request.broker, heartbeat_ms))
    }
}

fn check_directories(image: &Image, request: &RegisterBroker) -> Result<(), ApiError> {
    if !image.metadata_version().is_some_and(MetadataVersion::has_directories) {
        return Ok(());
    }
    let reject = |message: String| Err(ApiError::new(ErrorCode::InvalidRegistration, message));
    if request.log_dirs.is_empty() {
        return reject("No directories specified in request".to_owned());
    }
    if request.log_dirs.iter().any(|dir| dir.0.as_u128() < 100) {
        return reject("Reserved directory ID in request".to_owned());
    }
    if request.log_dirs.iter().collect_set().len() != request.log_dirs.len() {
        return reject("Duplicate directory ID in request".to_owned());
    }
    for (id, other) in image.brokers.iter().filter(|(id, _)| **id != request.broker) {
        if let Some(directory) = request.log_dirs.iter().find(|dir| other.log_dirs.contains(dir)) {
            return reject(format!("Broker {id} is already registered with directory {directory}"));
        }
    }
    Ok(())
}

/// Requires the broker to support the finalized level of every feature.
fn check_features(image: &Image, request: &RegisterBroker) -> Result<(), ApiError> {
    let check = |name: &str, min: i16, max: i16| {
        let level = image.feature(name);
        if (min..=max).contains(&level) {
            return Ok(());
        }
        Err(ApiError::new(
            ErrorCode::UnsupportedVersion,
            format!(
                "Unable to register because the broker does not support finalized version {level} of {name}. The broker wants a version between {min} and {max}, inclusive."
            ),
        ))
    };
    for feature in &request.features {
        check(&feature.name, feature.min_supported_version, feature.max_supported_version)?;
    }
    let has_feature = |name: &str| request.features.iter().any(|feature| feature.name == name);
    if !has_feature(MetadataVersion::FEATURE) {
        let message = format!("Request features do not contain '{}'", MetadataVersion::FEATURE);
        return Err(ApiError::new(ErrorCode::InvalidRegistration, message));
    }
    image.features.keys().filter(|name| !has_feature(name)).try_for_each(|name| check(name, 0, 0))
}
