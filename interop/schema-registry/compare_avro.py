"""Avro for compare.py. The schemas are those of avro_pairs.py, with larger unions and unusual
spellings. Java makes the values.
"""

import copy
import json
import re

import avro_pairs

UNUSUAL_NAMES = [
    ('"c.', '"my-db.public.'),
    ('"q"', '"größe"'),
    ('"r"', '"string"'),
    ('"C"', '"NaN"'),
    ('"D"', '"1 d"'),
    ("T2", "2-t"),
]
UNUSUAL_ATTRIBUTES = [
    ("doc", 1),
    ("doc", None),
    ("logicalType", 1),
    ("logicalType", "date"),
    ("logicalType", "uuid"),
    ("logicalType", "other"),
    ("scale", 9),
    ("precision", 0),
    ("namespace", None),
    ("namespace", ""),
    ("size", -1),
    ("symbols", ["A", "A"]),
    ("aliases", "x"),
    ("default", "Z"),
    ("items", "Missing"),
    ("items", "a.T3"),
    ("values", ["int", "int"]),
    ("values", [["int"]]),
    ("fields", None),
    ("name", None),
]
GAPS = [
    *[""] * 20,
    " ",
    "\n",
    "\r\n\t",
    "// a\n",
    '// "a\r\n',
    "// a\r",
    '/* " // */',
    "/**\n * größe\n */",
]
# The errors of Milena for data that Java reads, with the words of the reference.
STRICTER = {
    "not valid UTF-8": "a string that is not UTF-8",
    "neither 0 nor 1": "a boolean that is neither 0 nor 1",
    "too large for an int": "an int with more than 32 bits",
    "more values than its size": "far more values than it has bytes",
    "more than one match": "more than one branch matches",
    r"has \S+ \(.*\), which the reader's \S+ \(": (
        "a change of a decimal's scale or of a timestamp's unit"
    ),
    r"has (string, which the reader's bytes \(|bytes \(.*\), which the reader's string)": (
        "a change between a decimal and a string"
    ),
}
# The errors of Java for what Milena reads.
MORE_TOLERANT = {
    '"type" MUST be a primitive': '`{"type": NAME}`',
    "Schema fields not set yet": "a default for a record within that record",
    "Duplicate in union:.*(T\\d|2-t)": "an alias that merges two branches",
    "StackOverflowError": "a record that always contains itself",
    "(Collection|Map) claims": "an array or a map whose items the reader widens",
    r"Found (?:\S+\.)?(\S+), expecting union.*[\[ ]\1[,\]]": "a branch whose namespace has changed",
}


def respell(random, schema):
    """Returns another spelling of the schema, which is sometimes invalid."""
    if isinstance(schema, list):
        return [respell(random, branch) for branch in schema]
    if isinstance(schema, str):
        return {"type": schema} if random.random() < 0.2 else schema
    schema = {
        key: respell(random, value) if key in ("items", "values") else value
        for key, value in schema.items()
    }
    if "fields" in schema:
        schema["type"] = random.choice(["record", "record", "error"])
        schema["fields"] = [
            field | {"type": respell(random, field["type"])} for field in schema["fields"]
        ]
    if "." in schema.get("name", "") and random.random() < 0.5:
        schema["namespace"], schema["name"] = schema["name"].rsplit(".", 1)
    return schema | dict([random.choice(UNUSUAL_ATTRIBUTES)]) if random.random() < 0.15 else schema


def new_schema(random):
    named = []
    root = avro_pairs.new_type(random, named, 2, random.choice(["record", "record", "union"]))
    for part in avro_pairs.parts(root, []):
        if part.get("kind") == "union":
            part["children"] += [
                avro_pairs.new_type(random, named, random.choice([0, 0, 1]))
                for _ in range(random.randrange(5))
            ]
    for part in avro_pairs.parts(root, []):
        if part.get("logical") and random.random() < 0.3:
            part["logical"] = {"bytes": "big-decimal", "long": "timestamp-nanos"}.get(part["kind"])
    return root, named


