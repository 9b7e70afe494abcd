//! Compares this broker with the cluster's current metadata when it registers.

use anyhow::bail;
use metadata::Image;
use model::{ErrorCode, NodeId};
use quorum::REBUILD;
use storage::manager::LogManager;

/// Fails if the controllers seem to have lost their metadata, because they know neither this broker's directories nor
/// the topic of any of its logs. If the broker started anyway, it would treat all its logs as stray (not assigned to
/// it), and rename them.
///
/// Call this before the broker registers. A registration would make the directories known to the controllers, and the
/// check would wrongly pass at the next start. Blocks on the disk.
pub(super) fn require_remembered(image: &Image, broker: NodeId, logs: &LogManager) -> anyhow::Result<()> {
    let own = logs.online_ids();
    // Registrations list directories only since metadata.version 3.7-IV2.
    let registered = image.brokers.get(&broker).map(|registration| &registration.log_dirs);
    if registered.is_some_and(|dirs| dirs.is_empty() || dirs.iter().any(|dir| own.contains(dir))) {
        return Ok(());
    }
    let mut unknown = logs.logs_on_disk();
    // If the controllers know the topic id of any log, they still have their metadata, because topic ids are random and
    // cannot match by chance. In that case this broker has merely been unregistered.
    if unknown.iter().any(|(_, id)| id.is_some_and(|id| image.topic_by_id(id).is_some())) {
        return Ok(());
    }
    unknown.retain(|(_, id)| id.is_some());
    let Some((example, _)) = unknown.iter().min() else { return Ok(()) };
    bail!(
        "the controllers have no record of this broker, nor of the topics of {} of its logs, such as {}. First check \
         that this node and the controllers have the right configuration files, with their metadata.log.dir and \
         log.dirs, and that their disks are mounted. If this broker was unregistered and the topics were deleted, move \
         these logs away. Only if the controllers' metadata log is lost for good, {REBUILD}",
        unknown.len(),
        example.display()
    )
}

/// Describes a rejected registration. The response has no message, so the unsupported features come from `image`.
pub(super) fn rejection(error: ErrorCode, image: &Image) -> String {
    let mut reasons = vec![format!("the controller rejected the registration of this broker: {}", error.name())];
    for (name, level) in image.features.iter().filter(|_| error == ErrorCode::UnsupportedVersion) {
        let (min, max) = quorum::Feature::named(name).map_or((0, 0), |feature| (feature.min, feature.max));
        if !(min..=max).contains(level) {
            reasons.push(format!("{name} is at level {level}, and this version of Ottla supports {min} to {max}"));
        }
    }
    reasons.join("; ")
}
