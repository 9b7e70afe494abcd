//! Simulates the torn writes that a power failure leaves at the end of a log: a partial batch, or a whole one with a
//! wrong byte.

use std::io::{Read, Write};
use std::path::Path;

use anyhow::{Context, Result};
use seed::Dice;

use crate::raw::split_batches;

/// Appends a truncated or damaged copy of the active segment's first batch, if any. Returns a description of the write.
///
/// # Errors
/// The partition has no segment.
pub fn tail(partition: &Path, rng: &mut Dice) -> Result<&'static str> {
    let mut segments = Vec::new();
    for file in std::fs::read_dir(partition)? {
        let path = file?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            segments.push(path);
        }
    }
    segments.sort();
    let active = segments.last().with_context(|| format!("no segment in {}", partition.display()))?;
    let mut head = vec![0; 1 << 20];
    let read = std::fs::File::open(active)?.read(&mut head)?;
    head.truncate(read);
    let Some(batch) = split_batches(&head).next() else { return Ok("nothing") };
    let mut bytes = batch.bytes.to_vec();
    let what = if rng.below(2) == 0 {
        bytes.truncate(1 + rng.index(bytes.len() - 1));
        "a partial batch"
    } else {
        // Flip a bit after the CRC field, so that only the CRC reveals the damage.
        let at = 21 + rng.index(bytes.len() - 21);
        if let Some(byte) = bytes.get_mut(at) {
            *byte ^= 0x10;
        }
        "a damaged batch"
    };
    std::fs::File::options().append(true).open(active)?.write_all(&bytes)?;
    Ok(what)
}
