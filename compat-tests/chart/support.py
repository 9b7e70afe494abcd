"""Commands, waits and expectations."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

Json = dict[str, Any]

# The limit of every wait and command, in seconds.
PATIENCE = 300


class Failure(Exception):
    """A command failed, or an expectation does not hold."""


def run(*command: str | Path, stdin: str = "") -> str:
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=PATIENCE, check=False)
    if done.returncode != 0:
        raise Failure(f"{command[0]} {command[1]} exited with {done.returncode}: {done.stdout[-2000:]}{done.stderr}")
    return done.stdout


def wait[T](what: str, state: Callable[[], T | None]) -> T:
    """Returns the first true result of `state`. Failures count as false."""
    deadline = time.monotonic() + PATIENCE
    last: object = None
    while time.monotonic() < deadline:
        try:
            last = result = state()
            if result:
                return result
        except (Failure, OSError) as error:
            last = error
        time.sleep(0.25)
    raise Failure(f"timed out waiting for {what}; last result: {last}")


def expect(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise Failure(f"{what}: expected {expected!r}, found {actual!r}")


def refused(reason: str, action: Callable[..., object], *arguments: object) -> str:
    """Expects `action` to fail with a message that contains `reason`, and returns the message."""
    try:
        action(*arguments)
    except Failure as failure:
        if reason not in str(failure):
            raise Failure(f"{arguments} failed, but not with {reason!r}") from failure
        return str(failure)
    raise Failure(f"{arguments} succeeded instead of failing with {reason!r}")
