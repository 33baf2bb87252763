#!/usr/bin/env python3
"""Compares the embedded schema registry with other projects (Unix). docs/dev/test-suites.md has the
steps, and docs/compatibility.md the results.

  python CHECKOUT     the registry tests of confluent-kafka-python
  karapace CHECKOUT   the integration tests of Karapace, with a new registry for each test. Needs
                      Python 3.12
  avro-pairs          compares the verdicts on random pairs of Avro schemas with those of Java's
                      library. Needs a JDK and Maven
  serve-karapace CHECKOUT BOOTSTRAP PORT   only runs Karapace, for other tests

Further arguments go to pytest. The command is target/debug/milena, or the one in MILENA.
target/schema-registry keeps the libraries.
"""

import argparse
import contextlib
import http.client
import json
import os
import random
import re
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

import avro_pairs
from processes import free_port, milena_broker, running

HERE = Path(__file__).resolve().parent
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", HERE.parent.parent / "target")).resolve()
WORK = TARGET / "schema-registry"
AVRO_VERSION = "1.12.2"
KARAPACE_FILES = [
    "test_schema.py",
    "test_schema_protobuf.py",
    "test_schema_avro_references.py",
    "test_jsonschema.py",
    "test_dependencies_compatibility_protobuf.py",
    "test_schema_compatibility.py",
    "test_schema_registry_mode.py",
]
# Karapace's fork of `avro` is not on PyPI.
KARAPACE_PACKAGES = """accept-types aiohttp aiokafka async_lru avro==1.11.3 cachetools
    confluent-kafka cryptography dependency-injector fastapi filelock httpx jsonschema lz4 networkx
    opentelemetry-exporter-otlp opentelemetry-sdk orjson prometheus-client
    prometheus-fastapi-instrumentator protobuf psutil pydantic-settings pyjwt pytest pytest-timeout
    pytest-xdist python-dateutil python-multipart python-snappy requests tenacity ujson uvicorn
    watchfiles zstandard""".split()


def install(name, packages):
    """Returns the Python of a virtual environment with these packages."""
    python = WORK / name / "bin/python"
    done = WORK / name / "complete"
    if not done.exists():
        subprocess.run([sys.executable, "-m", "venv", "--clear", WORK / name], check=True)
        subprocess.run(
            [python, "-m", "pip", "install", "--quiet", "--no-compile", *packages], check=True
        )
        done.touch()
    return python


def install_karapace(checkout):
    """Returns its Python and its environment."""
    pins = re.findall(
        r"^([\w-]+)(?:\[.*\])?(==\S+)",
        (checkout / "requirements/requirements-dev.txt").read_text(),
        re.MULTILINE,
    )
    WORK.mkdir(parents=True, exist_ok=True)
    (WORK / "karapace.txt").write_text("\n".join(map("".join, pins)))
    python = install("karapace", [*KARAPACE_PACKAGES, "--constraint", WORK / "karapace.txt"])
    return python, {**os.environ, "PYTHONPATH": f"{checkout / 'src'}:{HERE}:{HERE / 'stubs'}"}


@contextlib.contextmanager
def karapace(checkout, bootstrap, port):
    python, environment = install_karapace(checkout)
    settings = {
        "BOOTSTRAP_URI": bootstrap,
        "PORT": str(port),
        "ADVERTISED_HOSTNAME": "127.0.0.1",
        "KARAPACE_REGISTRY": "true",
        "LOG_LEVEL": "ERROR",
        "WAITING_TIME_BEFORE_ACTING_AS_MASTER_MS": "200",
    }
    environment |= {f"KARAPACE_{name}": value for name, value in settings.items()}

    with running([python, "-m", "karapace"], env=environment) as process:
        url = f"http://127.0.0.1:{port}"
        while process.poll() is None:
            with (
                contextlib.suppress(OSError),
                urllib.request.urlopen(f"{url}/master_available") as response,
            ):
                if json.load(response)["master_available"]:
                    break
            time.sleep(0.2)
        else:
            sys.exit("Karapace does not start")
        yield url


@contextlib.contextmanager
def registry(karapace_checkout):
    """Yields the brokers and the URL of our registry, or of Karapace."""
    with (
        milena_broker(registry_port=None if karapace_checkout else 0) as hello,
        contextlib.ExitStack() as stack,
    ):
        bootstrap = hello["bootstrap"]
        yield (
            bootstrap,
            hello["schema_registry_url"]
            or stack.enter_context(karapace(karapace_checkout, bootstrap, free_port())),
        )


def python_suite(args, rest):
    pinned = (HERE.parent / "clients/librdkafka/requirements.txt").read_text().strip()
    python = install(
        "python",
        [
            pinned.replace("==", "[avro,json,protobuf]=="),
            "pytest",
            "pytest-asyncio",
            "pytest-timeout",
        ],
    )
    with registry(args.karapace) as (bootstrap, url):
        servers = {
            "BROKERS": bootstrap,
            "SR_URL": url,
            "BROKERS_7_0_1": bootstrap,
            "SR_URL_7_0_1": url,
        }
        environment = {**os.environ, **servers, "PYTHONPATH": str(HERE / "stubs")}
        # The twins in `_async` work only with a cluster that the suite starts itself.
        command = [python, "-m", "pytest", "-q", "tests/integration/schema_registry/_sync", *rest]
        return subprocess.run(command, cwd=args.checkout, env=environment).returncode


