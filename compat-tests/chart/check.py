"""Judges docker/chart with Helm, a Kubernetes control plane, and a stand-in for the kubelet that runs the pods.

    OTTLA=/path/to/ottla python3 compat-tests/chart/check.py [SCENARIO]...

It needs helm, kubectl, kube-apiserver, kube-controller-manager, etcd, openssl, kcat, git, tar, iproute2 and util-linux
in PATH, and the right to create user namespaces.
"""

import sys

sys.dont_write_bytecode = True

import os
import shutil
import time
import traceback
from pathlib import Path

import control_plane
import sandbox
from kubelet import Kubelet
from scenarios import SCENARIOS

PROGRAMS = ["helm", "kubectl", "kube-apiserver", "kube-controller-manager", "etcd", "openssl", "kcat", "ip", "unshare"]


def main() -> int:
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    names = sys.argv[1:] or list(SCENARIOS)
    if unknown := [name for name in names if name not in SCENARIOS]:
        sys.exit(f"unknown scenarios {unknown}; there are {list(SCENARIOS)}")
    if missing := [program for program in PROGRAMS if not shutil.which(program)]:
        sys.exit(f"not in PATH: {', '.join(missing)}")
    ottla = Path(os.environ.get("OTTLA", "")).resolve()
    if not ottla.is_file():
        sys.exit("OTTLA must name the ottla program")

    sandbox.enter()
    kubelet = Kubelet(control_plane.start(), ottla)
    for name in names:
        started = time.monotonic()
        try:
            SCENARIOS[name](kubelet)
        except Exception:  # noqa: BLE001 - the logs vanish with the sandbox, so print them whatever went wrong.
            sandbox.print_logs()
            traceback.print_exc()
            print(f"FAILED {name}", flush=True)
            return 1
        print(f"ok {name} ({time.monotonic() - started:.0f} s)", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
