//! Produce requests with compressed records, both valid and malformed. Ottla must accept exactly the payloads that
//! Apache Kafka can decompress.

use std::io::Write;

use anyhow::{Context, Result};
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use super::batches::{draft, gzip_member};
use super::client::Client;
use super::requests::{produce, topic};
use crate::raw::batch::{HEADER, batch_with_payload};

const TOPIC: &str = "streams";
const TIME: i64 = 1_700_000_000_000;

pub fn run(client: &mut Client) -> Result<()> {
    // One partition for each compressed payload, so that a rejected payload does not shift the offsets of the others.
    client.create(&[topic(TOPIC, 40)])?;
    let batch = draft(&[TIME, TIME, TIME]).bytes()?;
    let records = batch.get(HEADER..).unwrap_or_default();
    let codecs = [
        (1, "gzip", gzip(records)),
        (2, "snappy", snappy(records)?),
        (3, "lz4", lz4(records)?),
        (4, "zstd", zstd(records)?),
    ];
    let mut partitions = 0..40;
    for (codec, name, streams) in codecs {
        for (label, stream) in streams {
            let batch = batch_with_payload(codec, &stream, 3, None, TIME)?;
            let partition = partitions.next().context("the topic has too few partitions for all payloads")?;
            client.send(&format!("{name}: {label}"), 9, &produce(TOPIC, partition, batch))?;
        }
    }
    Ok(())
}

type Streams = Vec<(&'static str, Vec<u8>)>;

/// Removes bytes from the end.
fn cut(stream: &[u8], by: usize) -> Vec<u8> {
    stream.get(..stream.len().saturating_sub(by)).unwrap_or_default().to_vec()
}

fn gzip(records: &[u8]) -> Streams {
    let (whole, (first, second)) = (gzip_member(records), records.split_at(records.len() / 2));
    let mut wrong = whole.clone();
    let crc = wrong.len() - 8;
    wrong.iter_mut().skip(crc).take(1).for_each(|byte| *byte ^= 1);
    vec![
        ("default settings", whole.clone()),
        ("bytes after its end", [&whole[..], b"more"].concat()),
        ("many bytes after its end", [&whole[..], &[7; 100]].concat()),
        ("two members", [gzip_member(first), gzip_member(second)].concat()),
        ("a trailing empty member", [whole.clone(), gzip_member(b"")].concat()),
        ("a wrong checksum", wrong),
        ("no trailer", cut(&whole, 8)),
        ("an incomplete trailer", cut(&whole, 2)),
    ]
}

fn snappy(records: &[u8]) -> Result<Streams> {
    let block = |bytes: &[u8]| -> Result<Vec<u8>> {
        let block = snap::raw::Encoder::new().compress_vec(bytes)?;
        Ok([&u32::try_from(block.len())?.to_be_bytes()[..], &block].concat())
    };
    let framed = |blocks: &[Vec<u8>]| [&b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01"[..], &blocks.concat()].concat();
    let (whole, (first, second)) = (block(records)?, records.split_at(records.len() / 2));
    Ok(vec![
        ("as Java writes it", framed(std::slice::from_ref(&whole))),
        ("one block without a frame", snap::raw::Encoder::new().compress_vec(records)?),
        ("two blocks", framed(&[block(first)?, block(second)?])),
        ("two frames", [framed(&[block(first)?]), framed(&[block(second)?])].concat()),
        ("a trailing empty block", framed(&[whole.clone(), block(b"")?])),
        ("bytes after its end", framed(&[whole.clone(), vec![0, 0]])),
        ("an incomplete block", framed(&[cut(&whole, 3)])),
        ("no blocks", framed(&[])),
    ])
}

fn lz4(records: &[u8]) -> Result<Streams> {
    let frame = |info: FrameInfo, bytes: &[u8]| -> Result<Vec<u8>> {
        let mut out = FrameEncoder::with_frame_info(info.block_size(BlockSize::Max64KB), Vec::new());
        out.write_all(bytes)?;
        // Without the flush, every frame of one block would state its content size.
        out.flush()?;
        Ok(out.finish()?)
    };
    let plain = || FrameInfo::new().block_mode(BlockMode::Independent);
    let whole = frame(plain(), records)?;
    let (first, second) = records.split_at(records.len() / 2);
    let mut legacy = b"\x02\x21\x4c\x18".to_vec();
    let block = lz4_flex::block::compress(records);
    legacy.extend(u32::try_from(block.len())?.to_le_bytes());
    legacy.extend(block);
    Ok(vec![
        ("default settings", whole.clone()),
        ("linked blocks", frame(FrameInfo::new().block_mode(BlockMode::Linked), records)?),
        ("checksums of blocks", frame(plain().block_checksums(true), records)?),
        ("a checksum of the content", frame(plain().content_checksum(true), records)?),
        ("the content's size", frame(plain().content_size(Some(records.len() as u64)), records)?),
        ("no end mark", cut(&whole, 4)),
        ("an incomplete end mark", cut(&whole, 2)),
        ("bytes after its end", [&whole[..], b"more"].concat()),
        ("two frames", [frame(plain(), first)?, frame(plain(), second)?].concat()),
        ("a legacy frame", legacy),
    ])
}

fn zstd(records: &[u8]) -> Result<Streams> {
    let frame = |bytes: &[u8]| zstd::encode_all(bytes, 3);
    let whole = frame(records)?;
    let (first, second) = records.split_at(records.len() / 2);
    let mut with_checksum = zstd::Encoder::new(Vec::new(), 3)?;
    with_checksum.include_checksum(true)?;
    with_checksum.write_all(records)?;
    Ok(vec![
        ("default settings", whole.clone()),
        ("with a checksum", with_checksum.finish()?),
        ("two frames", [frame(first)?, frame(second)?].concat()),
        ("a leading skippable frame", [&b"\x50\x2a\x4d\x18\x04\0\0\0skip"[..], &whole].concat()),
        ("bytes after its end", [&whole[..], b"more"].concat()),
        ("a truncated frame", cut(&whole, 2)),
    ])
}
