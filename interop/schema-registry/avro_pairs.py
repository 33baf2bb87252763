"""Random Avro schemas, and changes of them.

A type is a dictionary with a `kind`. A named type can be at several places, also within itself;
`render` defines it at the first one.
"""

import copy
import json

DEFAULTS = {
    "null": None,
    "boolean": True,
    "int": 1,
    "long": 2,
    "float": 1.5,
    "double": 2.5,
    "bytes": "b",
    "string": "s",
}
LOGICAL_TYPES = {
    "int": ["date", "time-millis"],
    "long": ["time-micros", "timestamp-millis", "timestamp-micros", "local-timestamp-millis"],
    "bytes": ["decimal"],
    "string": ["uuid"],
    "fixed": ["decimal", "duration", "uuid"],
}
NAMED = ["record", "enum", "fixed"]
NAMESPACES = ["a", "a.b", "c"]
SYMBOLS = ["A", "B", "C", "D"]
FIELDS = ["p", "q", "r", "s", "t", "u"]


def family(random, size):
    """Returns (old schema, level, new schema) for several changes of one schema."""
    named = []
    old = new_type(random, named, 3, random.choice(["record"] * 6 + [None]))
    level, cases = random.choice(["BACKWARD", "FORWARD"]), []
    while len(cases) < size:
        new, names = copy.deepcopy((old, named))
        for _ in range(random.choice([1, 1, 2, 3])):
            mutate(random, random.choice(parts(new, [])), names)
        texts = [json.dumps(render(schema, [], None)) for schema in (old, new)]
        if texts[0] != texts[1]:
            cases.append((texts[0], level, texts[1]))
    return cases


def new_type(random, named, depth, kind=None):
    compound = ["union", "union", "record", "array", "map"] * 2 if depth > 0 else []
    kind = kind or random.choice([*DEFAULTS, "enum", "enum", "fixed", "again", "again", *compound])
    if kind == "again":
        return random.choice(named) if named else {"kind": "long"}
    node = {"kind": kind}
    if kind in NAMED:
        node |= {"name": f"T{len(named)}", "namespace": random.choice(NAMESPACES), "aliases": []}
        named.append(node)
    if kind in LOGICAL_TYPES and random.random() < 0.4:
        node["logical"] = random.choice(LOGICAL_TYPES[kind])
    if kind == "record":
        node["fields"] = [
            new_field(random, named, depth - 1, name)
            for name in random.sample(FIELDS, random.randint(1, 2 + max(depth, 0)))
        ]
    elif kind == "enum":
        node |= {
            "symbols": random.sample(SYMBOLS, random.randint(1, 3)),
            "has_default": random.random() < 0.3,
        }
    elif kind == "fixed":
        node["size"] = random.choice([12, 16])
    elif kind == "union":
        node["children"] = [new_type(random, named, depth - 1) for _ in range(random.randint(1, 3))]
    elif kind in ("array", "map"):
        node["children"] = [new_type(random, named, depth - 1)]
    return node


def new_field(random, named, depth, name):
    return {
        "name": name,
        "children": [new_type(random, named, depth)],
        "aliases": [],
        "has_default": random.random() < 0.4,
    }


def parts(node, found):
    """Returns all types and fields."""
    if not any(node is other for other in found):
        found.append(node)
        for child in node.get("children", []) + node.get("fields", []):
            parts(child, found)
    return found


