//! Tests of batch validation: rejections, their error codes, and conversions.

mod hostile;
mod tags;

use model::batch::{
    Batch, BatchBuilder, BatchSettings, CompressionRatio, EndTransactionMarker, HEADER_LENGTH, TimestampType, crc32c,
    payload,
};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence};

use super::*;

const NOW: Timestamp = Timestamp(1_700_000_000_000);

/// Returns a batch of three records. The middle one's timestamp is 5 ms later than the others', and the first one has
/// the given key.
fn built(settings: BatchSettings, key: Option<&[u8]>) -> Vec<u8> {
    let mut builder = BatchBuilder::new(settings);
    builder.append(key, Some(b"one"), &[], NOW);
    builder.append(Some(b"k"), Some(b"two"), &[], NOW.plus_ms(5));
    builder.append(Some(b"k"), None, &[], NOW);
    builder.build().unwrap().to_vec()
}

fn good() -> Vec<u8> {
    built(BatchSettings::default(), Some(b"k"))
}

fn compressed(compression: Compression) -> Vec<u8> {
    built(BatchSettings { compression, ..BatchSettings::default() }, Some(b"k"))
}

/// Returns the batch with `field` written at position `at`, and a valid checksum.
fn with(mut bytes: Vec<u8>, at: usize, field: &[u8]) -> Vec<u8> {
    bytes[at..at + field.len()].copy_from_slice(field);
    let crc = crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes
}

fn code(bytes: &[u8], rules: &Rules) -> ErrorCode {
    validate(&Bytes::copy_from_slice(bytes), rules, NOW).map_or_else(|error| error.code, |_| ErrorCode::None)
}

#[test]
fn client_batches_with_invalid_headers_are_rejected() {
    use ErrorCode::*;
    let producer = |id: i64, epoch: i16, sequence: i32| {
        let (producer_id, producer_epoch, base_sequence) = (ProducerId(id), ProducerEpoch(epoch), Sequence(sequence));
        built(BatchSettings { producer_id, producer_epoch, base_sequence, ..BatchSettings::default() }, Some(b"k"))
    };
    let mut flipped = good();
    *flipped.last_mut().unwrap() ^= 1;
    let table: &[(&str, Vec<u8>, ErrorCode)] = &[
        ("good", good(), None),
        ("no bytes", vec![], InvalidRecord),
        ("truncated", good()[..70].to_vec(), InvalidRecord),
        ("truncated in the length", good()[..11].to_vec(), InvalidRecord),
        ("two batches", [good(), good()].concat(), InvalidRecord),
        ("one and a half batches", [&good(), &good()[..70]].concat(), None),
        ("followed by an invalid length", [good(), vec![0; 20]].concat(), CorruptMessage),
        ("followed by the start of a batch of an old format", [good(), vec![1; 30]].concat(), None),
        ("followed by the start of a batch of an unknown format", [good(), vec![9; 30]].concat(), CorruptMessage),
        ("a flipped bit", flipped, CorruptMessage),
        ("length 13", with(good(), 8, &[0, 0, 0, 13]), CorruptMessage),
        ("length 48, shorter than a header", with(good(), 8, &[0, 0, 0, 48]), CorruptMessage),
        ("magic 1", with(good(), 16, &[1]), InvalidRecord),
        ("magic 3", with(good(), 16, &[3]), CorruptMessage),
        ("magic -1", with(good(), 16, &[255]), CorruptMessage),
        ("base offset 1", with(good(), 7, &[1]), InvalidRecord),
        ("any leader epoch", with(good(), 12, &[1, 2, 3, 4]), None),
        ("codec 5", with(good(), 22, &[5]), UnknownServerError),
        ("control", with(good(), 22, &[0x20]), InvalidRecord),
        ("transactional", with(good(), 22, &[0x10]), None),
        ("delete horizon", with(good(), 22, &[0x40]), None),
        ("last offset delta -1", with(good(), 23, &(-1i32).to_be_bytes()), InvalidRecord),
        ("last offset delta too large", with(good(), 23, &3i32.to_be_bytes()), InvalidRecord),
        ("count 0", with(good(), 57, &0i32.to_be_bytes()), InvalidRecord),
        ("count -1", with(good(), 57, &(-1i32).to_be_bytes()), InvalidRecord),
        ("count, delta too high", with(with(good(), 57, &4i32.to_be_bytes()), 23, &3i32.to_be_bytes()), InvalidRecord),
        ("count, delta too low", with(with(good(), 57, &2i32.to_be_bytes()), 23, &1i32.to_be_bytes()), InvalidRecord),
        ("a producer", producer(5, 0, 0), None),
        ("a producer without a sequence", producer(5, 0, -1), InvalidRecord),
        ("a sequence without a producer", producer(-1, -1, 7), None),
    ];
    for (name, bytes, expected) in table {
        assert_eq!(code(bytes, &Rules::default()), *expected, "{name}");
    }
}

