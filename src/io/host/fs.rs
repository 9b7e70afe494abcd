//! Files and directories. Most errors include the path. Every call that may wait for a disk goes through
//! [`may_block`](crate::task::may_block).

mod access;
mod dir;
mod file;
mod identity;
mod lock;
mod lost_pages;
#[cfg(feature = "simulation")]
pub mod power;
mod reserve;
mod unreadable;
mod usage;

pub use access::{close_to_others, is_open_to_others, is_shared, stranger_id};
pub use dir::{
    DirEntryInfo, FileStamp, MAX_CONFIG_BYTES, absolute, create_dir, create_dir_all, create_dir_all_durably, exists,
    hard_link, is_mount_point, is_public, list_dir, metadata_len, read, read_config, read_config_to_string,
    read_to_string, remove_dir_all, remove_empty_dir, remove_file, rename, replace, stamp, sync_dir,
    total_and_usable_space, write_atomically, write_whole,
};
#[cfg(feature = "simulation")]
pub(crate) use file::outside_only_cached;
pub use file::{File, UNCACHED_ALIGNMENT, only_cached, read_uncached};
pub use identity::{cache_identity, file_identity};
pub use lost_pages::rewrite_lost_pages;
pub use reserve::{Reserve, is_out_of_space};
pub use unreadable::{ReadWatcher, is_unreadable, unreadable};
pub use usage::{allocated_ahead, allocates_ahead, total_and_free_inodes};

/// Prefixes the error message with the path, and preserves the error kind.
pub(crate) fn with_path(path: &std::path::Path, error: std::io::Error) -> std::io::Error {
    std::io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

fn since_epoch(time: std::time::SystemTime) -> model::Timestamp {
    let since = time.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    model::Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

fn system_time(at: model::Timestamp) -> std::time::SystemTime {
    std::time::UNIX_EPOCH + std::time::Duration::from_millis(u64::try_from(at.0).unwrap_or(0))
}

/// A change to the disk. The [`power`] module records these changes to simulate power cuts.
#[cfg_attr(not(feature = "simulation"), expect(dead_code, reason = "only tests look at changes"))]
enum Change<'a> {
    /// A directory was created, with any missing parents.
    Directory(&'a std::path::Path),
    /// A file was opened, and created if it was missing.
    Open(&'a std::path::Path, &'a std::fs::File),
    Write(&'a std::fs::File, u64, Vec<u8>),
    /// A file was truncated or extended to this length.
    Length(&'a std::fs::File, u64),
    Sync(&'a std::fs::File),
    Rename(&'a std::path::Path, &'a std::path::Path),
    /// A file got a second name (hard link).
    Link(&'a std::path::Path, &'a std::path::Path),
    Remove(&'a std::path::Path),
    SyncDirectory(&'a std::path::Path),
}

/// Records a change for power-cut tests. Compiles to nothing without the feature `simulation`.
#[inline(always)]
fn record<'a>(change: impl FnOnce() -> Change<'a>) {
    #[cfg(feature = "simulation")]
    power::record(change());
    #[cfg(not(feature = "simulation"))]
    let _ = change;
}
