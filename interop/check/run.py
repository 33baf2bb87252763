#!/usr/bin/env python3
"""Tests `milena check` with real services (Unix).

  collection  Each check must end with the verdict that it names: a sound service passes, a faulty
              one fails, and a check that lacks an option on purpose is undecided and offers it.
  repeat      Each faulty service must fail with the fault that is meant for it, and the command
              that the report prints must fail again at least four times in five.
  quick       Prints how many faulty services `--quick` finds, and for each fault what it finds and
              how long it takes to pass. With --option=--scenario=NAME, it measures other
              faults.
  frameworks  Prints the results for docs/frameworks.md.

target/check keeps the libraries, and the report and the logs of each check. MILENA, BILLING and
POSTGRES_SINKS can name the command and the examples `billing` and `postgres`, which are otherwise
built. Needs pip, sqlite3, PostgreSQL, redis-server, curl, Java with Maven, Go, and node with npm.
"""

import argparse
import collections
import dataclasses
import functools
import json
import os
import random
import shutil
import socket
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from servers import Servers, postgres_program

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[1]
WORK = REPOSITORY / "target/check"
PYTHON_LIBRARIES = {
    "confluent-kafka": "confluent-kafka==2.16.2",
    "faststream": "faststream[kafka]==0.7.8",
    "quix": "quixstreams==3.28.1",
    "faust": "faust-streaming==0.15.3 aiokafka==0.14.0",
    "databases": "confluent-kafka==2.16.2 psycopg2-binary==2.9.13 redis==8.2.1",
}
JAVA_SERVICES = {"streams": "StreamsService", "spring-boot": "SpringBootService"}
EXIT_CODES = {"passed": 0, "failed": 1, "undecided": 3}
# A part of the warning that a check with --observe and without --dependency must print.
WRITES_NOT_HELD = "is found only by chance"

FEED = ["--feed", "orders=orders.jsonl"]
RESET = [*FEED, "--reset", "rm -f shop.db shop.db-journal"]
OBSERVE = [*RESET, "--observe", 'sqlite3 shop.db "select * from result"']
DRIVE = ["--drive", f"{sys.executable} {HERE}/services/post_orders.py"]
PRELOAD = [*FEED, "--preload", "customers=customers.txt"]
EXACTLY_ONCE = [*FEED, "--exactly-once"]
ID_FIELD = [*FEED, "--id-field", "number"]
RETRY_TOPIC = [*FEED, "--topic", "orders.retry", "--ignore-topic", "orders.retry"]
IGNORE_HEARTBEATS = ["--ignore-topic", "heartbeats"]
KEYED_FEED = ["--feed", "orders=keyed-orders.txt", "--key-separator", "|"]
KEYED_DEAD_LETTERS = [*KEYED_FEED, "--dead-letter-topic", "dead-letters"]
ONE_CRASH = [*FEED, "--scenario", "crash-before-commit"]

PSQL = f'{postgres_program("psql")} "$DATABASE_URL" -qAtc'
SHOP_TABLES = """
    create table invoices (id text primary key, amount int);
    create table positions (id text primary key, customer text, position int);
    create table inbox (id text primary key);
    create table balances (customer text primary key, total int)"""
EMPTY_TABLES = f'{PSQL} "delete from invoices; delete from inbox; delete from balances"'
SELECT_INVOICES = ["--observe", f'{PSQL} "select * from invoices"']
# The dependencies of a service, and its options.
INVOICES = ["db"], [*FEED, "--reset", EMPTY_TABLES, *SELECT_INVOICES]
BREAK_INVOICES = [
    "--break",
    f'{PSQL} "alter table invoices rename to away"',
    "--repair",
    f'{PSQL} "alter table if exists away rename to invoices"',
]
INEFFECTIVE_BREAK = ["--break", "true", "--repair", "true", "--scenario", "dependency-fails"]
BALANCES = ["db"], [*FEED, "--reset", EMPTY_TABLES, "--observe", f'{PSQL} "select * from balances"']
POSITIONS = (
    ["db"],
    [
        *KEYED_FEED,
        "--reset",
        f'{PSQL} "delete from positions"',
        "--observe",
        f'{PSQL} "select * from positions"',
    ],
)
MARKERS = (
    ["cache", "db"],
    [*FEED, "--reset", f'{EMPTY_TABLES} && redis-cli -u "$REDIS_URL" flushdb', *SELECT_INVOICES],
)
PAYMENTS = (
    ["payments"],
    [
        *FEED,
        "--reset",
        'curl -sfX DELETE "$PAYMENTS$ACCOUNT"',
        "--observe",
        'curl -sf "$PAYMENTS$ACCOUNT"',
    ],
)


