//! General settings of the node: id, threads, message size, compression, fetch limits.

use crate::key::keys;
use crate::validator::{Validator, any, at_least, between, list};

keys! {
    pub(crate) ROWS;
    "broker.id" Int "-1" any(), High ReadOnly,
        "The older name of node.id. If both are set they must be equal.";
    "message.max.bytes" Int "1048588" at_least(0), High ClusterWide,
        "Largest record batch that is accepted, in bytes, after compression. Topics override it with max.message.bytes.";
    "max.decompressed.message.bytes" Int "2147483639" between(1.0, 2147483639.0), Medium ClusterWide,
        "Maximum size of a record of a compressed batch, after decompression.";
    "num.io.threads" Int "8" at_least(1), High ClusterWide,
        "Threads that work on requests. Kept for compatibility; a dynamic update can at most halve or double the value.";
    "num.replica.alter.log.dirs.threads" Int null any(), High ReadOnly,
        "Threads that move replicas between log directories; the default is one per directory.";
    "background.threads" Int "10" at_least(1), High ClusterWide,
        "Threads for housekeeping.";
    "request.timeout.ms" Int "30000" any(), High ReadOnly,
        "Timeout of this node's requests to other nodes.";
    "socket.connection.setup.timeout.ms" Long "10000" any(), Medium ReadOnly,
        "Timeout of the first attempt to connect to another node.";
    "socket.connection.setup.timeout.max.ms" Long "30000" any(), Medium ReadOnly,
        "Maximum timeout for connecting to another node. The timeout doubles with each failure, up to this value.";
    "config.providers" List "" list(), Low ClusterWide,
        "Config providers, which supply values such as secrets. Each has settings under config.providers.NAME.";
    "authorizer.class.name" String "" Validator::NonNull, Low ReadOnly,
        "Java class of the authorizer. If it is empty, all operations are permitted.";
    "early.start.listeners" List null Validator::List { of: &[], empty: true, null: true }, High ReadOnly,
        "Listeners that open before the authorizer is ready; the default is the controller listeners.";
    "broker.rack" String null any(), Medium ReadOnly,
        "Rack of this broker, such as an availability zone. Replicas are spread over racks, and consumers can fetch from a replica in their own rack.";
    "controlled.shutdown.enable" Boolean "true" any(), Medium ReadOnly,
        "Moves leadership to other brokers before this one shuts down.";
    "delete.topic.enable" Boolean "true" any(), High ReadOnly,
        "Permits the deletion of topics.";
    "compression.type" String "producer" Validator::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), High ClusterWide,
        "Compression of stored batches: producer keeps the producer's codec; otherwise gzip, snappy, lz4, zstd or uncompressed.";
    "compression.gzip.level" Int "-1" Validator::GzipLevel, Medium ClusterWide,
        "Compression level if compression.type is gzip; -1 is the codec's own default.";
    "compression.lz4.level" Int "9" between(1.0, 17.0), Medium ClusterWide,
        "Compression level if compression.type is lz4.";
    "compression.zstd.level" Int "3" between(-131072.0, 22.0), Medium ClusterWide,
        "Compression level if compression.type is zstd; negative levels are faster.";
    "max.incremental.fetch.session.cache.slots" Int "1000" at_least(0), Medium ReadOnly,
        "Maximum number of incremental fetch sessions. Without a session, each fetch lists all partitions.";
    "fetch.max.bytes" Int "57671680" at_least(1024), Medium ReadOnly,
        "Maximum size of a fetch response in bytes. The first batch is returned even if it is larger.";
    "max.request.partition.size.limit" Int "2000" at_least(1), Medium ReadOnly,
        "Maximum number of partitions in a DescribeTopicPartitions response.";
    "unstable.api.versions.enable" Boolean "false" any(), High ReadOnly internal,
        "Offers versions of requests that are still being developed. For developers.";
    "unstable.feature.versions.enable" Boolean "false" any(), High ReadOnly internal,
        "Offers levels of features that are still being developed. For developers.";
}
