//! A log with a gzip batch that Ottla 0.5.0 accepted, although it refers to bytes before its own start.

use model::batch::{BatchSettings, Compression, HEADER_LENGTH, crc32c};
use replication::validate::{Rules, validate};

use super::keyed::{compact, fresh, keyed, one_line, put, reopen};
use super::kit::{EPOCH, NOW};

/// One record with the key "k" and a value of 40 zeros, compressed with a dictionary of zeros.
const STREAM: &[u8] =
    b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff\x8b\x03\x62\xa6\xec\x00\xa2\xd5\x03\x00\xc5\x71\x9e\x95\x30\x00\x00\x00";

fn unreadable_batch() -> Vec<u8> {
    let settings = BatchSettings { compression: Compression::Gzip, leader_epoch: EPOCH, ..BatchSettings::default() };
    let mut bytes = [&keyed(&[("k", "value")], settings)[..HEADER_LENGTH], STREAM].concat();
    let length = bytes.len() as u32 - 12;
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    let crc = crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes
}

#[test]
fn the_log_is_replicated_recovered_and_compacted() {
    let bytes = unreadable_batch();
    assert!(validate(&bytes.clone().into(), &Rules::default(), NOW).is_err());
    let dir = tempfile::tempdir().unwrap();
    let log = fresh(&dir);
    log.append_as_follower(&bytes, EPOCH, NOW).unwrap();
    put(&log, &[("k", "later")]);
    let log = reopen(dir.path(), false, &log);
    assert_eq!(one_line(&log), format!("0:k={} 1:k=later", "\0".repeat(40)));
    log.roll(NOW).unwrap();
    assert!(compact(&log, NOW));
    assert!(!one_line(&log).contains("0:k"), "{}", one_line(&log));
}
