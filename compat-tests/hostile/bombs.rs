//! Decompression bombs: small compressed payloads that expand to a huge size, or whose headers claim that they do.

use std::io::Write;

use anyhow::Result;

/// The decompressed size of a bomb: above the request size limit (100 MiB), but small enough to generate quickly.
const DECOMPRESSED: usize = 160 << 20;
/// Maximum size of a payload, so that its batch fits `max.message.bytes`.
const MAX_PAYLOAD: usize = 1_000_000;
const BLOCK: usize = 1 << 20;

/// Codec number and compressed payload.
pub type Bomb = (i16, Vec<u8>);

/// Returns bombs for all codecs.
///
/// # Errors
/// A codec fails.
pub fn all() -> Result<Vec<Bomb>> {
    let mut bombs = vec![(1, gzip()?), (3, lz4()?), (4, zstd()?)];
    bombs.extend(snappy()?.into_iter().map(|bytes| (2, bytes)));
    bombs.extend(false_headers());
    bombs.retain(|(_, bytes)| bytes.len() < MAX_PAYLOAD);
    Ok(bombs)
}

/// Writes a record length field that claims almost 1 GiB, then zeros.
fn write_zeros(out: &mut dyn Write) -> Result<()> {
    let mut block = vec![0; BLOCK];
    if let Some(start) = block.get_mut(..5) {
        start.copy_from_slice(&[0xfe, 0xff, 0xff, 0xff, 0x07]);
    }
    out.write_all(&block)?;
    block.fill(0);
    for _ in 1..DECOMPRESSED / BLOCK {
        out.write_all(&block)?;
    }
    Ok(())
}

fn gzip() -> Result<Vec<u8>> {
    // At level 1, the payload would exceed `MAX_PAYLOAD`.
    let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::new(2));
    write_zeros(&mut out)?;
    Ok(out.finish()?)
}

fn lz4() -> Result<Vec<u8>> {
    let mut out = lz4_flex::frame::FrameEncoder::new(Vec::new());
    write_zeros(&mut out)?;
    Ok(out.finish()?)
}

fn zstd() -> Result<Vec<u8>> {
    let mut out = zstd::Encoder::new(Vec::new(), 1)?;
    write_zeros(&mut out)?;
    Ok(out.finish()?)
}

/// Returns two payloads of compressed zeros: a raw block, and the xerial frames that Java writes. Both expand to less
/// than [`DECOMPRESSED`] bytes, because Snappy's compression ratio is about 20:1 at best.
fn snappy() -> Result<[Vec<u8>; 2]> {
    let raw = snap::raw::Encoder::new().compress_vec(&vec![0; MAX_PAYLOAD * 15])?;
    let chunk = snap::raw::Encoder::new().compress_vec(&vec![0; BLOCK])?;
    let mut xerial = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01".to_vec();
    while xerial.len() + chunk.len() < MAX_PAYLOAD {
        xerial.extend(u32::try_from(chunk.len())?.to_be_bytes());
        xerial.extend_from_slice(&chunk);
    }
    Ok([raw, xerial])
}

/// Returns payloads whose headers announce more data than they contain.
fn false_headers() -> Vec<Bomb> {
    let mut snappy_block = vec![0xff, 0xff, 0xff, 0xff, 0x0f];
    snappy_block.extend([0; 100]);
    let mut xerial = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01".to_vec();
    xerial.extend([0x7f, 0xff, 0xff, 0xff, 0, 0]);
    // Two zstd frames: one with a window of more than 2 GiB, and one with a single segment of 2^63 bytes.
    let window = [&[0x28, 0xb5, 0x2f, 0xfd, 0x00, 0xff][..], &[0x02, 0, 0], &[7; 64]].concat();
    let sized = [&[0x28, 0xb5, 0x2f, 0xfd, 0xe0][..], &[0xff; 7], &[0x7f], &[7; 64]].concat();
    // An LZ4 frame with a content size of 2^63 and blocks of 4 MiB.
    let lz4 = [&[0x04, 0x22, 0x4d, 0x18, 0x68, 0x70][..], &[0xff; 7], &[0x7f, 0], &[0xff; 64]].concat();
    // A gzip header whose extra field claims 65,535 bytes but has only 64.
    let gzip = [&[0x1f, 0x8b, 8, 4, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff][..], &[1; 64]].concat();
    vec![(2, snappy_block), (2, xerial), (4, window), (4, sized), (3, lz4), (1, gzip)]
}