def karapace_suite(args, rest):
    python, environment = install_karapace(args.checkout)
    with contextlib.ExitStack() as stack:
        if args.shared or args.karapace:
            bootstrap, url = stack.enter_context(registry(args.karapace))
        else:
            bootstrap = f"127.0.0.1:{free_port()}"
            url = f"http://127.0.0.1:{free_port()}"
            rest = ["--new-registry-for-each-test", *rest]

        options = [
            "-q",
            "-n0",
            "-p",
            "karapace_plugin",
            "--registry-url",
            url,
            "--kafka-bootstrap-servers",
            bootstrap,
        ]
        files = [f"tests/integration/{name}" for name in KARAPACE_FILES]
        return subprocess.run(
            [python, "-m", "pytest", *files, *options, *rest], cwd=args.checkout, env=environment
        ).returncode


def serve_karapace(args, _):
    with (
        karapace(args.checkout, args.bootstrap, args.port) as url,
        contextlib.suppress(KeyboardInterrupt),
    ):
        print(url, flush=True)
        while True:
            time.sleep(60)


def java_command(source):
    jars = WORK / f"jars-{AVRO_VERSION}"
    if not jars.exists():
        options = [f"-Davro.version={AVRO_VERSION}", f"-DoutputDirectory={jars}"]
        subprocess.run(
            ["mvn", "-q", "-B", "-f", HERE / "pom.xml", *options, "dependency:copy-dependencies"],
            check=True,
        )
    return [
        "java",
        "-Xmx256m",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-Dfile.encoding=UTF-8",
        "-cp",
        f"{jars}/*",
        HERE / source,
    ]


def java_verdicts(pairs):
    command = java_command("AvroVerdicts.java")
    lines = "".join(f"{reader}\t{writer}\n" for reader, writer in pairs)
    return subprocess.run(
        command, input=lines, stdout=subprocess.PIPE, text=True, check=True
    ).stdout.split()


def is_refused_redefinition(schema, response):
    """Whether the registry has refused a schema for a name that it really defines twice. Java
    accepts two equal definitions, and crates/schemas/reference.md lists that difference.
    """
    refusal = re.search("the type `(.+)` is defined twice", response.get("message", ""))
    names = list(avro_pairs.defined_names(json.loads(schema)))
    return refusal is not None and names.count(refusal[1]) > 1


def compare_avro_pairs(args, _):
    generator = random.Random(args.seed)
    cases = []
    while len(cases) < args.pairs:
        batch = [
            case for _ in range(args.pairs // 8 + 1) for case in avro_pairs.family(generator, 10)
        ]
        verdicts = java_verdicts(
            (new, old) if level == "BACKWARD" else (old, new) for old, level, new in batch
        )
        cases += [
            (*case, verdict)
            for case, verdict in zip(batch, verdicts, strict=True)
            if verdict != "invalid"
        ]

    counts = dict.fromkeys(["compatible", "incompatible", "defined twice", "different"], 0)
    subjects = {}
    with registry(None) as (_, url):
        connection = http.client.HTTPConnection(url.removeprefix("http://"))

        def request(method, path, **body):
            connection.request(method, path, json.dumps(body), {"Content-Type": "application/json"})
            return json.load(connection.getresponse())

        for old, level, new, expected in cases[: args.pairs]:
            if (old, level) not in subjects:
                subject = subjects[old, level] = f"s{len(subjects)}"
                request("PUT", f"/config/{subject}", compatibility=level)
                if "id" not in (
                    response := request("POST", f"/subjects/{subject}/versions", schema=old)
                ):
                    print(f"refused: {response}\n  {old}")
            response = request(
                "POST",
                f"/compatibility/subjects/{subjects[old, level]}/versions/1?verbose=true",
                schema=new,
            )
            if is_refused_redefinition(new, response):
                expected = "defined twice"
            elif response.get("is_compatible") != (expected == "compatible"):
                print(
                    f"{level} is {expected} in Java, and here {response}\n"
                    f"  old: {old}\n  new: {new}"
                )
                expected = "different"
            counts[expected] += 1

    print(f"seed {args.seed}: {counts}")
    return int(counts["different"] > 0)


def main():
    def folder(text):
        return Path(text).resolve(strict=True)

    os.environ.setdefault("MILENA", str(TARGET / "debug/milena"))

    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    commands = parser.add_subparsers(required=True)

    parsers = {}
    for name, run in [
        ("python", python_suite),
        ("karapace", karapace_suite),
        ("serve-karapace", serve_karapace),
    ]:
        parsers[name] = commands.add_parser(name)
        parsers[name].set_defaults(run=run)
        parsers[name].add_argument("checkout", type=folder)
    for name in ["python", "karapace"]:
        parsers[name].add_argument(
            "--karapace",
            type=folder,
            metavar="CHECKOUT",
            help="test one Karapace instead of our registry",
        )
    parsers["karapace"].add_argument(
        "--shared", action="store_true", help="one registry for all tests"
    )
    parsers["serve-karapace"].add_argument("bootstrap")
    parsers["serve-karapace"].add_argument("port", type=int)

    pairs = commands.add_parser("avro-pairs")
    pairs.set_defaults(run=compare_avro_pairs)
    pairs.add_argument("--pairs", type=int, default=10_000)
    pairs.add_argument("--seed", type=int, default=1)

    args, rest = parser.parse_known_args()
    sys.exit(args.run(args, rest))


if __name__ == "__main__":
    main()
