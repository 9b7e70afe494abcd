//! The metrics of disks that fill up.

use storage::manager::LogManager;
use telemetry::{Page, metrics};

/// Writes the metrics. Directories on the same file system have the same values.
pub fn write(page: &mut Page, logs: &LogManager) {
    let mut dirs = Vec::new();
    for volume in logs.volumes() {
        dirs.extend(volume.dirs().map(|dir| (dir.display().to_string(), volume.status())));
    }
    let mut family = page.family(&metrics::DIRECTORY_FULL);
    for (dir, status) in &dirs {
        family.add(&[("directory", dir)], f64::from(u8::from(status.refuses_clients())));
    }
    let mut family = page.family(&metrics::DIRECTORY_FULL_IN);
    for (dir, status) in &dirs {
        family.add(&[("directory", dir)], status.full_in.map_or(f64::INFINITY, |time| time.as_secs_f64()));
    }
    let mut family = page.family(&metrics::DIRECTORY_RESERVE);
    for (dir, status) in &dirs {
        family.add(&[("directory", dir)], status.reserve_bytes as f64);
    }
    let mut family = page.family(&metrics::DIRECTORY_GROWTH);
    for (dir, status) in &dirs {
        for topic in &status.growing {
            family.add(&[("directory", dir), ("topic", topic.name.as_str())], topic.share);
        }
    }
}
