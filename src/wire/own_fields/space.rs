//! The field with which a follower tells its leader that it is short of disk space.

use model::DirectoryId;

use super::OwnField;
use crate::schema;

schema! {
    /// The log directories of a follower that are short of space, in its Fetch requests. Absent if there is none.
    message ShortDirectories versions 0-0, flexible 0+ {
        /// The directories.
        directories: Vec<ShortDirectory>, 0+;
    }

    /// A log directory that is short of space.
    struct ShortDirectory {
        /// The directory id.
        id: DirectoryId, 0+;
        /// The number of a `storage::space::Level`.
        level: i8, 0+;
        /// The topics that stop first there.
        fastest: Vec<String>, 0+;
    }
}

impl OwnField for ShortDirectories {
    const TAG: i32 = 0x4f8a;
}
