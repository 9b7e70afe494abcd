//! Locks a file against Apache Kafka and every release of Ottla.
//!
//! We need two kinds of lock. Kafka's `FileLock` is a POSIX `fcntl` lock, which excludes only other processes. An
//! `flock` lock also excludes other handles within the same process. On Linux's local file systems the two kinds are
//! independent, so we take both. NFS and SMB turn `flock` into a byte-range lock on the whole file, so there the two
//! kinds conflict, even within one process.

use std::io;

use rustix::fs::FlockOperation::{self, NonBlockingLockExclusive, Unlock};
use rustix::io::{Errno, Result};

/// Returns false if another handle or process holds a lock.
pub(super) fn try_exclusive(file: &std::fs::File) -> io::Result<bool> {
    // On macOS and the BSDs the two kinds always exclude each other, so one suffices.
    if !cfg!(target_os = "linux") {
        return is_granted(rustix::fs::flock(file, NonBlockingLockExclusive));
    }
    try_both(|how| rustix::fs::flock(file, how), || rustix::fs::fcntl_lock(file, NonBlockingLockExclusive))
}

/// Takes both the `flock` lock and the `fcntl` lock, if possible. Returns true only if the `fcntl` lock is held. Only
/// one process can hold that lock, so two processes never both succeed, however their calls interleave.
fn try_both(flock: impl Fn(FlockOperation) -> Result<()>, fcntl: impl Fn() -> Result<()>) -> io::Result<bool> {
    if !is_granted(flock(NonBlockingLockExclusive))? {
        return Ok(false);
    }
    if is_granted(fcntl())? {
        return Ok(true);
    }
    // The `fcntl` lock was refused. Either Kafka holds it, or our own `flock` lock conflicts with it, as happens on
    // NFS. To find out which, release the `flock` lock and try again.
    flock(Unlock)?;
    if !is_granted(fcntl())? {
        return Ok(false);
    }
    // Try to get the `flock` lock back. That succeeds if the first `fcntl` call failed because of a Kafka process that
    // has since exited. Otherwise the two kinds of lock conflict on this file system, and then our `fcntl` lock alone
    // keeps other processes from taking either kind.
    is_granted(flock(NonBlockingLockExclusive))?;
    Ok(true)
}

fn is_granted(result: Result<()>) -> io::Result<bool> {
    match result {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK | Errno::ACCESS) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// The processes that hold the locks of a file, as flock(2) describes them.
    #[derive(Default)]
    struct Locks {
        is_nfs: bool,
        flock: Cell<Option<u8>>,
        fcntl: Cell<Option<u8>>,
    }

    impl Locks {
        fn take(&self, process: u8, kind: &Cell<Option<u8>>, other_kind: &Cell<Option<u8>>) -> Result<()> {
            if kind.get().is_some_and(|holder| holder != process) || (self.is_nfs && other_kind.get().is_some()) {
                return Err(Errno::WOULDBLOCK);
            }
            kind.set(Some(process));
            Ok(())
        }

        fn flock(&self, process: u8, how: FlockOperation) -> Result<()> {
            if how == Unlock {
                self.flock.set(None);
                return Ok(());
            }
            self.take(process, &self.flock, &self.fcntl)
        }

        fn fcntl(&self, process: u8) -> Result<()> {
            self.take(process, &self.fcntl, &self.flock)
        }

        fn start_node(&self, process: u8) -> bool {
            try_both(|how| self.flock(process, how), || self.fcntl(process)).unwrap()
        }
    }

    #[test]
    fn a_node_locks_all_others_out_also_on_nfs() {
        for is_nfs in [false, true] {
            let locks = Locks { is_nfs, ..Locks::default() };
            assert!(locks.start_node(1));
            assert!(!locks.start_node(2));
            assert!(locks.fcntl(3).is_err(), "Kafka should be locked out");
            assert!(locks.flock(4, NonBlockingLockExclusive).is_err(), "an earlier release should be locked out");
        }
    }

    #[test]
    fn kafka_locks_a_node_out_also_on_nfs() {
        for is_nfs in [false, true] {
            let locks = Locks { is_nfs, ..Locks::default() };
            locks.fcntl(1).unwrap();
            assert!(!locks.start_node(2));
            assert_eq!(locks.flock.get(), None);
        }
    }
}
