//! Reports a file system that is filling up, in the node's log and to the health checks.
//!
//! [`NoRoom`] is the error for work that is refused for lack of space. It says how much space the work needs.

use std::fmt::{self, Write};
use std::io;
use std::path::PathBuf;

use host::troubles::{Held, Trouble};

use super::{Level, Status, Volume, Work};

const NO_INODES: &str = "it refuses all producers, because too few inodes are left (`df -i`); delete other files, or \
                         trim or delete a topic with many segments, and raise its segment.ms or segment.bytes";

/// Work cannot begin or go on for lack of space. The disk has not failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct NoRoom {
    pub(super) dir: PathBuf,
    pub(super) work: Work,
    pub(super) size: u64,
    /// 0 if only inodes are lacking.
    pub(super) lacking: u64,
}

impl fmt::Display for NoRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "there is no room for {} in {}: ", Size(self.size), self.dir.display())?;
        match self.lacking {
            0 => write!(f, "too few inodes are left"),
            bytes => write!(f, "free at least {} more", Size(bytes)),
        }
    }
}

impl NoRoom {
    /// Returns the `NoRoom` inside `error`, if there is one.
    pub fn within(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }
}

impl From<NoRoom> for io::Error {
    fn from(refused: NoRoom) -> Self {
        Self::new(io::ErrorKind::StorageFull, refused)
    }
}

#[derive(Debug, Default)]
pub(super) struct Reporter {
    logged: Level,
    full: Option<Held>,
    filling: Option<Held>,
}

impl Reporter {
    pub fn update(&mut self, volume: &Volume, remedy: Option<&str>) {
        let status = volume.status();
        let level = status.shortage.level;
        let dirs = || Vec::from_iter(volume.dirs().map(|dir| dir.display().to_string())).join(", ");
        if level > self.logged {
            tracing::warn!(dir = dirs(), "the disk is short of space: {}", describe(&status, remedy));
        } else if level < self.logged {
            tracing::info!(dir = dirs(), "the disk has more space again: {}", describe(&status, remedy));
        }
        self.logged = level;

        if status.refuses_clients() {
            self.filling = None;
            Trouble::DiskFull.keep(&mut self.full, dirs(), describe(&status, remedy));
            return;
        }
        self.full = None;
        if level > Level::Ample || status.full_in.is_some() {
            Trouble::DiskFilling.keep(&mut self.filling, dirs(), describe(&status, remedy));
        } else {
            self.filling = None;
        }
    }
}

impl Status {
    /// Returns true if producers of some or all topics are refused.
    pub fn refuses_clients(&self) -> bool {
        self.shortage.level >= self.shortage.first_refusing_level()
    }
}

/// Says what the shortage does, what causes it, and how to end it.
fn describe(status: &Status, remedy: Option<&str>) -> String {
    if status.lacks_inodes && !status.lacks_bytes {
        return NO_INODES.to_owned();
    }
    let mut text = effect(status);
    if status.lacks_inodes {
        text += "; too few inodes are left as well (`df -i`)";
    }
    // The size is 0 until the logs are loaded.
    let is_filled_by_other_files = status.log_bytes > 0 && status.log_bytes < status.capacity / 2;
    if is_filled_by_other_files {
        let _ = write!(text, "; topics take only {} of {}", Size(status.log_bytes), Size(status.capacity));
    }
    for (place, topic) in status.growing.iter().enumerate() {
        text += if place == 0 { "; it is filled by " } else { ", " };
        let _ = write!(text, "{} ({})", topic.name, Size(topic.size));
    }
    if let Some(remedy) = remedy {
        let _ = write!(text, "; {remedy}");
    }
    text
}

fn effect(status: &Status) -> String {
    let level = status.shortage.level;
    if status.refuses_clients() {
        let refused = match level {
            Level::Exhausted => "all records and offset commits".to_owned(),
            Level::Full | Level::Critical | Level::Depleted => "all producers".to_owned(),
            _ => {
                let names = Vec::from_iter(status.shortage.fastest.iter().map(|name| name.as_str()));
                format!("the producers of {}", names.join(", "))
            }
        };
        let lacking = Size(status.thresholds.end_of(Level::Tight).abs_diff(status.balance));
        return format!("it refuses {refused}, and needs {lacking} more");
    }
    let free = Size(status.balance.max(0).unsigned_abs());
    let mut text = format!("{free} of {} are free", Size(status.capacity));
    if let Some(time) = status.full_in {
        let time = model::rough_duration(time.as_millis() as i64);
        let _ = write!(text, "; at this rate it refuses producers in about {time}");
    } else if level > Level::Ample {
        text += "; repairs, moves and mirrors wait";
    }
    text
}

/// A number of bytes, displayed in KiB, MiB or GiB.
struct Size(u64);

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = self.0 as f64 / f64::from(1 << 20);
        if mib < 1.0 {
            write!(f, "{} KiB", self.0.div_ceil(1024))
        } else if mib < 1024.0 {
            write!(f, "{mib:.1} MiB")
        } else {
            write!(f, "{:.1} GiB", mib / 1024.0)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_topics_is_named_if_other_files_fill_the_disk() {
        let text =
            |log_bytes| describe(&Status { balance: 1024, capacity: 4096, log_bytes, ..Status::default() }, None);
        assert_eq!(text(0), "1 KiB of 4 KiB are free");
        assert_eq!(text(3072), "1 KiB of 4 KiB are free");
        assert_eq!(text(1024), "1 KiB of 4 KiB are free; topics take only 1 KiB of 4 KiB");
    }

    #[test]
    fn a_disk_without_inodes_is_asked_for_space_only_if_it_lacks_that_too() {
        let mut status = Status { lacks_inodes: true, balance: -1024, ..Status::default() };
        status.shortage.level = Level::Critical;
        assert_eq!(describe(&status, Some("add space")), NO_INODES);
        status.lacks_bytes = true;
        assert_eq!(
            describe(&status, Some("add space")),
            "it refuses all producers, and needs 1 KiB more; too few inodes are left as well (`df -i`); add space"
        );
    }
}
