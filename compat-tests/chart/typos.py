"""Installations and upgrades with an invalid setting."""

import json

from certificates import Authority
from container import Container
from kcat import kcat
from kubelet import Kubelet
from release import Release
from support import expect, refused, run, wait

TYPO = r"--set=config.log\.retention\.hours=7days"
CORRECTION = r"--set=config.log\.retention\.hours=168"
NODES = [0, 1, 2]
# Half of the buffer into which Fluent Bit reads a pod's description.
MAX_TEMPLATE_BYTES = 16_000


def typo(kubelet: Kubelet) -> None:
    """A first installation with TLS, racks and NodePorts, and with a company's name in the certificate."""
    release, authority = Release(kubelet, "typo", "company.yaml"), Authority()
    refused("ottla-check-config", release.apply, TYPO)
    [hook] = release.pods()
    expect("the hook names the setting", "log.retention.hours" in hook.containers["broker"].output(), True)
    expect("objects of the refused installation", release.objects("statefulsets,pvc,services"), {})

    hosts = [release.bootstrap, f"*.{release.domain}"]
    release.put_secret("tls", authority.issue("ottla", hosts, "/O=Müller & Söhne, Inc./OU=R\\/D 𠮷"))
    release.put_secret("alice", {"password": "secret"})
    release.put_secret("settings", {"partitions": "5", "mirror": "0123456789abcdef" * 4})
    release.apply(CORRECTION)
    release.wait_for_nodes(NODES)
    wait("a healthy cluster", lambda: release.admin("cluster", "health"))
    keys = ["num.partitions", "listener.name.external.ssl.principal.mapping.rules"]
    values = {it["key"]: it["value"] for it in release.admin("config", "get", "--broker=0", *keys)["configs"]}
    expect("settings", [values[key] for key in keys], ["5", "RULE:^CN=(.*),O=Müller.*$/$1$(NODE_ID)/"])

    login = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": "secret"}
    login |= {"security.protocol": "SASL_SSL", "ssl.ca.location": str(authority.certificate)}
    outside = kcat(f"ottla-broker-0.{release.domain}", login, port=9095)
    brokers = wait("the outer listener", lambda: json.loads(run(*outside, "-L", "-J")))["brokers"]
    expect("node ports", sorted(it["name"] for it in brokers), [f"kafka.invalid:{30090 + node}" for node in NODES])

    installed = release.objects("statefulsets")["ottla-broker"]["spec"]
    size = len(json.dumps(installed["template"], separators=(",", ":")))
    expect(f"the pod's template has {size} bytes, and is small", size < MAX_TEMPLATE_BYTES, True)
    refused("ottla-check-config", release.apply, TYPO)
    expect(
        "the StatefulSet after a refused upgrade", release.objects("statefulsets")["ottla-broker"]["spec"], installed
    )
    release.apply(CORRECTION, "--set=brokers.replicas=4")
    scaled = release.objects("statefulsets")["ottla-broker"]["spec"]
    expect("the template after adding a broker", scaled["template"], installed["template"])
    release.wait_for_nodes([*NODES, 3])
    release.uninstall()


def unchecked_typo(kubelet: Kubelet) -> None:
    """The way out of docs/kubernetes.md, for a cluster that was installed without the hook."""
    release = Release(kubelet, "unchecked")
    release.apply(TYPO, "--set=checkConfig=false")
    wait("all pods to fail", lambda: sum(any(it.exit_codes) for it in formatters(release)) == len(NODES))
    release.apply(CORRECTION)
    release.delete_stateful_sets()
    release.apply(CORRECTION)
    release.wait_for_nodes(NODES)
    release.uninstall()


def formatters(release: Release) -> list[Container]:
    return [pod.containers["format"] for pod in release.nodes().values() if "format" in pod.containers]
