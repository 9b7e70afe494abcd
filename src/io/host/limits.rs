//! Resource limits of this process.

mod cgroup;

use std::os::fd::RawFd;
use std::sync::LazyLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft limit on open files to the hard limit, and returns the resulting soft limit. Every client needs
/// a socket, so the usual 1,024 is soon used up.
pub fn raise_open_files() -> u64 {
    if_simulated!(_ => open_files());
    let limit = getrlimit(Resource::Nofile);
    // macOS reports an unlimited hard limit, but refuses a soft limit above `kern.maxfilesperproc`, so try lower ones.
    // If all fail, the caller gets the unchanged limit, and can warn if it is too low.
    let lower =
        std::iter::successors(Some(1 << 20), |count: &u64| Some(count - count.div_ceil(4)).filter(|it| *it > 0));
    let _ = std::iter::once(limit.maximum.unwrap_or(u64::MAX))
        .chain(lower)
        .take_while(|count| *count > limit.current.unwrap_or(u64::MAX))
        .find(|count| setrlimit(Resource::Nofile, Rlimit { current: Some(*count), ..limit }).is_ok());
    open_files()
}

/// Returns the soft limit on open files.
pub fn open_files() -> u64 {
    if_simulated!(process => process.machine.max_open_files());
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// What a file descriptor may be used for. The descriptors with the highest numbers are reserved, so that clients
/// cannot use up all descriptors. This works because the operating system always hands out the lowest free number: a
/// high number shows that all lower ones are in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reserved {
    /// Not reserved. The descriptor may be used for anything, including a client's connection.
    No,
    /// Reserved for connections from other nodes and from health checks. These are the first [`reserved_for_peers`]
    /// numbers in the highest eighth of all descriptor numbers.
    ForPeers,
    /// Reserved for files that are open only briefly, and for the node's own outgoing connections. These are the
    /// descriptor numbers above those of [`Reserved::ForPeers`].
    ForOwnUse,
}

impl Reserved {
    pub(crate) fn of(descriptor: RawFd, limit: u64) -> Self {
        let number = u64::try_from(descriptor).unwrap_or(0);
        let last_eighth = limit - limit / 8;
        if number >= last_eighth + reserved_for_peers(limit) {
            Self::ForOwnUse
        } else if number >= last_eighth {
            Self::ForPeers
        } else {
            Self::No
        }
    }
}

/// Returns how many of `limit` descriptors are [`Reserved::ForPeers`].
pub fn reserved_for_peers(limit: u64) -> u64 {
    (limit / 16).min(1_024)
}

/// Returns the number of processors this process may use, at least 1, as it was at the first call.
pub(crate) fn processors() -> usize {
    if_simulated!(_ => crate::simulation::PROCESSORS);
    static COUNT: LazyLock<usize> = LazyLock::new(|| {
        let whole = std::thread::available_parallelism().map_or(1, usize::from);
        cgroup::round_up_processors("/".as_ref(), whole)
    });
    *COUNT
}

/// Returns the memory limit of this process's control group in bytes, as it was at the first call.
pub fn memory() -> Option<u64> {
    if_simulated!(_ => None);
    static LIMIT: LazyLock<Option<u64>> = LazyLock::new(|| cgroup::memory_limit("/".as_ref()));
    *LIMIT
}

/// The memory of the control group that limits this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryUsage {
    /// The limit in bytes. It may have changed since the first call of [`memory`].
    pub limit: u64,
    /// The bytes that the kernel cannot reclaim: heaps, kernel structures, socket buffers and files in tmpfs. The kernel
    /// kills or stalls a process when they reach the limit. The page cache is left out, because it fills any limit
    /// without harm.
    pub unreclaimable: u64,
}

/// Reads the current memory usage; `None` if the process has no memory limit.
pub fn memory_usage() -> Option<MemoryUsage> {
    if_simulated!(_ => None);
    cgroup::memory_usage("/".as_ref())
}

#[cfg(test)]
mod tests {
    #[test]
    #[cfg(target_os = "linux")]
    fn the_soft_limit_is_raised_to_the_hard_limit() {
        let hard = rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum.unwrap_or(u64::MAX);
        assert_eq!(super::raise_open_files(), hard);
    }
}
