"""Applications on confluent-kafka with its default settings: a transactional producer, and a serializer.

Arguments: bootstrap servers, the registry's URLs. Stdin and stdout are those of applications/kafka/Defaults.java.
"""

import json
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from itertools import count

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

SERVERS, URLS = sys.argv[1:]
PAYMENTS, EVENTS = "payments", "events"
PARTITIONS = 3
CONTEXT = SerializationContext(EVENTS, MessageField.VALUE)
PAUSE = 0.25
PATIENCE = 300

is_ending = threading.Event()


class Application(threading.Thread):
    """Repeats a step, and notes the longest time between two successes."""

    def __init__(self, name: str) -> None:
        super().__init__(name=name, daemon=True)
        self.lock = threading.Lock()
        self.last = time.monotonic()
        self.longest = 0.0

    def succeeded(self) -> None:
        with self.lock:
            now = time.monotonic()
            self.longest = max(self.longest, now - self.last)
            self.last = now

    def wait_for_success(self) -> None:
        since = time.monotonic()
        while self.last <= since:
            assert time.monotonic() < since + PATIENCE, f"timed out waiting until the {self.name} succeeds"
            time.sleep(PAUSE)

    def take_longest(self) -> str:
        with self.lock:
            longest, self.longest = self.longest, 0.0
        return f"{self.name} {longest:.1f} s"


class Transactions(Application):
    """Writes the number of each transaction to all partitions, and handles errors as librdkafka documents."""

    def __init__(self) -> None:
        super().__init__("librdkafka transactions")
        self.committed: list[int] = []
        self.aborted: list[int] = []
        # The commits of these transactions were fenced, so the producer does not know their outcome.
        self.fenced: list[int] = []
        self.replacements = 0
        self.producer = new_transactional_producer()

    def run(self) -> None:
        for number in count():
            self.transact(number)
            if self.committed[-1:] == [number] and is_ending.is_set():
                return
            time.sleep(PAUSE)

    def transact(self, number: int) -> None:
        self.producer.begin_transaction()
        try:
            for partition in range(PARTITIONS):
                self.producer.produce(PAYMENTS, str(number), partition=partition)
            retry(self.producer.commit_transaction)
        except KafkaException as exception:
            if exception.args[0].txn_requires_abort():
                self.abort(number)
            elif exception.args[0].code() == KafkaError._FENCED:
                self.fenced.append(number)
                self.replace_producer()
            else:
                raise
        else:
            self.committed.append(number)
            self.succeeded()

    def abort(self, number: int) -> None:
        self.aborted.append(number)
        try:
            retry(self.producer.abort_transaction)
        except KafkaException as exception:
            # If its AddPartitionsToTxn was lost, librdkafka aborts a transaction that no coordinator knows. Its epoch
            # is that of the last commit, so Apache Kafka too must answer INVALID_TXN_STATE.
            if exception.args[0].code() not in (KafkaError._FENCED, KafkaError.INVALID_TXN_STATE):
                raise
            self.replace_producer()

    def replace_producer(self) -> None:
        self.replacements += 1
        self.producer = new_transactional_producer()

    def verify(self) -> str:
        found: list[list[int]] = [[] for _ in range(PARTITIONS)]
        for message in read(PAYMENTS):
            found[message.partition()].append(int(message.value()))
            if all(numbers[-1:] == self.committed[-1:] for numbers in found):
                break
        expected = sorted(self.committed + [number for number in self.fenced if number in found[0]])
        assert found == [expected] * PARTITIONS, f"each partition should have the transactions {expected}: {found}"
        return f"{len(self.committed)} transactions ({len(self.aborted)} aborted, {self.replacements} new producers)"


class Serializer(Application):
    """Writes each record with a new version of its schema, because a serializer asks only once for each."""

    def __init__(self) -> None:
        super().__init__("serializer")
        self.written = 0

    def run(self) -> None:
        registry = SchemaRegistryClient({"url": URLS})
        producer = Producer({"bootstrap.servers": SERVERS})
        while not is_ending.wait(2 * PAUSE):
            field = {"name": f"field_{self.written}", "type": "long", "default": -1}
            schema = json.dumps({"type": "record", "name": "Event", "fields": [field]})
            value = AvroSerializer(registry, schema)(event(self.written), CONTEXT)
            self.succeeded()
            producer.produce(EVENTS, value, str(self.written), on_delivery=delivered)
            producer.poll(0)
            self.written += 1
        assert producer.flush(PATIENCE) == 0, "records were not sent"

    def verify(self) -> str:
        """Checks that every node's registry has the schema with which each record was written."""
        deserializers = {url: AvroDeserializer(SchemaRegistryClient({"url": url})) for url in URLS.split(",")}
        missing = set(range(self.written))
        for message in read(EVENTS):
            number = int(message.key())
            for url, deserializer in deserializers.items():
                value = deserializer(message.value(), CONTEXT)
                assert value == event(number), f"with {url}, record {number} reads {value}"
            missing.discard(number)
            if not missing:
                break
        return f"{self.written} schemas"


def new_transactional_producer() -> Producer:
    producer = Producer({"bootstrap.servers": SERVERS, "transactional.id": PAYMENTS})
    retry(producer.init_transactions)
    return producer


def event(number: int) -> dict[str, int]:
    return {f"field_{number}": number}


def delivered(error: KafkaError | None, _: Message) -> None:
    if error:
        raise KafkaException(error)


def retry(call: Callable[[], None]) -> None:
    while True:
        try:
            return call()
        except KafkaException as exception:
            if not exception.args[0].retriable():
                raise
            print(f"retrying: {exception}", file=sys.stderr)


def read(topic: str) -> Iterator[Message]:
    """Yields the committed records of a topic. The caller stops when it has all that it expects."""
    consumer = Consumer({"bootstrap.servers": SERVERS, "group.id": "verifier", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
    while True:
        message = consumer.poll(60)
        assert message is not None, f"{topic} lacks acknowledged records"
        assert not message.error(), f"{topic}: {message.error()}"
        yield message


def exit_after(error: threading.ExceptHookArgs) -> None:
    traceback.print_exception(error.exc_value)
    os._exit(1)


def main() -> None:
    threading.excepthook = exit_after
    applications = [Transactions(), Serializer()]
    for application in applications:
        application.start()
    while True:
        # The first success may answer a request from before the line on stdin.
        for application in applications * 2:
            application.wait_for_success()
        print(", ".join(application.take_longest() for application in applications), flush=True)
        if not sys.stdin.readline():
            break
    is_ending.set()
    for application in applications:
        application.join()
    print(", ".join(application.verify() for application in applications), flush=True)


main()
