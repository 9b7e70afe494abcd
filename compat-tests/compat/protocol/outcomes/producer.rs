//! A producer that follows a row's settings, and always fills its batches. So both brokers get the same requests.

use anyhow::{Context, Result};
use seed::Dice;

use super::stage::{Stage, TOPIC};
use crate::kit::stopwatch::now_ms;
use crate::raw::record::{BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::{self, Connection, admin, frames};

/// Returns about so many bytes of words, which compress as JSON does. They depend only on `number`.
pub fn text(number: usize, bytes: usize) -> Vec<u8> {
    const WORDS: [&str; 8] = [
        "\"order\":",
        "\"customer\":",
        "\"price\":",
        "\"status\":",
        "\"shipped\",",
        "\"open\",",
        "null,",
        "\"/api/items/",
    ];
    let mut dice = Dice::new(number as u64);
    let mut text = Vec::with_capacity(bytes + 16);
    while text.len() < bytes {
        text.extend_from_slice(WORDS[dice.index(WORDS.len())].as_bytes());
        text.push(b'0' + dice.below(10) as u8);
    }
    text.truncate(bytes);
    text
}

/// Returns a record whose key is `number`.
pub fn record(number: usize, bytes: usize) -> NewRecord {
    NewRecord {
        timestamp: now_ms().cast_signed(),
        key: number.to_string().into_bytes(),
        value: Some(text(number, bytes)),
    }
}

pub fn acks(stage: &Stage<'_>) -> Result<i16> {
    stage.row.producer.get("acks", -1)
}

pub struct Producer {
    connection: Connection,
    acks: i16,
    codec: Codec,
    record_bytes: usize,
    batch_records: usize,
    /// The id and the next sequence number for each partition, if the producer is idempotent.
    partitions: Vec<Option<raw::Producer>>,
    /// The records that were acknowledged or, with acks=0, sent.
    pub written: Vec<usize>,
    pub refused: u64,
}

impl Producer {
    pub fn new(stage: &Stage<'_>) -> Result<Self> {
        let settings = &stage.row.producer;
        let record_bytes = stage.row.record_bytes;
        let mut connection = stage.connect()?;
        let codec = settings.text("compression.type").unwrap_or("none");
        let codec = Codec::ALL.into_iter().find(|it| format!("{it:?}").eq_ignore_ascii_case(codec));
        let mut identity = None;
        if settings.get("enable.idempotence", false)? {
            let (id, epoch) = admin::producer_id(&mut connection)?;
            identity = Some(raw::Producer { id, epoch, sequence: 0 });
        }
        Ok(Self {
            connection,
            acks: acks(stage)?,
            codec: codec.context("there is no such codec")?,
            record_bytes,
            batch_records: (settings.get("batch.size", 16_384)? / record_bytes).max(1),
            partitions: vec![identity; usize::try_from(stage.row.partitions)?],
            written: Vec::new(),
            refused: 0,
        })
    }

    /// Writes the records from 0 up to `count`, a batch to each partition in turn.
    pub fn write(&mut self, count: usize) -> Result<()> {
        for (turn, first) in (0..count).step_by(self.batch_records).enumerate() {
            let numbers = first..count.min(first + self.batch_records);
            let records = Vec::from_iter(numbers.clone().map(|number| record(number, self.record_bytes)));
            if self.send(turn % self.partitions.len(), &records)? == 0 {
                self.written.extend(numbers);
            } else {
                self.refused += numbers.len() as u64;
            }
        }
        Ok(())
    }

    /// Returns the error code.
    fn send(&mut self, partition: usize, records: &[NewRecord]) -> Result<i16> {
        let producer = &mut self.partitions[partition];
        let batch =
            encode_batch(records, BatchOptions { codec: self.codec, producer: *producer, is_transactional: false })?;
        if let Some(producer) = producer {
            producer.sequence += i32::try_from(records.len())?;
        }
        let mut frame = frames::produce(TOPIC, self.acks, &[(i32::try_from(partition)?, &batch)])?;
        if self.acks == 0 {
            return self.connection.send(&mut frame).map(|_| 0);
        }
        error_of(self.connection.exchange(frame)?)
    }
}

/// Returns the error code in the response to a Produce request with one partition.
pub fn error_of(response: bytes::Bytes) -> Result<i16> {
    let (_, code, _) = frames::decode_produce(response)?.1.pop().context("the response has no partition")?;
    Ok(code)
}
