"""The check's own network, processes and files. The kernel removes all of them when the check ends in any way."""

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from support import run

HOME = Path("/run/check")
LOGS = HOME / "logs"
# Stands in for the cluster's DNS.
HOSTS = HOME / "hosts"
GATEWAY = "10.88.0.1"


def enter() -> None:
    """Runs the program again in new namespaces. Returns only there."""
    if not (os.environ.get("CHART_SANDBOX") and os.getpid() == 1):
        unshare = ["unshare", "--map-root-user", "--net", "--mount", "--pid", "--kill-child", "--mount-proc"]
        environment = {"PATH": os.environ["PATH"], "OTTLA": os.environ["OTTLA"], "CHART_SANDBOX": "1"}
        environment |= {"HOME": str(HOME), "TMPDIR": str(HOME), "KUBECONFIG": str(HOME / "kubeconfig")}
        command = ["setpriv", "--pdeathsig", "KILL", *unshare, sys.executable, *sys.argv]
        sys.exit(subprocess.run(command, env=environment, check=False).returncode)
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    LOGS.mkdir(parents=True)
    HOSTS.touch()
    set_hosts([])
    run("mount", "--bind", HOSTS, "/etc/hosts")
    run("ip", "link", "set", "lo", "up")
    # A bridge without an address of its own would change it whenever a pod comes or goes.
    run("ip", "link", "add", "name", "pods", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", f"{GATEWAY}/24", "dev", "pods")


def add_network(name: str, address: str) -> None:
    """Creates the network namespace of a pod."""
    run("ip", "netns", "add", name)
    run("ip", "link", "add", "name", name, "master", "pods", "up", "type", "veth", "peer", "eth0", "netns", name)
    run("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")
    for device in ["lo", "eth0"]:
        run("ip", "-n", name, "link", "set", device, "up")


def remove_network(name: str) -> None:
    run("ip", "link", "delete", name)
    run("ip", "netns", "delete", name)


def set_hosts(lines: Sequence[str]) -> None:
    # The file is mounted, so it cannot be replaced. Overwrite it without ever leaving it empty.
    text = "\n".join(["127.0.0.1 localhost", *lines, ""]).ljust(HOSTS.stat().st_size, "\n")
    if text != HOSTS.read_text():
        with HOSTS.open("r+") as file:
            file.write(text)


def spawn(log: str, command: Sequence[str | Path], env: dict[str, str] | None = None) -> subprocess.Popen[bytes]:
    """Starts a process whose output is appended to a log."""
    with (LOGS / log).open("ab") as file:
        return subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL, stdout=file, stderr=file)


def print_logs() -> None:
    for log in sorted(LOGS.iterdir(), key=lambda path: path.stat().st_mtime)[-12:]:
        lines = log.read_text(errors="replace").splitlines()[-25:]
        print(f"--- {log.name}", *(line[:400] for line in lines), sep="\n", flush=True)
