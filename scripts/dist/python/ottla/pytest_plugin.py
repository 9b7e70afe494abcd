"""The fixtures `ottla_broker` and `ottla_cluster`. Each test gets brokers of its own."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import Any

import pytest

from ottla.cluster import Cluster

_KEYWORDS = "nodes, topics, overrides, apply, users, tls, acls"
_WARNINGS = "ottla warnings"
# The clusters of each test, from its setup until its teardown is reported.
_clusters: dict[pytest.Item, list[Cluster]] = {}


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", f"ottla({_KEYWORDS}): the arguments of the test's ottla.Cluster")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    """Adds the nodes' warnings to a test's report, and keeps their logs if it has failed."""
    report = (yield).get_result()
    if report.when == "teardown":
        report.sections += [(_WARNINGS, cluster.warnings) for cluster in _clusters.pop(item, []) if cluster.warnings]
    elif report.failed:
        # A project's own fixtures may have clusters too.
        arguments = [value for value in getattr(item, "funcargs", {}).values() if type(value) is Cluster]
        for cluster in dict.fromkeys(_clusters.get(item, []) + arguments):
            if folder := cluster.keep_logs():
                report.sections.append(("ottla", f"the nodes' logs are kept in {folder}"))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Lists the warnings. As Python's warnings, they would fail the tests of a project that turns those into errors."""
    for reports in terminalreporter.stats.values():
        for report in reports:
            for title, text in getattr(report, "sections", []):
                if title == _WARNINGS:
                    terminalreporter.write_sep("-", f"{title}: {report.nodeid}", yellow=True)
                    terminalreporter.write(text)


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
        raise TypeError(f"pytest.mark.ottla takes keywords only: {_KEYWORDS}")
    with Cluster(**{"nodes": nodes, **(marker.kwargs if marker else {})}) as cluster:
        _clusters.setdefault(request.node, []).append(cluster)
        for name, value in cluster.variables.items():
            if value is None:
                monkeypatch.delenv(name, raising=False)
            else:
                monkeypatch.setenv(name, value)
        yield cluster
