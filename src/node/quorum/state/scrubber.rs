//! Looks for damage in the metadata log and the snapshots of a running node. If it finds any, it *renews* the files: it
//! replaces them with a new snapshot of the image in memory.
//!
//! Without this check, a node would read most of these files only when it starts. That is too late for a repair,
//! because the restart has lost the image in memory.

use std::path::Path;
use std::time::Duration;

use host::clock::{self, Instant};
use host::sync::Mutex;
use host::troubles::{Held, Trouble};
use model::Offset;
use storage::log::{Check, CheckStep};

use super::metadata_state_machine::{MetadataStateMachine, Occasion};
use crate::files::snapshot::{self, SnapshotId};

/// Limits the reading for one round of housekeeping. Once the scrubber has read this many bytes, it leaves the
/// remaining snapshots and parts of the log to the next round.
const ROUND_BYTES: u64 = 8 << 20;
/// The maximum number of renewals in a day. A disk that needs more is left to the operator.
const MAX_RENEWALS: usize = 3;
const DAY_MS: u64 = 24 * 3_600_000;
/// The pause after a renewal has failed.
const RETRY_MS: u64 = 60_000;

/// The state of the scrubber: what the current pass over the files has yet to read, and which damage it has found.
#[derive(Default)]
pub(crate) struct Scrubber {
    pass_began: Option<Instant>,
    snapshots: Vec<SnapshotId>,
    /// An offset in the segment that is checked next.
    log_from: Option<Offset>,
    check: Option<Check>,
    damage: Option<(String, Held)>,
    renewals: Vec<Instant>,
    failed_at: Option<Instant>,
}

/// Runs one round: checks the next files, and renews the files if any is damaged. Blocks on the disk.
pub(crate) fn run(state_machine: &Mutex<MetadataStateMachine>) {
    let scrubber = state_machine.lock().scrubber.clone();
    let mut scrubber = scrubber.lock();
    if scrubber.damage.is_none()
        && let Err(cause) = scrubber.read_on(state_machine)
    {
        scrubber.note(state_machine, cause);
    }
    scrubber.renew(state_machine, Occasion::Due);
}

/// Replaces the log and the snapshots with a new snapshot of the image in memory, without delay. Call this when an
/// essential read of those files has failed. Returns false if the files were not replaced.
pub(crate) fn renew_now(state_machine: &Mutex<MetadataStateMachine>, cause: String) -> bool {
    let scrubber = state_machine.lock().scrubber.clone();
    let mut scrubber = scrubber.lock();
    scrubber.note(state_machine, cause);
    scrubber.renew(state_machine, Occasion::Needed);
    scrubber.damage.is_none()
}

/// Makes the health report warn, for a day, that the metadata in `dir` was damaged.
pub fn report_replaced(dir: &Path, cause: &str) {
    // A recurring trouble is reported for about twice the given pause, so pass half a day.
    Trouble::MetadataReplaced.recurs(dir.display(), cause, Duration::from_millis(DAY_MS / 2));
}

impl Scrubber {
    fn note(&mut self, state_machine: &Mutex<MetadataStateMachine>, cause: String) {
        tracing::error!(cause, "this node's copy of the metadata is damaged");
        let trouble = Trouble::Metadata.hold(state_machine.lock().dir().display(), &cause);
        self.damage = Some((cause, trouble));
    }