def check_schema(run):
    random = run.random
    (root, named), names = new_schema(random), random.sample(UNUSUAL_NAMES, 3)

    def text_of(schema):
        text = random.choice(["", "/* a */", "// b\n"]) + json.dumps(schema)
        for old, new in names:
            text = text.replace(old, new)
        return text

    def is_accepted(text):
        ours, theirs = run.milena(schema=text), run.java(schema=text)
        return run.check_verdict("schema", ours, theirs, [text], find_words(MORE_TOLERANT, theirs))

    unusual = text_of(respell(random, avro_pairs.render(root, [], None)))
    if is_accepted(unusual):
        check_stored_text(run, unusual)
    schema = text_of(respell(random, avro_pairs.render(root, [], None)))
    changed, changed_named = copy.deepcopy((root, named))
    for _ in range(3):
        avro_pairs.mutate(random, random.choice(avro_pairs.parts(changed, [])), changed_named)
    reader = text_of(avro_pairs.render(changed, [], None))
    if not is_accepted(reader) or not is_accepted(schema):
        return
    check_stored_text(run, reader)
    for _ in range(8):
        sample = run.java(schema=schema, seed=random.getrandbits(60))
        if "does not end" in sample.get("error", ""):
            return
        data = sample["data"]
        written = run.milena(schema=schema, json=sample["json"])
        run.check("bytes", written.get("data") == data, [schema, sample, written])
        again = check_reading(run, "value", schema=schema, data=data)
        run.check("round trip", again.get("data") == data, [schema, sample, again])
        check_reading(run, "resolution", schema=schema, data=data, reader=reader)
        at = 2 * random.randrange(len(data) // 2 + 1)
        check_reading(
            run,
            "damaged data",
            schema=schema,
            data=data[:at] + random.choice(["", random.randbytes(1).hex() + data[at + 2 :]]),
        )


def check_stored_text(run, schema):
    """The text must be plain JSON, because only Java's parser knows comments."""
    tokens = re.findall(r'"(?:\\.|[^"\\])*"|[-+.\w]+|\S', json.dumps(parse(schema)))
    text = "".join(run.random.choice(GAPS) + token for token in tokens)
    # Java refuses a comment after the end, so only the registry gets one.
    stored = run.register(text + run.random.choice(GAPS))
    if "error" in stored:
        listed = "invalid name" in stored["error"] and "its registry refuse to register them"
        return run.check("stored text", False, [text, stored], listed)
    sent, returned = (run.java(schema=each, print=True) for each in (text, stored["schema"]))
    run.check(
        "stored text",
        is_json(stored["schema"]) and "printed" in sent and sent == returned,
        [text, stored, sent, returned],
    )


def is_json(text):
    try:
        json.loads(text)
    except ValueError:
        return False
    return True


def check_reading(run, what, **request):
    ours, theirs = run.milena(**request), run.java(**request)
    is_same = ours.get("value", "error") == theirs.get("value", "error")
    listed = not is_same and reading_difference(run, request, ours, theirs)
    run.check(
        f"{what} ({'valid' if 'value' in theirs else 'invalid'})",
        is_same,
        [*request.values(), ours.get("value", ours.get("error")), theirs],
        listed,
    )
    return ours


def find_words(table, response):
    return next(
        (
            words
            for pattern, words in table.items()
            if re.search(pattern, response.get("error", ""))
        ),
        None,
    )


def reading_difference(run, request, ours, theirs):
    if (
        words := find_words(MORE_TOLERANT, theirs)
        if "value" in ours
        else find_words(STRICTER, ours)
    ):
        return words
    if "reader" not in request:
        return None
    if (
        "value" in ours
        and "value" in theirs
        and differs_only_in_promotion(ours["value"], theirs["value"])
    ):
        return "a promotion takes the most exact branch"
    is_contested = has_contested_alias(request["reader"]) or "Duplicate field" in theirs.get(
        "error", ""
    )
    written = dict(records(request["schema"]))
    renamed = re.search(
        r"the writer has (\S+), which the reader's (\S+) cannot", ours.get("error", "")
    )
    readers = dict(records(request["reader"]))
    if renamed and renamed[1] in written and renamed[2] in [*readers, "union"]:
        return "a record with another name"
    if ours.get("error", "").startswith("field") and has_union_of_records(
        parse(request["reader"]), readers
    ):
        return "any record of a union whose fields fit"
    if "Invalid default" in theirs.get("error", "") and '"aliases"' in request["reader"]:
        return "an alias for a field that occurs in a default"
    has_moved = any(
        name not in written and any("aliases" in field for field in fields)
        for name, fields in readers.items()
    )
    if is_contested or has_moved:
        request = request | {"reader": request["reader"].replace('"aliases"', '"ignored"')}
        ours, theirs = run.milena(**request), run.java(**request)
        if ours.get("value", "error") == theirs.get("value", "error") or reading_difference(
            run, request, ours, theirs
        ):
            return (
                "a name wins over an alias"
                if is_contested
                else "the aliases of fields in a record whose namespace has changed"
            )
    return None


def parse(text):
    return json.loads(re.sub(r"^/.*(/|\n)", "", text))


def has_union_of_records(schema, record_names):
    parts = (
        schema
        if isinstance(schema, list)
        else [schema.get(key) for key in ("type", "fields", "items", "values")]
        if isinstance(schema, dict)
        else []
    )
    names = [str(part.get("name") if isinstance(part, dict) else part) for part in parts]
    count = sum(any(f".{record}".endswith(f".{name}") for record in record_names) for name in names)
    return count > 1 or any(has_union_of_records(part, record_names) for part in parts)


def records(text):
    """Yields the full name and the fields of each record."""
    open_types = [(parse(text), "")]
    for schema, namespace in open_types:
        if isinstance(schema, list):
            open_types += [(branch, namespace) for branch in schema]
        elif isinstance(schema, dict) and schema["type"] in ("record", "error"):
            namespace = namespace if schema.get("namespace") is None else schema["namespace"]
            name = schema["name"] if "." in schema["name"] else f"{namespace}.{schema['name']}"
            open_types += [(field["type"], name.rsplit(".", 1)[0]) for field in schema["fields"]]
            yield name.lstrip("."), schema["fields"]
        elif isinstance(schema, dict):
            open_types += [(schema.get(key), namespace) for key in ("items", "values")]


def has_contested_alias(schema):
    aliases = [
        alias.split(".")[-1]
        for found in re.findall(r'"aliases": (\[.*?\])', schema)
        for alias in json.loads(found)
    ]
    names = [name.split(".")[-1] for name in re.findall(r'"name": "(.*?)"', schema)]
    return any((names + aliases).count(alias) > 1 for alias in aliases)


def differs_only_in_promotion(ours, theirs):
    if isinstance(ours, dict) and isinstance(theirs, dict):
        return ours.keys() == theirs.keys() and all(
            differs_only_in_promotion(ours[key], theirs[key]) for key in ours
        )
    if isinstance(ours, list) and isinstance(theirs, list):
        return len(ours) == len(theirs) and all(map(differs_only_in_promotion, ours, theirs))
    return ours == theirs or (str(ours).split()[0], str(theirs).split()[0]) in [
        ("long", "double"),
        ("long", "float"),
        ("double", "float"),
    ]
