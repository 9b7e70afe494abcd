"""The sets of values that the check installs, and what it does to each."""

import json
from collections.abc import Callable

import expectations
from certificates import Authority
from control_plane import helm, kubectl
from kcat import kcat
from kubelet import Kubelet
from last_release import last_release
from rebuild import rebuild
from registry_client import Registry
from release import CHART, IMAGE, Release
from support import expect, refused, run, wait
from traffic import TOPIC, Traffic
from typos import typo, unchecked_typo

# It has what JAAS, properties files, `--add-scram`, config providers, Kubernetes and shells give a meaning.
PASSWORD = '-a,b="c" \\n ${env:X} $(NODE_ID) ]\';#'


def bad_values(_: Kubelet) -> None:
    anonymous = "external.enabled=true,external.allowAnonymous=true"
    for option, reason in [
        ("image=", "image is required"),
        ("replicas=3", "replicas"),
        ("tls.enabled=true", "enabled"),
        ("brokers.storage.class=fast", "class"),
        ("controllers.replicas=2", "controllers"),
        ("brokers.replicas=2", "at least controllers.replicas"),
        ("clusterId=short", "clusterId"),
        ("brokers.readinessDelaySeconds=-1", "readinessDelaySeconds"),
        ("podSecurityContext.runAsUser=0", "runAsUser"),
        (f"fullnameOverride={'a' * 42}", "41 characters"),
        ("scram.enabled=true", "need tls.secret"),
        ("tls.secret=tls,tls.subject=O=a;b", "semicolon"),
        ("external.enabled=true", "needs scram.enabled"),
        (anonymous, "external.host is required"),
        (f"{anonymous},external.host=a", "needs {id}"),
        (f"{anonymous},external.host=a,external.type=NodePort,external.sourceRanges={{a}}", "does not restrict"),
        ("acls.enabled=true", "need scram.enabled"),
        ("acls.superUsers={alice}", "needs acls.enabled"),
        ("schemaRegistry.port=80", "port"),
        (r"schemaRegistry.enabled=true,config.ottla\.schema\.registry\.security=none", "the chart decides it"),
        (r"config.node\.id=7", "cannot set node.id"),
        (r"config.metadata\.log\.dir=/other", "cannot set metadata.log.dir"),
        (r"config.offsets\.topic\.replication\.factor=4", "the number of brokers is 3"),
        (r"config.log\.retention\.ms=9223372036854775807", "log.retention.ms"),
    ]:
        refused(reason, helm, "template", "ottla", CHART, IMAGE, f"--set={option}")


def passwords(_: Kubelet) -> None:
    """No password is an argument, which the process list would show, however the image is named."""
    users = ["--set=tls.secret=tls,scram.enabled=true", "--set=scram.users[0].name=a,scram.users[0].secret=a"]
    for name in [":0.6.0", ":latest", "@sha256:00", ""]:
        manifests = helm("template", "ottla", CHART, f"--set=image=registry.invalid/ottla{name}", *users)
        arguments = [line.strip() for line in manifests.splitlines() if "--password" in line or "$(PASSWORD)" in line]
        expect(f"the arguments with the image ottla{name}", arguments, ["- --password-env=PASSWORD"])


def default(kubelet: Kubelet) -> None:
    release = Release(kubelet, "combined")
    release.apply()
    expectations.installed(release, [0, 1, 2])
    traffic = Traffic(release, {})
    traffic.expect_progress()
    expectations.replicated(release, factor=3, min_isr=2)
    expectations.survives_kill(release, traffic, expectations.coordinator(release))
    expectations.is_not_ready_while_behind(release, traffic)
    expectations.stops_at_bad_setting(release, traffic)
    old_pods = [release.nodes()[node] for node in [0, 1]]
    release.apply()
    release.wait_for_nodes([0, 1, 2])
    expect("pods that the correction replaces", [pod.name for pod in old_pods if pod.deleted.is_set()], [])

    # --set-json yields a float, as a values file does.
    setting = '--set-json=config={"log.retention.bytes":10737418240}'
    expectations.rolls(release, traffic, lambda: release.apply(setting))
    expect("retention", release.topic_config(TOPIC, "retention.bytes"), "10737418240")

    release.apply_rendered(setting)
    for option, reason in [
        ("controllers.replicas=1", "voters cannot change"),
        ("controllers.dedicated=true", "voters cannot change"),
        ("clusterId=b3R0bGEtb24tdGhyZWUtMQ", "clusterId cannot change"),
        ("tls.secret=any", "tls cannot change"),
    ]:
        refused(reason, release.apply, f"--set={option}")
        message = refused("field is immutable", release.apply_rendered, f"--set={option}")
        expect(f"the StatefulSet refuses {option}", "updates to statefulset spec" in message, True)
    refused("updates to statefulset spec", release.apply_rendered, "--set=brokers.storage.size=30Gi")
    refused("cannot change", release.apply, "--set=fullnameOverride=other")

    expectations.keeps_pods(release, lambda: release.apply(setting, "--set=brokers.replicas=4"), [0, 1, 2, 3])
    release.admin("topic", "create", "wide", "--partitions=4")
    refused("broker 3 would be removed", release.apply, setting)
    release.admin("broker", "drain", "3")
    expectations.keeps_pods(release, lambda: release.apply(setting, "--set=brokers.drained={3}"), [0, 1, 2])
    wait("broker 3 to be unregistered", lambda: release.admin("cluster", "unregister", "3"))
    wait("a healthy cluster", lambda: release.admin("cluster", "health"))
    traffic.finish()

    # The way to turn on TLS that docs/kubernetes.md describes.
    release.uninstall()
    authority = Authority()
    release.put_secret("tls", authority.issue("ottla", [release.bootstrap, f"*.{release.domain}"]))
    refused("tls cannot change", release.apply, "--set=tls.secret=tls")
    kubectl("delete", "configmap", "ottla-identity", f"--namespace={release.namespace}")
    release.apply("--set=tls.secret=tls")
    release.wait_for_nodes([0, 1, 2])
    traffic.expect_stored(
        kcat(release.bootstrap, {"security.protocol": "SSL", "ssl.ca.location": str(authority.certificate)})
    )
    release.uninstall()


