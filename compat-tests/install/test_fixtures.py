"""Uses the wheel's fixtures as a project's tests would."""

import os
import subprocess
import sys

import pytest
from ottla import Cluster, OttlaError, program


def kcat(*args, text=""):
    command = ["kcat", "-b", os.environ["KAFKA_BOOTSTRAP_SERVERS"], *args]
    return subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, check=True, timeout=60).stdout


@pytest.mark.ottla(topics={"orders": 4}, overrides={"auto.create.topics.enable": False})
def test_a_broker_has_the_topics_and_settings_of_the_marker(ottla_broker):
    assert [node.address for node in ottla_broker.nodes] == [os.environ["KAFKA_BOOTSTRAP_SERVERS"]]
    assert 'topic "orders" with 4 partitions' in kcat("-L")
    assert "Unknown topic" in kcat("-L", "-t", "absent")


@pytest.mark.ottla(topics={"orders": 3})
def test_no_record_is_lost_when_each_node_is_killed_in_turn(ottla_cluster):
    for node in ottla_cluster.nodes:
        ottla_cluster.kill(node.id)
        with pytest.raises(ProcessLookupError):
            os.kill(node.pid, 0)
        kcat("-P", "-t", "orders", "-X", "acks=all", "-X", "enable.idempotence=true", text=f"{node.id}\n")
        ottla_cluster.start(node.id)
    assert sorted(kcat("-C", "-t", "orders", "-e", "-q").split()) == ["1", "2", "3"]


def test_errors_name_their_cause_and_closing_leaves_nothing():
    with pytest.raises(OttlaError, match="num.partitions"):
        Cluster(overrides={"num.partitions": "many"})
    with Cluster() as cluster, pytest.raises(OttlaError, match="no node 2"):
        cluster.kill(2)
    assert not cluster.nodes[0].log.parent.exists()


def ottla(*args, env=None):
    return subprocess.run([program(), *args], env=env, stdout=subprocess.PIPE, text=True, check=True).stdout


def test_a_profile_does_not_lead_a_test_to_its_cluster(request, monkeypatch, tmp_path):
    with Cluster(topics={"orders": 1}) as real:
        (tmp_path / "ottla").mkdir()
        (tmp_path / "ottla/real.properties").write_text(f"bootstrap.servers={real.bootstrap_servers}")
        monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
        monkeypatch.setenv("OTTLA_PROFILE", "real")
        assert "orders" in ottla("topic", "list")
        with Cluster() as cluster:
            assert "orders" not in ottla("topic", "list", env=cluster.environ())
        request.getfixturevalue("ottla_broker")
        assert "orders" not in ottla("topic", "list")


def test_users_log_in_with_the_rights_of_a_file(tmp_path):
    file = tmp_path / "cluster.yaml"
    file.write_text("topics: [{name: orders}]\nacls: [{principal: 'User:bob', topic: orders, allow: [Describe]}]\n")
    with Cluster(users={"alice": "a", "bob": "b=c"}, tls=True, acls=True, apply=file) as cluster:
        for user, may_see in (None, False), ("bob", True):
            options = [f"-X{key}={value}" for key, value in cluster.client_config(user).items()]
            assert ("orders" in subprocess.check_output(["kcat", "-L", *options], text=True)) == may_see


def test_warnings_are_listed_and_only_a_failed_test_keeps_logs(monkeypatch, tmp_path):
    (tmp_path / "test_inner.py").write_text(
        "import pytest\n"
        "@pytest.mark.ottla(overrides={'num.partition': 2})\n"
        "def test_passes(ottla_broker): pass\n"
        "def test_fails(ottla_broker): assert False\n"
    )
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    command = [sys.executable, "-m", "pytest", "-Werror"]
    output = subprocess.run(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True, check=False).stdout
    [log] = tmp_path.glob("ottla-*/node-1.log")
    for text in "1 failed, 1 passed", "did you mean num.partitions", str(log.parent):
        assert text in output
