//! Decompresses lz4 frames, accepting only those that Apache Kafka's decoder (`Lz4BlockInputStream`) accepts. If any
//! other frame reached the log, Java consumers could never read past it. A frame must have independent blocks and an
//! end mark. Bytes after the end mark are ignored.

mod ending;

use std::hash::Hasher;
use std::io::{self, Read};

use lz4_flex::block;
use twox_hash::XxHash32;

use super::compression::Provenance;

const MAGIC: [u8; 4] = 0x184D_2204u32.to_le_bytes();
/// The bit of a block's length field that marks an uncompressed block.
const STORED: u32 = 1 << 31;
/// Few blocks expand by more than this factor.
const USUAL_RATIO: usize = 5;

/// Decompresses one frame.
pub(super) struct Reader<'a> {
    /// The bytes after the last block read; `None` after the end mark.
    rest: Option<&'a [u8]>,
    /// `None` until the header is read.
    frame: Option<Frame>,
    provenance: Provenance,
    block: Vec<u8>,
    at: usize,
}

/// The frame descriptor.
#[derive(Clone, Copy)]
struct Frame {
    block_max: usize,
    has_block_checksums: bool,
    has_content_checksum: bool,
}

fn invalid(why: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// Takes `length` bytes from the front.
fn take<'a>(rest: &mut &'a [u8], length: usize) -> io::Result<&'a [u8]> {
    let (taken, left) = rest.split_at_checked(length).ok_or(io::ErrorKind::UnexpectedEof)?;
    *rest = left;
    Ok(taken)
}

fn take_u32(rest: &mut &[u8]) -> io::Result<u32> {
    let bytes = take(rest, 4)?.first_chunk().ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(u32::from_le_bytes(*bytes))
}

fn hash(bytes: &[u8]) -> u32 {
    let mut hasher = XxHash32::with_seed(0);
    hasher.write(bytes);
    hasher.finish() as u32
}

impl Frame {
    fn read(rest: &mut &[u8]) -> io::Result<Self> {
        if take(rest, 4)? != MAGIC {
            return Err(invalid("not an lz4 frame"));
        }
        let after_magic = *rest;
        let flags = take(rest, 2)?;
        let (flags, size_byte) = (flags.first().copied().unwrap_or(0), flags.last().copied().unwrap_or(0));
        // Require version 1, independent blocks, no reserved bits, no dictionary, and a block size from 64 KiB to 4
        // MiB.
        if flags & 0b1110_0011 != 0b0110_0000 || size_byte & 0b1000_1111 != 0 || size_byte >> 4 < 4 {
            return Err(invalid("an lz4 frame that Kafka's Java clients cannot read"));
        }
        if flags & 0b1000 != 0 {
            take(rest, 8)?;
        }
        let descriptor = after_magic.get(..after_magic.len() - rest.len()).unwrap_or_default();
        if take(rest, 1)? != [(hash(descriptor) >> 8) as u8] {
            return Err(invalid("lz4 frame header checksum mismatch"));
        }
        Ok(Self {
            block_max: 1 << (2 * (size_byte >> 4) + 8),
            has_block_checksums: flags & 0b1_0000 != 0,
            has_content_checksum: flags & 0b100 != 0,
        })
    }

