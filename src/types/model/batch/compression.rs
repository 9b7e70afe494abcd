//! Kafka's four compression codecs, in the framings that its Java client writes and reads.
//!
//! These are gzip (RFC 1952), snappy (the Java library's "xerial" blocks; raw blocks are read too), lz4 frames
//! (independent 64 KiB blocks) and zstd frames.

use std::io::{Read, Write};

use super::{BatchError, Compression, gzip, lz4, xerial, zstandard};

/// Compresses `bytes`. `level` is specific to the codec (`compression.gzip.level`, ...); `None` selects the default.
/// The level is ignored for snappy, which has no levels, and for lz4, which always uses fast mode here.
///
/// # Errors
/// [`BatchError::Compress`] when the codec rejects the level or fails.
pub fn compress(codec: Compression, level: Option<i32>, bytes: &[u8]) -> Result<Vec<u8>, BatchError> {
    let mut encoder = Encoder::new(codec, level, Vec::new())?;
    encoder.write(bytes)?;
    encoder.finish()
}

/// Compresses the bytes written to it, and appends the result to a given buffer.
pub(super) enum Encoder {
    None(Vec<u8>),
    Gzip(flate2::write::GzEncoder<Vec<u8>>),
    Snappy(Box<xerial::Writer>),
    Lz4(Box<lz4_flex::frame::FrameEncoder<Vec<u8>>>),
    Zstd(zstandard::Writer),
}

impl Encoder {
    pub(super) fn new(codec: Compression, level: Option<i32>, out: Vec<u8>) -> Result<Self, BatchError> {
        Ok(match codec {
            Compression::None => Self::None(out),
            Compression::Gzip => {
                let level = match level {
                    None | Some(-1) => flate2::Compression::default(),
                    // Use level 2 in place of 1, because this library's level 1 compresses far less than level 1 of
                    // zlib, which Kafka uses.
                    Some(1) => flate2::Compression::new(2),
                    Some(level @ 0..=9) => flate2::Compression::new(level as u32),
                    Some(_) => return Err(BatchError::Compress(codec)),
                };
                Self::Gzip(flate2::write::GzEncoder::new(out, level))
            }
            Compression::Snappy => Self::Snappy(Box::new(xerial::Writer::new(out))),
            Compression::Lz4 => {
                use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
                let info = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(BlockMode::Independent);
                Self::Lz4(Box::new(FrameEncoder::with_frame_info(info, out)))
            }
            Compression::Zstd => {
                let encoder = zstandard::Writer::new(out, level.unwrap_or(3));
                Self::Zstd(encoder.map_err(|_| BatchError::Compress(codec))?)
            }
        })
    }

    fn codec(&self) -> Compression {
        match self {
            Self::None(_) => Compression::None,
            Self::Gzip(_) => Compression::Gzip,
            Self::Snappy(_) => Compression::Snappy,
            Self::Lz4(_) => Compression::Lz4,
            Self::Zstd(_) => Compression::Zstd,
        }
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<(), BatchError> {
        let codec = self.codec();
        let written = match self {
            Self::None(out) => out.write_all(bytes),
            Self::Gzip(encoder) => encoder.write_all(bytes),
            Self::Snappy(encoder) => encoder.write_all(bytes),
            Self::Lz4(encoder) => encoder.write_all(bytes),
            Self::Zstd(encoder) => encoder.write_all(bytes),
        };
        written.map_err(|_| BatchError::Compress(codec))
    }

    pub(super) fn finish(self) -> Result<Vec<u8>, BatchError> {
        let failed = BatchError::Compress(self.codec());
        match self {
            Self::None(out) => Ok(out),
            Self::Gzip(encoder) => encoder.finish().map_err(|_| failed),
            Self::Snappy(encoder) => encoder.finish().map_err(|_| failed),
            Self::Lz4(mut encoder) => {
                // Without the flush, a frame of one block would state its content size, which Java's frames never do.
                encoder.flush().map_err(|_| failed)?;
                encoder.finish().map_err(|_| failed)
            }
            Self::Zstd(encoder) => encoder.finish().map_err(|_| failed),
        }
    }
}

/// Decompresses `bytes` to at most `limit` bytes. Sizes declared in the input are not trusted for allocation.
///
/// # Errors
/// [`BatchError::TooLarge`] beyond the limit, [`BatchError::Decompress`] for damaged bytes.
pub fn decompress(codec: Compression, bytes: &[u8], limit: usize) -> Result<Vec<u8>, BatchError> {
    let mut out = Vec::new();
    let read = reader(codec, bytes, Provenance::Log)?.take(limit as u64 + 1).read_to_end(&mut out);
    if out.len() > limit {
        return Err(BatchError::TooLarge(limit));
    }
    read.map_err(|_| BatchError::Decompress(codec))?;
    Ok(out)
}

/// Where compressed bytes come from. The readers of gzip and lz4 are stricter with a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Provenance {
    /// The bytes are being validated, so they must be readable for every consumer.
    Producer,
    /// The bytes may have been accepted by an earlier release.
    Log,
}

