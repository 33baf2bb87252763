#!/usr/bin/env python3
"""Confirms the losses of docs/frameworks.md on any Kafka, without `milena check`.

Usage: confirm.py BOOTSTRAP SERVICE:kill|SERVICE:refuse ...

With `kill`, the service is killed just after some of its commits. With `refuse`, the output topic
refuses all writes until the service's first commit. The script then waits until the group has
committed everything, and counts the ids in the output. It creates the topics `orders` and
`invoices`, and deletes them at its end. `cargo run -p milena-interop -- real-kafka` starts a broker
for it.
"""

import contextlib
import json
import os
import subprocess
import sys
import time

from run import FRAMEWORKS, install, orders

sys.path.insert(0, str(install("confluent-kafka")[1]["PYTHONPATH"]))
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

KILLS = 3
ORDERS = 300


def confirm(bootstrap, service, fault):
    settings = {"bootstrap.servers": bootstrap}
    admin, producer = AdminClient(settings), Producer(settings)
    consumer = Consumer({**settings, "group.id": "copy", "enable.auto.commit": False})
    limit = {"max.message.bytes": "1"} if fault == "refuse" else {}
    for created in admin.create_topics(
        [NewTopic("orders", 1), NewTopic("invoices", 1, config=limit)]
    ).values():
        created.result()
    lines = list(orders(ORDERS))
    command, variables = install(service.library)

    def committed():
        return consumer.committed([TopicPartition("orders", 0)])[0].offset

    def wait_for_commit(offset):
        until = time.monotonic() + 180
        while committed() < offset:
            assert time.monotonic() < until, f"the service has not committed offset {offset}"
            time.sleep(0.02)

    def feed(part):
        for line in part:
            producer.produce("orders", line)
        producer.flush()

    @contextlib.contextmanager
    def running():
        process = subprocess.Popen(
            [*command, *service.arguments],
            env={**os.environ, **variables, "KAFKA_BOOTSTRAP_SERVERS": bootstrap},
        )
        try:
            yield
        finally:
            process.kill()
            process.wait()

    feed(lines[:100])
    committed()  # Waits for the coordinator.
    # The group starts with an offset, so that auto.offset.reset plays no part.
    consumer.commit(offsets=[TopicPartition("orders", 0, 0)], asynchronous=False)
    for _ in range(KILLS if fault == "kill" else 0):
        with running():
            wait_for_commit(min(committed() + 1, 100))
    with running():
        wait_for_commit(1)
        for lifted in admin.alter_configs([ConfigResource("topic", "invoices")]).values():
            lifted.result()
        time.sleep(2)
        feed(lines[100:])
        wait_for_commit(ORDERS)
        time.sleep(20)
    consumer.assign([TopicPartition("invoices", 0, 0)])
    _, end = consumer.get_watermark_offsets(TopicPartition("invoices", 0))
    ids = {json.loads(record.value())["id"] for record in consumer.consume(end)}
    print(
        f"{service.name}: {len(lines) - len(ids)} of {len(lines)} committed orders have no "
        f"invoice ({fault})",
        flush=True,
    )
    for deleted in admin.delete_topics(["orders", "invoices"]).values():
        deleted.result()
    while admin.describe_consumer_groups(["copy"])["copy"].result().members:
        time.sleep(1)


for name, fault in (argument.split(":") for argument in sys.argv[2:]):
    confirm(sys.argv[1], next(service for service in FRAMEWORKS if service.name == name), fault)
