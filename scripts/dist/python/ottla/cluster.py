"""Drives `ottla run --control`."""

from __future__ import annotations

import importlib.metadata
import json
import subprocess
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path


class OttlaError(RuntimeError):
    """The cluster did not start, or refused a request."""


@dataclass(frozen=True)
class Node:
    """A broker at one moment. `pid` is None if it is down."""

    id: int
    address: str
    pid: int | None
    log: Path


def program() -> Path:
    """Returns the `ottla` that was installed with this package, whether or not it is in PATH."""
    for file in importlib.metadata.files("ottla") or []:
        if file.name == "ottla":
            return Path(file.locate()).resolve()
    raise OttlaError("the package ottla was installed without its program")


class Cluster:
    """Brokers on free ports of 127.0.0.1. They and their data are gone after `close`, or when this process ends.

    `topics` maps the names of topics to their numbers of partitions. `overrides` has keys of `server.properties`.
    """

    bootstrap_servers: str
    nodes: list[Node]

    def __init__(
        self,
        nodes: int = 1,
        *,
        topics: Mapping[str, int] | None = None,
        overrides: Mapping[str, str | int | bool] | None = None,
    ) -> None:
        command = [str(program()), "run", "--control", f"--nodes={nodes}"]
        command += [f"--topic={name}:{partitions}" for name, partitions in (topics or {}).items()]
        command += [f"--override={key}={value}" for key, value in (overrides or {}).items()]
        self._errors = tempfile.TemporaryFile("a+")  # noqa: SIM115 - `close` closes it
        # In a session of its own, the cluster outlives Ctrl-C until the fixtures that use it are torn down.
        self._process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            text=True,
            start_new_session=True,
        )
        try:
            self._read()
        except BaseException:
            self.close()
            raise

    def kill(self, node_id: int) -> None:
        """Ends a node with SIGKILL. Ids start at 1."""
        self._ask(f"kill {node_id:d}")

    def stop(self, node_id: int) -> None:
        """Shuts a node down cleanly."""
        self._ask(f"stop {node_id:d}")

    def start(self, node_id: int) -> None:
        """Starts a node again, with its address and data. Waits until it serves, if most controllers are up."""
        self._ask(f"start {node_id:d}")

    def close(self) -> None:
        """Ends all nodes and removes their data."""
        if not self._errors.closed:
            self._process.terminate()
            self._process.communicate()
            self._errors.close()

    def __enter__(self) -> Cluster:  # noqa: PYI034 - `Self` needs Python 3.11
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _ask(self, request: str) -> None:
        if self._process.poll() is not None:
            raise OttlaError("the cluster has ended")
        print(request, file=self._process.stdin, flush=True)
        self._read()

    def _read(self) -> None:
        line = self._process.stdout.readline() if self._process.stdout else ""
        if not line:
            self._errors.seek(0)
            raise OttlaError(self._errors.read().strip() or "the cluster has ended")
        state = json.loads(line)
        self.bootstrap_servers = state["bootstrap_servers"]
        self.nodes = [Node(it["id"], it["address"], it["pid"], Path(it["log"])) for it in state["nodes"]]
        if state["error"]:
            raise OttlaError(state["error"])
