//! The hashes by which Kafka's clients choose the partition of a key. The clients' defaults differ.

/// A way to choose the partition of a key. The aliases are the values of librdkafka's setting `partitioner`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Partitioner {
    /// The default of the Java client, kafka-python, KafkaJS and franz-go.
    #[default]
    #[value(alias = "murmur2_random")]
    Murmur2,
    /// The default of librdkafka, and so of kcat and of Confluent's clients for Python, Go and .NET.
    #[value(aliases = ["consistent", "consistent_random"])]
    Crc32,
    /// The default of Sarama.
    #[value(alias = "fnv1a_random")]
    Fnv1a,
}

impl Partitioner {
    /// All partitioners.
    pub const ALL: [Self; 3] = [Self::Murmur2, Self::Crc32, Self::Fnv1a];

    /// Returns the partitioner with this name or alias.
    pub fn named(name: &str) -> Option<Self> {
        clap::ValueEnum::from_str(name, false).ok()
    }

    /// Returns the name that `--partitioner` takes.
    pub fn name(self) -> &'static str {
        match self {
            Self::Murmur2 => "murmur2",
            Self::Crc32 => "crc32",
            Self::Fnv1a => "fnv1a",
        }
    }

    /// Returns the partition of a key, in a topic with `count` partitions.
    pub fn partition(self, key: &[u8], count: usize) -> i32 {
        let index = match self {
            Self::Murmur2 => client::producer::partition_for_key(key, count),
            Self::Crc32 => crc32fast::hash(key) as usize % count.max(1),
            // Sarama reads the hash as a signed number, and drops the sign.
            Self::Fnv1a => (fnv1a(key) as i32).unsigned_abs() as usize % count.max(1),
        };
        index as i32
    }
}

/// The 32-bit FNV-1a hash.
fn fnv1a(key: &[u8]) -> u32 {
    const OFFSET_BASIS: u32 = 0x811c_9dc5;
    const PRIME: u32 = 0x0100_0193;
    let mut hash = OFFSET_BASIS;
    for byte in key {
        hash = (hash ^ u32::from(*byte)).wrapping_mul(PRIME);
    }
    hash
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected partitions come from librdkafka's own functions, for a topic with 7 partitions.
    #[test]
    fn keys_get_the_partitions_that_librdkafka_chooses() {
        for (name, expected) in [
            ("murmur2_random", [5, 3, 0, 3, 0, 6]),
            ("consistent_random", [4, 6, 6, 3, 0, 3]),
            ("fnv1a_random", [6, 3, 4, 1, 6, 2]),
        ] {
            let partitioner = Partitioner::named(name).unwrap();
            let keys = ["a", "21", "foobar", "customer-1", "customer-2", "Müller"];
            assert_eq!(keys.map(|key| partitioner.partition(key.as_bytes(), 7)), expected, "{name}");
            assert_eq!(Partitioner::named(partitioner.name()), Some(partitioner));
        }
    }
}
