//! Lists the clients under test and the scenarios, and records which client does not support which scenario.

use super::install::Program::{self, Go, Java, Node, Python, Rust};
use super::partitioner::Partitioner::{self, Crc32, Fnv1a, Murmur2, RoundRobin};

/// The scenarios to run with each client. See `clients/README.md`.
pub const SCENARIOS: &[&str] = &[
    "none",
    "gzip",
    "snappy",
    "lz4",
    "zstd",
    "headers",
    "nulls",
    "keys",
    "time",
    "admin",
    "large",
    "batches",
    "idempotent",
    "transactions",
    "reconnect",
    "sasl-ssl",
    "mtls",
    "group",
    "group-848",
    "share",
    "history",
];

/// A client library, and the test program that runs the scenarios with it.
#[derive(Debug)]
pub struct Client {
    pub name: &'static str,
    /// The pinned version. kcat comes from the system and is not pinned, so its entry names the release that was
    /// tested.
    pub version: &'static str,
    pub program: Program,
    /// Partitioner that the client uses by default.
    pub partitioner: Partitioner,
}

const fn client(name: &'static str, version: &'static str, program: Program, partitioner: Partitioner) -> Client {
    Client { name, version, program, partitioner }
}

/// The latest release of each library. A second entry for a library is old on purpose: applications keep their clients
/// for years, and those send older versions of the requests.
pub const CLIENTS: &[Client] = &[
    client("java-4.4", "kafka-clients 4.4.0", Java("4.4.0"), Murmur2),
    client("java-3.9", "kafka-clients 3.9.2", Java("3.9.2"), Murmur2),
    client("java-2.8", "kafka-clients 2.8.2", Java("2.8.2"), Murmur2),
    client("kcat", "kcat 1.7.1", Rust("kcat"), Crc32),
    client("confluent-kafka", "confluent-kafka 2.17.0 (PyPI)", Python("confluent_kafka_client"), Crc32),
    client("rust-rdkafka", "rdkafka 0.40.0 (crates.io)", Rust("rust-rdkafka"), Crc32),
    client("kafka-python", "kafka-python 3.0.13", Python("kafka_python_client"), Murmur2),
    client("kafka-python-2.0", "kafka-python 2.0.2", Python("old_kafka_python_client"), Murmur2),
    client("aiokafka", "aiokafka 0.15.0", Python("aiokafka_client"), Murmur2),
    client("kafkajs", "kafkajs 2.2.4", Node("kafkajs"), Murmur2),
    client("platformatic", "@platformatic/kafka 2.20.0", Node("platformatic"), Murmur2),
    client("kgo", "franz-go 1.22.6", Go("kgo"), Murmur2),
    client("sarama", "sarama 1.63.0", Go("sarama"), Fnv1a),
    client("sarama-1.38", "sarama 1.38.1", Go("oldsarama"), Fnv1a),
    client("kafka-go", "kafka-go 0.4.51", Go("kafka-go"), RoundRobin),
    client("rskafka", "rskafka 0.6.0", Rust("rskafka"), Murmur2),
];

/// Scenarios that a client does not support with any broker, with the reason. The table of results shows a dash for
/// them.
pub const UNSUPPORTED: &[(&str, &str, &str)] = &[
    ("kcat", "time", "it cannot set a record's timestamp"),
    ("kcat", "admin", "it has no admin client"),
    ("kcat", "transactions", "it cannot abort a transaction"),
    ("kcat", "reconnect", "it exits when its only broker is down"),
    ("kcat", "group-848", "Debian's librdkafka 2.0 supports only the classic protocol"),
    ("java-2.8", "group-848", "it supports only the classic protocol"),
    ("kafka-python", "group-848", "it supports only the classic protocol"),
    ("kafka-python-2.0", "idempotent", "it has no idempotent producer"),
    ("kafka-python-2.0", "transactions", "it has no transactional producer"),
    ("kafka-python-2.0", "group-848", "it supports only the classic protocol"),
    ("kafka-python-2.0", "share", "it has no share consumer"),
    ("aiokafka", "group-848", "it supports only the classic protocol"),
    ("kafkajs", "group-848", "it supports only the classic protocol"),
    ("sarama", "group-848", "it supports only the classic protocol"),
    ("sarama-1.38", "zstd", "its default version of the protocol lacks zstd"),
    ("sarama-1.38", "transactions", "it gives up while a new coordinator loads, also on Apache Kafka"),
    ("sarama-1.38", "group-848", "it supports only the classic protocol"),
    ("sarama-1.38", "share", "it has no share consumer"),
    ("kafka-go", "group-848", "it supports only the classic protocol"),
    ("kafka-go", "idempotent", "it has no idempotent producer"),
    ("kafka-go", "transactions", "it has no transactional producer"),
    ("platformatic", "transactions", "it filters out aborted records only as a group member"),
    ("rskafka", "keys", "it has no partitioner"),
    ("rskafka", "admin", "it cannot read or alter configs, or add partitions"),
    ("rskafka", "idempotent", "it has no idempotent producer"),
    ("rskafka", "transactions", "it has no transactional producer"),
    ("rskafka", "group", "it has no groups"),
    ("rskafka", "group-848", "it has no groups"),
    ("java-3.9", "share", "it has no share consumer"),
    ("java-2.8", "share", "it has no share consumer"),
    ("kcat", "share", "it has no share consumer"),
    ("rust-rdkafka", "share", "it has no share consumer"),
    ("kafka-python", "share", "it has no share consumer"),
    ("aiokafka", "share", "it has no share consumer"),
    ("kafkajs", "share", "it has no share consumer"),
    ("platformatic", "share", "it has no share consumer"),
    ("sarama", "share", "it has no share consumer"),
    ("kafka-go", "share", "it has no share consumer"),
    ("rskafka", "share", "it has no share consumer"),
];

/// The topics of the scenario `history` that a client cannot read on Apache Kafka either, with the reason. With
/// `--against kafka`, the client must fail on each of them.
pub const UNREADABLE: &[(&str, &[&str], &str)] = &[
    ("kafka-python-2.0", TRANSACTIONAL, "it delivers transaction markers as records"),
    ("kafka-go", TRANSACTIONAL, "it delivers transaction markers as records"),
    ("rskafka", &["transactions"], "it delivers aborted records"),
    ("rskafka", &["compacted-transactions"], "it cannot decode a transaction marker that compaction has rewritten"),
    ("rskafka", &["thinned"], "it stalls if a segment ends with a batch whose last record was compacted away"),
];

const TRANSACTIONAL: &[&str] = &["transactions", "compacted-transactions"];

/// Scenarios that Ottla does not support yet, with the reason. They run only against Apache Kafka. The list may only
/// shrink.
pub const NOT_YET: &[(&str, &str)] = &[];

/// Returns the reason if the client does not support the scenario.
pub fn unsupported_reason(client: &str, scenario: &str) -> Option<&'static str> {
    UNSUPPORTED.iter().find(|(name, what, _)| (*name, *what) == (client, scenario)).map(|(_, _, reason)| *reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lists_have_only_known_clients_and_scenarios() {
        for (name, scenario, _) in UNSUPPORTED {
            assert!(CLIENTS.iter().any(|it| it.name == *name), "{name}");
            assert!(SCENARIOS.contains(scenario), "{scenario}");
        }
        assert!(NOT_YET.iter().all(|(scenario, _)| SCENARIOS.contains(scenario)));
    }
}