def dedicated(kubelet: Kubelet) -> None:
    release = Release(kubelet, "dedicated", "dedicated.yaml")
    release.apply()
    expectations.installed(release, [0, 1, 2, 1000, 1001, 1002])
    expect("brokers", [broker["id"] for broker in release.admin("broker", "list")["brokers"]], [0, 1, 2])
    traffic = Traffic(release, {})
    traffic.expect_progress()
    expectations.survives_kill(release, traffic, release.admin("cluster", "quorum")["leader"])
    expectations.rolls(release, traffic, lambda: release.apply("--set=image=registry.invalid/ottla:9.0.0-next"))
    traffic.finish()
    release.uninstall()


def secure(kubelet: Kubelet) -> None:
    release, authority = Release(kubelet, "secure", "secure.yaml"), Authority()
    hosts = [release.bootstrap, f"*.{release.domain}"]
    tls = {"security.protocol": "SSL", "ssl.ca.location": str(authority.certificate)}

    def login(user: str, password: str) -> dict[str, str]:
        scram = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": user, "sasl.password": password}
        return tls | scram | {"security.protocol": "SASL_SSL"}

    def connect_as_node(secret: dict[str, str] | None) -> str:
        own = {"ssl.key.pem": secret["tls.key"], "ssl.certificate.pem": secret["tls.crt"]} if secret else {}
        return run(*kcat(f"ottla-broker-0.{release.domain}", tls | own, port=9094), "-L")

    def expect_refusal(reason: str, *command: str) -> None:
        wait(f"the refusal {reason!r}", lambda: refused(reason, run, *command))

    release.put_secret("ottla-tls", authority.issue("ottla", hosts))
    release.put_secret("alice", {"password": PASSWORD})
    release.put_secret("bob", {"other": "first"})
    release.apply()
    expectations.installed(release, [0, 1, 2])
    wait("the Job", lambda: [job["status"].get("succeeded") for job in release.objects("jobs").values()] == [1])
    [job] = [pod for pod in release.pods() if pod not in release.nodes().values()]
    arguments = [word for container in job.containers.values() for word in container.command]
    expect("arguments with a password", [word for word in arguments if PASSWORD in word or "first" in word], [])
    racks = [broker["rack"] for broker in release.admin("broker", "list")["brokers"]]
    expect("racks", racks, ["zone-a", "zone-b", "zone-c"])
    expectations.is_scraped(release)
    traffic = Traffic(release, login("alice", PASSWORD))
    traffic.expect_progress()

    expect_refusal("Authentication failed", *kcat(release.bootstrap, login("alice", "wrong")), "-L", "-m1")
    expect_refusal("authorization failed", *kcat(release.bootstrap, login("bob", "first")), "-C", "-e", "-t", TOPIC)
    wait("the nodes' subject to be admitted", lambda: connect_as_node(authority.issue("ottla", hosts)))
    refused("Failed to acquire metadata", connect_as_node, authority.issue("other", hosts))
    refused("certificate required", connect_as_node, None)
    expectations.survives_kill(release, traffic, expectations.coordinator(release))

    release.put_secret("bob", {"other": "second"})
    expectations.keeps_pods(release, release.apply, [0, 1, 2])
    wait("the new password", lambda: run(*kcat(release.bootstrap, login("bob", "second")), "-L"))
    release.put_secret("ottla-tls", authority.issue("ottla", hosts))
    expectations.rolls(release, traffic, release.apply)
    traffic.finish()
    release.uninstall()


