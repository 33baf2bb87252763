"""kafka-python as the tests need it: produces the numbers that it is told, or prints what a group
consumes.

client.py produce BOOTSTRAP TOPIC: each line of the input is a number; it goes to partition number %
3, and once it is acknowledged, "acked PARTITION OFFSET NUMBER" is printed.
client.py consume BOOTSTRAP TOPIC GROUP: prints "consumed PARTITION OFFSET NUMBER" until its input
ends, and commits. client.py trace BOOTSTRAP INPUT OUTPUT: with OpenTelemetry's instrumentation,
sends a record to INPUT, and reads one from OUTPUT. Prints "TRACE SPAN PARENT" for both spans.
"""

import os
import sys
import threading

from kafka import KafkaConsumer, KafkaProducer, TopicPartition


def say(*words):
    print(*words, flush=True)


def login():
    if "KAFKA_MECHANISM" not in os.environ:
        return {}
    return {
        "security_protocol": "SASL_SSL",
        "ssl_cafile": os.environ["KAFKA_CA"],
        "sasl_mechanism": os.environ["KAFKA_MECHANISM"],
        "sasl_plain_username": os.environ["KAFKA_USER"],
        "sasl_plain_password": os.environ["KAFKA_PASSWORD"],
    }


def produce(bootstrap, topic):
    producer = KafkaProducer(
        bootstrap_servers=bootstrap.split(","),
        **login(),
        acks="all",
        enable_idempotence=True,
        delivery_timeout_ms=300_000,
        max_block_ms=300_000,
    )
    failed = []

    def acknowledged(number):
        return lambda placed: say("acked", placed.partition, placed.offset, number)

    for line in sys.stdin:
        number = line.strip()
        future = producer.send(topic, number.encode(), partition=int(number) % 3)
        future.add_callback(acknowledged(number))
        future.add_errback(failed.append)
    producer.flush(timeout=300)
    producer.close()
    if failed:
        sys.exit(f"{len(failed)} failed: {failed[0]!r}")


def consume(bootstrap, topic, group):
    consumer = KafkaConsumer(
        topic,
        bootstrap_servers=bootstrap.split(","),
        **login(),
        group_id=group,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        # Some at a time, so that there is a middle.
        max_poll_records=100,
    )
    over = threading.Event()
    threading.Thread(target=lambda: (sys.stdin.read(), over.set()), daemon=True).start()
    # kafka-python 3.0 can join before it knows the partitions, and joins again when it does. If a
    # poll times out during this second join, the consumer stays without partitions for ever.
    while not consumer.partitions_for_topic(topic):
        over.wait(0.1)
    while not over.is_set():
        for records in consumer.poll(timeout_ms=200).values():
            for record in records:
                say("consumed", record.partition, record.offset, record.value.decode())
        try:
            consumer.commit()
        except Exception as error:  # A group that is moving: what was consumed comes again.
            print(f"not committed: {error!r}", file=sys.stderr, flush=True)
    consumer.close(autocommit=False)


def trace(bootstrap, input_topic, output_topic):
    from opentelemetry.instrumentation.kafka import KafkaInstrumentor
    from opentelemetry.sdk.trace import SpanProcessor, TracerProvider

    class Printer(SpanProcessor):
        def on_end(self, span):
            say(
                f"{span.context.trace_id:032x}",
                f"{span.context.span_id:016x}",
                f"{span.parent.span_id if span.parent else 0:016x}",
            )

    provider = TracerProvider()
    provider.add_span_processor(Printer())
    KafkaInstrumentor().instrument(tracer_provider=provider)
    producer = KafkaProducer(bootstrap_servers=bootstrap)
    producer.send(input_topic, key=b"ada", value=b"10", headers=[("own", b"1")]).get(timeout=300)
    producer.close()
    consumer = KafkaConsumer(bootstrap_servers=bootstrap, auto_offset_reset="earliest")
    consumer.assign([TopicPartition(output_topic, 0)])
    next(consumer)
    consumer.close()


if __name__ == "__main__":
    {"produce": produce, "consume": consume, "trace": trace}[sys.argv[1]](*sys.argv[2:])
