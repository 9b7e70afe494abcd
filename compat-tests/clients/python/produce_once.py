"""Writes a record to each topic with librdkafka, and prints the outcomes: ADDRESS PROPERTIES_FILE TOPIC..."""

import sys
from pathlib import Path

from confluent_kafka import Producer


def report(error, record):
    print(f"{record.topic()}: {error.name() if error else 'stored'}")


address, file, *topics = sys.argv[1:]
settings = dict(line.split("=", 1) for line in Path(file).read_text().splitlines())
producer = Producer({"bootstrap.servers": address, **settings})
for topic in topics:
    producer.produce(topic, b"paid", on_delivery=report)
sys.exit(producer.flush(60))
