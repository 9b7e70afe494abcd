"""Uses the wheel's fixtures as a project's tests would."""

import os
import subprocess

import pytest
from ottla import Cluster, OttlaError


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