/// Returns a reader of the decompressed `bytes`. Memory use is bounded by the codec's window or block size. A snappy
/// block is decompressed in one piece, and can expand to 22 times its compressed size.
pub(super) fn reader<'a>(
    codec: Compression,
    bytes: &'a [u8],
    provenance: Provenance,
) -> Result<Box<dyn Read + 'a>, BatchError> {
    Ok(match codec {
        Compression::None => Box::new(bytes),
        Compression::Gzip => Box::new(gzip::Reader::new(bytes, provenance)),
        Compression::Snappy => Box::new(xerial::Reader::new(bytes)),
        Compression::Lz4 => Box::new(lz4::Reader::new(bytes, provenance)),
        Compression::Zstd => {
            // If the first frame's window is at most 8 MiB, `streaming_limit` does not lower the output limit. It never
            // looks at later frames, so make the decoder reject any of them that has a larger window.
            let max_window_log = if has_wide_window(bytes) { None } else { Some(WINDOW_LOG) };
            Box::new(zstandard::Reader::new(bytes, max_window_log).map_err(|_| BatchError::Decompress(codec))?)
        }
    })
}

/// The base-2 logarithm of 8 MiB. According to RFC 8878, every zstd decoder should support windows up to this size. A
/// larger window is called "wide" here. Compression levels 20 and above use windows of up to 128 MiB.
const WINDOW_LOG: u32 = 23;
/// Maximum decompressed size when streaming a zstd frame with a wide window. The window is a buffer of the bytes
/// decompressed so far, so this also limits the decoder's memory use.
const MAX_WIDE_WINDOW_CONTENT: usize = 32 << 20;

/// Returns the maximum decompressed size for streaming: `limit`, or less if the codec would need a large window.
pub(super) fn streaming_limit(codec: Compression, bytes: &[u8], limit: usize) -> usize {
    let wide = codec == Compression::Zstd && has_wide_window(bytes);
    if wide { limit.min(MAX_WIDE_WINDOW_CONTENT) } else { limit }
}

/// Returns whether the first zstd frame announces a window of more than 8 MiB (RFC 8878, 3.1.1.1).
fn has_wide_window(bytes: &[u8]) -> bool {
    let (Some(descriptor), Some(rest)) = (bytes.get(4), bytes.get(5..)) else { return false };
    let single_segment = descriptor & 0x20 != 0;
    if !single_segment {
        return rest.first().is_some_and(|window| u32::from(window >> 3) + 10 >= WINDOW_LOG && *window != 13 << 3);
    }
    // In a single-segment frame, the window size equals the content size. That field follows the dictionary id.
    let id_len = [0, 1, 2, 4][usize::from(descriptor & 3)];
    let size_len = [1, 2, 4, 8][usize::from(descriptor >> 6)];
    let field = rest.get(id_len..id_len + size_len).unwrap_or_default();
    let size = field.iter().rev().fold(0u64, |size, byte| size << 8 | u64::from(*byte));
    size > 1 << WINDOW_LOG
}