def mutate(random, node, named):
    kind, action = node.get("kind", "field"), random.randrange(6)
    if action == 0 and "name" in node:
        full_name = f"{node['namespace']}.{node['name']}" if kind in NAMED else node["name"]
        node["aliases"] += random.choice([[], [full_name], [full_name], [node["name"]]])
        node["name"] = (
            random.choice(FIELDS) if kind == "field" else f"T{random.randrange(len(named) + 3)}"
        )
    elif action == 1 and kind in NAMED:
        node["namespace"] = random.choice(NAMESPACES)
    elif action == 2 and kind in NAMED:
        other = random.choice(named)
        node["aliases"].append(f"{other['namespace']}.{other['name']}")
    elif action == 1 and kind == "field":
        node["aliases"].append(random.choice(FIELDS))
    elif action in (2, 3) and kind in ("field", "enum"):
        node["has_default"] ^= True
    elif action == 3 and kind in LOGICAL_TYPES:
        node["logical"] = random.choice([None, *LOGICAL_TYPES[kind]])
    elif kind in DEFAULTS:
        near = (
            ["bytes", "string"]
            if kind in ("bytes", "string")
            else ["int", "long", "float", "double"]
        )
        node |= {"kind": random.choice(near if action else list(DEFAULTS)), "logical": None}
    elif kind == "fixed":
        node["size"] = 28 - node["size"]
    elif kind == "enum":
        change_list(random, node["symbols"], random.choice(SYMBOLS))
    elif kind == "record":
        change_list(random, node["fields"], new_field(random, named, 1, random.choice(FIELDS)))
    elif kind == "union":
        change_list(random, node["children"], new_type(random, named, 1))
    else:
        child = node["children"][0]
        in_union = {"kind": "union", "children": [{"kind": "null"}, child]}
        other = random.choice(child["children"]) if child["kind"] == "union" else in_union
        node["children"][0] = random.choice([other, other, new_type(random, named, 1)])


def change_list(random, items, new):
    random.shuffle(items)
    if len(items) > 1 and random.random() < 0.45:
        items.pop()
    else:
        items.append(new)


def unique(items, key):
    return list({key(item): item for item in items}.values())


def branches(union):
    flat = [
        leaf
        for child in union["children"]
        for leaf in (branches(child) if child["kind"] == "union" else [child])
    ]
    return unique(flat, lambda node: id(node) if node["kind"] in NAMED else node["kind"])


def fields(record):
    return unique(record["fields"], lambda field: field["name"])


def default_of(node, depth=3):
    """Raises RecursionError if a record contains itself."""
    kind = node["kind"]
    if depth == 0:
        raise RecursionError
    if kind == "record":
        return {
            field["name"]: default_of(field["children"][0], depth - 1) for field in fields(node)
        }
    if kind == "union":
        return default_of(branches(node)[0], depth)
    if kind == "enum":
        return node["symbols"][0]
    return {**DEFAULTS, "array": [], "map": {}, "fixed": "x" * node.get("size", 0)}[kind]


def render(node, defined, namespace):
    kind = node["kind"]
    if kind == "union":
        return [render(branch, defined, namespace) for branch in branches(node)]
    schema = {"type": kind}
    if kind in NAMED:
        name = (
            node["name"]
            if node["namespace"] == namespace
            else f"{node['namespace']}.{node['name']}"
        )
        if any(node is other for other in defined):
            return name
        defined.append(node)
        schema |= {"name": name, "aliases": sorted(set(node["aliases"]))}
    if node.get("logical"):
        schema |= {
            "logicalType": node["logical"],
            **({"precision": 4, "scale": 2} if node["logical"] == "decimal" else {}),
        }
    if kind == "record":
        schema["fields"] = [
            render_field(field, defined, node["namespace"]) for field in fields(node)
        ]
    elif kind == "enum":
        schema |= {
            "symbols": unique(node["symbols"], str),
            **({"default": node["symbols"][0]} if node["has_default"] else {}),
        }
    elif kind == "fixed":
        schema["size"] = node["size"]
    elif kind in ("array", "map"):
        schema["items" if kind == "array" else "values"] = render(
            node["children"][0], defined, namespace
        )
    return (
        kind if len(schema) == 1 else {key: value for key, value in schema.items() if value != []}
    )


def defined_names(schema, namespace=None):
    """Yields the full name of each definition in a rendered schema."""
    if isinstance(schema, list):
        for branch in schema:
            yield from defined_names(branch, namespace)
    elif isinstance(schema, dict):
        if schema["type"] in NAMED:
            name = schema["name"] if "." in schema["name"] else f"{namespace}.{schema['name']}"
            namespace = name.rpartition(".")[0]
            yield name
        field_types = [field["type"] for field in schema.get("fields", [])]
        yield from defined_names(
            [*field_types, schema.get("items"), schema.get("values")], namespace
        )


def render_field(field, defined, namespace):
    schema = {"name": field["name"], "type": render(field["children"][0], defined, namespace)}
    if field["aliases"]:
        schema["aliases"] = sorted(set(field["aliases"]))
    try:
        return (
            schema | {"default": default_of(field["children"][0])}
            if field["has_default"]
            else schema
        )
    except RecursionError:
        return schema
