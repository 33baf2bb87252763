"""A service on confluent-kafka for `milena check`. interop/check.py describes its arguments and its ledger."""

import os
import signal
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

arguments = dict(argument.split("=", 1) for argument in sys.argv[1:])
commit = arguments.get("commit", "auto")
running = True


def settings(client):
    own = {name.split(".", 1)[1]: value for name, value in arguments.items() if name.startswith(client + ".")}
    return {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "client.id": "billing"} | own


def note(*words):
    print(int(time.time() * 1000), *words, flush=True)


def delivered(error, invoice):
    if error:
        note("failed", invoice.key().decode(), error)
    else:
        note("acked", invoice.key().decode(), invoice.partition(), invoice.offset())


def stop(*_):
    global running
    running = False


signal.signal(signal.SIGTERM, stop)
note("started")
producer = Producer(settings("producer") | ({"transactional.id": "billing"} if commit == "transaction" else {}))
if commit == "transaction":
    producer.init_transactions()
consumer = Consumer(settings("consumer") | {"group.id": "billing", "enable.auto.commit": commit == "auto"})
consumer.subscribe(["orders"])
while running:
    orders = [order for order in consumer.consume(500, 0.1) if not order.error()]
    if commit == "transaction" and orders:
        producer.begin_transaction()
        note("began")
    for order in orders:
        note("read", order.key().decode(), order.partition(), order.offset())
        producer.produce("invoices", key=order.key(), value=order.value(), callback=delivered)
    producer.poll(0)
    if commit == "transaction" and orders:
        offsets = {order.partition(): TopicPartition("orders", order.partition(), order.offset() + 1) for order in orders}
        producer.send_offsets_to_transaction(list(offsets.values()), consumer.consumer_group_metadata())
        producer.commit_transaction()
        note("committed")
    if commit == "after-work" and orders:
        producer.flush()
        try:
            consumer.commit(asynchronous=False)
        except KafkaException as error:
            note("error", error)
producer.flush()
consumer.close()
note("closed")