@dataclasses.dataclass
class Service:
    name: str
    options: list
    library: str
    arguments: list
    verdict: str = "passed"
    # For a faulty service: the run that must fail.
    fault: str = ""
    orders: int = 1000
    # For a check that must be undecided: an option that its advice must offer, or the cause that it
    # must name.
    offer: str = ""
    # A part of the warning that the check must print about the service itself. A sound service
    # without one must get none.
    warning: str = ""
    # The names of its servers, and the statements or the file that create its tables in PostgreSQL.
    dependencies: list = ()
    tables: str | Path = SHOP_TABLES
    # For a mistake at a dependency: the step that the report must blame.
    damage: str = ""


def sound(name, options=FEED):
    return Service(name, options, "confluent-kafka", [HERE / "services/sound.py", name])


def faulty(name, fault, options=FEED):
    return Service(
        name, options, "confluent-kafka", [HERE / "services/faulty.py", name], "failed", fault
    )


def undecided(service, offer):
    return dataclasses.replace(
        service, name=f"{service.name}-undecided", verdict="undecided", fault="", offer=offer
    )


def warned(service, warning):
    return dataclasses.replace(service, verdict="passed", warning=warning)


def dependent(name, setup, fault="", damage="", options=()):
    arguments, verdict = [HERE / "services/dependent.py", name], "failed" if fault else "passed"
    return Service(
        name,
        [*setup[1], *options],
        "databases",
        arguments,
        verdict,
        fault,
        dependencies=setup[0],
        damage=damage,
    )


def postgres_sink(program, reset):
    options = [
        "--feed",
        "payments=payments.txt",
        "--reset",
        f'{PSQL} "{reset}"',
        "--observe",
        f'{PSQL} "select * from payments"',
    ]
    tables = REPOSITORY / "examples/postgres" / f"{program.replace('-', '_')}.sql"
    return Service(
        f"postgres-{program}",
        options,
        "postgres-sinks",
        [program],
        dependencies=["db"],
        tables=tables,
    )


def spring(handler, fault=""):
    options = [*INVOICES[1], *BREAK_INVOICES]
    verdict = "failed" if fault else "passed"
    return Service(
        f"spring-{handler}",
        options,
        "spring-boot",
        [f"--handler={handler}"],
        verdict,
        fault,
        dependencies=["db"],
    )


def framework(library, *arguments):
    name = f"{library}-changed" if "changed" in arguments else library
    # Most of these services send one request for each record, and some libraries do not create
    # topics. `records-expire` would only show the library's default for auto.offset.reset.
    return Service(
        name,
        [*FEED, "--topic", "invoices", "--skip", "records-expire"],
        library,
        list(arguments),
        orders=300,
    )


