"""Protobuf for compare.py. protoc compiles the schemas, and Python's protobuf makes and compares
the values.
"""

import contextlib
import json
import math
import os
import re
import tempfile
import warnings
from pathlib import Path

from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from google.protobuf.message import DecodeError
from grpc_tools import protoc

warnings.simplefilter("ignore", FutureWarning)

KEY_TYPES = (
    "int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string".split()
)
WELL_KNOWN = """Timestamp Duration FieldMask Any Struct Value ListValue NullValue Empty FloatValue
    Int64Value StringValue BytesValue""".split()
TYPES = [
    *KEY_TYPES,
    *["float", "double", "bytes", "E", "A", ".p.B"] * 2,
    *(f"google.protobuf.{name}" for name in WELL_KNOWN),
]
IMPORTS = "".join(
    f'import "google/protobuf/{name}.proto";'
    for name in "any duration empty field_mask struct timestamp wrappers".split()
)
TEXTS = ["", "a", "a_b.c", "aB", "a,b", "NaN", "@bytes", "@type", 'größe "\\\n😀']
INTEGERS = [
    0,
    1,
    -1,
    999_999_999,
    10**9,
    253402300799,
    253402300800,
    2**31 - 1,
    -(2**31),
    2**32 - 1,
    2**53 + 1,
    2**63 - 1,
    -(2**63),
    2**64 - 1,
]
FLOATS = [0.0, -0.0, 0.1, math.inf, math.nan, 3.4028234663852886e38, 1e-45, 5e-324]
JSON_VALUES = [
    *INTEGERS,
    2**64,
    -(2**63) - 1,
    1.0,
    1.5,
    1e18,
    1e39,
    "7",
    "1e2",
    "NaN",
    "E1",
    "AQ==",
    "1.5s",
    "9999-12-31T23:59:59Z",
    None,
    True,
    [],
    [1],
    {},
]


def new_field(random, is_proto3, number):
    kind, name = random.choice(TYPES), random.choice(["f", "f_x", "fY"]) + str(number)
    field = f"{kind} {name} = {random.choice([str, hex])(number)}"
    if random.random() < 0.01:
        return random.choice(
            [
                f"required {field};",
                f"{field};",
                f"optional Missing m = {number};",
                "optional bool z = 0;",
                "reserved 1 to 20;",
            ]
        )
    forms = [
        f"optional {field};",
        f"repeated {field};",
        f"repeated {field} [packed = {str(kind in KEY_TYPES[:6]).lower()}];",
        f"optional {field} [json_name = 'j{number}'];",
    ]
    forms += [
        f"map<{random.choice(KEY_TYPES)}, {kind}> {name} = {number};",
        f"oneof o{number} {{ {field}; bool b{number} = {number - 1}; }}",
    ]
    forms += (
        [f"{field};"] * 3
        if is_proto3
        else [
            f"repeated group G{number} = {number} {{ optional {field}; }}",
            f"required sint32 {name} = {number};",
        ]
    )
    return random.choice(forms)


def render(is_proto3, fields):
    extension = (
        "" if is_proto3 else "extensions 100 to 110; extend A { optional sint64 more = 100; }"
    )
    return f"""syntax = "proto{2 + is_proto3}"; package p; {IMPORTS}
        enum E {{ E0 = 0; E1 = 1; E2 = -1; }}
        message A {{ {" ".join(fields[:4])} {extension} }} message B {{ {" ".join(fields[4:])} }}"""


def run_protoc(schema):
    """Returns the `files` of the schema after those of its imports, or protoc's `error`."""
    with tempfile.TemporaryDirectory() as folder, open(f"{folder}/log", "w") as log:
        Path(folder, "a.proto").write_text(schema)
        stderr = os.dup(2)
        os.dup2(log.fileno(), 2)
        failed = protoc.main(
            [
                "protoc",
                f"-I{folder}",
                f"-I{Path(protoc.__file__).parent}/_proto",
                "--include_imports",
                f"-o{folder}/out",
                "a.proto",
            ]
        )
        os.dup2(stderr, 2)
        os.close(stderr)
        if failed:
            return {"error": Path(log.name).read_text()}
        return {
            "files": list(
                descriptor_pb2.FileDescriptorSet.FromString(Path(folder, "out").read_bytes()).file
            )
        }


