"""A careful service on confluent-kafka with one planted mistake, which is its argument. interop/check.py lists the mistakes."""

import os
import signal
import sys
import time
import uuid

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

mistake = sys.argv[1]
common = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "client.id": "billing", "socket.timeout.ms": 5000}
producer_settings = {
    "acks-1": {"acks": 1},
    "no-idempotence": {"enable.idempotence": False},
    "commit-first": {"enable.idempotence": True},
    "slow-automatic-commits": {"enable.idempotence": True},
    "ignored-failure": {"enable.idempotence": True, "message.timeout.ms": 8000},
    "automatic-commits-in-transactions": {"transactional.id": "billing"},
    "no-close": {"enable.idempotence": True},
    # The next run has another id, so it does not abort the transaction of a run that has crashed.
    "new-transactional-id": {"transactional.id": str(uuid.uuid4())},
    "unfinished-transaction": {"transactional.id": "billing"},
}[mistake]
is_transactional = "transactional.id" in producer_settings
running = True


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


def write_invoices(orders, timeout=-1):
    for order in orders:
        producer.produce("invoices", key=order.key(), value=order.value(), callback=delivered)
    producer.flush(timeout)


def commit():
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as error:
        note("error", error)


def transact(orders):
    producer.begin_transaction()
    note("began")
    write_invoices(orders)
    offsets = {order.partition(): TopicPartition("orders", order.partition(), order.offset() + 1) for order in orders}
    producer.send_offsets_to_transaction(list(offsets.values()), consumer.consumer_group_metadata())
    producer.commit_transaction()
    note("committed")


signal.signal(signal.SIGTERM, stop)
note("started")
producer = Producer(common | producer_settings)
if is_transactional:
    producer.init_transactions()
commits = {"enable.auto.commit": mistake == "slow-automatic-commits", "auto.commit.interval.ms": 10_000}
if mistake == "automatic-commits-in-transactions":
    commits = {}  # The library's defaults also commit the input of an open transaction.
consumer = Consumer(common | commits | {"group.id": "billing", "auto.offset.reset": "earliest"})
consumer.subscribe(["orders"])
while running:
    orders = [order for order in consumer.consume(500, 0.1) if not order.error()]
    for order in orders:
        note("read", order.key().decode(), order.partition(), order.offset())
    if not orders:
        continue
    if is_transactional:
        transact(orders)
    elif mistake == "slow-automatic-commits":
        write_invoices(orders, timeout=0)
    elif mistake == "commit-first":
        commit()
        write_invoices(orders)
    else:
        write_invoices(orders)
        commit()
if mistake == "no-close":
    os._exit(0)
if mistake == "unfinished-transaction":
    producer.begin_transaction()
    note("began")
    producer.produce("invoices", key="total", value="the last line of the day", callback=delivered)
    producer.flush()
producer.flush()
consumer.close()
note("closed")
