//! Reads message schemas from a jar, with just enough of the zip format to find and inflate them.

use std::io::Read;
use std::path::Path;

use anyhow::{Context, Result, bail};

const END: &[u8] = b"PK\x05\x06";
const ENTRY: &[u8] = b"PK\x01\x02";
/// The records of `__remote_log_metadata` that Ottla reads and writes.
const REMOTE_LOG: [&str; 3] = [
    "message/RemoteLogSegmentMetadataRecord.json",
    "message/RemoteLogSegmentMetadataUpdateRecord.json",
    "message/RemotePartitionDeleteMetadataRecord.json",
];

/// Returns the name and text of every JSON file under `common/`, and of those in [`REMOTE_LOG`].
///
/// # Errors
/// The file is not a jar.
pub fn schemas(path: &Path) -> Result<Vec<(String, String)>> {
    let jar = std::fs::read(path)?;
    let end = jar.windows(4).rposition(|four| four == END).context("the jar's end record is missing")?;
    let count = number(&jar, end + 10, 2)?;
    let mut at = number(&jar, end + 16, 4)?;
    let mut schemas = Vec::new();
    for _ in 0..count {
        if jar.get(at..at + 4) != Some(ENTRY) {
            bail!("the central directory of {} is invalid", path.display());
        }
        let [name_len, extra_len, comment_len] = [28, 30, 32].map(|field| number(&jar, at + field, 2));
        let (name_len, extra_len, comment_len) = (name_len?, extra_len?, comment_len?);
        let name = jar.get(at + 46..at + 46 + name_len).context("a file name in the jar is truncated")?;
        let name = String::from_utf8_lossy(name).into_owned();
        if (name.starts_with("common/") && name.ends_with(".json")) || REMOTE_LOG.contains(&name.as_str()) {
            schemas.push((name, file(&jar, at)?));
        }
        at += 46 + name_len + extra_len + comment_len;
    }
    Ok(schemas)
}

fn file(jar: &[u8], entry: usize) -> Result<String> {
    let (method, compressed_len, local_header) =
        (number(jar, entry + 10, 2)?, number(jar, entry + 20, 4)?, number(jar, entry + 42, 4)?);
    let from = local_header + 30 + number(jar, local_header + 26, 2)? + number(jar, local_header + 28, 2)?;
    let bytes = jar.get(from..from + compressed_len).context("a file in the jar is truncated")?;
    let mut text = String::new();
    match method {
        0 => text.push_str(std::str::from_utf8(bytes)?),
        8 => drop(flate2::read::DeflateDecoder::new(bytes).read_to_string(&mut text)?),
        other => bail!("unsupported compression method {other}"),
    }
    Ok(text)
}

/// Reads a little-endian number of `len` bytes.
fn number(jar: &[u8], at: usize, len: usize) -> Result<usize> {
    let bytes = jar.get(at..at + len).context("the jar is truncated")?;
    Ok(bytes.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte)))
}