def single(kubelet: Kubelet) -> None:
    """One node, whose certificate is renewed while it runs."""
    release, authority = Release(kubelet, "single", "single.yaml"), Authority()
    hosts = [release.bootstrap, f"*.{release.domain}"]
    release.put_secret("tls", authority.issue("kafka.example.com", hosts))
    release.apply()
    release.wait_for_nodes([0])
    traffic = Traffic(release, {"security.protocol": "SSL", "ssl.ca.location": str(authority.certificate)})
    traffic.expect_progress()
    expectations.replicated(release, factor=1, min_isr=1)
    renewed = authority.issue("kafka.example.com", hosts)
    release.put_secret("tls", renewed)
    connect = ["openssl", "s_client", "-connect", f"{release.bootstrap}:9092"]
    wait("the renewed certificate", lambda: renewed["tls.crt"] in run(*connect))
    expectations.keeps_pods(release, release.apply, [0])
    traffic.finish()
    release.uninstall()


def external(kubelet: Kubelet) -> None:
    """A client that knows only the brokers' own Services."""
    release, authority = Release(kubelet, "external", "external.yaml"), Authority()
    hosts = [f"ottla-external-{node}.external.svc.cluster.local" for node in [0, 1]]
    release.put_secret("tls", authority.issue("ottla", [*hosts, f"*.{release.domain}"]))
    release.put_secret("alice", {"password": "secret"})
    release.apply()
    release.wait_for_nodes([0, 1])
    tls = {"security.protocol": "SSL", "ssl.ca.location": str(authority.certificate)}
    scram = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": "secret"}
    client = kcat(hosts[0], tls | scram | {"security.protocol": "SASL_SSL"}, port=9095)

    def advertised() -> list[str]:
        return sorted(broker["name"] for broker in json.loads(run(*client, "-L", "-J"))["brokers"])

    wait("the outer addresses", lambda: advertised() == [f"{host}:9095" for host in hosts])
    release.admin("topic", "create", "outer", "--partitions=2")
    for partition in "01":
        run(*client, "-P", "-t", "outer", "-p", partition, stdin=f"{partition}\n")
    expect("records", sorted(run(*client, "-C", "-e", "-q", "-t", "outer").split()), ["0", "1"])
    refused("Failed to acquire metadata", run, *kcat(hosts[0], tls, port=9095), "-L", "-m1")

    release.apply("--set=external.type=NodePort,external.host=kafka.invalid")
    wait("the node ports", lambda: advertised() == ["kafka.invalid:30090", "kafka.invalid:30091"])
    service = release.objects("services")["ottla-external-1"]
    expect("node port", service["spec"]["ports"][0]["nodePort"], 30091)
    expect("annotation", service["metadata"]["annotations"]["example.com/name"], "kafka-1")
    release.uninstall()


def schema_registry(kubelet: Kubelet) -> None:
    """An upgrade turns the registry on, in a cluster with TLS, SCRAM and ACLs."""
    release, authority = Release(kubelet, "registry", "secure.yaml"), Authority()
    release.put_secret("ottla-tls", authority.issue("ottla", [release.bootstrap, f"*.{release.domain}"]))
    release.put_secret("alice", {"password": PASSWORD})
    release.put_secret("bob", {"other": "secret"})

    def ports() -> set[int]:
        slices = release.objects("endpointslices", "--selector=kubernetes.io/service-name=ottla")
        return {port["port"] for found in slices.values() for port in found["ports"] or []}

    release.apply()
    release.wait_for_nodes([0, 1, 2])
    expect("the Service's ports", ports(), {9092})
    service = Registry(release.bootstrap, authority)
    refused("Connection refused", service.register, "orders-value", None)

    release.apply("--set=schemaRegistry.enabled=true")
    release.wait_for_nodes([0, 1, 2])
    wait("the registry's port", lambda: ports() == {8081, 9092})
    wait("the Job", lambda: [job["status"].get("succeeded") for job in release.objects("jobs").values()] == [1])
    refused("status 401", service.register, "orders-value", None)
    refused("status 403", service.register, "orders-value", "bob:secret")
    for node in [0, 1, 2]:
        broker = Registry(f"ottla-broker-{node}.{release.domain}", authority)
        expect("id", broker.register(f"topic-{node}-value", f"alice:{PASSWORD}"), node + 1)
    release.uninstall()


def no_zone(kubelet: Kubelet) -> None:
    def expect_stop(host: str, reason: str) -> None:
        release = Release(kubelet, host)
        selector = json.dumps({"kubernetes.io/hostname": host})
        release.apply("--set=racks.enabled=true", f"--set-json=brokers.nodeSelector={selector}")
        containers = wait("a pod", lambda: release.nodes().get(0)).containers
        wait("two attempts", lambda: containers and len(containers["require-zone"].exit_codes) >= 2)
        expect("the message names the cause", reason in containers["require-zone"].output(), True)
        expect("containers that ran", list(containers), ["require-zone"])
        release.uninstall()

    expect_stop("no-zone", 'no key "topology.kubernetes.io/zone"')
    expect_stop("empty-zone", "must be non-empty")


SCENARIOS: dict[str, Callable[[Kubelet], None]] = {
    scenario.__name__: scenario
    for scenario in [
        bad_values,
        passwords,
        default,
        dedicated,
        secure,
        single,
        external,
        schema_registry,
        no_zone,
        typo,
        unchecked_typo,
        last_release,
        rebuild,
    ]
}