#[test]
fn size_limits_and_codecs_are_checked() {
    let rules = Rules::default();
    let exactly = Rules { max_message_bytes: good().len(), ..rules.clone() };
    assert_eq!(code(&good(), &exactly), ErrorCode::None);
    let less = Rules { max_message_bytes: good().len() - 1, ..rules.clone() };
    assert_eq!(code(&good(), &less), ErrorCode::MessageTooLarge);
    let before_produce_v7 = Rules { zstd_allowed: false, ..rules.clone() };
    assert_eq!(code(&compressed(Compression::Zstd), &before_produce_v7), ErrorCode::UnsupportedCompressionType);
    assert_eq!(code(&compressed(Compression::Gzip), &before_produce_v7), ErrorCode::None);
    let small = Rules { max_decompressed_bytes: 20, ..rules.clone() };
    for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        assert_eq!(code(&compressed(codec), &rules), ErrorCode::None, "{codec:?}");
        assert_eq!(code(&compressed(codec), &small), ErrorCode::MessageTooLarge, "{codec:?}");
        let damaged = with(compressed(codec), HEADER_LENGTH, &[0xff; 8]);
        assert_eq!(code(&damaged, &rules), ErrorCode::UnknownServerError, "{codec:?}, as in Kafka");
    }
    assert_eq!(code(&good(), &small), ErrorCode::None);
    let short = Rules { max_decompressed_record_bytes: 2, ..rules.clone() };
    assert_eq!(code(&compressed(Compression::Lz4), &short), ErrorCode::InvalidRecord);
    assert_eq!(code(&good(), &short), ErrorCode::None, "the limit should apply to compressed records only");
    // The size limit also applies after a change of codec: this gzip batch exceeds it only when uncompressed.
    let rebuilt = Rules {
        compression: TargetCompression::Codec { codec: Compression::None, level: None },
        max_message_bytes: 400,
        ..rules.clone()
    };
    let mut builder = BatchBuilder::new(BatchSettings { compression: Compression::Gzip, ..Default::default() });
    builder.append(None, Some(&[0; 500]), &[], NOW);
    assert_eq!(code(&builder.build().unwrap(), &rebuilt), ErrorCode::MessageTooLarge);
}

#[test]
fn invalid_records_are_reported_one_by_one() {
    let error = |bytes: Vec<u8>, rules: &Rules| validate(&bytes.into(), rules, NOW).unwrap_err();
    let indexes = |error: &ValidationError| error.record_errors.iter().map(|(index, _)| *index).collect::<Vec<_>>();
    let compacted = Rules { compacted: true, ..Rules::default() };
    let keyless = error(built(BatchSettings::default(), None), &compacted);
    assert_eq!((keyless.code, indexes(&keyless)), (ErrorCode::InvalidRecord, vec![0]));
    assert_eq!(
        keyless.client_message(),
        Some("1 invalid records; record 0: compacted topics require a key, but the record has none")
    );
    assert_eq!(code(&good(), &compacted), ErrorCode::None);

    let max_4_ms_ahead = Rules { after_max_ms: 4, ..Rules::default() };
    let from_the_future = error(good(), &max_4_ms_ahead);
    assert_eq!((from_the_future.code, indexes(&from_the_future)), (ErrorCode::InvalidTimestamp, vec![1]));
    assert_eq!(code(&good(), &Rules { after_max_ms: 5, ..Rules::default() }), ErrorCode::None);
    let late = |before_max_ms| {
        let rules = Rules { before_max_ms, ..Rules::default() };
        validate(&good().into(), &rules, NOW.plus_ms(10)).map_err(|error| indexes(&error))
    };
    assert_eq!((late(9).unwrap_err(), late(10).is_ok()), (vec![0, 2], true));

    let both = error(built(BatchSettings::default(), None), &Rules { compacted: true, ..max_4_ms_ahead });
    assert_eq!((both.code, indexes(&both)), (ErrorCode::InvalidTimestamp, vec![0, 1]));
    let batch_error = error(vec![], &compacted);
    assert_eq!((batch_error.client_message(), batch_error.record_errors.len()), (None, 0));
}

