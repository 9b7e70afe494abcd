//! The resources that this process uses.

use std::time::Duration;

use model::Timestamp;

/// The resources that this process uses. A field is `None` if the system does not report it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// The CPU time of all threads.
    pub cpu: Duration,
    /// Resident memory, in bytes.
    pub resident_bytes: Option<u64>,
    /// Virtual memory, in bytes.
    pub virtual_bytes: Option<u64>,
    /// Open file descriptors.
    pub open_files: Option<u64>,
    /// The limit for open file descriptors.
    pub max_open_files: u64,
    /// The start time of the process.
    pub started: Timestamp,
    /// Bytes read from disks.
    pub disk_read_bytes: Option<u64>,
    /// Bytes written to disks.
    pub disk_write_bytes: Option<u64>,
}

/// Returns the current resource usage.
pub fn usage() -> Usage {
    if_simulated!(process => process.usage());
    crate::os::usage()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_figures_of_this_process_are_plausible() {
        let usage = usage();
        assert!(usage.cpu > Duration::ZERO, "{usage:?}");
        assert!((3..usage.max_open_files).contains(&usage.open_files.unwrap()), "{usage:?}");
        let age_ms = crate::clock::now().ms_since(usage.started);
        assert!((-2_000..600_000).contains(&age_ms), "{usage:?}");
        if crate::os::is_portable() {
            assert_eq!(usage.resident_bytes, None);
        } else {
            assert!((1 << 20..1 << 33).contains(&usage.resident_bytes.unwrap()), "{usage:?}");
            assert!(usage.virtual_bytes > usage.resident_bytes, "{usage:?}");
        }
    }
}
