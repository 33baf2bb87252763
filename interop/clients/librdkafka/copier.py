"""librdkafka copies records in transactions. interop/src/bin/interop/exactly_once/mod.rs describes
it.
"""

import faulthandler
import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition


def reset_watchdog():
    """Exits with a traceback after 45 s without a commit.

    After the kill of a broker, librdkafka can stay in send_offsets_to_transaction without sending
    TxnOffsetCommit. Its consumer still sends heartbeats, so it keeps its partitions, and blocks the
    next rebalance of all members for max.poll.interval.ms.
    """
    faulthandler.dump_traceback_later(45, exit=True)


reset_watchdog()
_, bootstrap, topic, group, output = sys.argv[1:]
producer = Producer(
    {
        "bootstrap.servers": bootstrap,
        "transactional.id": "Librdkafka",
        "transaction.timeout.ms": 20000,
    }
)
producer.init_transactions()
settings = {
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "session.timeout.ms": 10000,
    "heartbeat.interval.ms": 500,
}
consumer = Consumer(settings | {"bootstrap.servers": bootstrap, "group.id": group})
records = []
consumer.subscribe([topic], on_revoke=lambda *_: records.clear())
while True:
    while (record := consumer.poll(0.02)) is not None:
        if record.error():
            print(record.error(), file=sys.stderr)
        else:
            records.append(record)
    if not records:
        continue
    producer.begin_transaction()
    for record in records:
        producer.produce(output, record.value(), "Librdkafka", record.partition())
    offsets = {
        each.partition(): TopicPartition(topic, each.partition(), each.offset() + 1)
        for each in records
    }
    producer.send_offsets_to_transaction(list(offsets.values()), consumer.consumer_group_metadata())
    time.sleep(0.3)
    producer.commit_transaction()
    records.clear()
    reset_watchdog()
