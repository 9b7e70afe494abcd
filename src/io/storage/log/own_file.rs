//! The common format of a log's files that Apache Kafka does not have: a line with a version and a checksum, and then
//! the content.
//!
//! The names of these files end with `.deleted`, so Kafka and older releases of Ottla remove them when they start. That
//! is intended, because those programs would not keep the files up to date. A log can be opened without any of these
//! files.

use std::io;

use model::batch::crc32c;

use super::files::PartitionDir;

const VERSION: u32 = 1;

fn first_line(content: &[u8]) -> String {
    format!("version {VERSION} crc {:08x}\n", crc32c(content))
}

/// Returns the bytes of a file with this content.
pub(super) fn framed(content: &[u8]) -> Vec<u8> {
    [first_line(content).as_bytes(), content].concat()
}

/// Reads and parses a file. If the file is damaged, unreadable or of another version, logs a warning and treats it as
/// missing.
pub(super) fn read<T>(dir: &PartitionDir, name: &str, parse: fn(&[u8]) -> Option<T>) -> io::Result<Option<T>> {
    let path = dir.path(name);
    let bytes = match host::fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) if host::fs::is_unreadable(&error) => Vec::new(),
        read => read?,
    };
    let parsed = match bytes.split_at_checked(first_line(&[]).len()) {
        Some((line, content)) if line == first_line(content).as_bytes() => parse(content),
        _ => None,
    };
    if parsed.is_none() {
        tracing::warn!(path = %path.display(), "ignoring a damaged file; the log's other files stand in for it");
    }
    Ok(parsed)
}