    /// Checks the next files. Returns an error that names the file if one is damaged.
    fn read_on(&mut self, state_machine: &Mutex<MetadataStateMachine>) -> Result<(), String> {
        let mut locked = state_machine.lock();
        self.plan(&mut locked);
        let log = locked.log().clone();
        let dir = locked.dir().to_owned();
        drop(locked);

        let mut bytes = 0;
        while bytes < ROUND_BYTES
            && let Some(id) = self.snapshots.pop()
        {
            bytes += check_snapshot(state_machine, &dir, id)?;
        }
        while bytes < ROUND_BYTES
            && let Some(from) = self.log_from.take()
        {
            // Errors can be ignored here. If the check finds damage, the log flags the segment as suspect, and the code
            // after this loop reports it. Any other error ends this pass over the files, and the next flush shows
            // whether the disk has failed.
            let Ok(mut check) = self.check.take().map_or_else(|| log.begin_check(from), Ok) else { break };
            match check.step(|_| {}) {
                Ok(CheckStep::More(read)) => {
                    bytes += read;
                    self.log_from = Some(from);
                    self.check = Some(check);
                }
                Ok(_) => self.log_from = log.reader().sealed_segments(from).first().map(|segment| segment.next_base),
                Err(_) => {}
            }
        }
        match log.reader().repair().first_suspect_path() {
            Some(path) => Err(format!("{} or one of its indexes is damaged or unreadable", path.display())),
            None => Ok(()),
        }
    }

    /// Begins a pass over all files if one is due. If another node has asked for a snapshot, also queues that snapshot
    /// to be checked for damage.
    fn plan(&mut self, state_machine: &mut MetadataStateMachine) {
        let interval_ms = state_machine.snapshots.scrub_interval_ms();
        let began = *self.pass_began.get_or_insert_with(clock::monotonic);
        if interval_ms > 0 && began.elapsed_ms() >= interval_ms && self.log_from.is_none() {
            self.pass_began = Some(clock::monotonic());
            self.snapshots = state_machine.snapshots.all().to_vec();
            self.log_from = Some(state_machine.log().start());
        }
        self.snapshots.extend(state_machine.snapshots.suspect.take());
    }

    fn renew(&mut self, state_machine: &Mutex<MetadataStateMachine>, occasion: Occasion) {
        let Some((cause, _)) = &self.damage else { return };
        self.renewals.retain(|at| at.elapsed_ms() < DAY_MS);
        let can_wait = occasion == Occasion::Due;
        let has_just_failed = self.failed_at.is_some_and(|at| at.elapsed_ms() < RETRY_MS);
        if self.renewals.len() >= MAX_RENEWALS || (can_wait && has_just_failed) {
            return;
        }
        let writing = state_machine.lock().writing.clone();
        let _writing = writing.lock();
        let mut state_machine = state_machine.lock();
        // Replacing the files with a snapshot drops the records that an observer has stored but not applied yet. If
        // possible, wait until they are applied. They may be committed, and if the controllers have lost them, this
        // node could not fetch them again.
        let has_unapplied = state_machine.log().end() > state_machine.mark().position.end;
        if state_machine.is_unconfirmed() || state_machine.in_transaction() || (can_wait && has_unapplied) {
            return;
        }
        if let Err(error) = state_machine.renew_files(occasion, clock::now()) {
            tracing::warn!(%error, "the damaged metadata files cannot be replaced; trying again in a minute");
            self.failed_at = Some(clock::monotonic());
            return;
        }
        tracing::warn!(cause, "replaced the damaged metadata files by a new snapshot");
        report_replaced(state_machine.dir(), cause);
        self.renewals.push(clock::monotonic());
        *self = Self { renewals: std::mem::take(&mut self.renewals), ..Self::default() };
    }
}

/// Checks a snapshot for damage. Returns the number of bytes read.
fn check_snapshot(state_machine: &Mutex<MetadataStateMachine>, dir: &Path, id: SnapshotId) -> Result<u64, String> {
    use snapshot::SnapshotError::Io;
    match snapshot::verify(&dir.join(id.file_name())) {
        Ok(bytes) => Ok(bytes),
        Err(_) if !state_machine.lock().snapshots.has(id) => Ok(0),
        // Other I/O errors, such as a lack of file descriptors, do not show that the file is damaged.
        Err(Io(error)) if !host::fs::is_unreadable(&error) && error.kind() != std::io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(error.to_string()),
    }
}
