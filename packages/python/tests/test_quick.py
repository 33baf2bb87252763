"""All operations, the plugin and bad input, with one client."""

import asyncio
import multiprocessing
import os
import queue
import signal
import socket
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.request import ProxyHandler, Request, build_opener

import pytest
from confluent_kafka import Consumer, Producer

from milena_kafka import ClusterError, KafkaCluster, NewRecord, Position, Record

pytest_plugins = ["pytester"]
pytestmark = pytest.mark.kafka(topics={"orders": 1})
unix_only = pytest.mark.skipif(sys.platform == "win32", reason="needs sh or fork")
LOG = r"[\s\S]*The end of the brokers' log[\s\S]*the broker is ready"


def wait_for_log(kafka: KafkaCluster) -> None:
    """Another thread reads the log, and can be late."""
    while "the broker is ready" not in kafka.log():
        time.sleep(0.01)


def test_order_survives_its_leader(kafka: KafkaCluster) -> None:
    producer = Producer({**kafka.librdkafka_config(), "enable.idempotence": True})
    producer.produce("orders", b"before")
    assert producer.flush(120) == 0
    kafka.wait_for_leader("orders", 0, in_sync=3, timeout=120)
    leader = kafka.leader("orders", 0)
    with kafka.kill(leader):
        producer.produce("orders", b"after")
        assert producer.flush(120) == 0
        assert kafka.wait_for_leader("orders", 0, other_than=leader) != leader
        assert [order.value for order in kafka.wait_for_records("orders", 2)] == [
            b"before",
            b"after",
        ]
    kafka.wait_for_leader("orders", 0, in_sync=3, timeout=120)
    kafka.report().assert_clean()


@pytest.mark.kafka(properties={"broker.session.timeout.ms": 600_000})
def test_restarted_broker_does_not_count_before_it_has_joined(kafka: KafkaCluster) -> None:
    # Broker 1 is the controller. While it is paused, broker 2 stays in the ISR after its restart.
    with kafka.pause(1):
        kafka.kill(2).end()
        with pytest.raises(ClusterError, match=r"in-sync replicas \[2\] are down"):
            kafka.wait_for_leader("orders", 0, in_sync=3, timeout=0)


@pytest.mark.kafka(brokers=1, secured=True, properties={"group.initial.rebalance.delay.ms": 0})
def test_group_on_a_secured_cluster(kafka: KafkaCluster) -> None:
    assert kafka.librdkafka_config(admin=True)["sasl.username"] == "admin"
    kafka.produce("orders", None, "a")
    settings = {"group.id": "billing", "client.id": "billing-1", "auto.offset.reset": "earliest"}
    consumer = Consumer({**kafka.librdkafka_config(), **settings})
    consumer.subscribe(["orders"])
    assert [message.value() for message in consumer.consume(1, 120)] == [b"a"]
    consumer.commit(asynchronous=False)
    group = kafka.wait_for_group("billing", members=1, caught_up=True)
    assert (group.members[0].client_id, group.members[0].partitions) == (
        "billing-1",
        [("orders", 0)],
    )
    assert kafka.group("billing").offsets[0].committed == 1
    assert kafka.groups() == ["billing"]
    assert kafka.expire_client("billing-1") == 1
    consumer.close()


def test_records_keep_all_their_parts(kafka_factory: Callable[..., KafkaCluster]) -> None:
    kafka = kafka_factory(brokers=1)
    kafka.create_topic("bytes", 2, 1, {"retention.ms": -1, "preallocate": False})
    record = NewRecord(b"\0\xff", key="é", headers={"a": "1", "b": None}, partition=1, timestamp=7)
    assert kafka.produce_records("bytes", [record]) == [Position(1, 0)]
    expected = [Record(1, 0, 7, "é".encode(), b"\0\xff", [("a", b"1"), ("b", None)])]
    assert (
        kafka.wait_for_records("bytes", 1) == kafka.records("bytes", uncommitted=True) == expected
    )
    assert [partition.isr for partition in kafka.partitions("bytes")] == [[1], [1]]


