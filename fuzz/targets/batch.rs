//! Fuzzes record batches: reads arbitrary bytes, decompresses them up to a limit, and validates them. Accepted batches
//! must be readable afterwards.

use bytes::Bytes;
use model::batch::{
    Batches, Compression, TimestampType, crc32c, for_each_partial_record, for_each_tagged_record, payload,
};
use model::{SchemaDemand, SubjectStrategy, Timestamp};
use replication::validate::{Rules, TargetCompression, validate};

const LIMIT: usize = 1 << 20;
const BOTH_PARTS: SchemaDemand =
    SchemaDemand { key: Some(SubjectStrategy::Topic), value: Some(SubjectStrategy::Topic) };
const CODECS: [Compression; 5] =
    [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];

pub fn check(data: &[u8]) -> bool {
    // The first byte selects the validation rules. If its high bit is clear, first fix the batches' checksums.
    let Some((rules_byte, data)) = data.split_first() else { return false };
    let mut bytes = data.to_vec();
    if rules_byte & 0x80 == 0 {
        fix_checksums(&mut bytes);
    }
    let bytes = Bytes::from(bytes);
    for batch in Batches::new(&bytes).map_while(Result::ok) {
        let mut seen = 0usize;
        let walked = for_each_partial_record(&batch, LIMIT, |_| seen += 1).outcome;
        let mut tagged = 0usize;
        let with_tags = for_each_tagged_record(&batch, LIMIT, BOTH_PARTS, |_, _| tagged += 1).outcome;
        assert!(with_tags.is_ok() == walked.is_ok() && tagged == seen, "reading schema ids should change nothing");
        if let Ok(payload) = payload(&batch, LIMIT) {
            assert!(payload.bytes().len() <= LIMIT.max(bytes.len()));
            let read = payload.records().filter(Result::is_ok).count();
            assert!(walked.is_err() || read == seen, "the partial reader saw {seen} records, the full one {read}");
        }
    }
    let codec = CODECS.get(usize::from(rules_byte & 7)).copied();
    let rules = Rules {
        compression: codec.map_or(TargetCompression::Producer, |codec| TargetCompression::Codec { codec, level: None }),
        compacted: rules_byte & 0x20 != 0,
        timestamp_type: if rules_byte & 0x40 == 0 { TimestampType::CreateTime } else { TimestampType::LogAppendTime },
        max_decompressed_bytes: LIMIT,
        ..Rules::default()
    };
    let Ok(validated) = validate(&bytes, &rules, Timestamp(1_700_000_000_000)) else { return false };
    let mut accepted = 0;
    for batch in Batches::new(&validated.bytes) {
        let batch = batch.expect("an accepted batch should be complete");
        batch.check_crc().expect("an accepted batch should have a correct checksum");
        let payload = payload(&batch, LIMIT).expect("an accepted batch should decompress");
        assert!(payload.records().all(|record| record.is_ok()), "an accepted batch should have only valid records");
        accepted += 1;
    }
    assert_eq!(accepted, validated.batches.len(), "the number of batches should be reported correctly");
    true
}

/// Sets the correct checksum of each batch, so that the code after the CRC check is reached.
fn fix_checksums(bytes: &mut [u8]) {
    let mut rest = bytes;
    while let Some(length) = rest.get(8..12).and_then(|field| field.first_chunk()) {
        let Some(end) = usize::try_from(i32::from_be_bytes(*length)).ok().and_then(|length| length.checked_add(12))
        else {
            return;
        };
        let Some((batch, after)) = rest.split_at_mut_checked(end) else { return };
        if let Some((head, checked)) = batch.split_at_mut_checked(21)
            && let Some(crc) = head.get_mut(17..21)
        {
            crc.copy_from_slice(&crc32c(checked).to_be_bytes());
        }
        rest = after;
    }
}
