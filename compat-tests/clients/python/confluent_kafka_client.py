"""confluent-kafka, librdkafka's Python binding."""

import sys

from confluent_kafka import AcknowledgeType, Consumer, KafkaError, KafkaException, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic

from contract import CERTIFICATES, SCENARIO, TIMEOUT, Record, main

REBALANCED = (
    KafkaError.REBALANCE_IN_PROGRESS,
    KafkaError.ILLEGAL_GENERATION,
    KafkaError.STALE_MEMBER_EPOCH,
    KafkaError.UNKNOWN_MEMBER_ID,
    KafkaError._NO_OFFSET,
    KafkaError._ASSIGNMENT_LOST,
)


def security():
    if SCENARIO == "sasl-ssl":
        return {
            "security.protocol": "sasl_ssl",
            "ssl.ca.location": f"{CERTIFICATES}/ca.pem",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": "alice",
            "sasl.password": "secret",
        }
    if SCENARIO == "mtls":
        return {
            "security.protocol": "ssl",
            "ssl.ca.location": f"{CERTIFICATES}/ca.pem",
            "ssl.certificate.location": f"{CERTIFICATES}/client.pem",
            "ssl.key.location": f"{CERTIFICATES}/client-key.pem",
        }
    return {}


class Client:
    def __init__(self, address):
        self.common = {"bootstrap.servers": address} | security()
        self.producers = {}
        # A group id is required even without a subscription.
        self.consumer = Consumer(
            self.common | {"group.id": "assigned", "enable.auto.commit": False, "check.crcs": True}
        )
        self.admin = AdminClient(self.common)

    def producer(self, codec, idempotent):
        if (codec, idempotent) not in self.producers:
            settings = {"compression.type": codec, "enable.idempotence": idempotent, "linger.ms": 50, "acks": "all"}
            self.producers[codec, idempotent] = Producer(self.common | settings)
        return self.producers[codec, idempotent]

    def send(self, topic, partition, records, codec="none", idempotent=False):
        producer, errors = self.producer(codec, idempotent), []
        for it in records:
            more = {}
            if partition is not None:
                more["partition"] = partition
            if it.timestamp is not None:
                more["timestamp"] = it.timestamp
            producer.produce(
                topic,
                it.value,
                it.key,
                headers=list(it.headers),
                on_delivery=lambda error, _: error and errors.append(error),
                **more,
            )
            producer.poll(0)
        if producer.flush(TIMEOUT) or errors:
            raise AssertionError(f"not delivered: {errors[:3]}")

    def begin_transactions(self, topic):
        self.transactional = Producer(self.common | {"transactional.id": topic})
        self.transactional.init_transactions(TIMEOUT)

    def transaction(self, topic, partition, records, commit):
        self.transactional.begin_transaction()
        for it in records:
            self.transactional.produce(topic, it.value, it.key, partition)
        self.transactional.flush(TIMEOUT)
        (self.transactional.commit_transaction if commit else self.transactional.abort_transaction)(TIMEOUT)

    def read(self, topic, partition, offset, count):
        self.consumer.assign([TopicPartition(topic, partition, offset)])
        seen = []
        while len(seen) < count:
            messages = self.consumer.consume(count - len(seen), TIMEOUT)
            if not messages:
                raise AssertionError(f"{len(seen)} of {count} records after {TIMEOUT} s")
            for it in messages:
                if it.error():
                    raise KafkaException(it.error())
                seen.append(Record(it.key(), it.value(), it.headers() or (), it.timestamp()[1], it.offset()))
        return seen

    def ends(self, topic, partition):
        return self.consumer.get_watermark_offsets(TopicPartition(topic, partition), TIMEOUT)

    def offsets_of(self, topic, partition, times):
        found = []
        for time in times:
            [it] = self.consumer.offsets_for_times([TopicPartition(topic, partition, time)], TIMEOUT)
            found.append(it.offset if it.offset >= 0 else None)
        return found

    def create(self, topic, partitions, configs):
        self.admin.create_topics([NewTopic(topic, partitions, 1, config=configs)])[topic].result(TIMEOUT)

    def partitions(self, topic):
        found = self.admin.list_topics(timeout=TIMEOUT).topics.get(topic)
        return len(found.partitions) if found else None

    def config(self, topic, key):
        resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
        return self.admin.describe_configs([resource])[resource].result(TIMEOUT)[key].value

    def alter(self, topic, key, value):
        entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource(ConfigResource.Type.TOPIC, topic, incremental_configs=[entry])
        self.admin.incremental_alter_configs([resource])[resource].result(TIMEOUT)

    def grow(self, topic, partitions):
        self.admin.create_partitions([NewPartitions(topic, partitions)])[topic].result(TIMEOUT)

    def drop(self, topic):
        self.admin.delete_topics([topic])[topic].result(TIMEOUT)

    def join(self, topic, protocol):
        settings = {"group.id": topic, "group.protocol": protocol, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
        if protocol == "classic":
            settings["heartbeat.interval.ms"] = 300
        self.member = Consumer(self.common | settings)
        self.member.subscribe([topic])

    def poll(self):
        seen = self.member.consume(1000, 0.2)
        return [(it.partition(), it.offset(), it.value()) for it in seen if not it.error()]

    def commit(self):
        try:
            self.member.commit(asynchronous=False)
        except KafkaException as error:
            # After a rebalance, the new owner of the partition reads the records again.
            if error.args[0].code() not in REBALANCED:
                raise

    def leave(self):
        self.member.close()

    def close(self):
        self.consumer.close()


def share(address, topic):
    done = set()
    with ShareConsumer({"bootstrap.servers": address, "group.id": topic, "share.acknowledgement.mode": "explicit"}) as member:
        member.subscribe([topic])
        while len(done) < 100:
            for it in member.poll(0.2):
                offset = it.offset()
                if (offset, it.delivery_count()) == (3, 1):
                    member.acknowledge(it, AcknowledgeType.RELEASE)
                    continue
                seen = (it.value(), it.delivery_count())
                assert seen == (f"job {offset}".encode(), 2 if offset == 3 else 1), (offset, seen)
                member.acknowledge(it, AcknowledgeType.REJECT if offset == 7 else AcknowledgeType.ACCEPT)
                done.add(offset)
            errors = member.commit_sync(TIMEOUT)
            assert not any(errors.values()), errors


if __name__ == "__main__":
    if SCENARIO == "share":
        share(*sys.argv[1:3])
    else:
        main(Client)
