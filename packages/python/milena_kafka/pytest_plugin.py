"""The fixtures `kafka`, `kafka_session` and `kafka_factory`, and the marker `kafka`."""

from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from . import _process
from ._cluster import KafkaCluster


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "kafka(brokers, topics, secured, port, properties, args): the options of the fixture `kafka`"
    )


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
    report = (yield).get_result()
    if report.failed:
        cause = str(call.excinfo.value) if call.excinfo else ""
        for process in _process.running.copy():
            if (log := process.log()) not in cause:
                report.sections.append((f"The end of the brokers' log ({process.pid})", log))


@pytest.fixture
def kafka(request: pytest.FixtureRequest) -> Iterator[KafkaCluster]:
    """A new cluster for this test. `@pytest.mark.kafka(...)` takes the options of `KafkaCluster`."""
    options: dict[str, Any] = {}
    # The marker of a test overrides the options of its class and module.
    for marker in request.node.iter_markers("kafka"):
        if marker.args:
            raise TypeError("@pytest.mark.kafka takes only keyword arguments, such as brokers=3")
        options = {**marker.kwargs, **options}
    with KafkaCluster(**options) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def kafka_session() -> Iterator[KafkaCluster]:
    """One cluster of three brokers for all tests. With pytest-xdist, each worker has its own."""
    with KafkaCluster() as cluster:
        yield cluster


@pytest.fixture
def kafka_factory() -> Iterator[Callable[..., KafkaCluster]]:
    """A function that starts a cluster with the options of `KafkaCluster`. The clusters end with the test."""
    with ExitStack() as clusters:
        yield lambda **options: clusters.enter_context(KafkaCluster(**options))
