"""Runs one pod in a thread, and reports its status to the API server."""

import contextlib
import threading
import time

import sandbox
from container import Container
from control_plane import Api
from image import Image
from pod_inputs import PodInputs
from support import Failure, Json

VOLUME_REFRESH = 2


class Pod:
    def __init__(self, api: Api, image: Image, pod: Json, number: int) -> None:
        self.api, self.image, self.spec = api, image, pod["spec"]
        self.name: str = pod["metadata"]["name"]
        self.namespace: str = pod["metadata"]["namespace"]
        self.path = f"/api/v1/namespaces/{self.namespace}/pods/{self.name}"
        self.inputs = PodInputs(api, pod)
        # A pod never gets the address of the pod that it replaces.
        self.address, self.network = f"10.88.0.{number}", f"pod{number}"
        self.containers: dict[str, Container] = {}
        self.deleted = threading.Event()
        self.is_ready = False
        self.is_gone = False
        self._status: Json = {}
        # When the files of the volumes were last brought up to date.
        self.written_at = 0.0

    def run(self) -> None:
        sandbox.add_network(self.network, self.address)
        self.inputs.write_volumes()
        self._report("Pending")
        for spec in self.spec.get("initContainers", []):
            self._supervise([spec], "Pending", restarts_after_success=False)
        self._supervise(self.spec["containers"], "Running", self.spec["restartPolicy"] == "Always")
        self.is_ready = False
        if not self.deleted.is_set():
            has_succeeded = all(container.has_succeeded() for container in self.containers.values())
            self._report("Succeeded" if has_succeeded else "Failed")
        self.deleted.wait()
        for container in self.containers.values():
            container.stop(self.spec["terminationGracePeriodSeconds"])
        sandbox.remove_network(self.network)
        # The API server removes a finished pod without waiting for the kubelet.
        with contextlib.suppress(Failure):
            only_this = {"uid": self.inputs.metadata["uid"]}
            self.api.call("DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": only_this})
        self.is_gone = True

    def _supervise(self, specs: list[Json], phase: str, restarts_after_success: bool) -> None:
        if self.deleted.is_set():
            return
        containers = [self._create(spec) for spec in specs]
        while containers and not self.deleted.wait(0.1):
            for container in containers:
                container.step()
            self.is_ready = phase == "Running" and all(container.is_ready for container in containers)
            self._report(phase)
            self._refresh_volumes()
            containers = [it for it in containers if restarts_after_success or not it.has_succeeded()]
            if self.spec["restartPolicy"] == "Never":
                containers = [it for it in containers if not it.exit_codes]

    def _create(self, spec: Json) -> Container:
        ids = self.spec["securityContext"]
        command = self.image.entrypoint(self.network, ids["runAsUser"], ids["runAsGroup"], self.inputs.mounts(spec))
        command += self.inputs.arguments(spec)
        log = f"{self.namespace} {self.name} {self.address} {spec['name']}"
        self.containers[spec["name"]] = Container(spec, command, self.inputs.environment(spec), self.address, log)
        return self.containers[spec["name"]]

    def _refresh_volumes(self) -> None:
        if time.monotonic() >= self.written_at + VOLUME_REFRESH:
            self.written_at = time.monotonic()
            # An uninstallation removes the ConfigMaps before the pods.
            with contextlib.suppress(Failure):
                self.inputs.write_volumes()

    def _report(self, phase: str) -> None:
        ready = {"type": "Ready", "status": str(self.is_ready)}
        status = {"phase": phase, "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": [ready]}
        if status != self._status:
            self._status = status
            self.api.call("PATCH", f"{self.path}/status", {"status": status})
