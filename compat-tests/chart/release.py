"""A release of the chart, in a namespace that enforces the `restricted` Pod Security profile."""

import json
from pathlib import Path

from control_plane import helm, kubectl
from kubelet import Kubelet
from pod import Pod
from support import Json, expect, run, wait

CHART = Path(__file__).resolve().parents[2] / "docker/chart"
IMAGE = "--set=image=registry.invalid/ottla:9.0.0-check"
# The check's DNS has no cache, so most scenarios save the time.
NO_DELAY = "--set=brokers.readinessDelaySeconds=0"


class Release:
    def __init__(self, kubelet: Kubelet, namespace: str, values: str | None = None) -> None:
        """`values` names a file in values/."""
        self.kubelet, self.namespace = kubelet, namespace
        self.domain = f"ottla-nodes.{namespace}.svc.cluster.local"
        self.bootstrap = f"ottla.{namespace}.svc.cluster.local"
        self.options = [IMAGE, f"--namespace={namespace}"]
        if values:
            self.options.append(f"--values={Path(__file__).with_name('values') / values}")
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        kubelet.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})
        wait("the service account", lambda: self.objects("serviceaccounts"))
        helm("lint", "--strict", CHART, *self.options)

    def apply(self, *options: str) -> None:
        """Installs or upgrades the release. The options of earlier calls do not carry over."""
        helm("upgrade", "--install", "--reset-values", "ottla", CHART, *self.options, NO_DELAY, *options)

    def apply_chart(self, chart: Path, *options: str) -> None:
        """Installs or upgrades the release with this chart, and leaves the readiness delay to `options`."""
        helm("upgrade", "--install", "ottla", chart, *self.options, *options)

    def apply_rendered(self, *options: str) -> None:
        """Applies the output of `helm template`, as deployment tools do that give Helm no access to the cluster."""
        manifests = helm("template", "ottla", CHART, *self.options, NO_DELAY, *options)
        kubectl("apply", "--server-side", "--force-conflicts", "--dry-run=server", "-f", "-", stdin=manifests)

    def uninstall(self) -> None:
        helm("uninstall", "ottla", f"--namespace={self.namespace}")
        wait("the pods to end", lambda: not self.pods() and not self.objects("pods"))

    def delete_stateful_sets(self) -> None:
        selector = "--selector=app.kubernetes.io/instance=ottla"
        kubectl("delete", "statefulset", f"--namespace={self.namespace}", selector, "--cascade=foreground")
        wait("the pods to end", lambda: not self.nodes())

    def put_secret(self, name: str, data: dict[str, str]) -> None:
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data}
        kubectl("apply", f"--namespace={self.namespace}", "-f", "-", stdin=json.dumps(secret))

    def objects(self, kind: str, *options: str) -> dict[str, Json]:
        found = json.loads(kubectl("get", kind, f"--namespace={self.namespace}", "--output=json", *options))
        return {item["metadata"]["name"]: item for item in found["items"]}

    def pods(self) -> list[Pod]:
        return [pod for pod in self.kubelet.pods if pod.namespace == self.namespace and not pod.is_gone]

    def nodes(self) -> dict[int, Pod]:
        """Returns the pods of brokers and controllers, by node id."""
        return {int(pod.name.rsplit("-", 1)[1]): pod for pod in self.pods() if "hostname" in pod.spec}

    def is_settled(self) -> bool:
        """Returns true if the StatefulSets have just the pods that they should, up to date and ready."""
        return all(
            it["status"].get("observedGeneration") == it["metadata"]["generation"]
            and {it["status"].get(count) for count in ["replicas", "updatedReplicas", "readyReplicas"]}
            == {it["spec"]["replicas"]}
            for it in self.objects("statefulsets").values()
        ) and all(pod.is_ready for pod in self.nodes().values())

    def wait_for_nodes(self, ids: list[int]) -> None:
        wait(f"the nodes {ids}", self.is_settled)
        expect("node ids", sorted(self.nodes()), ids)

    def execute(self, node: int, *arguments: str) -> str:
        """Runs `ottla` in a node's container, as `kubectl exec` does."""
        return run(*self.command(node, *arguments))

    def command(self, node: int, *arguments: str) -> list[str]:
        container = self.nodes()[node].containers["ottla"]
        entrypoint = container.command[: container.command.index("/ottla") + 1]
        variables = [f"{name}={value}" for name, value in container.environment.items()]
        return ["env", "-i", *variables, *entrypoint, *arguments]

    def admin(self, *arguments: str) -> Json:
        """Runs a tool as docs/kubernetes.md describes."""
        connection = ["--command-config", "/etc/ottla/admin.properties", "-b", f"ottla-broker-0.{self.domain}:9094"]
        return dict(json.loads(self.execute(0, *arguments, *connection, "--json")))

    def topic_config(self, topic: str, key: str) -> str:
        [config] = self.admin("config", "get", f"--topic={topic}", key)["configs"]
        return str(config["value"])
