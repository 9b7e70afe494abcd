//! Locks whose holder may wait for a disk. While a worker thread waits for such a lock, another thread takes over the
//! worker's tasks, just as if the worker were waiting for the disk itself ([`may_block`]). If code holds lock A while
//! it takes one of these locks, then A's holder may wait for a disk too, so A must also be one of these types.

mod sharded;

#[cfg(feature = "simulation")]
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

pub use parking_lot::{MutexGuard, RwLockReadGuard, RwLockWriteGuard};
pub use sharded::Sharded;

#[cfg(feature = "simulation")]
use crate::simulation;
use crate::task::may_block;

/// A mutual exclusion lock.
///
/// It is not fair: a thread that unlocks and locks again at once is nearly always quicker than a waiting thread, which
/// has to wake up first. So a loop that wants to let others in between its steps must call [`MutexGuard::unlock_fair`].
#[derive(Debug, Default)]
pub struct Mutex<T>(parking_lot::Mutex<T>);

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        Self(parking_lot::Mutex::new(value))
    }

    /// Waits for the lock.
    #[inline]
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.try_lock().unwrap_or_else(|| contended(|| self.0.try_lock(), || self.0.lock()))
    }

    /// Takes the lock if it is free.
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock()
    }

    /// Waits for the lock for at most `time`. The thread's other tasks wait too, so `time` must be short.
    pub fn try_lock_for(&self, time: Duration) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock().or_else(|| contended_for(time, || self.0.try_lock(), || self.0.try_lock_for(time)))
    }

    /// Returns the value, to which nobody else has access.
    pub fn get_mut(&mut self) -> &mut T {
        self.0.get_mut()
    }
}

impl<T> From<T> for Mutex<T> {
    fn from(value: T) -> Self {
        Self::new(value)
    }
}

/// A lock for many readers or one writer. A waiting writer keeps new readers out.
#[derive(Debug, Default)]
pub struct RwLock<T> {
    lock: parking_lot::RwLock<T>,
    /// The number of simulated steps that wait for exclusive access. They poll, so `lock` does not know about them.
    #[cfg(feature = "simulation")]
    waiting_writers: AtomicUsize,
}

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    pub const fn new(value: T) -> Self {
        Self {
            lock: parking_lot::RwLock::new(value),
            #[cfg(feature = "simulation")]
            waiting_writers: AtomicUsize::new(0),
        }
    }

    /// Waits for shared access.
    #[inline]
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.try_read().unwrap_or_else(|| contended(|| self.try_read(), || self.lock.read()))
    }

    /// Waits for exclusive access.
    #[inline]
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.lock.try_write().unwrap_or_else(|| {
            #[cfg(feature = "simulation")]
            self.waiting_writers.fetch_add(1, Relaxed);
            let guard = contended(|| self.lock.try_write(), || self.lock.write());
            #[cfg(feature = "simulation")]
            self.waiting_writers.fetch_sub(1, Relaxed);
            guard
        })
    }

    /// As [`Mutex::try_lock_for`], for exclusive access.
    pub fn try_write_for(&self, time: Duration) -> Option<RwLockWriteGuard<'_, T>> {
        let try_write = || self.lock.try_write();
        try_write().or_else(|| contended_for(time, try_write, || self.lock.try_write_for(time)))
    }

    #[inline]
    fn try_read(&self) -> Option<RwLockReadGuard<'_, T>> {
        #[cfg(feature = "simulation")]
        if self.waiting_writers.load(Relaxed) > 0 && simulation::is_in_step() {
            return None;
        }
        self.lock.try_read()
    }
}

#[cold]
#[inline(never)]
#[cfg_attr(not(feature = "simulation"), expect(unused_variables, reason = "only a simulated step polls a lock"))]
fn contended<G>(try_lock: impl Fn() -> Option<G>, lock: impl FnOnce() -> G) -> G {
    #[cfg(feature = "simulation")]
    if simulation::is_any_waiting() {
        return simulation::wait_for_lock(try_lock);
    }
    may_block(lock)
}

#[cold]
#[cfg_attr(not(feature = "simulation"), expect(unused_variables, reason = "only a simulated step polls a lock"))]
fn contended_for<G>(time: Duration, try_lock: impl Fn() -> Option<G>, lock: impl FnOnce() -> Option<G>) -> Option<G> {
    #[cfg(feature = "simulation")]
    if simulation::is_any_waiting() {
        return (0..time.as_millis()).find_map(|_| {
            simulation::wait_ms(1);
            try_lock()
        });
    }
    lock()
}
