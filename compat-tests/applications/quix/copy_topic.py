"""Copies a topic with Quix Streams, exactly once. The application fails at random and is restarted.

Arguments: bootstrap servers, input topic, output topic. It runs until SIGTERM.
"""

import random
import sys

from quixstreams import Application

address, source, sink = sys.argv[1:]
# Health rightly warns about a client that rejoins its group ten times.
failures_left = 6


class AtRandom(Exception):
    pass


def may_fail(value):
    global failures_left
    if failures_left and random.random() < 0.002:
        failures_left -= 1
        raise AtRandom
    return value


def run():
    app = Application(
        broker_address=address,
        consumer_group="quix",
        auto_offset_reset="earliest",
        processing_guarantee="exactly-once",
        commit_every=50,
    )
    frame = app.dataframe(app.topic(source, value_deserializer="string"))
    frame.apply(may_fail).to_topic(app.topic(sink, value_serializer="string"))
    app.run()


while True:
    try:
        run()
        break
    except AtRandom:
        pass