def compile_schema(run, schema):
    """Returns the class of the first message, if both implementations accept the schema."""
    compiled, pool = run_protoc(schema), descriptor_pool.DescriptorPool()
    if not run.check_verdict(
        "schema", run.milena(schema=schema), compiled if "error" in compiled else {}, [schema]
    ):
        return None
    check_stored_text(run, schema, compiled)
    for file in compiled["files"]:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("p.A"))


def check_stored_text(run, schema, compiled):
    """The registry keeps a text as it is, but prints it anew if it is asked to normalize it."""
    text = re.sub(
        "(?<=;)", lambda _: run.random.choice(["", "", "\n", " // a; {\n", ' /* " */']), schema
    )
    stored = run.register(text, run.random.choice(["", "?normalize=true"]))
    run.check(
        "stored text",
        "schema" in stored and run_protoc(stored["schema"]) == compiled,
        [text, stored],
    )


def new_scalar(random, field):
    ranges = {
        field.CPPTYPE_INT32: (-(2**31), 2**31),
        field.CPPTYPE_INT64: (-(2**63), 2**63),
        field.CPPTYPE_UINT32: (0, 2**32),
        field.CPPTYPE_UINT64: (0, 2**64),
    }
    if bounds := ranges.get(field.cpp_type):
        return random.choice(
            [
                random.randrange(*bounds),
                *(number for number in INTEGERS if number in range(*bounds)),
            ]
        )
    if field.enum_type:
        return random.choice(
            [*field.enum_type.values_by_number, *([] if field.enum_type.is_closed else [77])]
        )
    others = {
        field.TYPE_BOOL: [False, True],
        field.TYPE_STRING: TEXTS,
        field.TYPE_BYTES: [b"", b"\0", random.randbytes(4)],
    }
    return random.choice(
        others.get(field.type, [*FLOATS, math.ldexp(random.random(), random.randint(-150, 127))])
    )


def has_values(descriptor, outer=()):
    """A message that requires itself, directly or through another, is a valid type without a finite
    value.
    """
    required = [
        field.message_type
        for field in descriptor.fields
        if field.is_required and field.message_type
    ]
    return descriptor not in outer and all(
        has_values(inner, (*outer, descriptor)) for inner in required
    )


def fill(random, message, depth):
    descriptor, pool = message.DESCRIPTOR, message.DESCRIPTOR.file.pool
    message.SetInParent()
    if descriptor.full_name == "google.protobuf.Any" and random.random() < 0.7:
        content = pool.FindMessageTypeByName(
            random.choice(
                [
                    "p.B",
                    "google.protobuf.Duration",
                    "google.protobuf.Value",
                    "google.protobuf.Empty",
                ]
            )
        )
        message.Pack(fill(random, message_factory.GetMessageClass(content)(), depth - 1))
        return message
    for extension in pool.FindAllExtensions(descriptor):
        message.Extensions[extension] = new_scalar(random, extension)
    for field in random.sample(list(descriptor.fields), len(descriptor.fields)):
        if not field.is_required and (random.random() < 0.3 or (field.message_type and depth <= 0)):
            continue
        target = getattr(message, field.name)
        for _ in range(random.randint(1, 2) if field.is_repeated else 1):
            if field.message_type and field.message_type.GetOptions().map_entry:
                key, value = field.message_type.fields
                if value.message_type:
                    fill(random, target[new_scalar(random, key)], depth - 1)
                else:
                    target[new_scalar(random, key)] = new_scalar(random, value)
            elif field.message_type:
                fill(random, target.add() if field.is_repeated else target, depth - 1)
            elif field.is_repeated:
                target.append(new_scalar(random, field))
            else:
                setattr(message, field.name, new_scalar(random, field))
    return message


def canonical(message):
    """Returns the bytes of a message with all maps sorted, also those within an `Any`."""
    if message.DESCRIPTOR.full_name == "google.protobuf.Any" and "/" in message.type_url:
        content = message_factory.GetMessageClass(
            message.DESCRIPTOR.file.pool.FindMessageTypeByName(message.TypeName())
        )
        with contextlib.suppress(DecodeError):
            message.value = canonical(content.FromString(message.value))
    for field, value in message.ListFields():
        for item in (
            [value]
            if not field.is_repeated
            else value.values()
            if hasattr(value, "values")
            else value
        ):
            if hasattr(item, "ListFields"):
                canonical(item)
    return message.SerializePartialToString(deterministic=True)


def from_json(message_type, text):
    try:
        message = json_format.Parse(
            text, message_type(), descriptor_pool=message_type.DESCRIPTOR.file.pool
        )
        return canonical(message) if message.IsInitialized() else None
    except json_format.ParseError:
        return None


