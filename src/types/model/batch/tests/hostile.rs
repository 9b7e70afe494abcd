//! Malformed input must cause an error, never a panic. Reading it may use only a small multiple of its size in memory.

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

/// Prepends a batch header that declares `codec` and `count` records. Does not compress `payload`.
pub(super) fn wrapped(codec: Compression, count: i32, payload: &[u8]) -> Vec<u8> {
    let mut bytes = batch_of(Compression::None, &[b""])[..HEADER_LENGTH].to_vec();
    bytes[22] = codec as u8;
    bytes[57..61].copy_from_slice(&count.to_be_bytes());
    bytes.extend_from_slice(payload);
    let length = bytes.len() as u32 - 12;
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    bytes
}

/// Reads the batch with `partial_records`, `text` and `for_each_record`, and checks that they agree on whether it is
/// valid. Returns the error, if any.
fn error(bytes: &[u8]) -> Option<BatchError> {
    let (partial, read) = (partial_records(bytes), text(bytes));
    assert_eq!(partial.is_ok(), read.is_ok(), "{partial:?} {read:?}");
    let mut lengths = Vec::new();
    let full = Batch::first(bytes).and_then(|batch| {
        for_each_record(&batch, LIMIT, |record| {
            lengths.push((record.key.map(<[u8]>::len), record.value.map(<[u8]>::len)));
            Ok(())
        })
    });
    assert_eq!(partial.is_ok(), full.is_ok(), "{partial:?} {full:?}");
    if let Ok(partial_records) = &partial {
        assert_eq!(
            lengths,
            partial_records.iter().map(|record| (record.key_len, record.value_len)).collect::<Vec<_>>()
        );
    }
    partial.err()
}

proptest! {
    #![proptest_config(seed::cases(512))]

    #[test]
    fn random_bytes_cause_no_panic(bytes in vec(any::<u8>(), 0..200)) {
        for batch in Batches::new(&bytes) {
            let _ = batch.map(|batch| error(batch.bytes()));
        }
    }

    #[test]
    fn all_readers_agree_on_random_records(
        codec in prop::sample::select(&CODECS[..]),
        count in prop_oneof![any::<i32>(), 0..4],
        payload in vec(any::<u8>(), 0..100),
    ) {
        error(&wrapped(codec, count, &payload));
        // Also compress the bytes properly, so that they get past decompression and reach the record parser.
        error(&wrapped(codec, count, &compression::compress(codec, None, &payload).unwrap()));
    }

    #[test]
    fn corrupted_and_truncated_batches_cause_no_panic(
        codec in prop::sample::select(&CODECS[..]), at in 0usize..300, mask in any::<u8>(), cut in 0usize..300,
    ) {
        let mut bytes = batch_of(codec, &[b"one", &[7; 200], b"three"]);
        let at = at.min(bytes.len() - 1);
        bytes[at] ^= mask;
        let _ = (
            partial_records(&bytes),
            text(&bytes),
            Batch::first(&bytes).map(|batch| EndTransactionMarker::of(&batch)),
        );
        bytes.truncate(cut);
        let _ = (partial_records(&bytes), text(&bytes));
    }
}

#[test]
fn malformed_records_are_rejected() {
    let record = b"\x0e\0\0\0\x01\x02v\0";
    let table: &[(i32, &[u8])] = &[
        (1, b""),
        (1, b"\x0e\0\0"),
        (2, record),
        (-1, record),
        (0, record),
        (1, b"\x0e\0\0\0\x01\x02v\0more"),
        // Huge or negative values for the record length, offset delta, key length, header count and header key length.
        (1, b"\xff\xff\xff\xff\x0f\0\0\0\x01\x02v\0"),
        (1, b"\xfe\xff\xff\xff\x0f\0\0\0\x01\x02v\0"),
        (1, b"\xff\xff\xff\xff\xff\xff\0"),
        (1, b"\x18\0\0\xff\xff\xff\xff\xff\x01\x01\x01\0"),
        (1, b"\x14\0\0\0\xfe\xff\xff\xff\x0f\x01\0"),
        (1, b"\x16\0\0\0\x01\x01\xfe\xff\xff\xff\x0f"),
        (1, b"\x0e\0\0\0\x01\x01\x01\0"),
        (1, b"\x14\0\0\0\x01\x01\x02\x01\x01\0"),
        // The record length is too small for the fields.
        (1, b"\x0a\0\0\0\x01\x02v\0"),
    ];
    for (count, payload) in table {
        for codec in CODECS {
            let payload = compression::compress(codec, None, payload).unwrap();
            let error = error(&wrapped(codec, *count, &payload));
            assert!(matches!(error, Some(BatchError::Records(_))), "{codec:?} {count} {payload:02x?} {error:?}");
        }
    }
    assert_eq!(error(&wrapped(Compression::None, 1, record)), None, "the intact record should be valid");
}

