//! The lock that protects a replica's role. A change of the role must wait for the writes to the log that are in
//! progress, and so perhaps for a stalled disk. Threads that only read the role must not queue behind that change, so
//! there are two locks.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use host::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::Role;

pub(super) struct RoleLock {
    /// Each write to the log holds this lock shared, and takes it before `role`. A change of the role waits for the
    /// writes on this lock, so it does not block the readers of `role` while it waits.
    writes: RwLock<()>,
    role: RwLock<Role>,
}

/// A guard of `role`, and a guard of `writes`.
pub(super) struct Guard<R, W>(R, W);

/// Keeps writes to the log out.
pub(super) struct NoWrites<'a> {
    lock: &'a RoleLock,
    _writes: RwLockWriteGuard<'a, ()>,
}

impl RoleLock {
    pub(super) fn new(role: Role) -> Self {
        Self { writes: RwLock::new(()), role: RwLock::new(role) }
    }

    /// Reads the role for a moment.
    pub(super) fn read(&self) -> RwLockReadGuard<'_, Role> {
        self.role.read()
    }

    /// Keeps the role as it is during a write to the log.
    pub(super) fn hold(&self) -> Guard<RwLockReadGuard<'_, Role>, RwLockReadGuard<'_, ()>> {
        let writes = self.writes.read();
        Guard(self.role.read(), writes)
    }

    /// Locks the role for a change, unless writes to the log go on for longer than `patience`.
    pub(super) fn try_write(&self, patience: Duration) -> Option<Guard<RwLockWriteGuard<'_, Role>, NoWrites<'_>>> {
        let writes = NoWrites { lock: self, _writes: self.writes.try_write_for(patience)? };
        Some(Guard(self.role.write(), writes))
    }

    /// Waits for the writes to the log, and keeps new ones out. The role can still be read.
    pub(super) fn exclude_writes(&self) -> NoWrites<'_> {
        NoWrites { lock: self, _writes: self.writes.write() }
    }
}

impl NoWrites<'_> {
    /// Also keeps out the threads that only read the role. The guard must not be held during disk I/O.
    pub(super) fn exclude_readers(&self) -> RwLockWriteGuard<'_, Role> {
        self.lock.role.write()
    }
}

impl<R: Deref<Target = Role>, W> Deref for Guard<R, W> {
    type Target = Role;

    fn deref(&self) -> &Role {
        &self.0
    }
}

impl<R: DerefMut<Target = Role>, W> DerefMut for Guard<R, W> {
    fn deref_mut(&mut self) -> &mut Role {
        &mut self.0
    }
}