COLLECTION = [
    # The first six take the longest, so they start first.
    faulty("leaves-a-lock-file", "crash-after-fetch"),
    faulty("auto-commits-async-work", "crash-after-commit", OBSERVE),
    Service("streams-word-count", EXACTLY_ONCE, "streams", ["word-count", "exactly-once"]),
    Service("streams-exactly-once", EXACTLY_ONCE, "streams", ["exactly-once"]),
    sound("writes-rare-alerts"),
    faulty("gives-up-rare-alerts", "refused-writes"),
    postgres_sink("exactly-once", "delete from payments; delete from offsets"),
    spring("default-handler", "dependency-fails"),
    spring("unlimited-retries"),
    postgres_sink("sink", "delete from payments"),
    dependent("uses-one-transaction", BALANCES),
    dependent(
        "uses-two-transactions", BALANCES, "crash-at-dependency", "killed after step 1 at db"
    ),
    dependent("marks-in-redis-after-work", MARKERS),
    dependent(
        "marks-in-redis-before-work", MARKERS, "crash-at-dependency", "killed after step 1 at cache"
    ),
    dependent("pays-again-with-same-key", PAYMENTS),
    dependent(
        "pays-again-with-new-key",
        PAYMENTS,
        "dependency-loses-response",
        "step 1 at payments is lost",
    ),
    dependent("only-logs-error-status", PAYMENTS, "dependency-down", "answers with the status 503"),
    dependent(
        "parks-after-three-retries", INVOICES, options=["--dead-letter-topic", "dead-letters"]
    ),
    dependent(
        "skips-after-three-retries",
        INVOICES,
        "dependency-down",
        "db goes down briefly before step 1",
    ),
    dependent("retries-database-errors", INVOICES, options=BREAK_INVOICES),
    dependent(
        "skips-after-ten-failed-statements", INVOICES, "dependency-fails", options=BREAK_INVOICES
    ),
    undecided(
        dependent("skips-after-ten-failed-statements", INVOICES, options=INEFFECTIVE_BREAK),
        "probably broken nothing",
    ),
    dependent(
        "swallows-database-errors",
        INVOICES,
        "dependency-down",
        "db goes down briefly before step 1",
    ),
    dependent("retries-full-batches", INVOICES),
    dependent("drops-full-batches", INVOICES, "dependency-down", "of a burst"),
    dependent("commits-after-queued-retries", INVOICES),
    dependent("commits-queued-retries", INVOICES, "dependency-down", "is killed before it is back"),
    dependent(
        "commits-when-stopped", INVOICES, "dependency-down", "gets SIGTERM before it is back"
    ),
    dependent(
        "invoices-without-receipt",
        (["db"], FEED),
        "dependency-down",
        "db goes down briefly before step 1",
    ),
    dependent("exits-at-database-error", INVOICES, options=BREAK_INVOICES),
    dependent("stops-at-database-error", INVOICES, "dependency-down"),
    dependent(
        "stores-only-at-shutdown-after-error", INVOICES, "dependency-fails", options=BREAK_INVOICES
    ),
    dependent("retries-on-dead-connection", INVOICES, "dependency-down"),
    dependent("gives-each-key-one-worker", POSITIONS),
    undecided(dependent("shares-keys-between-workers", POSITIONS), "suspect a race"),
    sound("sends-heartbeats", [*FEED, *IGNORE_HEARTBEATS]),
    undecided(sound("sends-heartbeats"), "--ignore-topic heartbeats"),
    faulty("commits-early-with-heartbeats", "crash-after-commit", [*FEED, *IGNORE_HEARTBEATS]),
    faulty("overwrites-with-heartbeats", "crash-after-commit", [*OBSERVE, *IGNORE_HEARTBEATS]),
    sound("default-timeouts"),
    sound("commits-each-batch"),
    sound("retries-for-ever"),
    sound("filters"),
    sound("adds-time-and-id"),
    sound("announces-customers"),
    sound("splits-words"),
    sound("joins-customers", PRELOAD),
    sound("caches-customers", PRELOAD),
    sound("waits-when-queue-is-full"),
    sound("writes-avro", [*FEED, "--schema-registry"]),
    sound("deduplicates", RESET),
    sound("exits-after-refused-commit"),
    sound("listens-on-a-port"),
    sound("only-knows-localhost", [*FEED, "--port", "9092"]),
    sound("upserts", OBSERVE),
    warned(sound("offsets-in-database", OBSERVE), "committed no offsets"),
    sound("outbox", RESET),
    sound("writes-dead-letters", [*FEED, "--dead-letter-topic", "dead-letters"]),
    dataclasses.replace(
        sound("writes-dead-letters", KEYED_DEAD_LETTERS), name="writes-keyed-dead-letters"
    ),
    sound("writes-changelog"),
    sound("stops-at-expired-offsets"),
    sound("buffers"),
    sound("gateway", DRIVE),
    sound("sends-digests", ID_FIELD),
    sound("bundles", ID_FIELD),
    sound("uses-retry-topic", RETRY_TOPIC),
    dataclasses.replace(sound("commits-each-batch", KEYED_FEED), name="keeps-the-order-of-keys"),
    warned(faulty("seeks-back", "", ONE_CRASH), "duplicate records in invoices"),
    warned(
        faulty("writes-batches-backwards", "", [*KEYED_FEED, "--scenario", "crash-before-commit"]),
        "changed their order",
    ),
    warned(faulty("commits-last-offset", "", ONE_CRASH), "never committed the end"),
    undecided(sound("bundles"), "--id-field number"),
    undecided(faulty("commits-open-digests", ""), "--id-field number"),
    undecided(faulty("commits-open-checksums", ""), "--ignore-field checksum"),
    undecided(
        faulty("totals-name-last-order", "", [*ID_FIELD, "--scenario", "crash-after-commit"]),
        "--compare",
    ),
    undecided(
        faulty("ships-after-commit", "", [*ID_FIELD, "--scenario", "crash-after-commit"]),
        "--compare",
    ),
    faulty("commits-open-digests", "crash-after-commit", ID_FIELD),
    faulty("commits-open-bundles", "crash-after-commit", ID_FIELD),
    faulty("ignores-retry-errors", "refused-writes", RETRY_TOPIC),
    faulty("thread-dies-at-refused-commit", "session-expires"),
    faulty("commits-before-database", "crash-after-commit", OBSERVE),
    faulty("commits-before-overwriting", "crash-after-commit", OBSERVE),
    faulty("audits-with-acks-1", "unreplicated-leader-dies", [*FEED, "--topic", "audit:1"]),
    faulty("inserts-without-key", "crash-before-commit", OBSERVE),
    faulty("commits-buffer-at-sigterm", "deploy"),
    faulty("responds-before-ack", "crash-before-write", DRIVE),
    faulty("responds-after-flush-timeout", "crash-before-write", DRIVE),
    faulty("skips-after-retries", "refused-writes"),
    faulty("ignores-delivery-errors", "refused-writes"),
    faulty("keeps-one-dead-letter-per-key", "refused-writes", KEYED_DEAD_LETTERS),
    faulty("checks-only-the-last-write", "refused-writes"),
    faulty("commits-queue-at-revocation", "rebalance", OBSERVE),
    faulty("resets-to-latest", "records-expire"),
    faulty("no-retries", "outage"),
    faulty("exceeds-poll-interval", "reference"),
    faulty("commits-after-transaction", "crash-after-transaction", EXACTLY_ONCE),
    faulty("aborts-without-rewind", "refused-writes", EXACTLY_ONCE),
    faulty("acks-1", "unreplicated-leader-dies"),
    faulty("commits-before-producing", "crash-after-commit"),
    faulty("writes-changelog-after-commit", "crash-after-commit"),
    faulty("commits-without-flush", "crash-after-commit"),
    faulty("commits-highest-ack", "crash-after-commit"),
    faulty("ignores-flush-timeout", "crash-after-commit"),
    faulty("counts-in-memory", "crash-after-commit"),
    faulty("adds-up-redeliveries", "crash-before-commit", OBSERVE),
    faulty("marks-before-sending", "crash-before-write", RESET),
    faulty("marks-before-inserting", "crash-after-fetch", OBSERVE),
    faulty("drops-when-queue-is-full", "stalled-writes"),
    faulty("loads-until-empty-poll", "stalled-reads", PRELOAD),
    faulty("caches-until-empty-poll", "stalled-reads", PRELOAD),
    faulty("new-group-at-each-start", "crash-after-fetch"),
    faulty("hangs-after-a-timeout", "outage"),
]
FRAMEWORKS = [
    framework("streams"),
    framework("quix"),
    framework("kafkajs"),
    # This hang is a race, so it cannot be a part of the collection.
    faulty("hangs-in-librdkafka", "outage", EXACTLY_ONCE),
    framework("milena", "commit=processor"),
    *(
        framework(name, *change)
        for name in ["faststream", "faust", "kafka-go", "franz-go"]
        for change in [[], ["changed"]]
    ),
]


