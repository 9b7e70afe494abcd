"""The upgrade from the last release's chart, and the way back. Both charts run the program under test."""

from pathlib import Path

import expectations
from control_plane import helm
from kubelet import Kubelet
from release import CHART, Release
from sandbox import HOME
from support import expect, refused, run
from traffic import Traffic

# Ottla 0.7.0.
COMMIT = "fc172d30f88a6a996fbd096ced723b7a5f4dc43d"
# Longer than a broker of this check takes to become ready by itself.
DELAY = 15


def last_release(kubelet: Kubelet) -> None:
    old_chart = extract_chart()
    release = Release(kubelet, "upgraded")
    release.apply_chart(old_chart)
    release.wait_for_nodes([0, 1, 2])
    cluster_id = release.admin("cluster", "id")
    traffic = Traffic(release, {})
    traffic.expect_progress()

    # These values lack any defaults that the new chart has added.
    manifests = helm("upgrade", "ottla", CHART, *release.options, "--reuse-values", "--dry-run=server")
    expect("the default delay applies to reused values", "initialDelaySeconds: 35\n" in manifests, True)
    release.apply_rendered()

    expectations.stops_at_bad_setting(release, traffic)
    expectations.rolls(release, traffic, lambda: release.apply(f"--set=brokers.readinessDelaySeconds={DELAY}"))
    waits = [pod.containers["ottla"].seconds_to_ready or 0 for pod in release.nodes().values()]
    expect(f"the brokers were ready after {waits} s, so none before the delay", min(waits) >= DELAY, True)
    expect("cluster id", release.admin("cluster", "id"), cluster_id)

    # The way back of docs/upgrading.md runs the check that `helm rollback` skips.
    release.apply(f"--set=brokers.readinessDelaySeconds={DELAY},brokers.replicas=4")
    release.wait_for_nodes([0, 1, 2, 3])
    refused("broker 3 would be removed", release.apply_chart, old_chart)
    expectations.rolls(release, traffic, lambda: release.apply_chart(old_chart, "--set=brokers.replicas=4"))
    traffic.finish()
    release.uninstall()


def extract_chart() -> Path:
    archive = HOME / "last-release.tar"
    checkout = CHART.parents[1]
    run("git", "-C", checkout, "-c", "safe.directory=*", "archive", f"--output={archive}", COMMIT, "docker/chart")
    run("tar", "--extract", "--no-same-owner", "--file", archive, "--directory", HOME)
    return HOME / "docker/chart"
