//! The field with which a broker tells that it is short of disk space.

use model::space::{Level, Shortage, Shortages};
use model::{DirectoryId, TopicName, own_tags};
use sorting::Collect as _;

use super::OwnField;
use crate::schema;

schema! {
    /// The log directories of a broker that are short of space. The broker adds this field to its Fetch requests and
    /// heartbeats. In a DescribeLogDirs response, each directory carries a field of its own. The field is absent if no
    /// directory is short of space.
    message DirectoryShortages versions 0-0, flexible 0+ {
        /// The directories.
        directories: Vec<DirectoryShortage>, 0+;
    }

    /// A log directory that is short of space.
    struct DirectoryShortage {
        /// The directory id.
        id: DirectoryId, 0+;
        /// The number of a `model::space::Level`.
        level: i8, 0+;
        /// The topics that have filled the disk fastest. Their writers are refused first.
        fastest: Vec<String>, 0+;
    }
}

impl OwnField for DirectoryShortages {
    const TAG: i32 = own_tags::DIRECTORY_SHORTAGES;
}

impl DirectoryShortages {
    /// Returns `None` if no directory is short of space.
    pub fn of(shortages: Shortages) -> Option<Self> {
        let mut directories = Vec::new();
        for (id, Shortage { level, fastest }) in shortages.0 {
            let fastest = fastest.iter().map(ToString::to_string).collect();
            directories.push(DirectoryShortage { id, level: level as i8, fastest, ..Default::default() });
        }
        if directories.is_empty() { None } else { Some(Self { directories, ..Default::default() }) }
    }

    /// Returns what was reported.
    pub fn into_shortages(self) -> Shortages {
        let mut shortages = Shortages::default();
        for directory in self.directories {
            let fastest = directory.fastest.iter().map(|name| TopicName::from(name.as_str())).collect_set();
            shortages.0.insert(directory.id, Shortage { level: Level::from_number(directory.level), fastest });
        }
        shortages
    }
}