def execute(*command, **options):
    subprocess.run(command, check=True, stdin=subprocess.DEVNULL, **options)


@functools.cache
def cargo_build(variable, path, *arguments):
    if variable not in os.environ:
        execute("cargo", "build", "--quiet", *arguments, cwd=REPOSITORY)
    return Path(os.environ.get(variable, REPOSITORY / "target/debug" / path)).resolve()


def milena():
    return cargo_build("MILENA", "milena", "-p", "milena-cli")


def build_example(variable, name):
    return cargo_build(variable, f"examples/{name}", "-p", "milena-examples", "--example", name)


@functools.cache
def install(library):
    """Returns the command and the variables that start a service on this library."""
    home, sources = WORK / "libraries" / library, HERE / "frameworks"
    if library in PYTHON_LIBRARIES:
        if not home.exists():
            execute(
                sys.executable,
                "-m",
                "pip",
                "install",
                "--quiet",
                "--target",
                home,
                *PYTHON_LIBRARIES[library].split(),
            )
        variables = {
            "PYTHONPATH": home,
            "PYTHONPYCACHEPREFIX": WORK / "pycache",
            "PYTHONDONTWRITEBYTECODE": "",
        }
        return [sys.executable, "-S", *sources.glob(f"copy_{library}.py")], variables
    if library in JAVA_SERVICES:
        main = JAVA_SERVICES[library]
        if not home.exists():
            execute(
                "mvn",
                "-q",
                "-B",
                f"-P{library}",
                f"-DoutputDirectory={home}",
                "dependency:copy-dependencies",
                cwd=HERE.parent / "frameworks",
            )
        execute("javac", "-proc:none", "-cp", f"{home}/*", "-d", home, sources / f"{main}.java")
        options = [
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            "-Djava.io.tmpdir={dir}",
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        ]
        return ["java", *options, "-cp", f"{home}/*:{home}", main], {}
    if library == "kafkajs":
        if not home.exists():
            shutil.copytree(HERE.parent / "clients/kafkajs", home)
            execute("npm", "ci", "--silent", cwd=home)
        return ["node", sources / "copy_kafkajs.js"], {"NODE_PATH": home / "node_modules"}
    if library == "milena":
        return [build_example("BILLING", "billing")], {}
    if library == "postgres-sinks":
        return [build_example("POSTGRES_SINKS", "postgres")], {}
    execute("go", "build", "-buildvcs=false", "-o", home, f"./{library}", cwd=sources)
    return [home], {}


