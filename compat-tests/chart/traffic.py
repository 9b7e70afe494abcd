"""A producer and a consumer group, both kcat, that connect to the bootstrap Service."""

import contextlib
import itertools
import subprocess
import threading

from kcat import kcat
from release import Release
from sandbox import HOME, LOGS
from support import Failure, expect, run, wait

TOPIC = "numbers"
GROUP = "readers"
PARTITIONS = 6


class Traffic:
    def __init__(self, release: Release, settings: dict[str, str]) -> None:
        self.release, self.kcat = release, kcat(release.bootstrap, settings)
        # The records whose writes were acknowledged.
        self.written: list[str] = []
        self._read = HOME / f"{release.namespace}.read"
        self._stopping = threading.Event()
        wait("the bootstrap Service", lambda: run(*self.kcat, "-L"))
        release.admin("topic", "create", TOPIC, f"--partitions={PARTITIONS}")
        member = ["-u", "-Xauto.offset.reset=earliest", "-Xauto.commit.interval.ms=200", "-G", GROUP, TOPIC]
        with self._read.open("w") as records, (LOGS / f"{release.namespace} consumer").open("w") as log:
            self._consumer = subprocess.Popen([*self.kcat, "-E", *member], stdout=records, stderr=log)
        self._producer = threading.Thread(target=self._produce, daemon=True)
        self._producer.start()

    def _produce(self) -> None:
        for batch in itertools.count():
            if self._stopping.wait(0.2):
                return
            records = [f"{batch}.{index}" for index in range(20)]
            partition = str(batch % PARTITIONS)
            # The partition stays the same until a write succeeds, so progress means that all of them take writes.
            while not self._write(partition, records):
                self._stopping.wait(0.2)
            self.written += records

    def _write(self, partition: str, records: list[str]) -> bool:
        with contextlib.suppress(Failure):
            options = ["-Xacks=all", "-Xmessage.timeout.ms=20000"]
            run(*self.kcat, "-P", "-t", TOPIC, "-p", partition, *options, stdin="\n".join(records) + "\n")
            return True
        return False

    def expect_progress(self) -> None:
        """Waits until each partition has taken new records, and the group has read all records up to those."""
        goal = len(self.written) + 20 * (PARTITIONS + 1)
        wait("writes to every partition", lambda: len(self.written) >= goal)
        wait("the group to read them", lambda: set(self.written[:goal]) <= set(self._read.read_text().split()))

    def finish(self) -> None:
        """Stops the clients, and checks that no acknowledged record is lost."""
        self.expect_progress()
        self._stopping.set()
        wait("the producer to stop", lambda: not self._producer.is_alive())
        self._consumer.terminate()
        self._consumer.wait()
        self.expect_stored(self.kcat)

    def expect_stored(self, client: list[str]) -> None:
        stored = wait("the topic's records", lambda: run(*client, "-C", "-e", "-t", TOPIC)).split()
        expect("lost records", set(self.written) - set(stored), set())
