"""A Kafka cluster for each test, with faults, and without Docker.

With pytest, use the fixture `kafka`. Elsewhere, use `with KafkaCluster() as kafka:`.
"""

from ._cluster import Fault, KafkaCluster
from ._process import ClusterError
from ._values import (
    Finding,
    Group,
    GroupMember,
    GroupOffset,
    NewRecord,
    Partition,
    PlayedScenario,
    Position,
    Record,
    Report,
)

__all__ = [
    "ClusterError",
    "Fault",
    "Finding",
    "Group",
    "GroupMember",
    "GroupOffset",
    "KafkaCluster",
    "NewRecord",
    "Partition",
    "PlayedScenario",
    "Position",
    "Record",
    "Report",
]
