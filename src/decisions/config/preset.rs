//! The default settings for a node that is started without a configuration file, inside or outside a container.

use sorting::Collect as _;

use crate::Settings;

/// The setting that lets a leader which is alone in its ISR answer acks=all without a sync, as Kafka does. The value is
/// Kafka's default. It is meant for clusters whose data is thrown away.
pub const WITHOUT_SYNCS: (&str, &str) = ("log.flush.interval.messages", "9223372036854775807");

/// Returns the settings of a single-node cluster, which `ottla` uses if it is given no configuration file: broker and
/// controller in one process, listeners on 127.0.0.1 only, data in `./ottla-data`, replication factor 1. The other
/// values are those of Kafka's quickstart.
pub fn single_node() -> Settings {
    of_one_node([
        ("listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093"),
        ("controller.quorum.bootstrap.servers", "127.0.0.1:9093"),
        ("log.dirs", "./ottla-data"),
    ])
}

/// Returns the settings for a container that is given no configuration. They match the image `apache/kafka`: listeners
/// on all interfaces, advertised as `localhost`. The caller chooses the log directory.
pub fn container() -> Settings {
    of_one_node([
        ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
        ("advertised.listeners", "PLAINTEXT://localhost:9092"),
        ("controller.quorum.voters", "1@localhost:9093"),
    ])
}

/// Returns `settings` plus the settings that every single-node cluster needs.
fn of_one_node<const N: usize>(settings: [(&str, &str); N]) -> Settings {
    let common = [
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("controller.listener.names", "CONTROLLER"),
        ("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
        ("offsets.topic.replication.factor", "1"),
        ("transaction.state.log.replication.factor", "1"),
        ("transaction.state.log.min.isr", "1"),
    ];
    common.into_iter().chain(settings).map(|(name, value)| (name.to_owned(), value.to_owned())).collect_map()
}