    /// Decompresses the next block into `out`; returns false at the end mark.
    fn next(self, rest: &mut &[u8], out: &mut Vec<u8>, provenance: Provenance) -> io::Result<bool> {
        let length = take_u32(rest)?;
        let (is_stored, length) = (length & STORED != 0, (length & !STORED) as usize);
        out.clear();
        if length == 0 {
            if self.has_content_checksum {
                // Skip the content checksum: as in Java, it must be present but is not verified.
                take(rest, 4)?;
            }
            return Ok(false);
        }
        if length > self.block_max {
            return Err(invalid("an lz4 block exceeds the block size of its frame"));
        }
        let block = take(rest, length)?;
        if is_stored {
            out.extend_from_slice(block);
        } else {
            // A compressed byte expands to at most 255 bytes. Zeroing a buffer of that size takes time, so try a
            // smaller buffer first.
            let most = self.block_max.min(length * 255 + 16);
            out.resize(most.min(out.capacity().max(length * USUAL_RATIO)), 0);
            let mut written = block::decompress_into(block, out);
            if written.is_err() && out.len() < most {
                out.resize(most, 0);
                written = block::decompress_into(block, out);
            }
            out.truncate(written.map_err(|_| invalid("a damaged lz4 block"))?);
            if provenance == Provenance::Producer && ending::is_too_short(block, out) {
                return Err(invalid("an lz4 block whose last match is too near its end"));
            }
        }
        if self.has_block_checksums && take_u32(rest)? != hash(block) {
            return Err(invalid("lz4 block checksum mismatch"));
        }
        Ok(true)
    }
}

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8], provenance: Provenance) -> Self {
        Self { rest: Some(bytes), frame: None, provenance, block: Vec::new(), at: 0 }
    }

    /// Replaces the contents of `out` with the next non-empty block. At the end of the frame, `out` is left empty. Do
    /// not mix this with [`Read::read`].
    pub(super) fn next_block(&mut self, out: &mut Vec<u8>) -> io::Result<()> {
        out.clear();
        while out.is_empty() {
            let Some(rest) = &mut self.rest else { break };
            let frame = match self.frame {
                Some(frame) => frame,
                None => *self.frame.insert(Frame::read(rest)?),
            };
            if !frame.next(rest, out, self.provenance)? {
                self.rest = None;
            }
        }
        Ok(())
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.at == self.block.len() {
            let mut block = std::mem::take(&mut self.block);
            self.at = 0;
            self.next_block(&mut block)?;
            self.block = block;
        }
        let length = self.block.get(self.at..).unwrap_or_default().read(out)?;
        self.at += length;
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

    use super::*;

    fn read(bytes: &[u8]) -> Result<Vec<u8>, io::ErrorKind> {
        let mut out = Vec::new();
        Reader::new(bytes, Provenance::Producer).read_to_end(&mut out).map_err(|error| error.kind())?;
        Ok(out)
    }

    fn frame(info: FrameInfo, bytes: &[u8]) -> Vec<u8> {
        let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn frames_are_read_and_rejected_as_in_java() {
        let text: Vec<u8> = (0..200_000u32).flat_map(|n| (n / 7).to_le_bytes()).collect();
        let info = || FrameInfo::new().block_mode(BlockMode::Independent).block_size(BlockSize::Max64KB);
        let valid = frame(info(), &text);
        for info in [info().content_checksum(true), info().block_checksums(true), info().content_size(Some(800_000))] {
            assert_eq!(read(&frame(info, &text)).as_deref(), Ok(&text[..]));
        }
        assert_eq!(read(&[&valid, b"after the end mark".as_slice()].concat()).as_deref(), Ok(&text[..]));
        assert_eq!(read(&frame(info(), b"")).as_deref(), Ok(b"".as_slice()));
        // The following frames are rejected, as they are by Kafka's Java decoder.
        let linked = FrameInfo::new().block_mode(BlockMode::Linked).block_size(BlockSize::Max64KB);
        assert_eq!(read(&frame(linked, &text)), Err(io::ErrorKind::InvalidData));
        assert_eq!(read(&valid[..valid.len() - 4]), Err(io::ErrorKind::UnexpectedEof), "the end mark is required");
        let mut damaged = valid.clone();
        damaged[6] ^= 1;
        assert_eq!(read(&damaged), Err(io::ErrorKind::InvalidData), "a wrong header checksum should be rejected");
        assert_eq!(read(b"\x02\x21\x4c\x18\x05\0\0\0\x40text"), Err(io::ErrorKind::InvalidData), "a legacy frame");
    }
}
