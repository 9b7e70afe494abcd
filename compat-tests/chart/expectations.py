"""What the scenarios expect of a cluster."""

import json
import signal
import time
import urllib.request
from collections.abc import Callable

from release import Release
from support import expect, refused, run, wait
from traffic import GROUP, TOPIC, Traffic


def installed(release: Release, ids: list[int]) -> None:
    """The pods, claims and disruption budget exist, and Ottla finds fault with neither settings nor cluster."""
    release.wait_for_nodes(ids)
    nodes = release.nodes()
    expect("claims", set(release.objects("pvc")), {f"data-{pod.name}" for pod in nodes.values()})
    budget = {"expectedPods": len(ids), "currentHealthy": len(ids), "disruptionsAllowed": 1}
    wait("the disruption budget", lambda: budget.items() <= release.objects("pdb")["ottla"]["status"].items())
    for node, pod in nodes.items():
        expect(f"exits of node {node}", pod.containers["ottla"].exit_codes, [])
        report = json.loads(release.execute(node, "check-config", "/etc/ottla/server.properties", "--json"))
        expect(f"findings in the settings of node {node}", report["findings"], [])
    wait("a healthy cluster", lambda: release.admin("cluster", "health"))


def replicated(release: Release, factor: int, min_isr: int) -> None:
    for name in [TOPIC, "__consumer_offsets"]:
        [topic] = release.admin("topic", "describe", name)["topics"]
        expect(f"replicas of {name}", {len(partition["replicas"]) for partition in topic["partitions"]}, {factor})
        expect(f"minimum ISR of {name}", release.topic_config(name, "min.insync.replicas"), str(min_isr))


def coordinator(release: Release) -> int:
    return int(release.admin("group", "describe", GROUP)["groups"][0]["coordinator"])


def survives_kill(release: Release, traffic: Traffic, node: int) -> None:
    """Clients go on while a node is dead, no other node may be evicted meanwhile, and the node comes back."""
    nodes = release.nodes()
    container = nodes[node].containers["ottla"]
    container.hold(signal.SIGKILL)
    wait("a spent budget", lambda: release.objects("pdb")["ottla"]["status"]["disruptionsAllowed"] == 0)
    other = next(pod for pod in nodes.values() if pod is not nodes[node])
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": other.name}}
    refused("disruption budget", release.kubelet.api.call, "POST", f"{other.path}/eviction", eviction)
    traffic.expect_progress()
    container.is_held = False
    release.wait_for_nodes(sorted(nodes))
    expect("exits of the killed node", container.exit_codes, [-signal.SIGKILL])
    traffic.expect_progress()


def is_not_ready_while_behind(release: Release, traffic: Traffic) -> None:
    """A restarted broker is not ready before it is back in the ISR. A throttle keeps it from catching up."""
    rate = "leader.replication.throttled.rate"
    release.admin("topic", "create", "backlog", "--partitions=1", "--config=leader.replication.throttled.replicas=*")
    release.admin("config", "set", "--broker-defaults", f"{rate}=1000")
    container = release.nodes()[2].containers["ottla"]
    container.hold(signal.SIGTERM)
    wait("the broker to stop", lambda: container.process is None)
    wait("the backlog", lambda: not run(*traffic.kcat, "-P", "-t", "backlog", stdin=("x" * 100_000 + "\n") * 300))
    container.is_held = False
    wait("the verdict of the readiness probe", lambda: container.is_ready or container.has_failed_readiness())
    expect("the broker is ready", container.is_ready, False)
    release.admin("config", "unset", "--broker-defaults", rate)
    release.wait_for_nodes([0, 1, 2])


def stops_at_bad_setting(release: Release, traffic: Traffic) -> None:
    """Without the hook, an upgrade with an invalid setting costs one pod, even if another pod's container restarts."""
    before = release.nodes()

    def has_failed() -> bool:
        pod = release.nodes().get(2)
        return pod is not None and "format" in pod.containers and any(pod.containers["format"].exit_codes)

    release.apply(r"--set=checkConfig=false,config.log\.retention\.hours=soon")
    wait("the first pod to fail", has_failed)
    traffic.expect_progress()

    old_pod = before[0]
    failed_at = time.monotonic()
    wait("the kubelet to refresh the old pod's files", lambda: old_pod.written_at > failed_at)
    container = old_pod.containers["ottla"]
    exits = len(container.exit_codes)
    container.hold(signal.SIGKILL)
    wait("the container to end", lambda: container.process is None)
    container.is_held = False
    wait("the container to come back or fail", lambda: container.is_ready or len(container.exit_codes) > exits + 1)
    expect("exits of the old pod's container", container.exit_codes[exits:], [-signal.SIGKILL])
    traffic.expect_progress()
    expect("replaced nodes", [node for node in sorted(before) if before[node].deleted.is_set()], [2])


def rolls(release: Release, traffic: Traffic, upgrade: Callable[[], None]) -> None:
    """An upgrade replaces all nodes. Each stops cleanly, and two brokers or two controllers are never down at once."""
    before = release.nodes()
    # A pod with an invalid setting has not got past its init container.
    running = [pod.containers["ottla"] for pod in before.values() if "ottla" in pod.containers]
    most_down = 0

    def is_replaced() -> bool:
        nonlocal most_down
        ready = {node for node, pod in release.nodes().items() if pod.is_ready}
        down = [pod.name.split("-")[1] for node, pod in before.items() if node not in ready]
        most_down = max(most_down, down.count("broker"), down.count("controller"))
        return all(pod.is_gone for pod in before.values())

    upgrade()
    wait("all pods to be replaced", is_replaced)
    release.wait_for_nodes(sorted(before))
    expect("most pods of a StatefulSet that were down at once", most_down, 1)
    expect("exit codes after SIGTERM", {container.exit_codes[-1] for container in running}, {0})
    traffic.expect_progress()


def keeps_pods(release: Release, upgrade: Callable[[], None], ids: list[int]) -> None:
    """An upgrade leads to the nodes `ids`, and restarts none."""
    before = release.nodes()
    upgrade()
    release.wait_for_nodes(ids)
    expect("replaced nodes", [node for node in ids if node in before and before[node].deleted.is_set()], [])


def is_scraped(release: Release) -> None:
    """Follows the ServiceMonitor to its targets, as the Prometheus Operator does."""
    monitor = release.objects("servicemonitors")["ottla"]["spec"]
    selector = ",".join(f"{key}={value}" for key, value in monitor["selector"]["matchLabels"].items())
    [(name, service)] = release.objects("services", f"--selector={selector}").items()
    expect("the job of the alerts", service["metadata"]["labels"][monitor["jobLabel"]], "ottla")
    [scrape] = monitor["endpoints"]
    labels = {rule["targetLabel"]: rule["replacement"] for rule in scrape["relabelings"]}
    expect("the labels of the targets", labels, {"cluster": "orders"})
    [targets] = release.objects("endpointslices", f"--selector=kubernetes.io/service-name={name}").values()
    [port] = [port["port"] for port in targets["ports"] if port["name"] == scrape["port"]]
    expect("targets", len(targets["endpoints"]), len(release.nodes()))
    for target in targets["endpoints"]:
        with urllib.request.urlopen(f"http://{target['addresses'][0]}:{port}{scrape['path']}") as page:
            expect("the page has Kafka's metrics", b"kafka_server_" in page.read(), True)
