"""Stands in for the scheduler, the kubelets and the DNS of a Kubernetes cluster."""

import contextlib
import threading
import time
from pathlib import Path

import sandbox
from control_plane import Api
from image import Image
from pod import Pod
from support import Failure, Json

ZONE = "topology.kubernetes.io/zone"
# Pods get one of the first three, unless they select another by name.
HOSTS = {
    "host-0": {ZONE: "zone-a"},
    "host-1": {ZONE: "zone-b"},
    "host-2": {ZONE: "zone-c"},
    "no-zone": {},
    "empty-zone": {ZONE: ""},
}


class Kubelet:
    def __init__(self, api: Api, ottla: Path) -> None:
        self.api = api
        self.image = Image(ottla)
        # All pods that ever ran, oldest first.
        self.pods: list[Pod] = []
        for name, labels in HOSTS.items():
            api.call("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels}})
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self) -> None:
        known: dict[str, Pod] = {}
        while True:
            wanted = set()
            for pod in self.api.items("/api/v1/pods"):
                uid = pod["metadata"]["uid"]
                if "deletionTimestamp" not in pod["metadata"]:
                    wanted.add(uid)
                if "nodeName" not in pod["spec"]:
                    self._bind(pod)
                elif uid not in known:
                    known[uid] = Pod(self.api, self.image, pod, number=len(known) + 2)
                    self.pods.append(known[uid])
                    threading.Thread(target=known[uid].run, daemon=True).start()
            for uid in known.keys() - wanted:
                known[uid].deleted.set()
            sandbox.set_hosts(self._records())
            time.sleep(0.25)

    def _bind(self, pod: Json) -> None:
        name, namespace = pod["metadata"]["name"], pod["metadata"]["namespace"]
        index = int(pod["metadata"]["labels"].get("apps.kubernetes.io/pod-index", 0))
        host = pod["spec"].get("nodeSelector", {}).get("kubernetes.io/hostname", f"host-{index % 3}")
        binding = {"metadata": {"name": name}, "target": {"kind": "Node", "name": host}}
        # The pod may have been deleted since it was listed.
        with contextlib.suppress(Failure):
            self.api.call("POST", f"/api/v1/namespaces/{namespace}/pods/{name}/binding", binding)

    def _records(self) -> list[str]:
        """Names only the endpoints that count as ready. A Service's name leads straight to its pods, with no proxy."""
        records = []
        for endpoints in self.api.items("/apis/discovery.k8s.io/v1/endpointslices"):
            metadata = endpoints["metadata"]
            service = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc.cluster.local"
            for endpoint in endpoints["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    own_name = f" {endpoint['hostname']}.{service}" if "hostname" in endpoint else ""
                    records.append(f"{endpoint['addresses'][0]} {service}{own_name}")
        return sorted(records)
