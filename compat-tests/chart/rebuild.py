"""The backup and the rebuild of docs/kubernetes.md, in a cluster with TLS that loses two of its three volumes."""

import shutil
import subprocess
from pathlib import Path

from certificates import Authority
from kubelet import Kubelet
from release import Release
from sandbox import HOME
from support import PATIENCE, Failure, expect, refused, run, wait
from traffic import Traffic

NODES = [0, 1, 2]
TLS = "--set=tls.secret=tls"
MAINTENANCE = "--set=maintenance=true"


def rebuild(kubelet: Kubelet) -> None:
    release, authority = Release(kubelet, "rebuilt"), Authority()
    release.put_secret("tls", authority.issue("ottla", [release.bootstrap, f"*.{release.domain}"]))
    release.apply(TLS)
    release.wait_for_nodes(NODES)
    traffic = Traffic(release, {"security.protocol": "SSL", "ssl.ca.location": str(authority.certificate)})
    traffic.expect_progress()

    # Scripts from the manual of 0.7.0 use another name for the node's file.
    pipe(release.command(0, "metadata", "backup", "--config=/etc/ottla/node-0.properties", "--output=-"))
    command = metadata(release, 0, "backup", "--output=-")
    backup = pipe(command)
    verify = release.command(0, "metadata", "verify", "-")
    pipe(verify, backup)
    refused("incomplete", pipe, verify, backup[:-1])
    # The first process of a pid namespace is a container's own command, whose output is the pod's log.
    refused("container's log", pipe, ["unshare", "--pid", "--fork", *command])

    refused("maintenance cannot change", release.apply, TLS, MAINTENANCE)
    traffic.finish()
    release.delete_stateful_sets()
    for node in [1, 2]:
        shutil.rmtree(HOME / "claims" / release.namespace / f"data-ottla-broker-{node}")
    release.apply(TLS, MAINTENANCE)
    release.wait_for_nodes(NODES)

    files = [save("latest.backup", backup)]
    files += [save(f"{node}.salvaged", pipe(metadata(release, node, "salvage", "--output=-"))) for node in NODES]
    rebuilt = HOME / "rebuilt"
    run(kubelet.image.ottla, "metadata", "rebuild", *files, "--output", rebuilt)
    for node in NODES:
        pipe(metadata(release, node, "restore", "-"), rebuilt.read_bytes())

    refused("maintenance cannot change", release.apply, TLS)
    idle_pods = release.nodes().values()
    release.delete_stateful_sets()
    expect("exits of the maintenance pods", [pod.containers["ottla"].exit_codes for pod in idle_pods], [[0]] * 3)
    release.apply(TLS)
    release.wait_for_nodes(NODES)
    wait("a healthy cluster", lambda: release.admin("cluster", "health"))
    traffic.expect_stored(traffic.kcat)
    release.uninstall()


def metadata(release: Release, node: int, *arguments: str) -> list[str]:
    return release.command(node, "metadata", *arguments, "--config=/etc/ottla/server.properties")


def pipe(command: list[str], stdin: bytes = b"") -> bytes:
    """Runs a command whose input or output is not text."""
    done = subprocess.run(command, input=stdin, capture_output=True, timeout=PATIENCE, check=False)
    if done.returncode != 0:
        raise Failure(f"{command[-4:]} exited with {done.returncode}: {done.stderr.decode()}")
    return done.stdout


def save(name: str, content: bytes) -> Path:
    path = HOME / name
    path.write_bytes(content)
    return path
