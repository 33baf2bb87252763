"""librdkafka's programs for `hard-worlds`. src/bin/interop/hard_worlds/programs/mod.rs describes
the arguments, the input and the output.

programs/drop_in.rs makes the same calls: change both together.
"""

import os
import sys
import threading
import time
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition

TIMEOUT = 60
MAX_POLL_RECORDS = 500

_, _, role, topic, filler_path, *arguments = sys.argv
filler = Path(filler_path).read_bytes()
settings = {"producer": {}, "consumer": {}}
for argument in arguments:
    client, setting = argument.split(".", 1)
    settings[client].update([setting.split("=", 1)])
is_closing = threading.Event()
stalls = []


def report(*words):
    os.write(1, (" ".join(map(str, words)).replace("\n", " ") + "\n").encode())


def retry(call):
    while True:
        try:
            return call(TIMEOUT)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
            print(error, file=sys.stderr)


def new_producer():
    producer = Producer(settings["producer"])
    if "transactional.id" in settings["producer"]:
        retry(producer.init_transactions)
    return producer


def records_of(line):
    first, count, size, stride, keys, timestamp = map(int, line.split()[1:])
    for number in range(first, first + count):
        start, text = number * stride % (len(filler) - size), b"%d " % number
        value = text + filler[start + len(text) : start + size]
        yield (
            number,
            {"value": value, "key": str(number % keys) if keys else None, "timestamp": timestamp},
        )


def send(producer, to, **record):
    while True:
        try:
            return producer.produce(to, **record)
        except BufferError:
            producer.poll(0.05)


def produce():
    producer = new_producer()

    def poll():
        while not is_closing.is_set():
            producer.poll(0.2)

    polling = threading.Thread(target=poll)
    polling.start()
    report("ready")
    for line in sys.stdin:
        for number, record in records_of(line):
            try:
                send(
                    producer,
                    topic,
                    on_delivery=lambda error, _, n=number: report(
                        "failed" if error else "ok", n, 1, error
                    ),
                    **record,
                )
            except KafkaException as error:
                report("refused", number, 1, error)
    is_closing.set()
    polling.join()
    producer.flush(TIMEOUT)


def transact():
    producer = new_producer()
    report("ready")
    while line := sys.stdin.readline():
        numbers, failure = line.split()[1:3], None
        try:
            producer.begin_transaction()
            for _, record in records_of(line):
                send(producer, topic, **record)
        except KafkaException as error:
            failure = error
        commits = sys.stdin.readline() == "commit\n"
        if commits and not failure:
            try:
                retry(producer.commit_transaction)
                report("ok", *numbers)
                continue
            except KafkaException as error:
                failure = error
        try:
            producer.flush(TIMEOUT)
            retry(producer.abort_transaction)
            report("refused" if commits else "aborted", *numbers, failure)
        except KafkaException as fatal:
            report("failed" if commits else "aborted", *numbers, fatal)
            report("restarted", fatal)
            producer = new_producer()


def number_of(record):
    return record.value()[:10].split()[0].decode()


def run_member():
    producer = new_producer() if role == "copy" else None
    consumer = Consumer(settings["consumer"])
    batch = []

    def on_revoke(_, partitions):
        revoked = {each.partition for each in partitions}
        batch[:] = [record for record in batch if record.partition() not in revoked]

    consumer.subscribe([topic], on_revoke=on_revoke)
    report("ready")
    try:
        while not is_closing.is_set():
            while (
                len(batch) < MAX_POLL_RECORDS
                and (record := consumer.poll(0 if batch else 0.5)) is not None
            ):
                if record.error():
                    if record.error().fatal():
                        raise KafkaException(record.error())
                    print(record.error(), file=sys.stderr)
                    continue
                if stalls:
                    time.sleep(stalls.pop())
                if not producer:
                    report("record", record.partition(), number_of(record))
                batch.append(record)
            if batch and producer:
                copy(batch, consumer, producer)
            elif batch and settings["consumer"].get("enable.auto.commit") == "false":
                try:
                    consumer.commit(asynchronous=False)
                except KafkaException as error:
                    print("not committed:", error, file=sys.stderr)
            batch.clear()
    finally:
        consumer.close()


def copy(batch, consumer, producer):
    ends = {
        each.partition(): TopicPartition(topic, each.partition(), each.offset() + 1)
        for each in batch
    }
    try:
        producer.begin_transaction()
        for record in batch:
            send(producer, topic + "-copy", value=record.value(), partition=record.partition())
        member = consumer.consumer_group_metadata()
        retry(
            lambda timeout: producer.send_offsets_to_transaction(
                list(ends.values()), member, timeout
            )
        )
        retry(producer.commit_transaction)
    except KafkaException as error:
        print("not committed:", error, file=sys.stderr)
        retry(producer.abort_transaction)
        for partition, offset in {
            each.partition(): each.offset() for each in reversed(batch)
        }.items():
            consumer.seek(TopicPartition(topic, partition, offset))


def member():
    def read_input():
        for line in sys.stdin:
            stalls.append(int(line.split()[1]) / 1000)
        is_closing.set()

    threading.Thread(target=read_input, daemon=True).start()
    while not is_closing.is_set():
        try:
            run_member()
        except KafkaException as fatal:
            report("restarted", fatal)


def read():
    """Prints the committed records. It first writes a record to the end of each partition, so that
    it can wait for all before it.
    """
    producer = new_producer()
    unfinished = set(producer.list_topics(topic, TIMEOUT).topics[topic].partitions)
    for partition in unfinished:
        producer.produce(topic, b"end", b"end", partition)
    producer.flush(TIMEOUT)
    consumer = Consumer(
        settings["consumer"]
        | {"group.id": "reader", "enable.auto.commit": False, "check.crcs": True}
    )
    consumer.assign(
        [TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in unfinished]
    )
    lines = []
    while unfinished:
        record = consumer.poll(2 * TIMEOUT)
        if record is None:
            sys.exit(f"partitions {unfinished} of {topic} have no end")
        if record.error():
            print(record.error(), file=sys.stderr)
        elif record.value() == b"end":
            unfinished.discard(record.partition())
        else:
            lines.append(f"record {record.partition()} {number_of(record)}\n")
    sys.stdout.write("".join(lines))
    sys.stdout.flush()


{"produce": produce, "transact": transact, "consume": member, "copy": member, "read": read}[role]()
report("closed")
os._exit(0)
