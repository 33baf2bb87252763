#!/usr/bin/env python3
"""Compares Milena with another implementation on random schemas and values, and checks that
printing and encoding keeps each value.

  avro       with Java's Avro: schemas, bytes, values, damaged data, and the resolution between two
             versions
  protobuf   with protoc and Python's protobuf: schemas, bytes, JSON in both directions, and data of
             another version
  json       with networknt's validator for Java: schemas and values

Each valid schema is also registered, and the other implementation must find the same schema in the
text that the registry returns.

It fails for each difference that crates/schemas/reference.md does not list. It needs a JDK and
Maven, the command (target/debug/milena, or the one in MILENA), and first:
cargo build -p milena-interop --example schema_probe
"""

import argparse
import collections
import contextlib
import importlib
import itertools
import json
import os
import random
import subprocess
import sys
import urllib.error
import urllib.request

from processes import milena_broker, running
from run import HERE, TARGET, install, java_command

REFERENCE = " ".join((HERE.parent.parent / "crates/schemas/reference.md").read_text().split())
REPORTED_MAX = 3


class Comparison:
    """The two implementations, and the count of each outcome. Each module compare_FORMAT has a
    `check_schema` that takes this.
    """

    def __init__(self, schema_format, seed, stack):
        self.format = schema_format.upper()
        self.random = random.Random(seed)
        self.counts = collections.Counter()
        self.stack = stack
        self.milena = self.start([TARGET / "debug/examples/schema_probe"])
        self.java = None if schema_format == "protobuf" else self.start(java_command("Oracle.java"))
        self.registry_url = stack.enter_context(milena_broker())["schema_registry_url"]
        self.subjects = itertools.count()

    def start(self, command):
        process = self.stack.enter_context(
            running(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8")
        )

        def ask(**request):
            print(json.dumps({"format": self.format, **request}), file=process.stdin, flush=True)
            return json.loads(
                process.stdout.readline() or sys.exit(f"{command[-1]} has ended at {request}")
            )

        return ask

    def register(self, schema, query=""):
        """Registers the text as it is, under a new subject. Returns what the registry then has for
        its id, or its `error`.
        """
        url = f"{self.registry_url}/subjects/s{next(self.subjects)}/versions{query}"
        body = json.dumps({"schemaType": self.format, "schema": schema}).encode()
        try:
            with urllib.request.urlopen(
                urllib.request.Request(url, body, {"Content-Type": "application/json"})
            ) as response:
                schema_id = json.load(response)["id"]
        except urllib.error.HTTPError as error:
            return {"error": error.read().decode()}
        with urllib.request.urlopen(f"{self.registry_url}/schemas/ids/{schema_id}") as response:
            return json.load(response)

    def check(self, what, is_same, details, listed=None):
        """`listed` is the reference's wording for the difference, if this case is a known one."""
        outcome = (
            "same"
            if is_same
            else f"listed: {listed}"
            if listed and listed in REFERENCE
            else "DIFFERENT"
        )
        self.counts[what, outcome] += 1
        if outcome == "DIFFERENT" and self.counts[what, outcome] <= REPORTED_MAX:
            print(what, *details, sep="\n  ", flush=True)

    def check_verdict(self, what, ours, theirs, details, listed=None):
        """Returns whether both have accepted the input."""
        is_valid = "error" not in theirs
        self.check(
            f"{what} ({'valid' if is_valid else 'invalid'})",
            is_valid == ("error" not in ours),
            [*details, ours, theirs],
            listed,
        )
        return is_valid and "error" not in ours


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("format", choices=["avro", "protobuf", "json"])
    parser.add_argument("--values", type=int, default=10_000, help="the number of round trips")
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()

    if args.format == "protobuf" and sys.executable != str(
        python := install("protobuf", ["protobuf==7.37.1", "grpcio-tools"])
    ):
        os.execv(python, [python, *sys.argv])
    os.environ.setdefault("MILENA", str(TARGET / "debug/milena"))

    with contextlib.ExitStack() as stack:
        run = Comparison(args.format, args.seed, stack)
        while (
            run.counts["round trip", "same"] + run.counts["round trip", "DIFFERENT"] < args.values
        ):
            importlib.import_module(f"compare_{args.format}").check_schema(run)

    for (what, outcome), count in sorted(run.counts.items()):
        print(f"{count:7}  {what}: {outcome}")
    sys.exit(any(outcome == "DIFFERENT" for _, outcome in run.counts))


if __name__ == "__main__":
    main()
