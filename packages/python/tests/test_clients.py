"""Other clients, and scenarios."""

import asyncio
import time

import pytest
from aiokafka import AIOKafkaProducer
from confluent_kafka import Producer
from kafka import KafkaProducer

from milena_kafka import KafkaCluster

pytestmark = pytest.mark.kafka(topics={"orders": 1}, properties={"min.insync.replicas": 2})


@pytest.mark.parametrize(("acks", "verdicts"), [("all", {"passed", "slow"}), ("1", {"failed"})])
def test_confluent_kafka_in_a_scenario(kafka: KafkaCluster, acks: str, verdicts: set[str]) -> None:
    producer = Producer({**kafka.librdkafka_config(), "acks": acks})
    play = kafka.start_play("unreplicated-leader-dies", "orders")
    while not play.done():
        producer.produce("orders", b"3 apples")
        time.sleep(0.02)
    play.result()
    assert producer.flush(120) == 0
    report = kafka.report()
    assert report.verdict in verdicts, report.text
    assert any(finding.kind == "lost" for finding in report.findings) == (acks == "1")


@pytest.mark.kafka(secured=True)
def test_aiokafka_survives_its_leader(kafka: KafkaCluster) -> None:
    async def main() -> None:
        async with AIOKafkaProducer(
            **kafka.kafka_python_config(), enable_idempotence=True
        ) as producer:
            await producer.send_and_wait("orders", b"before")
            kafka.kill(kafka.leader("orders"))
            await producer.send_and_wait("orders", b"after")
        assert [order.value for order in await kafka.wait_for_records_async("orders", 2)] == [
            b"before",
            b"after",
        ]

    asyncio.run(main())


def test_aiokafka_in_a_scenario(kafka: KafkaCluster) -> None:
    async def main() -> None:
        async with AIOKafkaProducer(
            **kafka.kafka_python_config(), enable_idempotence=True
        ) as producer:
            play = asyncio.create_task(kafka.play_async("lost-acknowledgements", "orders"))
            while not play.done():
                await producer.send_and_wait("orders", b"3 apples")
                await asyncio.sleep(0.02)
            await play

    asyncio.run(main())
    kafka.report(exactly_once=True).assert_clean()


@pytest.mark.kafka(secured=True)
def test_kafka_python_logs_in(kafka: KafkaCluster) -> None:
    producer = KafkaProducer(**kafka.kafka_python_config())
    producer.send("orders", b"a").get(120)
    producer.close()
    assert kafka.wait_for_records("orders", 1)[0].value == b"a"
