"""Records, groups and reports, and their forms in the control protocol."""

import base64
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, fields
from typing import Any, TypeVar

from ._process import ClusterError, Json

T = TypeVar("T")
Data = bytes | str | None


@dataclass(frozen=True)
class NewRecord:
    """A record to produce. Text is written as UTF-8. `timestamp` is in milliseconds since 1970."""

    value: Data
    _: KW_ONLY
    key: Data = None
    headers: Mapping[str, Data] | Sequence[tuple[str, Data]] = ()
    partition: int | None = None
    timestamp: int | None = None


@dataclass(frozen=True)
class Position:
    """The place of a produced record."""

    partition: int
    offset: int


@dataclass(frozen=True)
class Record:
    """A record in a topic. `timestamp` is in milliseconds since 1970."""

    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


@dataclass(frozen=True)
class Partition:
    """The leader and the in-sync replicas of a partition."""

    leader: int | None
    isr: list[int]


@dataclass(frozen=True)
class GroupMember:
    """A member of a group, with its topics and partitions."""

    member_id: str
    client_id: str
    partitions: list[tuple[str, int]]


@dataclass(frozen=True)
class GroupOffset:
    """The progress of a group in one partition."""

    topic: str
    partition: int
    committed: int | None
    end: int
    is_caught_up: bool


@dataclass(frozen=True)
class Group:
    """A consumer group. `state` is Kafka's word, such as `Stable`."""

    id: str
    state: str
    members: list[GroupMember]
    offsets: list[GroupOffset]


@dataclass(frozen=True)
class PlayedScenario:
    """A scenario that has met a client. `seed` repeats its choices."""

    scenario: str
    seed: int


@dataclass(frozen=True)
class Finding:
    """`kind` is `lost`, `skipped`, `missing`, `duplicated`, `stalled`, `left-open` or `not-tested`.

    `count` is records or keys, but milliseconds for a stall and for what was left open.
    """

    kind: str
    fails: bool
    count: int
    summary: str
    cause: str | None
    advice: str | None


@dataclass(frozen=True)
class Report:
    """What each client has lost, doubled or waited for. `details` is the whole report of the
    control protocol.
    """

    is_clean: bool
    verdict: str
    text: str
    findings: list[Finding] = field(repr=False)
    details: dict[str, Any] = field(repr=False)

    def assert_clean(self) -> None:
        """Fails the test with the text of the report, unless it is clean."""
        __tracebackhide__ = True
        if not self.is_clean:
            raise AssertionError(self.text)


def parse(kind: type[T], source: Json, **converted: object) -> T:
    """Ignores unknown fields, as the protocol demands."""
    values = {**source, **converted}
    return kind(**{known.name: values[known.name] for known in fields(kind)})  # type: ignore[arg-type]


def encode(data: Data) -> str | None:
    return (
        None
        if data is None
        else base64.b64encode(data.encode() if isinstance(data, str) else data).decode()
    )


def decode(text: str | None) -> bytes | None:
    return None if text is None else base64.b64decode(text)


def record_fields(record: NewRecord | bytes | str) -> Json:
    if not isinstance(record, NewRecord):
        return {"value": encode(record)}
    headers = record.headers.items() if isinstance(record.headers, Mapping) else record.headers
    return {
        "key": encode(record.key),
        "value": encode(record.value),
        "headers": [{"key": key, "value": encode(value)} for key, value in headers],
        "partition": record.partition,
        "timestamp": record.timestamp,
    }


def parse_records(response: Json) -> list[Record]:
    return [
        parse(
            Record,
            record,
            key=decode(record["key"]),
            value=decode(record["value"]),
            headers=[(header["key"], decode(header["value"])) for header in record["headers"]],
        )
        for record in response["records"]
    ]


def parse_group(response: Json) -> Group:
    group = response["group"]
    members = [
        parse(GroupMember, one, partitions=list(map(tuple, one["partitions"])))
        for one in group["members"]
    ]
    return parse(
        Group, group, members=members, offsets=[parse(GroupOffset, one) for one in group["offsets"]]
    )


def parse_played(response: Json) -> PlayedScenario:
    if response["not_tested"]:
        raise ClusterError(
            f"{response['scenario']} was not tested: {response['not_tested']}", "not-tested"
        )
    return parse(PlayedScenario, response)


def parse_report(response: Json) -> Report:
    details = response["report"]
    findings = [parse(Finding, finding) for finding in details["findings"]]
    return parse(Report, response, verdict=details["verdict"], findings=findings, details=details)
