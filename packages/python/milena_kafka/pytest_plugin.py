"""The fixtures `kafka`, `kafka_session` and `kafka_factory`, and the marker `kafka`."""

from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, suppress
from typing import Any

import pytest

from . import _process
from ._cluster import KafkaCluster, wait

# The clusters that were running before a test, and so are shared with other tests.
SHARED = pytest.StashKey[set[_process.BrokerProcess]]()


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "kafka(brokers, topics, secured, port, schema_registry, properties, args): "
        "the options of the fixture `kafka`",
    )


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
    report = (yield).get_result()
    if report.failed:
        # The text of another exception is not read: its `__str__` can fail.
        error = call.excinfo and call.excinfo.value
        cause = str(error) if isinstance(error, _process.ClusterError) else ""
        for process in _process.running.copy():
            if (log := process.log()) not in cause:
                report.sections.append((f"The end of the brokers' log ({process.pid})", log))


def marked_options(test: pytest.Item) -> dict[str, Any]:
    options: dict[str, Any] = {}
    # The marker of a test overrides the options of its class and module.
    for marker in test.iter_markers("kafka"):
        if marker.args:
            raise TypeError("@pytest.mark.kafka takes only keyword arguments, such as brokers=3")
        options = {**marker.kwargs, **options}
    return options


def pytest_runtest_setup(item: pytest.Item) -> None:
    used = {"kafka", "kafka_factory", "kafka_session"}.intersection(
        getattr(item, "fixturenames", ())
    )
    if used == {"kafka_session"} and marked_options(item):
        pytest.fail(
            "@pytest.mark.kafka cannot change kafka_session: override kafka_session_options",
            pytrace=False,
        )


@pytest.fixture
def kafka(request: pytest.FixtureRequest) -> Iterator[KafkaCluster]:
    """A new cluster for this test.

    `@pytest.mark.kafka(...)` takes the options of `KafkaCluster`.
    """
    with KafkaCluster(**marked_options(request.node)) as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def _end_kafka_faults(request: pytest.FixtureRequest) -> Iterator[None]:
    """Ends the faults of a test on each cluster that outlives it, including those in the user's own
    fixtures.

    pytest sets this up after all fixtures with a wider scope, so their faults stay. It tears this
    down after the fixtures of the test, so the test's own clusters are gone by then, and no time is
    spent on their recovery.
    """
    earlier, alive = _process.running.copy(), set()
    for process in earlier:
        # A cluster that has died has failed a test already, and must not fail those that do not use
        # it.
        with suppress(_process.ClusterError):
            wait(process.send("begin-test", {}, dict))
            alive.add(process)
    request.node.stash[SHARED] = alive
    yield
    end_tests(_process.running - (earlier - alive))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_call(item: pytest.Item) -> None:
    """Also ends the faults before the user's fixtures are torn down, because those may need a
    working cluster.
    """
    if shared := item.stash.get(SHARED, None):
        item.addfinalizer(lambda: end_tests(shared & _process.running))


def end_tests(processes: set[_process.BrokerProcess]) -> None:
    with ExitStack() as recoveries:
        for process in processes:
            recoveries.callback(end_test, process)


def end_test(process: _process.BrokerProcess) -> None:
    wait(process.send("end-test", {}, dict))


@pytest.fixture(scope="session")
def kafka_session_options() -> dict[str, Any]:
    """The options of `kafka_session`. Override this fixture in conftest.py to set them."""
    return {}


@pytest.fixture(scope="session")
def kafka_session(kafka_session_options: dict[str, Any]) -> Iterator[KafkaCluster]:
    """One cluster for all tests. With pytest-xdist, each worker has its own."""
    with KafkaCluster(**kafka_session_options) as cluster:
        yield cluster


@pytest.fixture
def kafka_factory(request: pytest.FixtureRequest) -> Iterator[Callable[..., KafkaCluster]]:
    """A function that starts a cluster. Its options override those of the marker. The clusters end
    with the test.
    """
    marked = marked_options(request.node)
    with ExitStack() as clusters:
        yield lambda **options: clusters.enter_context(KafkaCluster(**{**marked, **options}))