def test_each_fault_reaches_the_cluster(kafka: KafkaCluster) -> None:
    selection = {
        "client_id": "c",
        "broker": 2,
        "topic": "orders",
        "fraction": 0.5,
        "times": 3,
        "include_inter_broker": True,
    }
    cases: list[Any] = [
        (
            "partition",
            (2, 3),
            {"one_way": True},
            {"command": "partition", "a": 2, "b": 3, "one_way": True},
        ),
        ("partition_clients", (2,), {}, {"command": "partition-clients", "broker": 2}),
        ("delay", (2, 0.01), {}, {"command": "delay", "broker": 2, "ms": 10}),
        ("throttle", (2, 9999), {}, {"command": "throttle", "broker": 2, "bytes_per_second": 9999}),
        ("slow_disk", (2, 0.01), {}, {"command": "slow-disk", "broker": 2, "ms": 10}),
        ("clock_skew", (2, -1), {}, {"command": "clock-skew", "broker": 2, "ms": -1000}),
        ("cut_client", ("c",), {}, {"command": "cut-client", "client_id": "c"}),
        (
            "intercept",
            ("Produce", "disconnect"),
            selection,
            {"api": "Produce", "action": "disconnect", **selection},
        ),
        ("stop_broker", (2,), {}, {"command": "stop", "broker": 2}),
        ("pause", (2,), {}, {"command": "pause", "broker": 2}),
        ("black_hole", (2,), {}, {"command": "black-hole", "broker": 2}),
        ("disk_full", (2,), {}, {"command": "disk-full", "broker": 2}),
        ("fsync_fails", (2,), {}, {"command": "fsync-fails", "broker": 2}),
    ]
    for method, arguments, options, expected in cases:
        with getattr(kafka, method)(*arguments, **options):
            assert (
                kafka.request("status")["faults"][-1].items()
                >= {**expected, "ended_at": None}.items()
            )
    kafka.kill(3)
    kafka.restart(3)
    kafka.pause(3)
    kafka.resume(3)
    assert kafka.cut_client("c").hits() == 0
    kafka.heal()
    assert all(fault["ended_at"] for fault in kafka.request("status")["faults"])


def test_schema_registry_and_its_faults(kafka_factory: Callable[..., KafkaCluster]) -> None:
    kafka = kafka_factory(brokers=1, schema_registry=True)
    url, http = (
        f"{kafka.schema_registry_url}/subjects/orders-value/versions",
        build_opener(ProxyHandler({})),
    )
    http.open(
        Request(url, rb'{"schema": "\"string\""}', {"Content-Type": "application/json"})
    ).close()
    with kafka.black_hole_schema_registry(), pytest.raises(OSError, match="timed out"):
        http.open(url, timeout=0.2)
    with kafka.delay_schema_registry(600), pytest.raises(OSError, match="timed out"):
        http.open(url, timeout=0.2)
    with http.open(url) as response:
        assert response.read() == b"[1]"
    with pytest.raises(ClusterError, match="no schema registry"):
        _ = kafka_factory(brokers=1).schema_registry_url


def test_scenario_without_a_client_does_not_pass(kafka: KafkaCluster) -> None:
    assert "outage" in kafka.scenarios()
    with pytest.raises(ClusterError, match="outage was not tested"):
        kafka.play("outage", "orders", seed=7, hold=1, timeout=0.01)
    assert "orders" in str(kafka.report(expect_keys={"orders": "orders"}).details["gaps"])
    report = kafka.report(exactly_once=True, max_stall=1)
    assert (report.verdict, report.findings[0].kind) == ("not-tested", "not-tested")
    with pytest.raises(AssertionError, match="seed 7"):
        report.assert_clean()


def test_async_waits_overlap_and_can_be_cancelled(kafka: KafkaCluster) -> None:
    async def main() -> None:
        endless = asyncio.create_task(kafka.wait_for_group_async("none", timeout=600))
        records = asyncio.create_task(kafka.wait_for_records_async("shared", 1))
        assert await kafka.wait_for_leader_async("shared") in kafka.broker_ids
        endless.cancel()
        kafka.produce("shared", None, b"a")
        assert (await records)[0].value == b"a"

    kafka.create_topic("shared")
    asyncio.run(main())


def test_errors_name_their_cause(kafka: KafkaCluster) -> None:
    wait_for_log(kafka)
    with pytest.raises(ClusterError, match=f"timed out.*orders{LOG}") as timeout:
        kafka.wait_for_records("orders", 1, timeout=0.01)
    assert timeout.value.kind == "timed-out"
    with pytest.raises(ClusterError, match="unknown broker 9"):
        kafka.kill(9)
    with pytest.raises(ClusterError, match="16 MiB"):
        kafka.produce("orders", None, bytes(13 << 20))
    with pytest.raises(ClusterError, match=r"(?s)exit code.*num\.partitions"):
        KafkaCluster(properties={"num.partitions": "many"}).start()


