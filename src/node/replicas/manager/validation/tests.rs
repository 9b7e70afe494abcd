//! Counts the bytes that validations decompress.

use model::batch::{BatchBuilder, BatchSettings, Compression};
use model::{SchemaDemand, SubjectStrategy};

use super::*;
use crate::tests::TestBroker;

const CODECS: [Compression; 4] = [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
const VALUE_BYTES: usize = 16 << 10;

/// A compressed batch, and the size of its records.
struct Sample {
    bytes: Bytes,
    record_bytes: usize,
}

/// Returns a batch of about `kib` KiB. Each value has random bytes and then zeros, so that it compresses by about
/// `ratio`. Snappy cannot compress by much more than 20, so its batches fall short of that ratio and are larger.
fn sample(compression: Compression, ratio: usize, kib: usize) -> Sample {
    let mut builder = BatchBuilder::new(BatchSettings { compression, level: Some(1), ..BatchSettings::default() });
    let mut noise = 1u64;
    let mut value = vec![0; VALUE_BYTES];
    for _ in 0..((kib << 10) * ratio).div_ceil(VALUE_BYTES) {
        for word in value[..VALUE_BYTES / ratio].as_chunks_mut().0 {
            noise = (noise ^ (noise >> 29)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            *word = noise.to_le_bytes();
        }
        builder.append(None, Some(&value), &[], host::clock::now());
    }
    let record_bytes = builder.uncompressed_len() - model::batch::HEADER_LENGTH;
    Sample { bytes: builder.build().unwrap(), record_bytes }
}

fn partition(broker: &TestBroker, name: &str, schemas: SchemaDemand) -> Arc<Partition> {
    let partition = broker.create(name, &[1], &[1]);
    partition.rules.store(Arc::new(Rules { schemas, max_message_bytes: usize::MAX, ..Rules::default() }));
    partition
}

/// Validates a request with one batch, and returns how many times its records were decompressed.
async fn passes(partition: &Partition, sample: &Sample, ratios: &CompressionRatios) -> f64 {
    let thread = Thread::for_batches([(&sample.bytes[..], ratios.of(partition.topic_id))].into_iter());
    let mut validator = Validator::new(thread, true, ratios);
    let validation = validator.validate(partition, &sample.bytes).await;
    assert!(validation.outcome.is_ok());
    assert_eq!(validation.tags.is_none(), partition.rules.load().schemas.is_none());
    validator.decompressed_bytes as f64 / sample.record_bytes as f64
}

#[tokio::test]
async fn the_batches_of_a_steady_producer_are_decompressed_once() {
    let broker = TestBroker::new();
    let plain = partition(&broker, "plain", SchemaDemand::default());
    let with_schemas = partition(&broker, "schemas", SchemaDemand { key: None, value: Some(SubjectStrategy::Topic) });
    for codec in CODECS {
        for compression_ratio in [2, 4, 20] {
            for kib in [4, 12, 24, 48, 160, 256, 900] {
                let sample = sample(codec, compression_ratio, kib);
                let case = format!("{codec:?}, ratio {compression_ratio}, {kib} KiB");
                let ratios = CompressionRatios::default();
                // Only a topic's first batch may be begun twice. So any ten batches take at most 1.1 passes each.
                assert!(passes(&plain, &sample, &ratios).await <= 2.0, "{case}");
                assert!(passes(&with_schemas, &sample, &ratios).await <= 2.0, "{case}, with schemas");
                assert_eq!(passes(&plain, &sample, &ratios).await, 1.0, "{case}");
                assert_eq!(passes(&with_schemas, &sample, &ratios).await, 1.0, "{case}, with schemas");
            }
        }
    }
}

#[tokio::test]
async fn a_producer_whose_batches_vary_has_them_decompressed_once() {
    let broker = TestBroker::new();
    let partition = partition(&broker, "t", SchemaDemand::default());
    let samples = [(5, 200), (1, 4), (2, 100), (6, 180), (4, 256)].map(|(by, kib)| sample(Compression::Zstd, by, kib));
    let ratios = CompressionRatios::default();
    assert!(passes(&partition, &samples[3], &ratios).await > 1.5, "the first batch should be underestimated");
    for sample in samples.iter().cycle().take(15) {
        assert_eq!(passes(&partition, sample, &ratios).await, 1.0);
    }
}
