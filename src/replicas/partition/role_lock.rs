//! The lock of a replica's role. A change of the role waits for the writes to the log that are in progress, and so
//! perhaps for a stalled disk. Those who only look at the role must not queue behind it.

use std::ops::{Deref, DerefMut};

use host::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::Role;

pub(super) struct RoleLock {
    /// Locked before `role`, so that a change asks for `role` only once it is free.
    writes: RwLock<()>,
    role: RwLock<Role>,
}

/// A guard of the role, and one of the writes.
pub(super) struct Guard<R, W>(R, W);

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

    /// Waits for the writes to the log, and keeps new ones out.
    pub(super) fn write(&self) -> Guard<RwLockWriteGuard<'_, Role>, RwLockWriteGuard<'_, ()>> {
        let writes = self.writes.write();
        Guard(self.role.write(), writes)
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