#[test]
fn decompression_bombs_stop_at_the_limit() {
    let zeros = vec![0u8; 8 << 20];
    for codec in CODECS {
        let bytes = wrapped(codec, 1, &compression::compress(codec, None, &zeros).unwrap());
        let batch = Batch::first(&bytes).unwrap();
        if codec != Compression::None {
            assert_eq!(payload(&batch, LIMIT).unwrap_err(), BatchError::TooLarge(LIMIT), "{codec:?}");
        }
        // Check the streaming reader too, with a batch that announces two records but holds only one, of 8 MiB.
        let record = [b"\x80\x80\x80\x08\0\0\0\x01\xe2\xff\xff\x07", &zeros[..]].concat();
        let bytes = wrapped(codec, 2, &compression::compress(codec, None, &record).unwrap());
        let expected = if codec == Compression::None { None } else { Some(BatchError::TooLarge(LIMIT)) };
        let walked = for_each_partial_record(&Batch::first(&bytes).unwrap(), LIMIT, |_| {}).outcome;
        assert!(walked == Err(BatchError::TooLarge(LIMIT)) || expected.is_none(), "{codec:?} {walked:?}");
    }
}

#[test]
fn no_memory_is_allocated_for_huge_declared_lengths() {
    // Each payload declares a huge size: 4 GiB for raw snappy, 2 GiB for a snappy block in xerial framing, and a huge
    // content size for the lz4 and zstd frames.
    let table: &[(Compression, &[u8])] = &[
        (Compression::Snappy, b"\xff\xff\xff\xff\x0f\0"),
        (Compression::Snappy, b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01\x7f\xff\xff\xff\0"),
        (Compression::Snappy, b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01\0\0\0\x06\xff\xff\xff\xff\x07\0"),
        (Compression::Lz4, b"\x04\x22\x4d\x18\x68\x70\xff\xff\xff\xff\xff\xff\xff\x7f\x00"),
        (Compression::Zstd, b"\x28\xb5\x2f\xfd\xe0\xff\xff\xff\xff\xff\xff\xff\x7f\x01\0\0"),
    ];
    for (codec, payload) in table {
        assert!(error(&wrapped(*codec, 1, payload)).is_some(), "{codec:?}");
    }
    assert_eq!(
        text(&wrapped(Compression::None, i32::MAX, b"")),
        Err(BatchError::Records("the bytes end inside a record"))
    );
    let mut unknown = wrapped(Compression::None, 1, b"");
    unknown[22] = 7;
    assert_eq!(error(&unknown), Some(BatchError::Compression(7)));
}

#[test]
fn a_zstd_window_above_8_mib_limits_the_decompressed_size() {
    let max_content = 32 << 20;
    let record = |value_len: usize| {
        let mut bytes = b"\xfe\xff\xff\xff\x0f\0\0\0\x01\xe0\xff\xff\xff\x0f".to_vec();
        bytes.resize(bytes.len() + value_len, 0);
        bytes
    };
    let walked = |window_log, single_segment, bytes: &[u8]| {
        let compressed = if single_segment {
            let mut compressor = zstd::bulk::Compressor::new(1).unwrap();
            compressor.window_log(window_log).unwrap();
            compressor.compress(bytes).unwrap()
        } else {
            let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), 1).unwrap();
            encoder.window_log(window_log).unwrap();
            std::io::Write::write_all(&mut encoder, bytes).unwrap();
            encoder.finish().unwrap()
        };
        for_each_partial_record(&Batch::first(&wrapped(Compression::Zstd, 1, &compressed)).unwrap(), usize::MAX, |_| {})
            .outcome
    };
    // The record declares a length of 2 GiB but is far shorter. So a read fails with `truncated`, unless it hits the
    // size limit first.
    let (oversized, truncated) = (record(max_content + 1), Err(BatchError::Records("the bytes end inside a record")));
    assert_eq!(walked(23, false, &oversized), truncated, "a window of 8 MiB should be allowed");
    assert_eq!(walked(24, false, &oversized), Err(BatchError::TooLarge(max_content)));
    assert_eq!(walked(27, false, &oversized), Err(BatchError::TooLarge(max_content)));
    assert_eq!(walked(27, false, &record(9 << 20)), truncated);
    assert_eq!(walked(27, true, &oversized), Err(BatchError::TooLarge(max_content)));
    assert_eq!(walked(27, true, &record(9 << 20)), truncated);
}