def to_json(message):
    """Returns None if Python's own JSON does not keep the value."""
    try:
        text = json_format.MessageToJson(
            message, indent=None, descriptor_pool=message.DESCRIPTOR.file.pool
        )
    except (json_format.Error, DecodeError, TypeError, ValueError):
        return None
    return text if from_json(type(message), text) == canonical(message) else None


def check_schema(run):
    random = run.random
    is_proto3 = random.random() < 0.6
    numbers = random.sample([2, 4, 6, 8, 16, 18, 2048, 2**29 - 1], 7)
    fields = [new_field(random, is_proto3, number) for number in numbers]
    # The other version lacks the first field, and has another one instead.
    schema = render(is_proto3, fields[:6])
    other_schema = render(is_proto3, [fields[6].replace("required", "optional"), *fields[1:6]])
    other_type, message_type = compile_schema(run, other_schema), compile_schema(run, schema)
    if not other_type or not message_type:
        return
    if not all(map(has_values, message_type.DESCRIPTOR.file.message_types_by_name.values())):
        run.counts["schema", "has no finite value"] += 1
        return

    def value_of(response):
        return (
            canonical(message_type.FromString(bytes.fromhex(response["data"])))
            if "data" in response
            else None
        )

    samples = []
    for _ in range(20):
        # Two messages in a row are valid data, which a reader merges.
        data = b"".join(
            fill(random, message_type(), 3).SerializeToString()
            for _ in range(random.choice([1, 1, 1, 2]))
        )
        message, ours = message_type.FromString(data), run.milena(schema=schema, data=data.hex())
        expected = canonical(message)
        samples.append(expected)
        run.check("round trip", value_of(ours) == expected, [schema, expected.hex(), ours])
        if (
            not any(word in "".join(fields) for word in ["map<", "Any", "Struct", "Value "])
            and is_proto3
        ):
            run.check("bytes", ours.get("data") == expected.hex(), [schema, expected.hex(), ours])
        if text := to_json(message):
            listed = '"@bytes":' in text and "a `Struct` with the key `@bytes`"
            written = run.milena(schema=schema, json=text)
            if "FieldMask" in schema and re.search(r'[\[ ]",|,,|,"', text):
                listed = "an empty path in a `FieldMask`"
            run.check(
                "our JSON in Python",
                from_json(message_type, ours.get("printed", "")) == expected,
                [schema, text, ours],
                listed,
            )
            run.check(
                "Python's JSON", value_of(written) == expected, [schema, text, written], listed
            )
        field, value = random.choice(message_type.DESCRIPTOR.fields), random.choice(JSON_VALUES)
        text = json.dumps({field.name: value})
        ours, theirs = run.milena(schema=schema, json=text), from_json(message_type, text)
        what = f"random JSON ({'invalid' if theirs is None else 'valid'})"
        run.check(
            what,
            value_of(ours) == theirs,
            [fields, text, ours, theirs],
            json_difference(field, value, ours),
        )
    for data in samples[:5]:
        ours = run.milena(schema=other_schema, data=data.hex())
        listed = "it has another schema" in ours.get("error", "") and "knows none of its fields"
        run.check(
            "through another version",
            value_of(ours) == data,
            [schema, other_schema, data.hex(), ours],
            listed,
        )


def json_difference(field, value, ours):
    error = ours.get("error", "")
    if (
        not error
        and value == {}
        and field.message_type
        and field.message_type.name in ("Timestamp", "Duration", "FieldMask")
    ):
        return "the fields of a well-known type"
    if not error:
        is_unknown_number = field.enum_type and field.enum_type.is_closed and isinstance(value, int)
        return (
            "an unknown number for an enum of proto2"
            if is_unknown_number
            else value is None and field.is_repeated and "null for each repeated field"
        )
    if isinstance(value, float) and value >= 2**53 and "64, found" in error:
        return "from 2^53 on with a decimal point or an exponent"
    is_coerced = (
        (value is True and re.search("float|double", error))
        or (value == [] and not field.is_repeated and field.message_type)
        or (
            field.enum_type
            and (
                value is True
                or value in (1.5, "7")
                or (isinstance(value, int | float) and not -(2**31) <= value < 2**31)
            )
        )
        or (isinstance(value, str) and "base64" in error and re.search("[.:]", value))
    )
    return is_coerced and "values that Python coerces"
