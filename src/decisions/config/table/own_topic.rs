//! The topic keys that Apache Kafka 4.4 lacks. DescribeConfigs lists them only where they are set.

use crate::key::keys;
use crate::validator::{Validator, any};

const STRATEGY: Validator = Validator::OneOf(&[
    "TopicNameStrategy",
    "RecordNameStrategy",
    "TopicRecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicNameStrategy",
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
]);

keys! {
    pub(super) ROWS;
    "confluent.key.schema.validation" Boolean "false" any(), Medium Resource internal,
        "Whether each key must have the id of a schema that the built-in registry has for this topic.";
    "confluent.value.schema.validation" Boolean "false" any(), Medium Resource internal,
        "Whether each value must have the id of a schema that the built-in registry has for this topic.";
    "confluent.key.subject.name.strategy" String "TopicNameStrategy" STRATEGY, Low Resource internal,
        "How the subject of a key is named: TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy.";
    "confluent.value.subject.name.strategy" String "TopicNameStrategy" STRATEGY, Low Resource internal,
        "How the subject of a value is named: TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy.";
}
