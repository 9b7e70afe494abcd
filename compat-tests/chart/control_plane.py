"""Starts etcd, the API server and the controllers, and talks to the API server."""

import json
import secrets
import ssl
import urllib.error
import urllib.request
from pathlib import Path

from sandbox import GATEWAY, HOME, spawn
from support import PATIENCE, Failure, Json, run, wait

SERVER = "https://127.0.0.1:6443"
KUBECONFIG = HOME / "kubeconfig"
CERTIFICATE = HOME / "apiserver" / "apiserver.crt"
CONTROLLERS = "statefulset,serviceaccount,disruption,job,endpointslice,garbagecollector"


class Api:
    """A client of the API server."""

    def __init__(self, token: str) -> None:
        self.token = token
        self.tls = ssl.create_default_context(cafile=CERTIFICATE)

    def call(self, method: str, path: str, body: Json | None = None) -> Json:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        request = urllib.request.Request(SERVER + path, json.dumps(body).encode() if body else None, headers)
        request.method = method
        try:
            with urllib.request.urlopen(request, context=self.tls, timeout=PATIENCE) as response:
                answer: Json = json.load(response)
                return answer
        except urllib.error.HTTPError as error:
            raise Failure(f"{method} {path}: {error.code} {error.read().decode()}") from None

    def items(self, path: str) -> list[Json]:
        return list(self.call("GET", path)["items"])


def kubectl(*arguments: str | Path, stdin: str = "") -> str:
    return run("kubectl", *arguments, "--kubeconfig", KUBECONFIG, stdin=stdin)


def helm(*arguments: str | Path, stdin: str = "") -> str:
    return run("helm", *arguments, "--kubeconfig", KUBECONFIG, stdin=stdin)


def start() -> Api:
    token, tokens, key = secrets.token_hex(), HOME / "tokens.csv", HOME / "accounts.key"
    tokens.write_text(f"{token},admin,admin,system:masters\n")
    run("openssl", "genrsa", "-out", key, "2048")
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "check", "cluster": {"server": SERVER, "certificate-authority": str(CERTIFICATE)}}],
        "users": [{"name": "check", "user": {"token": token}}],
        "contexts": [{"name": "check", "context": {"cluster": "check", "user": "check"}}],
        "current-context": "check",
    }
    KUBECONFIG.touch(0o600)
    KUBECONFIG.write_text(json.dumps(config))
    spawn("etcd", ["etcd", "--data-dir", HOME / "etcd"])
    options = [
        "--etcd-servers=http://127.0.0.1:2379",
        "--bind-address=127.0.0.1",
        f"--advertise-address={GATEWAY}",
        "--endpoint-reconciler-type=none",
        f"--cert-dir={CERTIFICATE.parent}",
        f"--token-auth-file={tokens}",
        f"--service-account-key-file={key}",
        f"--service-account-signing-key-file={key}",
        "--service-account-issuer=https://check.invalid",
        "--service-cluster-ip-range=10.89.0.0/24",
        "--feature-gates=PodTopologyLabelsAdmission=true",
    ]
    spawn("kube-apiserver", ["kube-apiserver", *options])
    wait("the API server", lambda: CERTIFICATE.exists() and kubectl("get", "--raw", "/readyz"))
    kubectl("apply", "-f", Path(__file__).with_name("service-monitor-crd.yaml"))
    kubectl("wait", "--for=condition=Established", "crd", "--all", f"--timeout={PATIENCE}s")
    options = [f"--kubeconfig={KUBECONFIG}", f"--controllers={CONTROLLERS}", "--leader-elect=false", "--secure-port=0"]
    spawn("kube-controller-manager", ["kube-controller-manager", *options])
    return Api(token)
