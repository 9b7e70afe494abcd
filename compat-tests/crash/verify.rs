//! Reads partitions from the start, and compares their records with the acknowledgements that the producers received.

use anyhow::{Context, Result, bail, ensure};

use super::load::Load;
use super::{PARTITIONS, TOPIC};
use crate::raw::{Connection, frames, records};

/// Returns the offset and value of every record in a partition.
///
/// # Errors
/// A batch is damaged, or an offset is missing or duplicated.
pub fn read(connection: &mut Connection, topic: &str, partition: i32) -> Result<Vec<(i64, Vec<u8>)>> {
    let (mut found, mut next) = (Vec::new(), 0);
    loop {
        let response = connection.exchange(frames::fetch(topic, &[(partition, next)], 8 << 20, 0)?)?;
        let (_, high_watermark, bytes) =
            frames::decode_fetch(response)?.pop().context("the Fetch response has no partition")?;
        for (offset, value) in records(&bytes)? {
            ensure!(offset == next, "{topic}-{partition}: read offset {offset} instead of {next}");
            next += 1;
            found.push((offset, value));
        }
        if next >= high_watermark {
            return Ok(found);
        }
        ensure!(!bytes.is_empty(), "{topic}-{partition} lacks offset {next} below its high watermark {high_watermark}");
    }
}

/// Verifies the records of all producers in every partition of [`TOPIC`]. Returns the number of records.
///
/// # Errors
/// A record is lost, duplicated, out of order, or not at its acknowledged offset.
pub fn verify_all(connection: &mut Connection, loads: &[Load]) -> Result<u64> {
    let mut total = 0;
    for partition in 0..PARTITIONS {
        let found = read(connection, TOPIC, partition)?;
        total += found.len() as u64;
        verify_partition(&found, &loads.iter().filter(|load| load.partition == partition).collect::<Vec<_>>())
            .with_context(|| format!("{TOPIC}-{partition}"))?;
    }
    Ok(total)
}

/// Compares the records of one partition with the acknowledgements that its producers received.
///
/// # Errors
/// The same as for [`verify_all`].
pub fn verify_partition(found: &[(i64, Vec<u8>)], loads: &[&Load]) -> Result<()> {
    let mut offsets: Vec<Vec<i64>> = vec![Vec::new(); loads.len()];
    for (offset, value) in found {
        let mut words = value.split(|byte| *byte == b':').map(|word| std::str::from_utf8(word).unwrap_or_default());
        let mut number = || words.next()?.parse::<u64>().ok();
        let (producer, n) = (number().context("no producer")?, number().context("no number")?);
        let at = loads.iter().position(|load| load.number as u64 == producer);
        let at = at.with_context(|| format!("offset {offset} has a record of the unknown producer {producer}"))?;
        let Some(of_producer) = offsets.get_mut(at) else { bail!("no such producer") };
        let expected = of_producer.len() as u64;
        ensure!(n >= expected, "offset {offset}: record {n} of producer {producer} is duplicated or out of order");
        ensure!(
            n == expected,
            "offset {offset}: record {n} of producer {producer} follows {expected} records: one is lost"
        );
        of_producer.push(*offset);
    }
    for (load, offsets) in loads.iter().zip(&offsets) {
        ensure!(offsets.len() as u64 <= load.sent(), "producer {} sent fewer records than the log has", load.number);
        for (first, count, base) in load.acks() {
            for (n, offset) in (*first..first + count).zip(*base..) {
                let actual = usize::try_from(n).ok().and_then(|n| offsets.get(n));
                ensure!(
                    actual == Some(&offset),
                    "record {n} of producer {} was acknowledged at offset {offset}, but is at {actual:?}",
                    load.number
                );
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::load::RAW;
    use super::*;

    /// Verifies a log against two producers. Producer 0 has sent four records and has acknowledgements for offsets 0, 1
    /// and 3. Producer 1 has sent two records and has an acknowledgement for offset 2.
    fn check(log: &[&str]) -> Result<(), String> {
        let loads =
            [Load::remembered(RAW, 0, 4, vec![(0, 2, 0), (2, 1, 3)]), Load::remembered(RAW, 1, 2, vec![(0, 1, 2)])];
        let found: Vec<(i64, Vec<u8>)> = (0..).zip(log.iter().map(|value| value.as_bytes().to_vec())).collect();
        verify_partition(&found, &loads.iter().collect::<Vec<_>>()).map_err(|error| error.to_string())
    }

    #[test]
    fn lost_duplicated_moved_and_unsent_records_are_detected() {
        let good = ["0:0:", "0:1:", "1:0:", "0:2:"];
        assert_eq!(check(&good), Ok(()));
        assert_eq!(check(&[&good[..], &["1:1:", "0:3:"]].concat()), Ok(()), "unacked records should be allowed");
        for (log, expected) in [
            (&good[..3], "acknowledged at offset 3, but is at None"),
            (&["0:0:", "1:0:", "0:1:", "0:2:"], "acknowledged at offset 1, but is at Some(2)"),
            (&["0:0:", "0:1:", "1:0:", "0:2:", "0:2:"], "duplicated or out of order"),
            (&["0:0:", "0:2:"], "one is lost"),
            (&["0:0:", "0:1:", "1:0:", "0:2:", "1:1:", "1:2:"], "sent fewer records"),
            (&["0:0:", "5:0:"], "unknown producer"),
        ] {
            let error = check(log).expect_err(expected);
            assert!(error.contains(expected), "{error:?} should contain {expected:?}");
        }
    }
}