#[test]
fn timestamp_limits_do_not_apply_to_a_record_without_a_timestamp() {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    builder.append(None, None, &[], Timestamp::NONE);
    let strict = Rules { before_max_ms: 0, after_max_ms: 0, ..Rules::default() };
    assert_eq!(code(&builder.build().unwrap(), &strict), ErrorCode::None);
}

#[test]
fn a_batch_with_the_log_append_time_flag_is_rejected_only_if_the_topic_uses_log_append_time() {
    let bytes = built(BatchSettings { append_time: Some(NOW), ..BatchSettings::default() }, Some(b"k"));
    let log_append_time = Rules { timestamp_type: TimestampType::LogAppendTime, ..Rules::default() };
    assert_eq!(code(&bytes, &log_append_time), ErrorCode::InvalidTimestamp);
    // With CreateTime, Kafka accepts the batch and clears the flag.
    let validated = validate(&bytes.into(), &Rules::default(), NOW).unwrap();
    assert_eq!(validated.batches[0].timestamp_type, TimestampType::CreateTime);
}

#[test]
fn valid_batches_are_returned_unchanged() {
    for codec in [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let bytes = Bytes::from([compressed(codec), good()[..30].to_vec()].concat());
        for compression in [TargetCompression::Producer, TargetCompression::Codec { codec, level: Some(9) }] {
            let validated = validate(&bytes, &Rules { compression, ..Rules::default() }, NOW).unwrap();
            assert_eq!(validated.bytes.as_ptr(), bytes.as_ptr(), "the bytes should not be copied");
            assert_eq!(validated.bytes.len(), bytes.len() - 30, "an incomplete batch at the end should be dropped");
            assert_eq!((validated.offsets, validated.max_timestamp), (3, NOW.plus_ms(5)));
            assert_eq!((validated.append_time, validated.batches.len()), (Timestamp::NONE, 1));
            let info = &validated.batches[0];
            assert_eq!((info.records, info.offset_of_max_timestamp, info.compression), (3, 1, codec));
        }
    }
}

#[test]
fn log_append_time_patches_the_header() {
    let rules = Rules { timestamp_type: TimestampType::LogAppendTime, before_max_ms: 0, ..Rules::default() };
    let now = NOW.plus_ms(77);
    let validated = validate(&compressed(Compression::Lz4).into(), &rules, now).unwrap();
    let batch = Batch::first(&validated.bytes).unwrap();
    assert_eq!(batch.check_crc(), Ok(()));
    assert_eq!((batch.timestamp_type(), batch.max_timestamp()), (TimestampType::LogAppendTime, now));
    assert_eq!((validated.append_time, validated.max_timestamp), (now, now));
    assert_eq!(validated.batches[0].offset_of_max_timestamp, 0);
    assert_eq!(batch.payload(), Batch::first(&compressed(Compression::Lz4)).unwrap().payload());
}

#[test]
fn a_wrong_max_timestamp_is_corrected() {
    for codec in [Compression::None, Compression::Zstd] {
        let wrong = with(compressed(codec), 35, &99i64.to_be_bytes());
        let validated = validate(&wrong.into(), &Rules::default(), NOW).unwrap();
        assert_eq!(validated.bytes, compressed(codec));
    }
}