def orders(count):
    choose, words = random.Random(1), "red green blue small large old new chair table lamp".split()
    for number in range(count):
        order = {
            "id": number,
            "customer": f"customer-{choose.randrange(40)}",
            "amount": choose.randint(1, 100),
        }
        yield (
            json.dumps(
                {
                    **order,
                    "number": f"order-{number:04}",
                    "words": " ".join(choose.sample(words, 2)),
                }
            )
            + "\n"
        )


def free_port():
    """A port below the ephemeral ones, which other connections could take while the service is
    down.
    """
    while True:
        with socket.socket() as probe:
            port = random.randrange(10000, 30000)
            if probe.connect_ex(("127.0.0.1", port)):
                return port


def run_in(directory, service, command):
    """Runs a check in a new directory, and returns its exit code."""
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    (directory / "orders.jsonl").write_text("".join(orders(service.orders)))
    (directory / "keyed-orders.txt").write_text(
        "".join(f"{json.loads(line)['customer']}|{line}" for line in orders(service.orders))
    )
    (directory / "customers.txt").write_text(
        "".join(f"customer-{number} region-{number % 7}\n" for number in range(40))
    )
    (directory / "payments.txt").write_text(
        "".join(f"{100 + number}\n" for number in range(service.orders))
    )
    variables = {
        **os.environ,
        **install(service.library)[1],
        "DATABASE": "shop.db",
        "PORT": str(free_port()),
    }
    with open(directory / "report.txt", "w") as report:
        return subprocess.run(
            command, cwd=directory, env=variables, stdout=report, stderr=report
        ).returncode


def has_right_warnings(service, warnings):
    expected = [service.warning] if service.warning else []
    if "--observe" in service.options and not service.dependencies:
        expected.append(WRITES_NOT_HELD)
    has_all = all(any(part in warning for warning in warnings) for part in expected)
    if service.warning:
        return has_all
    return has_all and len(warnings) == len(expected)


