"""JSON Schema for compare.py."""

import json

DRAFTS = [
    "http://json-schema.org/draft-07/schema#",
    "https://json-schema.org/draft/2019-09/schema",
    "https://json-schema.org/draft/2020-12/schema",
]
TYPES = ["null", "boolean", "integer", "number", "string", "array", "object"]
KEYS = ["a", "b", "größe", "a/b", "@type"]
NUMBERS = [
    0,
    1,
    -1,
    2,
    3,
    1.0,
    -0.0,
    0.3,
    1.5,
    19.99,
    2**31,
    2**53,
    2**53 + 1,
    -(2**63),
    2**64,
    1e308,
]
TEXTS = [
    "",
    "a",
    "ab",
    "007",
    "😀",
    'a "\\ b',
    "9999-12-31",
    "2023-02-29",
    "2030-01-31T12:30:00Z",
    "10.0.0.1",
]


def new_value(random, depth=2):
    size = random.randrange(4)
    match random.randrange(5 if depth else 3):
        case 3:
            return [new_value(random, depth - 1) for _ in range(size)]
        case 4:
            return {key: new_value(random, depth - 1) for key in random.sample(KEYS, size)}
        case kind:
            return random.choice([NUMBERS, TEXTS, [None, True, False]][kind])


def new_schema(random, depth, can_refer):
    def inner():
        return (
            random.random() < 0.5
            if random.random() < 0.1
            else new_schema(random, depth - 1, can_refer)
        )

    keywords = {
        "type": lambda: random.choice([random.choice(TYPES), random.sample(TYPES, 4)]),
        "minimum maximum exclusiveMinimum exclusiveMaximum": lambda: random.choice(NUMBERS),
        "multipleOf": lambda: random.choice([2, 3, 0.5, 0.01]),
        "minLength maxLength minItems maxItems minProperties maxProperties": lambda: (
            random.randrange(3)
        ),
        "pattern": lambda: random.choice(["^a", r"^\d+$", "^.$", "[a-c]{2}"]),
        "format": lambda: random.choice(["date", "date-time", "ipv4", "other"]),
        "const default": lambda: new_value(random, 1),
        "enum": lambda: [random.choice(NUMBERS), random.choice(TEXTS), None, []],
        "required": lambda: random.sample(KEYS, 1),
        "uniqueItems": lambda: True,
    }
    if can_refer:
        keywords["$ref"] = lambda: "#/definitions/shared"
    if depth:
        keywords |= {
            "allOf anyOf oneOf": lambda: [inner(), inner()],
            "anyOf oneOf prefixItems": lambda: [inner(), inner(), inner()],
            "properties patternProperties dependentSchemas": lambda: {
                key: inner() for key in random.sample(KEYS, 2)
            },
            "items contains additionalProperties propertyNames unevaluatedProperties": inner,
            "not if": inner,
        }
    schema = {
        random.choice(names.split()): keywords[names]()
        for names in random.sample(list(keywords), random.randint(1, 3))
    }
    if "if" in schema:
        schema |= {"then": inner(), "else": inner()}
    if random.random() < 0.03:
        schema |= random.choice(
            [
                {"type": "int"},
                {"required": True},
                {"minLength": -1},
                {"multipleOf": 0},
                {"anyOf": []},
            ]
        )
    return schema


def check_schema(run):
    random = run.random
    schema = json.dumps(
        {
            "$schema": random.choice(DRAFTS),
            "definitions": {"shared": new_schema(random, 1, False)},
            **new_schema(random, 2, True),
        }
    )
    if not run.check_verdict(
        "schema", run.milena(schema=schema), run.java(schema=schema), [schema]
    ):
        return
    check_stored_text(run, schema)
    for _ in range(20):
        value = new_value(random)
        text = json.dumps(
            value, ensure_ascii=random.random() < 0.5, indent=random.choice([None, 1])
        )
        ours, theirs = run.milena(schema=schema, json=text), run.java(schema=schema, json=text)
        listed = ("error" in ours) != ("error" in theirs) and known_difference(run, schema, text)
        run.check_verdict("value", ours, theirs, [schema, value], listed)
        if "data" in ours:
            again = run.milena(schema=schema, data=text.encode().hex())
            run.check(
                "round trip",
                again.get("data") == ours["data"]
                and repr(json.loads(again["printed"])) == repr(value),
                [schema, text, again],
            )


def check_stored_text(run, schema):
    text = json.dumps(
        json.loads(schema),
        ensure_ascii=run.random.random() < 0.5,
        indent=run.random.choice([None, 1, "\t"]),
    )
    stored = run.register(text).get("schema", "null")
    run.check(
        "stored text",
        json.loads(stored) == json.loads(text) and "error" not in run.java(schema=stored),
        [text, stored],
    )


def known_difference(run, schema, text):
    """A difference is a known one only if it disappears when its cause is removed from the schema
    and the value.
    """

    def numbers(replace):
        return dict.fromkeys(
            ["parse_int", "parse_float"], lambda digits: replace(json.loads(digits))
        )

    def without(keyword, applies):
        return {
            "object_hook": lambda members: {
                key: value
                for key, value in members.items()
                if key != keyword or not applies(members)
            }
        }

    has_condition = any(
        f'"{keyword}"' in schema for keyword in ["not", "if", "oneOf", "unevaluatedProperties"]
    )
    causes = {
        "a `const` beside a `$ref`": without(
            "const", lambda members: "$ref" in members and "draft-07" in schema
        ),
        "numbers from 2^53 on": numbers(lambda number: 1000 if abs(number) >= 2**53 else number),
        "`multipleOf` with a fraction": numbers(
            lambda number: 0.25 if number == 0.01 and has_condition else number
        ),
        "`1.0` equals `1`": numbers(
            lambda number: int(number) if number == int(number) else number
        ),
        "`uniqueItems` to objects": without(
            "uniqueItems", lambda _: has_equal_members(json.loads(text))
        ),
        "the type `object` beside an `enum`": {"object_hook": list_type_beside_enum},
    }
    for words, hooks in causes.items():
        schema, text = (json.dumps(json.loads(part, **hooks)) for part in (schema, text))
        if ("error" in run.milena(schema=schema, json=text)) == (
            "error" in run.java(schema=schema, json=text)
        ):
            return words
    return None


def list_type_beside_enum(members):
    """A list with one type means the same as that type, and Java's validator never ignores it."""
    if members.get("type") == "object" and "enum" in members:
        return members | {"type": ["object"]}
    return members


def has_equal_members(value):
    items = (
        list(value.values())
        if isinstance(value, dict)
        else value
        if isinstance(value, list)
        else []
    )
    return (isinstance(value, dict) and any(items.count(item) > 1 for item in items)) or any(
        map(has_equal_members, items)
    )
