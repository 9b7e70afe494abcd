"""The variables, arguments and volumes of a pod. Whatever is not implemented here is an error."""

import base64
import json
import re
from pathlib import Path

from control_plane import Api
from sandbox import HOME
from support import Failure, Json


def expand(text: str, variables: dict[str, str]) -> str:
    """Replaces $(NAME) by a variable, and $$ by $."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: variables[found[1]] if found[1] else "$", text)


class PodInputs:
    def __init__(self, api: Api, pod: Json) -> None:
        self.api = api
        self.metadata: Json = pod["metadata"]
        self.volumes: dict[str, Json] = {volume["name"]: volume for volume in pod["spec"].get("volumes", [])}

    def environment(self, container: Json) -> dict[str, str]:
        variables: dict[str, str] = {}
        for variable in container["env"]:
            if "valueFrom" in variable:
                variables[variable["name"]] = self._value(variable["valueFrom"])
            else:
                variables[variable["name"]] = expand(variable["value"], variables)
        return variables

    def arguments(self, container: Json) -> list[str]:
        return [self._expand(text, container) for text in container["args"]]

    def mounts(self, container: Json) -> list[tuple[Path, str, bool]]:
        mounts = []
        for mount in container.get("volumeMounts", []):
            source = self._directory(mount["name"]) / self._expand(mount.get("subPathExpr", ""), container)
            mounts.append((source, mount["mountPath"], mount.get("readOnly", False)))
        return mounts

    def write_volumes(self) -> None:
        """Creates the volumes, or brings their files up to date."""
        for name, volume in self.volumes.items():
            directory = self._directory(name)
            directory.mkdir(parents=True, exist_ok=True)
            if "persistentVolumeClaim" in volume:
                (directory / "lost+found").mkdir(mode=0, exist_ok=True)
                continue
            mode, files = self._files(volume)
            for stale in {path.name for path in directory.iterdir()} - files.keys():
                (directory / stale).unlink()
            for file, text in files.items():
                if not (directory / file).exists() or (directory / file).read_text() != text:
                    (directory / "..new").write_text(text)
                    (directory / "..new").chmod(mode)
                    (directory / "..new").replace(directory / file)

    def _expand(self, text: str, container: Json) -> str:
        return expand(text, self.environment(container))

    def _directory(self, volume: str) -> Path:
        if claim := self.volumes[volume].get("persistentVolumeClaim"):
            return Path(HOME, "claims", self.metadata["namespace"], claim["claimName"])
        return Path(HOME, "volumes", self.metadata["uid"], volume)

    def _files(self, volume: Json) -> tuple[int, dict[str, str]]:
        if source := volume.get("configMap"):
            return source["defaultMode"], self._data("configmaps", source["name"])
        if source := volume.get("secret"):
            return source["defaultMode"], self._data("secrets", source["secretName"])
        source = volume["downwardAPI"]
        return source["defaultMode"], {item["path"]: self._field(item["fieldRef"]) for item in source["items"]}

    def _value(self, source: Json) -> str:
        if reference := source.get("configMapKeyRef"):
            return self._data("configmaps", reference["name"])[reference["key"]]
        if reference := source.get("secretKeyRef"):
            return self._data("secrets", reference["name"])[reference["key"]]
        return self._field(source["fieldRef"])

    def _field(self, reference: Json) -> str:
        path, labels = reference["fieldPath"], self.metadata["labels"]
        if path == "metadata.name":
            return str(self.metadata["name"])
        if path == "metadata.labels":
            return "\n".join(f"{key}={json.dumps(value)}" for key, value in sorted(labels.items()))
        if label := re.fullmatch(r"metadata\.labels\['(.+)'\]", path):
            return str(labels.get(label[1], ""))
        if annotation := re.fullmatch(r"metadata\.annotations\['(.+)'\]", path):
            return str(self.metadata["annotations"][annotation[1]])
        raise Failure(f"the field {path} is not implemented")

    def _data(self, kind: str, name: str) -> dict[str, str]:
        data = self.api.call("GET", f"/api/v1/namespaces/{self.metadata['namespace']}/{kind}/{name}")["data"]
        return {key: base64.b64decode(value).decode() if kind == "secrets" else value for key, value in data.items()}
