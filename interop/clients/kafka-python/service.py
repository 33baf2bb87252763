"""A service on kafka-python for `milena check`. interop/check.py describes its arguments and its ledger."""

import ast
import os
import signal
import sys
import time

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata
from kafka.errors import KafkaError

arguments = dict(argument.split("=", 1) for argument in sys.argv[1:])
commit = arguments.get("commit", "auto")
running = True


def parse(value):
    try:
        return ast.literal_eval(value)
    except (ValueError, SyntaxError):
        return value


def settings(client):
    own = {name.split(".", 1)[1]: parse(value) for name, value in arguments.items() if name.startswith(client + ".")}
    return {"bootstrap_servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(",")} | own


def note(*words):
    # One write, because the callbacks run in another thread.
    os.write(1, (" ".join(map(str, [int(time.time() * 1000), *words])) + "\n").encode())


def stop(*_):
    global running
    running = False


signal.signal(signal.SIGTERM, stop)
note("started")
producer = KafkaProducer(transactional_id="billing" if commit == "transaction" else None, **settings("producer"))
if commit == "transaction":
    producer.init_transactions()
consumer = KafkaConsumer("orders", group_id="billing", enable_auto_commit=commit == "auto", **settings("consumer"))
# Version 3.0.12 can stall for ever if it joins its group before it has metadata.
consumer.partitions_for_topic("orders")
while running:
    polled = consumer.poll(timeout_ms=1000)
    orders = [order for partition in polled.values() for order in partition]
    if commit == "transaction" and orders:
        producer.begin_transaction()
        note("began")
    for order in orders:
        key = order.key.decode()
        note("read", key, order.partition, order.offset)
        sent = producer.send("invoices", key=order.key, value=order.value)
        sent.add_callback(lambda placed, key=key: note("acked", key, placed.partition, placed.offset))
        sent.add_errback(lambda error, key=key: note("failed", key, error))
    if commit == "transaction" and orders:
        offsets = {partition: OffsetAndMetadata(records[-1].offset + 1, "", -1) for partition, records in polled.items()}
        producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
        producer.commit_transaction()
        note("committed")
    if commit == "after-work" and orders:
        producer.flush()
        try:
            consumer.commit()
        except KafkaError as error:
            note("error", error)
producer.close()
consumer.close()
note("closed")
