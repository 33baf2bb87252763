import asyncio
import os
import sys

from faststream import AckPolicy, FastStream
from faststream.kafka import KafkaBroker

changed = "changed" in sys.argv
broker = KafkaBroker(
    os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","), **({"acks": "all"} if changed else {})
)


@broker.subscriber(
    "orders", group_id="copy", **({"ack_policy": AckPolicy.NACK_ON_ERROR} if changed else {})
)
@broker.publisher("invoices")
async def copy(order: dict):
    return order


asyncio.run(FastStream(broker).run())