#[test]
fn a_batch_is_rebuilt_if_the_topic_has_another_codec() {
    let settings = BatchSettings {
        producer_id: ProducerId(5),
        producer_epoch: ProducerEpoch(1),
        base_sequence: Sequence(9),
        is_transactional: true,
        ..BatchSettings::default()
    };
    let records = |bytes: &[u8]| {
        let payload = payload(&Batch::first(bytes).unwrap(), 1000).unwrap();
        format!("{:?}", payload.records().collect::<Vec<_>>())
    };
    let codecs = [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
    for (from, to) in codecs.iter().flat_map(|from| codecs.iter().map(move |to| (*from, *to))) {
        let given = built(BatchSettings { compression: from, ..settings }, Some(b"k"));
        let rules = Rules { compression: TargetCompression::Codec { codec: to, level: None }, ..Rules::default() };
        let validated = validate(&given.clone().into(), &rules, NOW).unwrap();
        let expected = built(BatchSettings { compression: to, ..settings }, Some(b"k"));
        assert_eq!(validated.bytes, expected, "{from:?} to {to:?}");
        assert_eq!(records(&validated.bytes), records(&given));
        assert_eq!(validated.batches[0].offset_of_max_timestamp, 1);
    }
}

#[test]
fn compressed_records_with_offsets_out_of_order_get_new_offsets() {
    let mut builder = BatchBuilder::new(BatchSettings { compression: Compression::Gzip, ..Default::default() });
    let bytes = good();
    let records = payload(&Batch::first(&bytes).unwrap(), 1000).unwrap();
    for (record, delta) in records.records().zip([0, 0, 2]) {
        builder.append_record(&record.unwrap(), delta, NOW);
    }
    let validated = validate(&builder.build().unwrap(), &Rules::default(), NOW).unwrap();
    let records = payload(&Batch::first(&validated.bytes).unwrap(), 1000).unwrap();
    let deltas: Vec<_> = records.records().map(|record| record.unwrap().offset_delta).collect();
    assert_eq!(deltas, [0, 1, 2]);
}

#[test]
fn transaction_markers_are_not_converted() {
    let marker = EndTransactionMarker { commit: true, coordinator_epoch: 3, timestamp: NOW };
    let bytes = marker.batch(ProducerId(5), ProducerEpoch(1)).unwrap();
    let zstd = TargetCompression::Codec { codec: Compression::Zstd, level: None };
    let rules = Rules { origin: AppendOrigin::Coordinator, compression: zstd, ..Rules::default() };
    let validated = validate(&bytes, &rules, NOW).unwrap();
    assert_eq!((&validated.bytes, validated.batches[0].marker), (&bytes, Some(marker)));
    assert_eq!(code(&bytes, &Rules::default()), ErrorCode::InvalidRecord, "a client's marker should be rejected");
}

#[test]
fn replicated_batches_keep_their_offsets() {
    let rules = Rules { origin: AppendOrigin::Replication, max_message_bytes: 1, ..Rules::default() };
    let batch = |base, epoch| {
        let settings =
            BatchSettings { base_offset: Offset(base), leader_epoch: LeaderEpoch(epoch), ..Default::default() };
        built(settings, None)
    };
    let bytes = Bytes::from([batch(10, 1), batch(13, 2), batch(20, 2)[..80].to_vec()].concat());
    let validated = validate(&bytes, &rules, NOW).unwrap();
    let seen: Vec<_> = validated.batches.iter().map(|b| (b.at, b.base_offset.0, b.leader_epoch.0)).collect();
    assert_eq!(seen, [(0, 10, 1), (batch(10, 1).len(), 13, 2)]);
    assert_eq!((validated.offsets, validated.bytes.len()), (6, 2 * batch(10, 1).len()));
    assert_eq!(code(&[batch(13, 2), batch(10, 2)].concat(), &rules), ErrorCode::UnknownServerError);
    assert_eq!(code(&with(good(), 8, &[0, 0, 0, 13]), &rules), ErrorCode::CorruptMessage);
    assert_eq!(code(&[], &rules), ErrorCode::None);
}

#[test]
fn batches_that_cannot_be_rebuilt_are_rejected_only_if_the_codec_changes() {
    let gzip = TargetCompression::Codec { codec: Compression::Gzip, level: None };
    let rebuilding = Rules { compression: gzip, ..Rules::default() };
    let negative_timestamp = with(good(), 27, &(-9i64).to_be_bytes());
    let transactional_without_producer = with(good(), 22, &[0x10]);
    let invalid_producer_id = with(good(), 43, &(-2i64).to_be_bytes());
    for bytes in [negative_timestamp, transactional_without_producer, invalid_producer_id] {
        assert_eq!(code(&bytes, &Rules::default()), ErrorCode::None);
        assert_eq!(code(&bytes, &rebuilding), ErrorCode::UnknownServerError);
    }
}

#[test]
fn a_validation_is_quick_unless_it_compresses_or_decompresses_much() {
    let target = |codec, level| TargetCompression::Codec { codec, level };
    for (source, bytes, compression, is_quick) in [
        (Compression::None, 900_000, TargetCompression::Producer, true),
        (Compression::None, 900_000, target(Compression::Gzip, None), false),
        (Compression::None, 100, target(Compression::Gzip, None), true),
        (Compression::None, 100, target(Compression::Zstd, Some(9)), false),
        (Compression::Zstd, 900_000, target(Compression::Zstd, Some(9)), true),
        // These batches are small until they are decompressed.
        (Compression::Zstd, 900_000, target(Compression::Gzip, None), false),
        (Compression::Zstd, 2_000_000, TargetCompression::Producer, false),
    ] {
        let batch = built(BatchSettings { compression: source, ..BatchSettings::default() }, Some(&vec![0; bytes]));
        let rules = Rules { compression, ..Rules::default() };
        let limit = quick_limit(&batch, &rules, Thread::Own, CompressionRatio::default());
        assert_eq!(limit >= Some(bytes), is_quick, "{bytes} bytes, {source:?} to {compression:?}");
    }
}

#[test]
fn a_worker_keeps_only_what_is_quick_to_validate() {
    let batch = |compression, value: &[u8]| {
        Bytes::from(built(BatchSettings { compression, ..BatchSettings::default() }, Some(value)))
    };
    let value = Vec::from_iter((0..1_250u32).flat_map(|it| it.wrapping_mul(2_654_435_761).to_be_bytes()));
    let mut ratio = CompressionRatio::default();
    for (codec, count, expected) in [
        (Compression::None, 200, Thread::Worker),
        (Compression::Lz4, 16, Thread::Worker),
        (Compression::Lz4, 200, Thread::Own),
        (Compression::Gzip, 1, Thread::Worker),
        (Compression::Gzip, 16, Thread::Own),
    ] {
        let batch = batch(codec, &value);
        assert_eq!(
            Thread::for_batches(std::iter::repeat_n((&batch[..], ratio), count)),
            expected,
            "{count} of {codec:?}"
        );
    }
    let looks_small = batch(Compression::Gzip, &vec![0; 400_000]);
    let limit_on = |thread, ratio| quick_limit(&looks_small, &Rules::default(), thread, ratio);
    assert!(limit_on(Thread::Worker, ratio).is_some_and(|limit| limit < 400_000));
    assert!(limit_on(Thread::Own, ratio).is_some_and(|limit| limit > 400_000));
    ratio.note(looks_small.len(), 400_000);
    assert_eq!(Thread::for_batches([(&looks_small[..], ratio)].into_iter()), Thread::Own);
    assert_eq!(limit_on(Thread::Worker, ratio), None);
}

#[test]
fn a_renewed_append_time_is_that_of_a_later_validation() {
    for timestamp_type in [TimestampType::CreateTime, TimestampType::LogAppendTime] {
        let at = |now| validate(&good().into(), &Rules { timestamp_type, ..Rules::default() }, now).unwrap();
        let mut validated = at(NOW);
        validated.renew_append_time(NOW.plus_ms(900));
        assert_eq!(validated, at(NOW.plus_ms(900)));
    }
}
