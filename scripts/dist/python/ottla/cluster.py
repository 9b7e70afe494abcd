"""Drives `ottla run --control`."""

from __future__ import annotations

import importlib.metadata
import json
import os
import shutil
import subprocess
import sys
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
    `users` maps names to passwords. It, `apply`, `tls` and `acls` are the options of `ottla run`.
    """

    bootstrap_servers: str
    nodes: list[Node]
    variables: dict[str, str | None]
    """The environment variables that lead a program to this cluster. Those that are None must be removed."""
    warnings = ""
    """What the nodes have warned of, once the cluster is closed."""

    def __init__(
        self,
        nodes: int = 1,
        *,
        topics: Mapping[str, int] | None = None,
        overrides: Mapping[str, str | int | bool] | None = None,
        apply: str | os.PathLike[str] | None = None,
        users: Mapping[str, str] | None = None,
        tls: bool = False,
        acls: bool = False,
    ) -> None:
        self._users = dict(users or {})
        if any(":" in name for name in self._users):
            raise OttlaError("the name of a user must not have a colon")
        command = [str(program()), "run", "--control", f"--nodes={nodes}"]
        command += [f"--topic={name}:{partitions}" for name, partitions in (topics or {}).items()]
        command += [f"--override={key}={value}" for key, value in (overrides or {}).items()]
        command += [f"--user={name}:{password}" for name, password in self._users.items()]
        command += [flag for flag, is_set in (("--tls", tls), ("--acls", acls)) if is_set]
        if apply is not None:
            command.append(f"--apply={os.fspath(apply)}")
        self._errors = tempfile.TemporaryFile()  # noqa: SIM115 - `close` closes it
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

    def environ(self) -> dict[str, str]:
        """Returns the environment for a program that is to use this cluster."""
        return {name: value for name, value in {**os.environ, **self.variables}.items() if value is not None}

    def client_config(self, user: str | None = None) -> dict[str, str]:
        """Returns the settings of a librdkafka client, with the login of this user or of the first."""
        path = Path(str(self.variables["KCAT_CONFIG"]))
        if user is not None:
            if user not in self._users:
                raise OttlaError(f"the cluster was not started with the user {user!r}")
            path = path.with_name(f"{user}.conf")
        return dict(line.split("=", 1) for line in path.read_text("utf-8").split("\n") if line)

    def keep_logs(self) -> Path | None:
        """Copies the nodes' logs to a new temporary directory, which stays. Returns None if the cluster has ended."""
        if self._process.poll() is not None:
            return None
        folder = Path(tempfile.mkdtemp(prefix="ottla-logs-"))
        for node in self.nodes:
            shutil.copy(node.log, folder)
        return folder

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
        """Ends all nodes, removes their data, and prints their warnings on stderr."""
        if not self._errors.closed:
            self._process.terminate()
            self._process.communicate()
            self.warnings = self._stderr()
            self._errors.close()
            sys.stderr.write(self.warnings)

    def __enter__(self) -> Cluster:  # noqa: PYI034 - `Self` needs Python 3.11
        return self

    def __exit__(self, _kind: object, error: object, _traceback: object) -> None:
        try:
            if isinstance(error, Exception) and (folder := self.keep_logs()):
                print(f"the nodes' logs are kept in {folder}", file=sys.stderr)
        finally:
            self.close()

    def _stderr(self) -> str:
        self._errors.seek(0)
        return self._errors.read().decode(errors="replace")

    def _ask(self, request: str) -> None:
        if self._process.poll() is not None:
            raise OttlaError("the cluster has ended")
        print(request, file=self._process.stdin, flush=True)
        self._read()

    def _read(self) -> None:
        line = self._process.stdout.readline() if self._process.stdout else ""
        if not line:
            raise OttlaError(self._stderr().strip() or "the cluster has ended")
        state = json.loads(line)
        self.bootstrap_servers = state["bootstrap_servers"]
        self.variables = state["environment"]
        self.nodes = [Node(it["id"], it["address"], it["pid"], Path(it["log"])) for it in state["nodes"]]
        if state["error"]:
            raise OttlaError(state["error"])
