//! Compressed writes at full speed. A broker decompresses each batch to validate it, and stores it as it came.

use anyhow::Result;

use super::contender::Running;
use super::plan::Plan;
use super::sheet::Sheet;
use super::steady::payloads;
use super::{load, settling, throughput};
use crate::kit::stopwatch;
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::{Connection, admin};

const PARTITIONS: [i32; 4] = [0, 1, 2, 3];
/// The codecs, each with the size of a compressed batch in KiB. 16 KiB is the Java producer's default `batch.size`.
const ROWS: [(&str, Codec, usize); 5] = [
    ("lz4", Codec::Lz4, 16),
    ("snappy", Codec::Snappy, 16),
    ("zstd", Codec::Zstd, 16),
    ("zstd", Codec::Zstd, 256),
    ("gzip", Codec::Gzip, 16),
];

/// # Errors
/// The broker fails.
pub fn at_full_speed(node: &Running, plan: &Plan, sheet: &mut Sheet) -> Result<()> {
    let mut connection = Connection::open(&node.address())?;
    let mut topics = (0..).map(|number| format!("codecs-{number}"));
    for (name, codec, kib) in ROWS {
        let title = format!("produce {name}, batches of {kib} KiB");
        let (batch, uncompressed) = json_batch(codec, kib << 10)?;
        let request_bytes = (uncompressed * PARTITIONS.len()) as u64;
        let requests = plan.bytes.div_ceil(request_bytes);
        settling::measure(plan, plan.short_window(), node.site.name, sheet, |sheet| {
            let topic = topics.next().unwrap_or_default();
            admin::create(&mut connection, &topic, PARTITIONS.len() as i32)?;
            let usage = load::transfer(node, &title, sheet, || {
                let took = throughput::repeat(&mut connection, &topic, &PARTITIONS, &batch, requests)?;
                Ok((took, requests * request_bytes))
            })?;
            node.delete_topic(&topic)?;
            Ok(usage)
        })?;
    }
    Ok(())
}

/// Returns a batch of JSON records that has about `bytes` once it is compressed, and its size without compression.
pub(super) fn json_batch(codec: Codec, bytes: usize) -> Result<(Vec<u8>, usize)> {
    let timestamp = i64::try_from(stopwatch::now_ms())?;
    let record = |line: &str| NewRecord { timestamp, key: Vec::new(), value: Some(line.into()) };
    let records: Vec<NewRecord> = payloads().lines().map(record).collect();
    let encode = |codec, count: usize| {
        encode_batch(&records[..count], BatchOptions { codec, producer: None, is_transactional: false })
    };
    // The compression ratio depends on the number of records, so approach that number in steps.
    let mut count = 1;
    for _ in 0..5 {
        count = (count * bytes / encode(codec, count)?.len()).clamp(1, records.len());
    }
    Ok((encode(codec, count)?, encode(Codec::None, count)?.len()))
}
