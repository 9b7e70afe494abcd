"""Runs one container of a pod: its restarts, probes and termination."""

import contextlib
import subprocess
import time
import urllib.request

from sandbox import LOGS, spawn
from support import Failure, Json

RESTART_DELAY = 1


class Container:
    def __init__(self, spec: Json, command: list[str], environment: dict[str, str], address: str, log: str) -> None:
        self.spec, self.command, self.environment, self.address, self.log = spec, command, environment, address, log
        self.process: subprocess.Popen[bytes] | None = None
        self.exit_codes: list[int] = []
        self.is_ready = False
        # True while the container must not be restarted.
        self.is_held = False
        # The time from the latest start of the process until the container was first ready.
        self.seconds_to_ready: float | None = None
        self._started_at = 0.0
        self._has_started = False
        self._restart_at = 0.0
        self._next_probe: dict[str, float] = {}
        self._failures: dict[str, int] = {}

    def has_succeeded(self) -> bool:
        return self.exit_codes[-1:] == [0]

    def has_failed_readiness(self) -> bool:
        return bool(self._failures.get("readinessProbe", 0) >= self.spec["readinessProbe"]["failureThreshold"])

    def hold(self, signal: int) -> None:
        """Sends a signal, and postpones the restart until `is_held` is cleared."""
        if self.process is None:
            raise Failure(f"{self.log} does not run")
        self.is_held = True
        self.process.send_signal(signal)

    def output(self) -> str:
        return (LOGS / self.log).read_text()

    def step(self) -> None:
        """Starts the process, notices its end, or runs the probes that are due."""
        if self.process is None:
            if not self.is_held and time.monotonic() >= self._restart_at:
                self.process = spawn(self.log, self.command, self.environment)
                self._started_at, self.seconds_to_ready = time.monotonic(), None
        elif (code := self.process.poll()) is not None:
            self._ended(code)
        elif "startupProbe" in self.spec:
            self._run_probes(self.process)
        else:
            self.is_ready = True

    def stop(self, grace_period: int) -> None:
        if self.process is not None:
            self.process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(grace_period)
            self.process.kill()
            self._ended(self.process.wait())

    def _ended(self, code: int) -> None:
        self.process, self.is_ready, self._has_started, self._failures = None, False, False, {}
        self._restart_at = time.monotonic() + RESTART_DELAY
        self.exit_codes.append(code)

    def _run_probes(self, process: subprocess.Popen[bytes]) -> None:
        verdict = self._probe("livenessProbe" if self._has_started else "startupProbe")
        if verdict is False:
            process.kill()
        elif verdict:
            self._has_started = True
        if self._has_started and (verdict := self._probe("readinessProbe")) is not None:
            self.is_ready = verdict
        if self.is_ready and self.seconds_to_ready is None:
            self.seconds_to_ready = time.monotonic() - self._started_at

    def _probe(self, kind: str) -> bool | None:
        """Returns None if the probe is not due, or has failed less often than its threshold."""
        probe = self.spec[kind]
        first_probe = self._started_at + probe.get("initialDelaySeconds", 0)
        if time.monotonic() < max(first_probe, self._next_probe.get(kind, 0)):
            return None
        self._next_probe[kind] = time.monotonic() + probe["periodSeconds"]
        ports = {port["name"]: port["containerPort"] for port in self.spec["ports"]}
        url = f"http://{self.address}:{ports[probe['httpGet']['port']]}{probe['httpGet']['path']}"
        try:
            urllib.request.urlopen(url, timeout=probe["timeoutSeconds"]).close()
        except OSError:
            self._failures[kind] = self._failures.get(kind, 0) + 1
            return False if self._failures[kind] >= probe["failureThreshold"] else None
        self._failures[kind] = 0
        return True
