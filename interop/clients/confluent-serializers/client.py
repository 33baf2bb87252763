"""Confluent's serializers: client.py REGISTRY PLACE, where PLACE is `prefix` or `header`.

Prints an order for each format, as `FORMAT HEADER VALUE` in hex. Then reads such lines, and prints
whether each equals its order.
"""

import json
import os
import sys
import uuid
from datetime import date, datetime, timezone
from decimal import Decimal

from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    message_factory,
    text_format,
    timestamp_pb2,
)

_, url, place = sys.argv
is_karapace = "KARAPACE_URL" in os.environ
registry = SchemaRegistryClient({"url": url})
settings = {"schema.id.serializer": header_schema_id_serializer} if place == "header" else {}


def with_reference(schema_type, name, other, schema):
    subject = f"python-{name}"
    registry.register_schema(subject, Schema(json.dumps(other), schema_type))
    return Schema(json.dumps(schema), schema_type, [SchemaReference(name, subject, 1)])


def record(name, **fields):
    return {
        "type": "record",
        "name": name,
        "namespace": "shop",
        "fields": [{"name": key, "type": value} for key, value in fields.items()],
    }


def avro():
    schema = with_reference(
        "AVRO",
        "shop.Place",
        record("Place", city="string"),
        record(
            "Order",
            id={"type": "string", "logicalType": "uuid"},
            at={"type": "long", "logicalType": "timestamp-micros"},
            day={"type": "int", "logicalType": "date"},
            price={"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2},
            state={"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]},
            payments={"type": "array", "items": ["null", "long", record("Card", last="string")]},
            places={"type": "map", "values": ["null", "shop.Place"]},
        ),
    )
    order = {
        "id": uuid.UUID(int=1),
        "at": datetime(2030, 1, 31, 12, 0, 0, 5, timezone.utc),
        "day": date(1969, 12, 31),
        "price": Decimal("-12.30"),
        "state": "PAID",
        "payments": [None, 1 << 40, {"last": "42"}],
        "places": {"from": None, "to": {"city": "Évora"}},
    }
    return AvroSerializer(registry, schema, conf=settings), AvroDeserializer(registry), order


def json_schema():
    city = {"type": "object", "properties": {"city": {"type": "string"}}, "required": ["city"]}
    schema = with_reference(
        "JSON",
        "place.json",
        city,
        {
            "title": "Order",
            "type": "object",
            "properties": {
                "at": {"type": "string", "format": "date-time"},
                "payments": {
                    "type": "array",
                    "items": {
                        "oneOf": [{"type": "null"}, {"type": "integer"}, {"$ref": "place.json"}]
                    },
                },
            },
        },
    )
    if is_karapace:  # It refuses references in JSON Schema.
        schema = Schema(
            schema.schema_str.replace('{"$ref": "place.json"}', json.dumps(city)), "JSON"
        )
    order = {"at": "2030-01-31T12:00:00Z", "payments": [None, 1 << 40, {"city": "Évora"}]}
    return (
        JSONSerializer(schema, registry, conf=settings),
        JSONDeserializer(None, schema_registry_client=registry),
        order,
    )


def protobuf():
    """The descriptors are what protoc would make of the files in the Rust test."""
    pool = descriptor_pool.Default()
    for text in [
        """name: "place.proto" message_type {
            name: "Place" field { name: "city" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL }
        }""",
        f'''name: "order.proto" dependency: ["place.proto", "{timestamp_pb2.DESCRIPTOR.name}"]
        message_type {{ name: "Other" }}
        message_type {{ name: "Shop" nested_type {{
            name: "Order" oneof_decl {{ name: "payment" }}
            field {{ name: "at" number: 1 type: TYPE_MESSAGE
                type_name: ".google.protobuf.Timestamp" label: LABEL_OPTIONAL }}
            field {{ name: "places" number: 2 type: TYPE_MESSAGE
                type_name: ".shop.Place" label: LABEL_REPEATED }}
            field {{ name: "cash" number: 3 type: TYPE_SINT64
                label: LABEL_OPTIONAL oneof_index: 0 }}
            field {{ name: "card" number: 4 type: TYPE_STRING
                label: LABEL_OPTIONAL oneof_index: 0 }}
        }} }}''',
    ]:
        file = text_format.Parse(
            text, descriptor_pb2.FileDescriptorProto(package="shop", syntax="proto3")
        )
        pool.AddSerializedFile(file.SerializeToString())
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Shop.Order"))
    order = message(at={"seconds": 60, "nanos": 5000}, places=[{"city": "Évora"}], cash=-(1 << 40))
    # Karapace responds with HTTP 500 if a reader asks for the descriptor of a schema with
    # references.
    return (
        ProtobufSerializer(message, registry, settings),
        ProtobufDeserializer(message, {}, None if is_karapace else registry),
        order,
    )


formats = {"AVRO": avro(), "JSON": json_schema(), "PROTOBUF": protobuf()}
for name, (serializer, _, order) in formats.items():
    context = SerializationContext(f"python-{name}", MessageField.VALUE, [])
    value = serializer(order, context)
    print(name, dict(context.headers).get("__value_schema_id", b"").hex(), value.hex(), flush=True)
for line in sys.stdin:
    name, header, value = line.rstrip("\n").split(" ")
    _, deserializer, order = formats[name]
    headers = [("__value_schema_id", bytes.fromhex(header))] if header else []
    read = deserializer(
        bytes.fromhex(value), SerializationContext(f"rust-{name}", MessageField.VALUE, headers)
    )
    print("equal" if read == order else f"{read!a} differs from {order!a}", flush=True)
