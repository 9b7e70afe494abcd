"""The fixtures `ottla_broker` and `ottla_cluster`. Each test gets brokers of its own."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ottla.cluster import Cluster


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "ottla(nodes, topics, overrides): the arguments of the test's ottla.Cluster")


@pytest.fixture
def ottla_broker(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """One broker. KAFKA_BOOTSTRAP_SERVERS names it during the test."""
    yield from _serve(1, request, monkeypatch)


@pytest.fixture
def ottla_cluster(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """Three brokers that the test can kill, stop and start. KAFKA_BOOTSTRAP_SERVERS names them during the test."""
    yield from _serve(3, request, monkeypatch)


def _serve(nodes: int, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    marker = request.node.get_closest_marker("ottla")
    if marker and marker.args:
        raise TypeError("pytest.mark.ottla takes keywords only: nodes, topics, overrides")
    with Cluster(**{"nodes": nodes, **(marker.kwargs if marker else {})}) as cluster:
        monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", cluster.bootstrap_servers)
        yield cluster
