"""The commands of the control protocol as methods."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Future
from operator import itemgetter
from types import TracebackType
from typing import Any, TypeVar

from ._process import BrokerProcess, ClusterError, Json
from ._values import (
    Data,
    Group,
    NewRecord,
    Partition,
    PlayedScenario,
    Position,
    Record,
    Report,
    parse,
    parse_group,
    parse_played,
    parse_records,
    parse_report,
    record_fields,
)

T = TypeVar("T")
Settings = Mapping[str, str | int | float | bool]


def millis(seconds: float | None) -> int | None:
    return None if seconds is None else round(seconds * 1000)


def as_text(settings: Settings | None) -> dict[str, str]:
    items = (settings or {}).items()
    return {
        key: str(value).lower() if isinstance(value, bool) else str(value) for key, value in items
    }


def wait(future: Future[T]) -> T:
    __tracebackhide__ = True
    error = future.exception()
    if isinstance(error, ClusterError):
        # The traceback of the reader thread would hide the caller's line.
        raise ClusterError(str(error), error.kind)
    return future.result()


async def wait_async(future: Future[T]) -> T:
    import asyncio

    return await asyncio.wrap_future(future)


class Fault:
    """A fault that lasts until `end()`, or until the end of its `with` block."""

    def __init__(self, cluster: "KafkaCluster", response: Json) -> None:
        self._cluster = cluster
        self._handle = response["fault"]
        self.note: str | None = response["note"]
        """A hint of the cluster, for example that this fault has no effect."""

    def hits(self) -> int:
        """Returns the number of requests that an intercept or `cut_client` has hit."""
        for fault in self._cluster.request("status")["faults"]:
            if fault["fault"] == self._handle and fault["hits"] is not None:
                return int(fault["hits"])
        raise ClusterError(
            "only intercepts and cut clients count hits, and only the last 100 are kept", "failed"
        )

    def end(self) -> None:
        """Ends only this fault. A killed or stopped broker restarts, and a paused one resumes."""
        self._cluster.request("end", fault=self._handle)

    def __enter__(self) -> "Fault":
        return self

    def __exit__(self, *_: object) -> None:
        self.end()


class KafkaCluster:
    """Brokers in a process of their own, in memory. Times are seconds. Methods raise
    `ClusterError`.

    The brokers have the ids 1 to `brokers`. `topics` maps names to numbers of partitions. `secured`
    demands TLS and a login, and checks ACLs. `port` is the port of the first broker. Without it and
    without `listeners`, the system chooses all ports. `schema_registry` adds a schema registry; a
    number is its port.
    `properties` are broker settings with Kafka's names, and `args` further options of
    `milena broker`.
    """

    def __init__(
        self,
        *,
        brokers: int = 3,
        topics: Mapping[str, int] | None = None,
        secured: bool = False,
        port: int | None = None,
        schema_registry: bool | int = False,
        properties: Settings | None = None,
        args: Sequence[str] = (),
    ) -> None:
        if not isinstance(topics, Mapping | None):
            raise TypeError('topics must map names to numbers of partitions, such as {"orders": 6}')
        registry_port = 0 if schema_registry is True else schema_registry
        self._arguments = [
            f"--brokers={brokers}",
            *([] if port is None else [f"--port={port}"]),
            *(["--secured"] if secured else []),
            *([] if schema_registry is False else [f"--schema-registry={registry_port}"]),
            *(f"--topic={name}:{partitions}" for name, partitions in (topics or {}).items()),
            *(f"--property={key}={value}" for key, value in as_text(properties).items()),
            *args,
        ]
        self._started: BrokerProcess | None = None

    def start(self) -> "KafkaCluster":
        """Starts the brokers, unless they run. The topics exist when this returns."""
        self._started = self._started or BrokerProcess(self._arguments)
        return self

    def stop(self) -> None:
        """Ends the brokers. Raises an error if their process has died."""
        process, self._started = self._started, None
        if process:
            process.stop()

    def __enter__(self) -> "KafkaCluster":
        return self.start()

    def __exit__(self, _: object, error: BaseException | None, __: TracebackType | None) -> None:
        has_log = isinstance(error, ClusterError) and error.kind in ("process", "timed-out")
        # Notes exist since Python 3.11.
        if self._started and not has_log and (add_note := getattr(error, "add_note", None)):
            add_note(f"The end of the brokers' log:\n{self.log()}")
        self.stop()

    @property
    def _process(self) -> BrokerProcess:
        if not self._started:
            raise ClusterError(
                "the cluster does not run: use it in a `with` block, or call start()"
            )
        return self._started

    # For clients

    @property
    def bootstrap_servers(self) -> str:
        """The addresses of all brokers, separated by commas."""
        return str(self._process.hello["bootstrap"])

    @property
    def broker_ids(self) -> list[int]:
        """In the order of `bootstrap_servers`."""
        return list(self._process.hello["brokers"])

    @property
    def ca_pem(self) -> str | None:
        """The certificate of the CA, if the cluster is secured."""
        return self._process.hello["ca_pem"] or None

    @property
    def schema_registry_url(self) -> str:
        """The value for `schema.registry.url`."""
        if url := self._process.hello["schema_registry_url"]:
            return str(url)
        raise ClusterError(
            "the cluster has no schema registry: start it with schema_registry=True", "failed"
        )

    def librdkafka_config(self, *, admin: bool = False) -> dict[str, Any]:
        """Returns all that confluent-kafka needs to connect. `admin` selects the super user of a
        secured cluster.
        """
        return dict(self._process.hello["admin" if admin else "client"]["librdkafka"])

    def kafka_python_config(self, *, admin: bool = False) -> dict[str, Any]:
        """Returns the same as keyword arguments for kafka-python and aiokafka."""
        config = dict(self._process.hello["admin" if admin else "client"]["kafka_python"])
        if self.ca_pem:
            import ssl

            config["ssl_context"] = ssl.create_default_context(cadata=self.ca_pem)
        return config

    # The process

    @property
    def pid(self) -> int:
        """The id of the brokers' process."""
        return self._process.pid

    def log(self) -> str:
        """Returns the end of the brokers' log."""
        return self._process.log()

    def request(self, command: str, /, **fields: object) -> dict[str, Any]:
        """Sends any command of the control protocol, such as `status`, `clients` or `metrics`."""
        __tracebackhide__ = True
        return wait(self._send(command, dict, **fields))

    def _send(self, command: str, convert: Callable[[Json], T], /, **fields: object) -> Future[T]:
        return self._process.send(command, fields, convert)

    # Tests that share a cluster. The plugin for pytest does this for you.

    def begin_test(self) -> None:
        """Marks the start of a test. Faults that are already active outlast the test."""
        self.request("begin-test")

    def end_test(self) -> None:
        """Ends the faults and scenarios that the test has started, and waits until the cluster has
        recovered.
        """
        self.request("end-test")

    # Topics, records and groups

    def create_topic(
        self,
        topic: str,
        partitions: int | None = None,
        replicas: int | None = None,
        settings: Settings | None = None,
    ) -> None:
        """Creates a topic, and waits until its partitions have leaders."""
        self.request(
            "create-topic",
            topic=topic,
            partitions=partitions,
            replicas=replicas,
            settings=as_text(settings),
        )

    def delete_topic(self, topic: str) -> None:
        """Deletes a topic with its records. Its name can be used again at once."""
        self.request("delete-topic", topic=topic)

    def partitions(self, topic: str) -> list[Partition]:
        """Returns the partitions in the order of their ids."""
        return [
            parse(Partition, partition)
            for partition in self.request("leaders", topic=topic)["partitions"]
        ]

    def leader(self, topic: str, partition: int = 0) -> int:
        """Returns the leader, as soon as there is one. A killed broker does not count."""
        return self.wait_for_leader(topic, partition)

    def produce(self, topic: str, key: Data, value: Data) -> Position:
        """Writes one record. It needs no connection, so faults of the clients' network do not hit
        it.
        """
        return self.produce_records(topic, [NewRecord(value, key=key)])[0]

    def produce_records(
        self, topic: str, records: Iterable[NewRecord | bytes | str]
    ) -> list[Position]:
        """Writes a list of records or plain values."""
        if isinstance(records, str | bytes | Mapping):
            raise TypeError(
                "produce_records takes a list: for one record, use produce(topic, key, value)"
            )
        response = self.request(
            "produce", topic=topic, records=[record_fields(record) for record in records]
        )
        return [parse(Position, position) for position in response["records"]]

    def records(self, topic: str, *, uncommitted: bool = False) -> list[Record]:
        """Returns the records by partition and offset. `uncommitted` adds those of open and aborted
        transactions.
        """
        return parse_records(self.request("records", topic=topic, uncommitted=uncommitted))

    def groups(self) -> list[str]:
        """Returns the ids of all groups."""
        return list(self.request("groups")["groups"])

    def group(self, group: str) -> Group:
        """Returns the members and the offsets of a group."""
        return parse_group(self.request("group", group=group))

    # Waits. The default of `timeout` is 30 s.

    def wait_for_records(
        self, topic: str, count: int, *, timeout: float | None = None
    ) -> list[Record]:
        """Returns all committed records, when there are at least `count`."""
        __tracebackhide__ = True
        return wait(self._records(topic, count, timeout))

    async def wait_for_records_async(
        self, topic: str, count: int, *, timeout: float | None = None
    ) -> list[Record]:
        """Like `wait_for_records`, for asyncio."""
        return await wait_async(self._records(topic, count, timeout))

    def _records(self, topic: str, count: int, timeout: float | None) -> Future[list[Record]]:
        return self._send(
            "wait-for-records", parse_records, topic=topic, count=count, timeout_ms=millis(timeout)
        )

    def wait_for_group(
        self,
        group: str,
        *,
        members: int | None = None,
        caught_up: bool = False,
        timeout: float | None = None,
    ) -> Group:
        """Waits for a number of members, or for commits of all records. By default: for a stable
        group. Members get up to 3 s to find their positions, so that they miss no later record.

        `caught_up` also holds for a group whose members have died, unless you give `members` too.
        """
        __tracebackhide__ = True
        return wait(self._group(group, members, caught_up, timeout))

    async def wait_for_group_async(
        self,
        group: str,
        *,
        members: int | None = None,
        caught_up: bool = False,
        timeout: float | None = None,
    ) -> Group:
        """Like `wait_for_group`, for asyncio."""
        return await wait_async(self._group(group, members, caught_up, timeout))

    def _group(
        self, group: str, members: int | None, caught_up: bool, timeout: float | None
    ) -> Future[Group]:
        fields = {
            "group": group,
            "members": members,
            "caught_up": caught_up,
            "timeout_ms": millis(timeout),
        }
        return self._send("wait-for-group", parse_group, **fields)

    def wait_for_leader(
        self,
        topic: str,
        partition: int = 0,
        *,
        other_than: int | None = None,
        in_sync: int | None = None,
        timeout: float | None = None,
    ) -> int:
        """Returns the leader, when it is not `other_than` and has `in_sync` in-sync replicas."""
        __tracebackhide__ = True
        return wait(self._leader(topic, partition, other_than, in_sync, timeout))

    async def wait_for_leader_async(
        self,
        topic: str,
        partition: int = 0,
        *,
        other_than: int | None = None,
        in_sync: int | None = None,
        timeout: float | None = None,
    ) -> int:
        """Like `wait_for_leader`, for asyncio."""
        return await wait_async(self._leader(topic, partition, other_than, in_sync, timeout))

    def _leader(
        self,
        topic: str,
        partition: int,
        other_than: int | None,
        in_sync: int | None,
        timeout: float | None,
    ) -> Future[int]:
        fields = {
            "topic": topic,
            "partition": partition,
            "other_than": other_than,
            "in_sync": in_sync,
        }
        return self._send(
            "wait-for-leader", itemgetter("leader"), **fields, timeout_ms=millis(timeout)
        )

    # Faults

    def _fault(self, command: str, /, **fields: object) -> Fault:
        return Fault(self, self.request(command, **fields))

    def kill(self, broker: int) -> Fault:
        """Ends a broker like kill -9."""
        return self._fault("kill", broker=broker)

    def stop_broker(self, broker: int) -> Fault:
        """Shuts a broker down cleanly."""
        return self._fault("stop", broker=broker)

    def pause(self, broker: int) -> Fault:
        """Pauses a broker like SIGSTOP."""
        return self._fault("pause", broker=broker)

    def black_hole(self, broker: int) -> Fault:
        """Loses all packets of a broker's host."""
        return self._fault("black-hole", broker=broker)

    def partition(self, a: int, b: int, *, one_way: bool = False) -> Fault:
        """Blocks the network between two brokers. With `one_way`, only data from `a` to `b` is
        lost.
        """
        return self._fault("partition", a=a, b=b, one_way=one_way)

    def partition_clients(self, broker: int) -> Fault:
        """Blocks the network between clients and a broker."""
        return self._fault("partition-clients", broker=broker)

    def delay(self, broker: int, seconds: float) -> Fault:
        """Delays all that a broker receives."""
        return self._fault("delay", broker=broker, ms=millis(seconds))

    def throttle(self, broker: int, bytes_per_second: int) -> Fault:
        """Limits the bandwidth of a broker."""
        return self._fault("throttle", broker=broker, bytes_per_second=bytes_per_second)

    def slow_disk(self, broker: int, seconds: float) -> Fault:
        """Delays each write to a broker's disk."""
        return self._fault("slow-disk", broker=broker, ms=millis(seconds))

    def disk_full(self, broker: int) -> Fault:
        """Fails each write to a broker's disk."""
        return self._fault("disk-full", broker=broker)

    def fsync_fails(self, broker: int) -> Fault:
        """Fails each fsync of a broker. The cluster needs `args=["--fsync=every-batch"]`."""
        return self._fault("fsync-fails", broker=broker)

    def clock_skew(self, broker: int, seconds: float) -> Fault:
        """Sets a broker's clock ahead, or back if `seconds` is negative."""
        return self._fault("clock-skew", broker=broker, ms=millis(seconds))

    def cut_client(self, client_id: str) -> Fault:
        """Handles no request of a client, as after its crash."""
        return self._fault("cut-client", client_id=client_id)

    def black_hole_schema_registry(self) -> Fault:
        """Makes the schema registry unreachable: its requests and new connections hang."""
        return self._fault("black-hole-schema-registry")

    def delay_schema_registry(self, seconds: float) -> Fault:
        """Delays each request to the schema registry."""
        return self._fault("delay-schema-registry", ms=millis(seconds))

    def intercept(
        self,
        api: str,
        action: str,
        *,
        client_id: str | None = None,
        broker: int | None = None,
        topic: str | None = None,
        fraction: float | None = None,
        times: int | None = None,
        include_inter_broker: bool = False,
    ) -> Fault:
        """Changes the result of the selected requests of an API, such as `Produce`.

        `action` is `error=NAME`, `delay=MS`, `lose-request`, `lose-response`, `disconnect` or
        `disconnect-after-handling`. `fraction` is between 0 and 1. `include_inter_broker` also
        selects requests between brokers.
        """
        selection = {
            "client_id": client_id,
            "broker": broker,
            "topic": topic,
            "fraction": fraction,
            "times": times,
        }
        return self._fault(
            "intercept",
            api=api,
            action=action,
            **selection,
            include_inter_broker=include_inter_broker,
        )

    def restart(self, broker: int) -> None:
        """Starts a killed or stopped broker, with its data and its port."""
        self.request("restart", broker=broker)

    def resume(self, broker: int) -> None:
        """Resumes a paused broker."""
        self.request("resume", broker=broker)

    def heal(self, broker: int | None = None) -> None:
        """Ends the faults of one broker, or of all. Does not restart or resume a broker."""
        self.request("heal", broker=broker)

    def expire_client(self, client_id: str) -> int:
        """Removes the members of a client from their groups, and returns their number."""
        return int(self.request("expire-client", client_id=client_id)["members"])

    # Scenarios and the report

    def scenarios(self) -> dict[str, str]:
        """Returns the names of all scenarios, with their descriptions."""
        return {one["name"]: one["description"] for one in self.request("scenarios")["scenarios"]}

    def start_play(
        self,
        scenario: str,
        topic: str | None = None,
        *,
        seed: int | None = None,
        hold: float | None = None,
        timeout: float | None = None,
    ) -> Future[PlayedScenario]:
        """Like `play`, but returns at once. Keep a client at work until `done()`, and then call
        `result()`.
        """
        fields = {"scenario": scenario, "topic": topic, "seed": seed, "hold_ms": millis(hold)}
        return self._send("play", parse_played, **fields, timeout_ms=millis(timeout))

    def play(
        self,
        scenario: str,
        topic: str | None = None,
        *,
        seed: int | None = None,
        hold: float | None = None,
        timeout: float | None = None,
    ) -> PlayedScenario:
        """Waits for a client at work, plays a scenario against it, heals, and waits until it works
        again.

        `hold` limits the fault, and `timeout` each wait (90 s). A scenario that meets no client
        raises an error.
        """
        __tracebackhide__ = True
        return wait(self.start_play(scenario, topic, seed=seed, hold=hold, timeout=timeout))

    async def play_async(
        self,
        scenario: str,
        topic: str | None = None,
        *,
        seed: int | None = None,
        hold: float | None = None,
        timeout: float | None = None,
    ) -> PlayedScenario:
        """Like `play`, for asyncio."""
        return await wait_async(
            self.start_play(scenario, topic, seed=seed, hold=hold, timeout=timeout)
        )

    def report(
        self,
        *,
        expect_keys: Mapping[str, str] | None = None,
        exactly_once: bool = False,
        max_stall: float | None = None,
    ) -> Report:
        """Returns the findings since the start. `expect_keys` maps a topic to the topic that its
        keys must reach.

        Records that were written twice fail only with `exactly_once`, which sees reprocessed output
        only with `expect_keys`.

        Stalls fail only above `max_stall`. Only pauses that end count, so a consumer that hangs for
        good passes: call `wait_for_group` with `members` and `caught_up` before the report.
        """
        pairs = [f"{source}:{sink}" for source, sink in (expect_keys or {}).items()]
        fields = {
            "expect_keys": pairs,
            "exactly_once": exactly_once,
            "max_stall_ms": millis(max_stall),
        }
        return parse_report(self.request("report", **fields))
