"""Writes a topic that is hard to back up, and judges its restored copy: ADDRESS REGISTRY_URL STEP TOPIC.

`write` fills the source and saves what a consumer sees in `expected.json`. `occupy` uses up the first ids of the
target's registry. `read` compares a topic of the target with that file.
"""

import json
import sys
import time
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, OFFSET_STORED, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

ADDRESS, URL, STEP, TOPIC = sys.argv[1:]
REGISTRY = SchemaRegistryClient({"url": URL})
CONTEXT = SerializationContext(TOPIC, MessageField.VALUE)
EXPECTED = Path("expected.json")
PARTITIONS = [0, 1]
TIMEOUT = 60
Record = dict[str, Any]


def schema(name: str, fields: list[Record], references: list[SchemaReference]) -> Schema:
    return Schema(json.dumps({"type": "record", "name": name, "fields": fields}), "AVRO", references)


def consumer(group: str) -> Consumer:
    settings = {"enable.auto.commit": False, "enable.partition.eof": True, "auto.offset.reset": "error"}
    return Consumer({"bootstrap.servers": ADDRESS, "group.id": group, "isolation.level": "read_committed", **settings})


def consume(partition: int, group: str = "", start: int = OFFSET_BEGINNING) -> list[tuple[int, Record]]:
    """Returns the records from `start` to the end of a partition, each with its offset."""
    client = consumer(group or "judge")
    client.assign([TopicPartition(TOPIC, partition, start)])
    deserialize = AvroDeserializer(REGISTRY)
    records: list[tuple[int, Record]] = []
    while True:
        message = client.poll(TIMEOUT)
        assert message is not None, f"partition {partition} does not end"
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            client.close()
            return records
        record = {
            "key": message.key().decode(),
            "value": deserialize(message.value(), CONTEXT),
            "headers": [[name, value.decode()] for name, value in message.headers()],
            "timestamp": message.timestamp()[1],
        }
        records.append((message.offset(), record))


def write() -> None:
    admin = AdminClient({"bootstrap.servers": ADDRESS})
    configs = {"cleanup.policy": "compact,delete", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.001"}
    admin.create_topics([NewTopic(TOPIC, len(PARTITIONS), config=configs)])[TOPIC].result()
    REGISTRY.register_schema("money", schema("Money", [{"name": "cents", "type": "long"}], []))
    money = [SchemaReference("Money", "money", 1)]
    total = {"name": "total", "type": "Money"}
    note = {"name": "note", "type": "string", "default": ""}
    old, new = (AvroSerializer(REGISTRY, schema("Order", fields, money)) for fields in ([total], [total, note]))
    producer = Producer({"bootstrap.servers": ADDRESS, "transactional.id": "shop", "compression.type": "lz4"})
    producer.init_transactions(TIMEOUT)
    written: list[dict[str, Record]] = [{} for _ in PARTITIONS]

    def transaction(values: dict[str, Record | None], commits: bool = True) -> None:
        producer.begin_transaction()
        for partition in PARTITIONS:
            for key, value in values.items():
                stored = (new if value and "note" in value else old)(value, CONTEXT)
                timestamp = time.time_ns() // 1_000_000 - 1_000
                producer.produce(TOPIC, stored, key, partition, timestamp=timestamp, headers=[("of", key)])
                if commits:
                    record = {"key": key, "value": value, "headers": [["of", key]], "timestamp": timestamp}
                    written[partition][key] = record
        assert producer.flush(TIMEOUT) == 0
        (producer.commit_transaction if commits else producer.abort_transaction)(TIMEOUT)

    transaction({f"k{n}": {"total": {"cents": n}} for n in range(60)})
    transaction({f"k{n}": {"total": {"cents": -1}} for n in range(0, 60, 2)}, commits=False)
    transaction({f"k{n}": {"total": {"cents": 450}, "note": "again"} for n in range(0, 60, 3)})
    transaction({"k7": None})
    # New records roll the segments. Once each key is left only once, further compaction changes nothing.
    deadline = time.monotonic() + TIMEOUT
    while any(len(consume(partition)) != len(written[partition]) for partition in PARTITIONS):
        assert time.monotonic() < deadline, "the topic is not compacted"
        transaction({f"filler{len(written[0])}": {"total": {"cents": 0}}})
    transaction({"never": {"total": {"cents": -2}}}, commits=False)
    transaction({"last": {"total": {"cents": 1}, "note": "ünï"}})
    for future in admin.delete_records([TopicPartition(TOPIC, partition, 5) for partition in PARTITIONS]).values():
        future.result()

    logs = [consume(partition) for partition in PARTITIONS]
    for partition, log in enumerate(logs):
        assert log[0][0] == 5 and all(record == written[partition][record["key"]] for _, record in log)
    # Offset 30 was compacted away, and 70 was aborted. `shipping` has read all of partition 1.
    groups = {"billing": [30, 70], "shipping": [logs[0][-1][0], logs[1][-1][0] + 1]}
    assert all(offset not in dict(logs[partition]) for partition, offset in enumerate(groups["billing"]))
    unread = {"": [[record for _, record in log] for log in logs]}
    for group, offsets in groups.items():
        client = consumer(group)
        client.commit(offsets=[TopicPartition(TOPIC, *pair) for pair in enumerate(offsets)], asynchronous=False)
        client.close()
        unread[group] = [
            [record for at, record in log if at >= offset] for log, offset in zip(logs, offsets, strict=True)
        ]
    EXPECTED.write_text(json.dumps(unread))


def occupy() -> None:
    for number in range(1, 5):
        refund = schema(f"Refund{number}", [{"name": "refunded", "type": "long"}], [])
        assert REGISTRY.register_schema(f"refunds{number}-value", refund) == number


def read() -> None:
    for group, partitions in json.loads(EXPECTED.read_text()).items():
        for partition, expected in enumerate(partitions):
            found = [record for _, record in consume(partition, group, OFFSET_STORED if group else OFFSET_BEGINNING)]
            assert found == expected, f"group {group!r} reads {found} in partition {partition}, not {expected}"


{"write": write, "occupy": occupy, "read": read}[STEP]()
