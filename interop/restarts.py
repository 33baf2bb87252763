#!/usr/bin/env python3
"""Restarts a whole cluster again and again under one librdkafka producer, which must lose no
record.

    pip install -r interop/clients/librdkafka/requirements.txt
    interop/restarts.py target/debug/milena [--restarts 50]

The producer first runs for a minute. Before that, librdkafka would forgive a broker that reports
its topic as unknown.
"""

import argparse
import collections
import contextlib
import os
import random
import signal
import socket
import sys
import tempfile
import time

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from embedded import Cluster

BROKERS = 3
TOPIC = "numbers"
TIMEOUT = 120


def free_ports():
    """Returns consecutive free ports. They are below those that the system hands out, so they stay
    free between two starts.
    """
    while True:
        first = random.randrange(20_000, 30_000)
        ports = range(first, first + BROKERS)
        with contextlib.suppress(OSError):
            for port in ports:
                socket.create_server(("127.0.0.1", port)).close()
            return ports


class Numbers:
    """Sends 0, 1, 2 and so on, and counts the results."""

    def __init__(self, bootstrap):
        # With short pauses between its attempts, the producer meets each broker in its first
        # moments.
        eager = {"reconnect.backoff.ms": 1, "reconnect.backoff.max.ms": 5, "log_level": 0}
        eager |= {
            "topic.metadata.refresh.interval.ms": 20,
            "metadata.max.age.ms": 900_000,
            "enable.sparse.connections": False,
        }
        self.producer = Producer(
            {"bootstrap.servers": bootstrap, "enable.idempotence": True, **eager}
        )
        self.sent = 0
        self.acknowledged = 0
        self.errors = collections.Counter()

    def count(self, error, _message):
        if error:
            self.errors[error.name()] += 1
        else:
            self.acknowledged += 1

    def send_until(self, is_done):
        deadline = time.monotonic() + TIMEOUT
        while not is_done():
            if time.monotonic() > deadline:
                sys.exit(f"no progress for {TIMEOUT} s; failed records: {dict(self.errors)}")
            try:
                self.producer.produce(
                    TOPIC, str(self.sent), partition=self.sent % BROKERS, on_delivery=self.count
                )
            except Exception as error:
                self.errors[str(error)] += 1

            self.sent += 1
            time.sleep(0.02)
            self.producer.poll(0)

    def catch_up(self):
        """Sends until the cluster works, and the records so far have their results."""
        sent = self.sent
        acknowledged = self.acknowledged
        self.send_until(
            lambda: (
                self.acknowledged > acknowledged
                and self.acknowledged + self.errors.total() > sent + BROKERS
            )
        )


def read_all(bootstrap):
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "unused",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
        }
    )
    consumer.assign([TopicPartition(TOPIC, partition, 0) for partition in range(BROKERS)])

    numbers = []
    ended = set()
    while len(ended) < BROKERS and (message := consumer.poll(TIMEOUT)) is not None:
        if not message.error():
            numbers.append(int(message.value()))
        elif message.error().code() == KafkaError._PARTITION_EOF:
            ended.add(message.partition())

    consumer.close()
    return numbers


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("milena")
    parser.add_argument("--restarts", type=int, default=50)
    args = parser.parse_args()

    ports = free_ports()
    bootstrap = ",".join(f"127.0.0.1:{port}" for port in ports)
    with tempfile.TemporaryDirectory() as data:

        def start(*more):
            options = ["--data", data, "--brokers", str(BROKERS), "--port", str(ports[0]), *more]
            settings = ["-X", f"num.partitions={BROKERS}", "-X", "auto.create.topics.enable=false"]
            return Cluster(args.milena, options + settings, log=os.devnull)

        # The second topic makes the first moments of a broker last longer.
        cluster = start("--topic", TOPIC, "--topic", "ballast:30")
        try:
            numbers = Numbers(bootstrap)
            warm_at = time.monotonic() + 60
            numbers.send_until(lambda: time.monotonic() > warm_at)

            for restart in range(args.restarts):
                stop_signal, expected_code = (
                    (signal.SIGKILL, -signal.SIGKILL) if restart % 2 else (signal.SIGTERM, 0)
                )
                if cluster.poll() is not None:
                    sys.exit(
                        f"the cluster has ended by itself with {cluster.returncode}, "
                        f"before restart {restart + 1}"
                    )

                cluster.send_signal(stop_signal)
                numbers.send_until(lambda cluster=cluster: cluster.poll() is not None)
                if cluster.returncode != expected_code:
                    sys.exit(
                        f"after {stop_signal.name}, the cluster has ended with "
                        f"{cluster.returncode} instead of {expected_code}"
                    )

                cluster = start()
                numbers.catch_up()

            numbers.producer.flush(TIMEOUT)
            stored = read_all(bootstrap)
        finally:
            cluster.kill()
            cluster.wait()

    print(
        f"{args.restarts} restarts: {numbers.sent} records sent, "
        f"{numbers.acknowledged} acknowledged, {len(stored)} stored"
    )
    if numbers.errors or sorted(stored) != list(range(numbers.sent)):
        sys.exit(f"records were lost or repeated; errors: {dict(numbers.errors)}")


if __name__ == "__main__":
    main()
