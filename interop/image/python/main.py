"""Starts the image with the Kafka module of Testcontainers for Python, in both of its modes."""

import sys

from confluent_kafka import Consumer, Producer
from testcontainers.community.kafka import KafkaContainer

image, image_with_version_8 = sys.argv[1:3]
for mode, container in [
    ("ZooKeeper", KafkaContainer(image)),
    ("KRaft", KafkaContainer(image_with_version_8).with_kraft()),
]:
    with container as kafka:
        settings = {"bootstrap.servers": kafka.get_bootstrap_server()}
        producer = Producer(settings)
        producer.produce("orders", mode)
        assert producer.flush(30) == 0
        del producer
        consumer = Consumer({**settings, "group.id": "billing", "auto.offset.reset": "earliest"})
        consumer.subscribe(["orders"])
        record = consumer.poll(30)
        assert record and record.value() == mode.encode(), record and record.error()
        consumer.commit(asynchronous=False)
        consumer.close()
    print(f"{mode}: passed")
