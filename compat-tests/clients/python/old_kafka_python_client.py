"""kafka-python 2.0. It has only the parts of its program that differ from that of the current version."""

import os
import sys

sys.path.insert(0, os.environ["OTTLA_OLD_PACKAGES"])

import six

# Since Python 3.12, the copy of six inside kafka-python cannot import this module.
sys.modules["kafka.vendor.six.moves"] = six.moves

from kafka import KafkaConsumer, KafkaProducer
from kafka.admin import ConfigResource, ConfigResourceType

import kafka_python_client
from contract import main


class Client(kafka_python_client.Client):
    def producer(self, codec, _):
        if codec not in self.producers:
            compression = None if codec == "none" else codec
            self.producers[codec] = KafkaProducer(
                **self.common, compression_type=compression, acks="all", linger_ms=50, batch_size=1 << 20
            )
        return self.producers[codec]

    def consumer(self):
        if self.the_consumer is None:
            self.the_consumer = KafkaConsumer(**self.common)
        return self.the_consumer

    def config(self, topic, key):
        [response] = self.admin().describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
        return {it[0]: it[1] for it in response.resources[0][4]}[key]


if __name__ == "__main__":
    main(Client)
