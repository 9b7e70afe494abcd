//! The resources that this process uses, as Linux reports them in `/proc`.

use std::time::Duration;

use model::Timestamp;
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};

/// The resources that this process uses. A field is 0 if the system does not report it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The CPU time of all threads.
    pub cpu: Duration,
    /// Resident memory, in bytes.
    pub resident_bytes: u64,
    /// Virtual memory, in bytes.
    pub virtual_bytes: u64,
    /// Open file descriptors.
    pub open_files: u64,
    /// The limit for open file descriptors.
    pub max_open_files: u64,
    /// The start time of the process.
    pub started: Timestamp,
    /// Bytes read from disks.
    pub disk_read_bytes: u64,
    /// Bytes written to disks.
    pub disk_write_bytes: u64,
}

/// Returns the current resource usage.
pub fn usage() -> Usage {
    let read = |name: &str| std::fs::read_to_string(format!("/proc/self/{name}")).unwrap_or_default();
    let stat = read("stat");
    // Split after the parenthesized program name, which may contain spaces.
    let fields: Vec<&str> = stat.rsplit_once(") ").map_or("", |(_, rest)| rest).split(' ').collect();
    // Subtract 3: `proc(5)` numbers the fields from 1, and the first two (pid and name) were stripped above.
    let field = |number: usize| fields.get(number - 3).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
    let from_ticks = |ticks: u64| Duration::from_millis(ticks * 1_000 / clock_ticks_per_second().max(1));
    let io = read("io");
    let bytes = |name: &str| {
        let line = io.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        line.and_then(|text| text.parse().ok()).unwrap_or(0)
    };
    let system_stat = std::fs::read_to_string("/proc/stat").unwrap_or_default();
    let boot = system_stat.lines().find_map(|line| line.strip_prefix("btime ")?.parse::<i64>().ok());
    let boot_ms = boot.unwrap_or(0) * 1_000;
    Usage {
        cpu: from_ticks(field(14) + field(15)),
        resident_bytes: field(24) * page_size() as u64,
        virtual_bytes: field(23),
        open_files: std::fs::read_dir("/proc/self/fd").map_or(0, |entries| entries.count() as u64),
        max_open_files: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
        started: Timestamp(boot_ms).plus_ms(i64::try_from(from_ticks(field(22)).as_millis()).unwrap_or(0)),
        disk_read_bytes: bytes("read_bytes"),
        disk_write_bytes: bytes("write_bytes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn the_figures_of_this_process_are_plausible() {
        let usage = usage();
        assert!((1 << 20..1 << 33).contains(&usage.resident_bytes), "{usage:?}");
        assert!(usage.virtual_bytes > usage.resident_bytes, "{usage:?}");
        assert!((3..usage.max_open_files).contains(&usage.open_files), "{usage:?}");
        let age_ms = crate::clock::now().ms_since(usage.started);
        assert!((-2_000..600_000).contains(&age_ms), "{usage:?}");
    }
}