def check(service, args, servers):
    """Returns whether the check of the service did what it must."""
    directory, started_at = WORK / (args.label or args.task) / service.name, time.monotonic()
    options = [
        *service.options,
        *servers.options(service.dependencies, service.tables),
        *args.option,
        "--json",
        "report.json",
        "--logs",
        "logs",
    ]
    if (args.aimed or args.task == "repeat") and service.fault not in ["", "reference"]:
        options += ["--scenario", service.fault]
    if args.task == "quick":
        options += ["--quick"]
    code = run_in(
        directory,
        service,
        [milena(), "check", *options, "--", *install(service.library)[0], *service.arguments],
    )
    report = (
        json.loads((directory / "report.json").read_text())
        if code in EXIT_CODES.values()
        else {"runs": [], "warnings": []}
    )
    runs, warnings = report["runs"], report["warnings"]
    results = [
        f"{run['scenario']} {run['verdict']} ({run['missing']} missing)"
        for run in runs
        if run["verdict"] != "passed"
    ]
    is_right = (
        code in EXIT_CODES.values()
        if args.task in ["frameworks", "quick"]
        else code == EXIT_CODES[service.verdict]
    )
    if service.offer:
        is_right = is_right and any(
            service.offer in text for run in runs for text in [*run["advice"], *run["facts"]]
        )
    if args.task == "collection" and code == 0 and not has_right_warnings(service, warnings):
        results.append(f"the warnings are: {' '.join(warnings) or 'none'}")
        is_right = False
    if service.damage and code == 1:
        facts = [fact for run in runs if run["scenario"] == service.fault for fact in run["facts"]]
        if not any(fact.startswith("The damage") and service.damage in fact for fact in facts):
            results.append(f"the report does not say: {service.damage}")
            is_right = False
    if args.task == "repeat":
        commands = [run["repeat"] for run in runs if run["verdict"] == "failed"][:1] * 5
        # The copies of a command would share its database.
        with ThreadPoolExecutor(1 if service.dependencies else 5) as pool:
            codes = list(
                pool.map(
                    lambda number: run_in(
                        directory / str(number), service, ["sh", "-c", commands[number]]
                    ),
                    range(len(commands)),
                )
            )
        results.append(f"failed again {codes.count(1)} times in 5")
        is_right = codes.count(1) >= 4
    seconds = time.monotonic() - started_at
    print(
        f"{service.name:30} exit {code} {'' if is_right else 'WRONG':5} {seconds:4.0f} s  "
        f"{', '.join(results)}",
        flush=True,
    )
    return is_right


def print_findings(directory, services):
    found, seconds = collections.defaultdict(set), collections.defaultdict(list)
    for service in services:
        for run in json.loads((directory / service.name / "report.json").read_text())["runs"]:
            if run["verdict"] == "failed":
                found[run["scenario"]].add(service.name)
            elif run["verdict"] == "passed":
                seconds[run["scenario"]].append(run["seconds"])
    for fault, times in seconds.items():
        others = set().union(*(names for other, names in found.items() if other != fault))
        print(
            f"{fault:26} finds {len(found[fault]):2}, {len(found[fault] - others):2} of them "
            f"alone; a pass takes {statistics.median(times):3.0f} s"
        )
    print(f"{len(set().union(*found.values()))} of {len(services)} faulty services were found")


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("task", choices=["collection", "repeat", "quick", "frameworks"])
    parser.add_argument("names", nargs="*", help="only these services")
    parser.add_argument(
        "--jobs", type=int, default=12, help="the number of checks that run side by side"
    )
    parser.add_argument(
        "--aimed",
        action="store_true",
        help="play only the fault that is meant for a faulty service",
    )
    parser.add_argument("--label", help="the folder of the reports in target/check")
    parser.add_argument(
        "--option",
        action="append",
        default=[],
        help="for each check, such as --option=--scenario=outage",
    )
    args = parser.parse_intermixed_args()
    with_fault = [service for service in COLLECTION if service.fault]
    known = {
        "collection": COLLECTION,
        "repeat": with_fault,
        "quick": with_fault,
        "frameworks": FRAMEWORKS,
    }[args.task]
    if unknown := set(args.names) - {service.name for service in known}:
        parser.error(f"unknown services: {', '.join(unknown)}")
    services = [service for service in known if service.name in args.names or not args.names]
    milena()
    for service in services:
        install(service.library)
    with Servers(free_port) as servers, ThreadPoolExecutor(args.jobs) as pool:
        results = list(pool.map(lambda service: check(service, args, servers), services))
    if args.task == "quick":
        print_findings(WORK / (args.label or args.task), services)
    print(f"{len(results)} checks: {results.count(False)} wrong")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
