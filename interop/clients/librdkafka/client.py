"""librdkafka as a member of a group: client.py member BOOTSTRAP TOPIC GROUP PROTOCOL.

src/bin/interop/mixed_group/history.rs describes the output. The program ends with its input.
`client.py copy` runs copier.py, and `client.py hard-worlds` runs hard_worlds.py.
"""

import os
import runpy
import struct
import sys
import threading

from confluent_kafka import Consumer, KafkaException, TopicPartition

if sys.argv[1] == "hard-worlds":
    runpy.run_path(os.path.join(os.path.dirname(__file__), "hard_worlds.py"))
    sys.exit()
threading.Thread(target=lambda: (sys.stdin.read(), os._exit(0)), daemon=True).start()
if sys.argv[1] == "copy":
    runpy.run_path(os.path.join(os.path.dirname(__file__), "copier.py"))

_, bootstrap, topic, group, protocol = sys.argv[1:]
settings = {
    "bootstrap.servers": bootstrap,
    "group.id": group,
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
}
if protocol == "consumer":
    settings["group.protocol"] = protocol
else:
    settings |= {
        "partition.assignment.strategy": protocol,
        "session.timeout.ms": 10000,
        "heartbeat.interval.ms": 500,
    }
consumer = Consumer(settings)
uncommitted = {}


def report(*words):
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def generation():
    # The binding only has the serialized form of the group metadata.
    magic, number = struct.unpack_from("=7si", consumer.consumer_group_metadata())
    assert magic == b"CGMDv2:", magic
    return number


def on_assign(_, partitions):
    report("assigned", generation(), *(each.partition for each in partitions))


def on_revoke(_, partitions):
    for each in partitions:
        uncommitted.pop(each.partition, None)
    report("revoked", *(each.partition for each in partitions))


def commit():
    before = generation()
    offsets = [
        TopicPartition(topic, partition, offset) for partition, offset in uncommitted.items()
    ]
    try:
        for each in consumer.commit(offsets=offsets, asynchronous=False):
            if each.error is None:
                report(
                    "committed",
                    before,
                    generation(),
                    each.partition,
                    uncommitted.pop(each.partition),
                )
    except KafkaException as error:
        print("not committed:", error, file=sys.stderr)


consumer.subscribe([topic], on_assign=on_assign, on_revoke=on_revoke)
while True:
    record = consumer.poll(0.05)
    if record is None:
        if uncommitted:
            commit()
    elif record.error():
        print(record.error(), file=sys.stderr)
    else:
        report("consumed", record.partition(), record.offset(), record.value().decode())
        uncommitted[record.partition()] = record.offset() + 1
