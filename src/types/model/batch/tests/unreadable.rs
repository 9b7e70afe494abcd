//! Compressed streams that Kafka's Java consumer cannot read. Each holds one record whose value is 200 zeros, and its
//! valid twin differs only in how it copies the zeros.

use super::hostile::wrapped;
use super::*;

const GZIP: &str = "1f8b08000000000000ff9bc70c241827300f1b0f01008a00a247d1000000";

#[test]
fn no_codec_lets_a_producer_refer_to_bytes_before_the_start() {
    let valid_gzip = "1f8b08000000000002039bc7ccc0c0c03801440e0f00008a00a247d1000000";
    let snappy = |blocks: &str| format!("82534e41505059000000000100000001{blocks}");
    let valid_snappy = snappy("00000018d101209e0300000001900300fe0100fe0100fe01001e0100");
    let lz4 = |blocks: &str| format!("04224d18604082{blocks}a9c0{}", "00".repeat(16));
    let valid_lz4 = lz4("1a0000009f9e03000000019003000100");
    let zstd = |sequence: &str| format!("28b52ffd00008d0000489e0300000001900300015409{sequence}");
    for (codec, valid, invalid) in [
        (Compression::Gzip, valid_gzip, GZIP.to_owned()),
        (Compression::Snappy, &valid_snappy, snappy("00000018d101209e0300000001900300fe2c01fe2c01fe2c011e2c01")),
        (Compression::Lz4, &valid_lz4, lz4("1a0000009f9e03000000019003002c01")),
        (Compression::Zstd, &zstd("022b4502"), zstd("082bc597")),
        // A second block refers to the first one.
        (
            Compression::Snappy,
            &valid_snappy,
            snappy("0000000b09209e03000000019003000000000ec801fe0100fe0100fe01001e0100"),
        ),
        (Compression::Lz4, &valid_lz4, lz4("0a000000909e0300000001900300110000000f0100")),
    ] {
        let validated = |hex: &str| partial_records(&wrapped(codec, 1, &from_hex(hex))).map(|records| records.len());
        assert_eq!(validated(valid), Ok(1), "{valid}");
        assert_eq!(validated(&invalid), Err(BatchError::Decompress(codec)), "{invalid}");
    }
}

#[test]
fn a_stored_gzip_batch_is_read_as_the_release_that_accepted_it_did() {
    let bytes = wrapped(Compression::Gzip, 1, &from_hex(GZIP));
    assert_eq!(text(&bytes), text(&batch_of(Compression::None, &[&[0; 200]])));
    let mut values = Vec::new();
    let read = for_each_record(&Batch::first(&bytes).unwrap(), LIMIT, |record| -> Result<(), BatchError> {
        values.push(record.value.map(<[u8]>::to_vec));
        Ok(())
    });
    assert_eq!((read, values), (Ok(()), vec![Some(vec![0; 200])]));
}

#[test]
fn an_lz4_block_that_ends_with_a_match_is_refused_unless_it_is_stored() {
    let bytes = wrapped(Compression::Lz4, 1, &from_hex("04224d186040820e0000009f9e03000000019003000100b50000000000"));
    assert_eq!(partial_records(&bytes), Err(BatchError::Decompress(Compression::Lz4)));
    assert_eq!(text(&bytes), text(&batch_of(Compression::None, &[&[0; 200]])));
}
