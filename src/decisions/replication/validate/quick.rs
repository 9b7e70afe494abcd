//! Tells the batches whose validation takes about a millisecond or less from those that need a thread of their own.

use bytes::Bytes;
use model::batch::{Batch, Compression};
use model::{ErrorCode, Timestamp};

use super::{Rules, TargetCompression, Validated, ValidationError, validate};

/// Records usually shrink to less than this fraction. A batch does not say how large its records are.
const USUAL_RATIO: usize = 3;
/// The default of `compression.zstd.level`. Higher levels spend milliseconds on their tables alone.
const QUICK_ZSTD_LEVEL: i32 = 3;

/// Does the same as [`validate()`] for a client's batch, or returns `None` as soon as that turns out to take long.
pub fn validate_if_quick(bytes: &Bytes, rules: &Rules, now: Timestamp) -> Option<Result<Validated, ValidationError>> {
    let source = Batch::first(bytes).and_then(|batch| batch.compression()).unwrap_or(Compression::None);
    let budget = match rules.compression {
        TargetCompression::Codec { codec, level } if codec != source => quick_to_write(codec, level),
        _ => quick_to_read(source),
    };
    let expected = if source == Compression::None { bytes.len() } else { bytes.len() * USUAL_RATIO };
    if expected > budget {
        return None;
    }
    let limited = Rules { max_decompressed_bytes: budget.min(rules.max_decompressed_bytes), ..rules.clone() };
    match validate(bytes, &limited, now) {
        Err(error) if error.code == ErrorCode::MessageTooLarge => None,
        outcome => Some(outcome),
    }
}

/// Returns how many bytes of records a codec decompresses quickly.
fn quick_to_read(codec: Compression) -> usize {
    match codec {
        Compression::None | Compression::Lz4 | Compression::Snappy => 4 << 20,
        Compression::Zstd => 1 << 20,
        Compression::Gzip => 512 << 10,
    }
}

/// Returns how many bytes of records are quickly rebuilt with a codec.
fn quick_to_write(codec: Compression, level: Option<i32>) -> usize {
    match codec {
        Compression::None | Compression::Lz4 | Compression::Snappy => 256 << 10,
        Compression::Zstd if level > Some(QUICK_ZSTD_LEVEL) => 0,
        Compression::Zstd => 128 << 10,
        Compression::Gzip => 16 << 10,
    }
}
