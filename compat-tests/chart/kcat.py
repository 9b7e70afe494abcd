"""The command line of kcat."""

import functools
import re
import shutil
from pathlib import Path

from support import Failure, run


@functools.cache
def program() -> tuple[str, ...]:
    """Returns kcat with a librdkafka that can log in with SCRAM: older ones send a nonce that Kafka 4 rejects too.

    A librdkafka in the same prefix as helm, such as a conda environment, takes the place of kcat's own.
    """
    library = Path(shutil.which("helm") or "").parent.parent / "lib/librdkafka.so.1"
    command = ("env", f"LD_PRELOAD={library}", "kcat") if library.exists() else ("kcat",)
    version = re.search(r"librdkafka (\d+)\.(\d+)\.(\d+)", run(*command, "-V"))
    if not version or tuple(map(int, version.groups())) < (2, 6, 1):
        raise Failure(f"kcat needs librdkafka 2.6.1 or newer, its own or {library}")
    return command


def kcat(host: str, settings: dict[str, str], port: int = 9092) -> list[str]:
    return [*program(), "-b", f"{host}:{port}", *(f"-X{key}={value}" for key, value in settings.items())]
