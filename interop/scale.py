#!/usr/bin/env python3
"""Fills a cluster on disk with many partitions and groups, kills it, and checks that it has kept
every record and every committed offset.

    pip install -r interop/clients/librdkafka/requirements.txt
    interop/scale.py target/release/milena [--partitions 10000] [--groups 1000]

librdkafka writes one record to each partition, and joins each group to read and commit a record.
Milena's own consumer reads the records back.
"""

import argparse
import contextlib
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from embedded import Cluster
from restarts import free_ports

TIMEOUT = 600


@contextlib.contextmanager
def timed(what):
    started = time.monotonic()
    yield
    print(f"{what}: {time.monotonic() - started:.1f} s", flush=True)


@contextlib.contextmanager
def cluster(milena, data, port):
    """Yields the settings for librdkafka, and ends the cluster with SIGKILL."""
    options = ["--stdio", "--brokers", "3", "--data", data, "--port", str(port)]
    with Cluster(milena, options, log_level="error") as process:
        with timed("starting the cluster"):
            settings = process.hello["client"]["librdkafka"]

        yield settings | {"log_level": 0, "socket.timeout.ms": 300_000}

        if process.poll() is not None:
            sys.exit(
                f"the cluster has ended by itself with {process.returncode}, so it was not killed"
            )


def fill(settings, topic, partitions):
    admin = AdminClient(settings)
    producer = Producer(settings | {"enable.idempotence": True})
    results = []

    with timed(f"creating {topic}"):
        admin.create_topics(
            [NewTopic(topic, partitions, 3)], operation_timeout=TIMEOUT, request_timeout=TIMEOUT
        )[topic].result()

    with timed(f"writing to {topic}"):
        for partition in range(partitions):
            producer.produce(
                topic,
                str(partition),
                partition=partition,
                on_delivery=lambda error, _: results.append(error),
            )
        producer.flush(TIMEOUT)

    if (acknowledged := sum(error is None for error in results)) != partitions:
        sys.exit(
            f"only {acknowledged} of {partitions} records were acknowledged: "
            f"{set(map(str, results))}"
        )


def read_and_commit(settings, group):
    consumer = Consumer(
        settings | {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    )
    with contextlib.closing(consumer):
        consumer.subscribe(["narrow"])
        message = consumer.poll(TIMEOUT)
        if message is None or message.error():
            sys.exit(
                f"{group} has read no record: {'timed out' if message is None else message.error()}"
            )
        consumer.commit(message=message, asynchronous=False)


def committed_offsets(admin, group):
    response = admin.list_consumer_group_offsets(
        [ConsumerGroupTopicPartitions(group)], request_timeout=TIMEOUT
    )[group].result()
    return [partition.offset for partition in response.topic_partitions]


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("milena")
    parser.add_argument("--partitions", type=int, default=10_000)
    parser.add_argument("--groups", type=int, default=1_000)
    args = parser.parse_args()

    groups = [f"group-{number}" for number in range(args.groups)]
    port = free_ports()[0]

    with tempfile.TemporaryDirectory() as data:
        with cluster(args.milena, data, port) as settings:
            fill(settings, "wide", args.partitions)
            fill(settings, "narrow", 1)
            with timed("joining the groups, 50 at a time"), ThreadPoolExecutor(50) as pool:
                list(pool.map(lambda group: read_and_commit(settings, group), groups))

        with cluster(args.milena, data, port) as settings, timed("reading everything"):
            command = [
                args.milena,
                "consume",
                "wide",
                "--bootstrap",
                settings["bootstrap.servers"],
                "--from-beginning",
                "-e",
            ]
            records = subprocess.run(
                command, stdout=subprocess.PIPE, check=True, timeout=TIMEOUT
            ).stdout.split()

            admin = AdminClient(settings)
            kept = sum(committed_offsets(admin, group) == [1] for group in groups)

    print(
        f"after kill -9: {len(records)} records in {args.partitions} partitions, "
        f"and the offsets of {kept} of {args.groups} groups"
    )
    sys.exit(sorted(map(int, records)) != list(range(args.partitions)) or kept != args.groups)


if __name__ == "__main__":
    main()
