//! Clients that produce as fast as their quotas permit.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::AlterClientQuotasRequest;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::protocol::StrBytes;

use super::batch::{batch_with_payload, put_varint};
use super::{Connection, frames};
use crate::kit::{Stopwatch, stopwatch};

/// The quota of each client, in bytes per second.
pub const QUOTA: u32 = 1_000_000;
/// Record bytes per request. Small relative to the quota, so that a single request barely affects the measured rate.
pub const BATCH: usize = 20_000;
/// Position of the client id in a frame. Frames are encoded with the client id `judge`. Another client id overwrites
/// those bytes in place, so it must also be five bytes long.
pub const CLIENT_ID: Range<usize> = 14..19;

/// Sets a client's produce and fetch quotas to [`QUOTA`].
///
/// # Errors
/// The broker rejects the quotas.
pub fn set_quotas(connection: &mut Connection, client_id: &'static str) -> Result<()> {
    let text = StrBytes::from_static_str;
    let entity = EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text(client_id)));
    let quota = |key| OpData::default().with_key(text(key)).with_value(QUOTA.into());
    let entry = EntryData::default()
        .with_entity(vec![entity])
        .with_ops(vec![quota("producer_byte_rate"), quota("consumer_byte_rate")]);
    let response = connection.call(1, &AlterClientQuotasRequest::default().with_entries(vec![entry]))?;
    ensure!(response.entries.iter().all(|entry| entry.error_code == 0), "AlterClientQuotas failed: {response:?}");
    Ok(())
}

/// Produces while `continues(bytes sent so far)` returns true. Returns the total request bytes and the elapsed time.
///
/// # Errors
/// A response has an error code, or does not arrive.
pub fn produce(
    connection: &mut Connection,
    client_id: &str,
    (topic, partition): (&str, i32),
    continues: impl Fn(usize) -> bool,
) -> Result<(usize, Duration)> {
    // Encode one record: attributes, timestamp delta, offset delta, a null key, a value of `BATCH` bytes, no headers.
    // `payload` is this record prefixed with its length.
    let mut record = vec![0, 0, 0, 1];
    put_varint(&mut record, BATCH as i64);
    record.resize(record.len() + BATCH, 7);
    record.push(0);
    let mut payload = Vec::new();
    put_varint(&mut payload, record.len() as i64);
    payload.extend(record);
    // Use the current time as the timestamp. With an old timestamp, retention would delete the records.
    let batch = batch_with_payload(0, &payload, 1, None, i64::try_from(stopwatch::now_ms())?)?;
    let mut frame = frames::produce(topic, 1, &[(partition, &batch)])?;
    frame.get_mut(CLIENT_ID).context("the frame has no client id")?.copy_from_slice(client_id.as_bytes());
    let (since, mut bytes) = (Stopwatch::start(), 0);
    while continues(bytes) {
        let (_, partitions) = frames::decode_produce(connection.exchange(frame.clone())?)?;
        ensure!(partitions.iter().all(|(_, error, _)| *error == 0), "Produce returned {partitions:?}");
        bytes += frame.len() - 4;
    }
    Ok((bytes, since.elapsed()))
}