def test_death_fails_waits_and_stop() -> None:
    kafka = KafkaCluster(brokers=1).start()
    play = kafka.start_play("outage", timeout=600)
    os.kill(kafka.pid, getattr(signal, "SIGKILL", signal.SIGTERM))
    calls: list[Callable[[], object]] = [play.result, kafka.groups, kafka.stop]
    for call in calls:
        with pytest.raises(ClusterError, match=f"has ended with{LOG}"):
            call()


@unix_only
@pytest.mark.parametrize(
    ("fake", "cause"),
    [
        ("other-version", "has version 0.0.1"),
        ("other-program", "wrote b'Usage"),
        ("missing", "cannot run"),
    ],
)
def test_wrong_command_is_refused(fake: str, cause: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MILENA_BIN", str(Path(os.environ["FAKES"], fake)))
    with pytest.raises(ClusterError, match=cause):
        KafkaCluster().start()


def test_missing_command_is_explained(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("importlib.metadata.files", lambda _: [])
    with pytest.raises(ClusterError, match="no command for this platform"):
        KafkaCluster().start()


def test_failed_test_shows_the_log(pytester: pytest.Pytester) -> None:
    tests = """
        import pytest, test_quick
        class Unprintable(Exception):
            def __str__(self): return 1
        def test_odd_error(): raise Unprintable
        def test_fails(kafka_session): assert test_quick.wait_for_log(kafka_session)
        @pytest.mark.kafka(secured=True)
        def test_ignored_marker(kafka_session): pass
    """
    pytester.makepyfile(tests)
    result = pytester.runpytest_inprocess()
    result.assert_outcomes(failed=2, errors=1)
    result.stdout.fnmatch_lines(
        ["*cannot change kafka_session*", "*The end of the brokers' log*", "*is ready*"]
    )


def test_shared_cluster_has_options_and_forgets_faults(pytester: pytest.Pytester) -> None:
    tests = """
        import pytest
        @pytest.fixture(scope="session")
        def kafka_session_options(): return {"brokers": 1}
        @pytest.fixture(scope="module")
        def slow(kafka_session): kafka_session.delay(1, 0.001)
        @pytest.fixture
        def orders(kafka_session):
            yield kafka_session.create_topic("orders")
            kafka_session.delete_topic("orders")
        @pytest.mark.parametrize("run", [1, 2])
        def test_leaves_a_fault(kafka_session, slow, orders, run):
            [broker] = kafka_session.request("status")["brokers"]
            assert (broker["state"], broker["faults"]) == ("running", ["delayed by 1ms"])
            kafka_session.produce("orders", "ada", "tea")
            records = kafka_session.records("orders")
            assert [(one.key, one.value) for one in records] == [(b"ada", b"tea")]
            kafka_session.kill(1)
    """
    pytester.makepyfile(tests)
    pytester.runpytest_inprocess().assert_outcomes(passed=2)


def test_port_in_listeners_is_tried() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        with pytest.raises(ClusterError, match=address):
            KafkaCluster(brokers=1, properties={"listeners": f"PLAINTEXT://{address}"}).start()


def test_callback_can_use_the_cluster(kafka: KafkaCluster) -> None:
    groups: queue.Queue[list[str]] = queue.Queue()
    kafka.start_play("outage", timeout=0.1).add_done_callback(lambda _: groups.put(kafka.groups()))
    assert groups.get(timeout=120) == []


@unix_only
def test_frozen_process_fails_a_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    kafka = KafkaCluster(brokers=1).start()
    os.kill(kafka.pid, signal.SIGSTOP)
    monkeypatch.setattr("milena_kafka._process.SILENCE_LIMIT", 1)
    with pytest.raises(ClusterError, match="has not responded"), kafka:
        kafka.wait_for_group("none", timeout=600)


@unix_only
@pytest.mark.filterwarnings("ignore:.*fork")
def test_forked_child_does_not_hold_the_cluster(kafka: KafkaCluster) -> None:
    child = multiprocessing.get_context("fork").Process(target=signal.pause, daemon=True)
    child.start()
    kafka.stop()
    assert child.is_alive()
    child.kill()
