"""For `packages/test many` and `packages/test orphans`."""

import os
from pathlib import Path

import pytest
from confluent_kafka import Producer

from milena_kafka import KafkaCluster


@pytest.mark.kafka(topics={"orders": 3})
@pytest.mark.parametrize("number", range(200))
def test_cluster_is_new(kafka: KafkaCluster, number: int) -> None:
    producer = Producer(kafka.librdkafka_config())
    producer.produce("orders", str(number))
    assert producer.flush(120) == 0
    assert [order.value for order in kafka.wait_for_records("orders", 1)] == [str(number).encode()]
    if folder := os.environ.get("HANG_IN"):
        Path(folder, str(kafka.pid)).touch()
        kafka.wait_for_records("orders", 2, timeout=600)
