//! Reimplements the clients' default partitioners, to check independently that each key is in the right partition.

use anyhow::{Result, bail};

/// Default partitioner of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioner {
    /// Murmur2 with the sign bit cleared, modulo the partition count: the Java client and most others.
    Murmur2,
    /// CRC-32 modulo the partition count: librdkafka's `consistent_random`.
    Crc32,
    /// The absolute value of the signed FNV-1a hash, modulo the partition count: sarama.
    Fnv1a,
    /// Ignores keys: one record to each partition in turn.
    RoundRobin,
}

impl Partitioner {
    /// Checks that each key is in the partition that this partitioner chooses.
    ///
    /// # Errors
    /// A key is in the wrong partition.
    pub fn check(self, keys_by_partition: &[Vec<Vec<u8>>]) -> Result<()> {
        let count = keys_by_partition.len();
        for (partition, keys) in keys_by_partition.iter().enumerate() {
            if self == Self::RoundRobin {
                let total: usize = keys_by_partition.iter().map(Vec::len).sum();
                if keys.len() != total / count {
                    bail!("partition {partition} has {} of {total} records, which is not round-robin", keys.len());
                }
                continue;
            }
            for key in keys {
                let expected = self.partition_of(key, count);
                if expected != partition {
                    let key = String::from_utf8_lossy(key);
                    bail!("{key} is in partition {partition}, but {self:?} maps it to {expected}");
                }
            }
        }
        Ok(())
    }

    fn partition_of(self, key: &[u8], partitions: usize) -> usize {
        let to_usize = |hash: u32| usize::try_from(hash).unwrap_or_default();
        match self {
            Self::Murmur2 => to_usize(murmur2(key) & 0x7fff_ffff) % partitions,
            Self::Crc32 => to_usize(crc32(key)) % partitions,
            Self::Fnv1a => {
                let modulus = i32::try_from(partitions).unwrap_or(i32::MAX);
                to_usize((fnv1a(key).cast_signed() % modulus).unsigned_abs())
            }
            Self::RoundRobin => 0,
        }
    }
}

fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum()
}

fn fnv1a(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

/// Austin Appleby's Murmur2 with Apache Kafka's seed (`org.apache.kafka.common.utils.Utils.murmur2`).
fn murmur2(bytes: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let mut hash = 0x9747_b28c ^ u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    let (words, rest) = bytes.as_chunks::<4>();
    for word in words {
        let mut k = u32::from_le_bytes(*word).wrapping_mul(M);
        k ^= k >> 24;
        hash = hash.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    if !rest.is_empty() {
        let tail = rest.iter().rev().fold(0, |tail, byte| tail << 8 | u32::from(*byte));
        hash = (hash ^ tail).wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ hash >> 15
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The Murmur2 values are from Apache Kafka's `UtilsTest.testMurmur2`.
    #[test]
    fn the_hashes_have_known_values() {
        for (text, expected) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(text.as_bytes()).cast_signed(), expected, "{text}");
        }
        assert_eq!(crc32(b"123456789"), 0xcbf4_3926);
        assert_eq!(fnv1a(b"foobar"), 0xbf9c_f968);
    }
}
