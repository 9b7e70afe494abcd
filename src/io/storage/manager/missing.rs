//! Carries out the [`ReplicaPlan`], and remembers which log directories are missing or given up.

use std::collections::BTreeSet;

use host::troubles::Trouble;
use model::{DirectoryId, Timestamp};

use super::start::ReplicaPlan;
use super::start::cases::{Vacancy, is_reserved};
use super::{CreateError, Directory, LogManager, LogSpec};
use crate::dirs::{GIVEN_UP_FILE, LogDir};
use crate::meta_properties::MetaProperties;

impl LogManager {
    /// Stores what a format has given up, and formats the new directories or takes them offline. A broker must call
    /// this before [`LogManager::load`].
    pub fn carry_out(&self, plan: ReplicaPlan, now: Timestamp) {
        for Directory { dir, was_unformatted, .. } in &self.dirs {
            let path = dir.path().display();
            if self.config.lost_dir_ids.contains(&dir.id()) {
                tracing::warn!(dir = %path, "this directory is back: take it out of ottla.lost.log.dir.ids");
            }
            if plan.with_list.contains(&dir.id()) && dir.is_online() {
                let ids = joined(&plan.given_up, "\n");
                if let Err(error) = host::fs::write_atomically(dir.path().join(GIVEN_UP_FILE), ids.as_bytes()) {
                    tracing::warn!(%error, "cannot write the list of the log directories that were given up");
                }
            }
            let formatted = if *was_unformatted { self.format_if_safe(dir, &plan, now) } else { Ok(()) };
            if let Err(cause) = formatted {
                dir.fail(&cause);
                self.unformatted.lock().push(Trouble::MissingDirectory.hold(path, cause));
            }
        }
        if !plan.given_up.is_empty() {
            tracing::info!(ids = joined(&plan.given_up, ","), "a format has given up the missing log directories");
        }
        *self.replica_plan.lock() = plan;
    }

    /// Formats a directory, or returns why it stays offline, with the remedy.
    fn format_if_safe(&self, dir: &LogDir, plan: &ReplicaPlan, now: Timestamp) -> Result<(), String> {
        let (cluster_id, ids) = (&self.cluster_id, joined(&plan.missing, ","));
        let obstacle = match (dir.failure(), &plan.waiting) {
            // A bare mount point often belongs to root.
            (Some(error), _) => format!("cannot be written ({error})"),
            (None, Some(example)) => format!("the log of {example} is missing"),
            // The node may have waited a long time for the controllers since it found the directory unformatted.
            (None, None) if !matches!(MetaProperties::read(dir.path()), Ok(None)) => {
                return Err("a disk was mounted here while the node started: restart the node".to_owned());
            }
            (None, None) => {
                self.write_id(dir, now);
                return Ok(());
            }
        };
        let or_setting = if ids.is_empty() { ids } else { format!(", or set ottla.lost.log.dir.ids={ids}") };
        Err(format!(
            "{} is not formatted, and {obstacle}: mount the disk, and restart the node. Only if the disk is new, first \
             run `ottla format --ignore-formatted --cluster-id={cluster_id}` with this node's --config{or_setting}",
            dir.path().display()
        ))
    }

    /// Returns true if none of the broker's log directories has this id, and the operator has not given it up.
    pub fn is_missing(&self, id: DirectoryId) -> bool {
        let is_given_up = self.config.lost_dir_ids.contains(&id) || self.replica_plan.lock().given_up.contains(&id);
        self.is_absent(id) && !is_given_up
    }

    /// Returns true until [`LogManager::forget_given_up`] has nothing left to do.
    pub fn remembers_given_up(&self) -> bool {
        !self.replica_plan.lock().with_list.is_empty()
    }

    /// Removes the files that list what a format has given up, unless a replica is still `assigned` to such a
    /// directory. If the files stayed, a disk that returns and is later unmounted again would still count as lost.
    pub fn forget_given_up(&self, assigned: &BTreeSet<DirectoryId>) {
        let mut plan = self.replica_plan.lock();
        if assigned.iter().any(|id| plan.given_up.contains(id) && self.is_absent(*id)) {
            return;
        }
        let with_list = std::mem::take(&mut plan.with_list);
        drop(plan);
        for dir in self.dirs().filter(|dir| with_list.contains(&dir.id())) {
            if let Err(error) = host::fs::remove_file(dir.path().join(GIVEN_UP_FILE)) {
                tracing::warn!(%error, "cannot remove the list of the log directories that were given up");
            }
        }
    }

    /// Checks that a replica without a current log may get a new one.
    pub(super) fn check_may_create(&self, spec: &LogSpec, has_future_log: bool) -> Result<(), CreateError> {
        let is_new = spec.assigned.is_none_or(|id| id == DirectoryId::UNASSIGNED_DIR);
        let vacancy = Vacancy {
            is_new_or_at_home: is_new || self.dirs().any(|dir| dir.is_online() && Some(dir.id()) == spec.assigned),
            is_dir_missing: spec.assigned.is_some_and(|id| self.is_missing(id)),
            has_future_log,
            has_offline_dir: self.has_offline(),
            is_led_elsewhere: spec.is_led_elsewhere,
        };
        vacancy.check(&spec.at)
    }

    fn is_absent(&self, id: DirectoryId) -> bool {
        !is_reserved(id) && self.dirs().all(|dir| dir.id() != id)
    }
}

fn joined(ids: &BTreeSet<DirectoryId>, separator: &str) -> String {
    Vec::from_iter(ids.iter().map(DirectoryId::to_string)).join(separator)
}
