#!/usr/bin/env python3
"""Runs small services through `milena check`, and compares each report with what the service itself has counted (Unix).

  table     six services with default settings play all scenarios. Each advice is tried. Writes docs/six-clients.md.
  advice    the same services with careless settings must get an advice that helps.
  mistakes  each planted mistake must be found in 9 of 10 runs.
  sound     a sound service must be accused in none of 20 runs of all scenarios.

A service reads `orders`, and writes each record to `invoices` with the same key. Its arguments are settings, such as `producer.acks=1` or
`consumer.request.timeout.ms=5000`, and `commit=after-work` or `commit=transaction`, which replace automatic commits. It prints a
ledger, whose lines start with the time in milliseconds:

  started | closed | read KEY PARTITION OFFSET | acked KEY PARTITION OFFSET | failed KEY ERROR | error ERROR | began | committed | aborted

target/check keeps the libraries, and the report and the ledger of each run. Needs Java with javac, Maven, Go, node with npm, and pip.
"""

import argparse
import collections
import dataclasses
import datetime
import functools
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parent.parent
CLIENTS = REPOSITORY / "interop/clients"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", REPOSITORY / "target")).resolve()
WORK = TARGET / "check"
CHAPTER = REPOSITORY / "docs/six-clients.md"
RECORDS = 1000
RECORDS_PER_SECOND = 10
# The ledger has the time at which the application got a result, and the cluster the time of the request.
TOLERANCE_MS = 1500
# A stall of this length is one backoff of a client, which chance alone adds or removes.
SHORT_STALL_MS = 3000

SERVICES = ["Java", "confluent-kafka", "kafka-python", "franz-go", "kafkajs", "Milena"]
SCENARIOS = [
    "dead-host", "dead-bootstrap-host", "unreplicated-leader-dies", "lost-acknowledgements", "rolling-restart", "stale-metadata",
    "coordinator-dies", "rebalance", "client-crashes", "outage",
]
# The argument of planted.py: the scenario that must find it out, the kind of finding, and a word of its cause or advice.
MISTAKES = {
    "acks-1": ("unreplicated-leader-dies", "lost", "acks=1"),
    "no-idempotence": ("lost-acknowledgements", "twice", "enable.idempotence"),
    "commit-first": ("client-crashes", "missing", "Commit an offset only after"),
    "slow-automatic-commits": ("client-crashes", "missing", "Commit an offset only after"),
    "automatic-commits-in-transactions": ("client-crashes", "missing", "a transaction that was not committed"),
    "ignored-failure": ("outage", "missing", "Check the result of each send"),
    "no-close": ("rolling-restart", "left-open", "Close"),
    "new-transactional-id": ("client-crashes", "left-open", "transactional.id"),
    "unfinished-transaction": ("rolling-restart", "left-open", "transaction"),
}
# Services without a mistake: the arguments of Milena's service, and options of the check.
SOUND = {
    "at least once": (["commit=after-work", "consumer.auto.offset.reset=earliest"], []),
    "exactly once": (["commit=transaction", "consumer.auto.offset.reset=earliest"], ["--exactly-once"]),
}
# In `rebalance`, the service's library runs its assignor on the subscription of the scenario's member.
ASSIGNORS = [
    ("confluent-kafka", "consumer.partition.assignment.strategy=cooperative-sticky"),
    ("confluent-kafka", "consumer.partition.assignment.strategy=roundrobin"),
    ("Java", "consumer.partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor"),
    ("Java", "consumer.partition.assignment.strategy=org.apache.kafka.clients.consumer.StickyAssignor"),
]
# Settings that cause findings which the defaults do not, so that their advice is tried too.
CARELESS = [
    ("Java", "unreplicated-leader-dies", ["producer.acks=1"]),
    ("confluent-kafka", "unreplicated-leader-dies", ["producer.acks=1"]),
    ("kafka-python", "unreplicated-leader-dies", ["producer.acks=1", "producer.enable_idempotence=False"]),
    ("franz-go", "unreplicated-leader-dies", ["RequiredAcks=LeaderAck", "DisableIdempotentWrite=true"]),
    ("kafkajs", "unreplicated-leader-dies", ["send.acks=1"]),
    ("Milena", "unreplicated-leader-dies", ["producer.acks=1"]),
    ("Java", "lost-acknowledgements", ["producer.enable.idempotence=false"]),
    ("kafka-python", "lost-acknowledgements", ["producer.enable_idempotence=False"]),
    ("franz-go", "lost-acknowledgements", ["DisableIdempotentWrite=true"]),
    ("Milena", "lost-acknowledgements", ["producer.enable.idempotence=false"]),
]
# In these scenarios the result depends much on chance, such as the bootstrap address that a client tries first.
SEEDS = {"dead-host": 2, "dead-bootstrap-host": 4, "outage": 2}
CHANGES_OF_CODE = {
    "only after": "commit=after-work", "in one transaction": "commit=transaction", "kgo.AllISRAcks": "RequiredAcks=AllISRAcks",
    "Remove kgo.DisableIdempotentWrite": "DisableIdempotentWrite=false", "kgo.RetryBackoffFn return 1 s": "RetryBackoffFn=1s",
}
# The settings that are not for both clients.
OWNERS = {"acks": "producer", "enable.idempotence": "producer", "auto.offset.reset": "consumer"}
KAFKAJS = {
    "acks": ["send"], "idempotent": ["producer"], "fromBeginning": ["subscribe"], "requestTimeout": ["kafka"],
    "metadataMaxAge": ["producer", "consumer"],
}
# A finding can hide another one, so the advice of the next report is followed too.
MAX_ROUNDS = 3
ALL_RUNS = []


def follow(service, advice):
    """Returns the arguments with which a service follows an advice. Settings are taken from its text, so a wrong name is noticed."""
    arguments = [argument for words, argument in CHANGES_OF_CODE.items() if words in advice]
    if service == "franz-go":
        return arguments + [f"{name}={seconds}s" for name, seconds in re.findall(r"kgo\.(\w+)\((\d+) \* time\.Second\)", advice)]
    if service == "kafkajs":
        return arguments + [f"{owner}.{name}={value}" for name, value in re.findall(r"(\w+): (-?\w+)", advice) for owner in KAFKAJS[name]]
    for name, value in re.findall(r"([\w.]+)='?(\w+)", advice):
        owner = OWNERS.get(name.replace("_", "."))
        arguments += [f"{client}.{name}={value}" for client in ([owner] if owner else ["producer", "consumer"])]
    return arguments


def execute(*command, **options):
    subprocess.run([str(word) for word in command], check=True, stdin=subprocess.DEVNULL, **options)


def cargo_build(variable, arguments, path):
    if variable not in os.environ:
        execute("cargo", "build", "--quiet", *arguments, cwd=REPOSITORY)
    return str(Path(os.environ.get(variable, TARGET / "debug" / path)).resolve())


@functools.cache
def milena():
    return cargo_build("MILENA", ["-p", "milena-cli"], "milena")


def installed(manifest, install):
    """Returns the folder with the libraries in the versions of this file. Calls `install` if it is new."""
    folder = WORK / "libraries" / hashlib.sha256(manifest.read_bytes()).hexdigest()[:12]
    if not (folder / "complete").exists():
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        install(folder)
        (folder / "complete").touch()
    return folder


def python_program(path):
    manifest = path.with_name("requirements.txt")
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--requirement", manifest, "--target"]
    return ["env", f"PYTHONPATH={installed(manifest, lambda folder: execute(*pip, folder))}", sys.executable, str(path)]


def java_program():
    pom = REPOSITORY / "interop/pom.xml"
    maven = ["mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies", "-DincludeArtifactIds=kafka-clients,slf4j-api,slf4j-simple"]
    jars = installed(pom, lambda folder: execute(*maven, f"-DoutputDirectory={folder}"))
    execute("javac", "-cp", f"{jars}/*", "-d", WORK / "java", CLIENTS / "java/Service.java")
    return ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{WORK}/java:{jars}/*", "Service"]


def install_kafkajs(folder):
    for name in ["package.json", "package-lock.json"]:
        shutil.copy(CLIENTS / "kafkajs" / name, folder)
    execute("npm", "ci", "--silent", "--no-audit", "--no-fund", cwd=folder)


@functools.cache
def program(service):
    """Builds a service, and returns its command."""
    if service == "Java":
        return java_program()
    if service == "franz-go":
        execute("go", "build", "-o", WORK / "franz-go", "./service", cwd=CLIENTS / "franz-go", env=os.environ | {"CGO_ENABLED": "0"})
        return [str(WORK / "franz-go")]
    if service == "kafkajs":
        folder = installed(CLIENTS / "kafkajs/package-lock.json", install_kafkajs)
        return ["env", f"NODE_PATH={folder}/node_modules", "node", str(CLIENTS / "kafkajs/service.js")]
    if service == "Milena":
        return [cargo_build("MILENA_BILLING", ["-p", "milena", "--example", "billing"], "examples/billing")]
    paths = {"confluent-kafka": "librdkafka/service.py", "planted": "librdkafka/planted.py", "kafka-python": "kafka-python/service.py"}
    return python_program(CLIENTS / paths[service])


Entry = collections.namedtuple("Entry", "at event key partition offset")


class Ledger:
    """What a service has printed in one scenario."""

    def __init__(self, path):
        self.entries = []
        for words in map(str.split, path.read_text(errors="replace").splitlines()):
            if len(words) == 5 and words[1] in ("read", "acked"):
                self.entries.append(Entry(int(words[0]), words[1], words[2], int(words[3]), int(words[4])))
            elif len(words) >= 2 and words[0].isdigit():
                self.entries.append(Entry(int(words[0]), words[1], None, None, None))
        self.acked = self.of("acked")
        # A new leader gives the offset of a lost record to another record.
        self.kept = {(entry.partition, entry.offset): entry for entry in self.acked}
        self.lost = [entry for entry in self.acked if self.kept[entry.partition, entry.offset] is not entry]

    def of(self, *events):
        return [entry for entry in self.entries if entry.event in events]

    def unacknowledged(self):
        """Returns the number of offsets in the output for which the service got no acknowledgement."""
        ends = {partition: offset + 1 for partition, offset in sorted(self.kept)}
        return sum(ends.values()) - len(self.kept)

    def longest_pause(self, event, partition, ended_at):
        """Returns the most milliseconds without this event on a partition."""
        times = [self.entries[0].at, *(entry.at for entry in self.of(event) if entry.partition == partition), ended_at]
        return max(later - earlier for earlier, later in zip(times, times[1:]))

    def transacted_keys(self):
        """Returns the keys of the committed transactions, and the number of keys whose transaction ended with the process."""
        committed, pending, unknown = [], [], 0
        for entry in self.of("read", "committed", "aborted", "started"):
            committed += pending if entry.event == "committed" else []
            unknown += len(pending) if entry.event == "started" else 0
            pending = [*pending, entry.key] if entry.event == "read" else []
        return committed, unknown + len(pending)

    def open_transactions(self):
        return len(self.of("began")) - len(self.of("committed", "aborted"))


@dataclasses.dataclass
class Run:
    """One scenario with one service."""

    folder: Path
    outcome: dict

    def __post_init__(self):
        self.scenario = self.outcome["scenario"]
        self.findings = self.outcome["report"]["findings"]
        self.ledger = Ledger(self.folder / f"{self.scenario}.log")

    def __str__(self):
        return f"{self.folder.name} {self.scenario}"

    def of(self, kind):
        return [finding for finding in self.findings if finding["kind"] == kind]

    def size(self, kind):
        """Returns the records in the findings of this kind, or the milliseconds of the longest one."""
        counts = [finding["count"] for finding in self.of(kind)]
        return sum(counts) if kind in ("lost", "skipped") else max(counts, default=0)

    def disagreements(self):
        """Returns where the report and the ledger contradict each other, in both directions."""
        found = list(self.disagreements_on_times())
        found += self.disagreements_on_transactions() if self.ledger.of("began") else self.disagreements_on_records()
        return [f"{self}: {text}" for text in found]

    def disagreements_on_records(self):
        ledger, fed = self.ledger, self.outcome["fed"]
        if self.size("lost") != len(ledger.lost):
            yield f"{self.size('lost')} lost, but the ledger has {len(ledger.lost)}"
        named = [evidence for finding in self.of("lost") for evidence in finding["evidence"]]
        for entry in ledger.lost:
            if not any(each["partition"] == entry.partition and each["offsets"][0] <= entry.offset <= each["offsets"][1] for each in named):
                yield f"the evidence lacks the lost record {entry}"
        # Of a record without an acknowledgement, the service does not know whether it was written.
        unconfirmed = fed - len({entry.key for entry in ledger.kept.values()})
        missing = self.size("missing")
        if not unconfirmed - ledger.unacknowledged() <= missing <= unconfirmed:
            yield f"{missing} missing, but the ledger has {unconfirmed} unconfirmed keys and {ledger.unacknowledged()} unknown offsets"
        surplus = len(ledger.kept) + ledger.unacknowledged() - (fed - missing)
        if self.size("twice") > surplus or (surplus > 0 and not self.of("twice")):
            yield f"{self.size('twice')} twice, but the ledger has {surplus} more records than keys"
        unread = fed - len({entry.key for entry in ledger.of("read")})
        if self.size("skipped") > unread:
            yield f"{self.size('skipped')} skipped, but the service has read all except {unread}"

    def disagreements_on_transactions(self):
        committed, unknown = self.ledger.transacted_keys()
        unconfirmed, repeated = self.outcome["fed"] - len(set(committed)), len(committed) - len(set(committed))
        if not unconfirmed - unknown <= self.size("missing") <= unconfirmed:
            yield f"{self.size('missing')} missing, but the ledger has {unconfirmed} keys in no committed transaction"
        if not repeated <= self.size("twice") <= repeated + unknown:
            yield f"{self.size('twice')} twice, but the ledger has {repeated} repeated keys in committed transactions"

    def disagreements_on_times(self):
        ledger, report = self.ledger, self.outcome["report"]
        ended_at = report["started_at_unix_ms"] + report["duration_ms"]
        for finding in self.of("stalled"):
            places = [("read" if each["topic"] == "orders" else "acked", each["partition"]) for each in finding["evidence"]]
            pause = max(ledger.longest_pause(*place, ended_at) for place in places or [("acked", 0), ("read", 0)])
            if finding["count"] > pause + TOLERANCE_MS:
                yield f"stalled for {finding['count']} ms, but the longest pause in the ledger is {pause} ms"
        has_closed = ledger.entries[-1].event == "closed"
        if self.of("left-open") and has_closed and not ledger.open_transactions():
            yield "left open, but the service has closed and ended all transactions"


def check(name, service, arguments, scenarios, options=()):
    """Runs `milena check`, and returns a `Run` for each scenario. `name` is the folder of its results."""
    folder = WORK / "runs" / name
    report = folder / "report.json"
    if not (OPTIONS.reuse and report.exists()):
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        (folder / "orders.jsonl").write_text("".join(json.dumps({"order": number}) + "\n" for number in range(RECORDS)))
        command = [milena(), "check", "--topic", "orders:3", "--topic", "invoices:3", "--feed", f"orders={folder}/orders.jsonl"]
        command += ["--rate", str(RECORDS_PER_SECOND), "--expect-keys", "orders:invoices", "--json", report, "--logs", folder, *options]
        command += [word for scenario in scenarios for word in ("--scenario", scenario)]
        with open(folder / "report.txt", "w") as text:
            subprocess.run([*command, "--", *program(service), *arguments], stdin=subprocess.DEVNULL, stdout=text, stderr=text)
    if not report.exists():
        sys.exit(f"milena check wrote no report: see {folder}/report.txt")
    runs = [Run(folder, outcome) for outcome in json.loads(report.read_text())["runs"]]
    for run in runs:
        print(f"{run}: {cell(run)}", flush=True)
    ALL_RUNS.extend(runs)
    return runs


def all_disagreements():
    return [text for run in ALL_RUNS for text in run.disagreements()]


def in_parallel(function, items):
    with ThreadPoolExecutor(OPTIONS.jobs) as pool:
        return list(pool.map(lambda item: function(*item), items))


def amount(kind, count):
    return f"{count / 1000:.0f} s" if kind in ("stalled", "left-open") else str(count)


def describe(kind, count):
    if kind in ("not-tested", "left-open"):
        return kind.replace("-", " ")
    return f"stalled {amount(kind, count)}" if kind == "stalled" else f"{count} {kind}"


def cell(run):
    kinds = dict.fromkeys(finding["kind"] for finding in run.findings)
    parts = [describe(kind, run.size(kind)) for kind in kinds] + ["program failed"] * bool(run.outcome["program_failure"])
    text = ", ".join(parts) or run.outcome["verdict"].replace("-", " ")
    return f"**{text}**" if run.outcome["verdict"] == "failed" else text


def markdown(rows):
    lines = ["| " + " | ".join(row) + " |" for row in rows]
    return "\n".join([lines[0], "|" + "---|" * len(rows[0]), *lines[1:]])


def play_worst(name, service, arguments, scenario):
    """Plays a scenario with each of its seeds, and returns the run with the worst result."""
    seeds = range(1, SEEDS.get(scenario, 1) + 1)
    runs = [run for seed in seeds for run in check(f"{name}-seed-{seed}", service, arguments, [scenario], [f"--seed={seed}"])]
    return max(runs, key=lambda run: (run.outcome["verdict"] == "failed", run.size("stalled"), len(run.findings)))


def play_and_mend(service, scenario, arguments=()):
    """Returns the first run and those that follow the advice, each with its arguments."""
    name, arguments, rounds = f"{service}-{scenario}{'-careless' * bool(arguments)}", sorted(arguments), []
    while len(rounds) <= MAX_ROUNDS and (not rounds or arguments != rounds[-1][0]):
        run = play_worst(f"{name}-{len(rounds)}", service, arguments, scenario)
        rounds.append((arguments, run))
        changes = [argument for finding in run.findings if finding["advice"] for argument in follow(service, finding["advice"])]
        # A transaction also commits after the work, so it replaces that change.
        changes += [argument for argument in arguments + changes if argument == "commit=transaction"]
        arguments = sorted({argument.split("=")[0]: argument for argument in arguments + changes}.values())
    return rounds


def has_shrunk(finding, later):
    if finding["kind"] == "stalled":
        return later.size("stalled") <= max(0.8 * finding["count"], SHORT_STALL_MS)
    # Records can also be missing or repeated for another reason, which has another advice.
    return all(other["advice"] != finding["advice"] or other["count"] <= 0.8 * finding["count"] for other in later.of(finding["kind"]))


def useless_advice(service, rounds):
    last = rounds[-1][1]
    for arguments, run in rounds:
        followed = {*arguments, *["commit=after-work"] * ("commit=transaction" in arguments)}
        for finding in (finding for finding in run.findings if finding["advice"]):
            changes = follow(service, finding["advice"])
            if not changes:
                yield f"{run}: the service cannot follow `{finding['advice']}`"
            elif not set(changes) <= followed and not has_shrunk(finding, last):
                yield f"{run}: `{finding['advice']}` does not help: {cell(run)}, then {cell(last)}"


def table():
    services = selected(SERVICES)
    for service in services:
        program(service)
    cases = [(service, scenario) for scenario in SCENARIOS for service in services]
    played = dict(zip(cases, in_parallel(play_and_mend, cases)))
    faults = [text for (service, _), rounds in played.items() for text in useless_advice(service, rounds)] + all_disagreements()
    if not faults and not OPTIONS.only:
        write_chapter(played)
    return faults


def write_chapter(played):
    defaults = [[f"`{scenario}`", *(cell(played[service, scenario][0][1]) for service in SERVICES)] for scenario in SCENARIOS]
    mended = []
    for service in SERVICES:
        for scenario in SCENARIOS:
            rounds = played[service, scenario]
            if len(rounds) > 1:
                changes = dict.fromkeys(re.sub(r"^(producer|consumer|kafka|send|subscribe)\.", "", each) for each in rounds[-1][0])
                mended.append([service, f"`{scenario}`", cell(rounds[0][1]), ", ".join(f"`{each}`" for each in changes), cell(rounds[-1][1])])
    CHAPTER.write_text((REPOSITORY / "interop/six-clients.md.in").read_text().format(
        date=datetime.date.today(), records=f"{RECORDS:,}", rate=RECORDS_PER_SECOND, versions=versions(),
        defaults=markdown([["scenario", *SERVICES], *defaults]),
        mended=markdown([["library", "scenario", "default", "change", "with the change"], *mended]),
    ))


def versions():
    patterns = {
        "Java": ("../pom.xml", r"<kafka.version>(.*?)<"), "confluent-kafka": ("librdkafka/requirements.txt", r"==(\S+)"),
        "kafka-python": ("kafka-python/requirements.txt", r"==(\S+)"), "franz-go": ("franz-go/go.mod", r"franz-go v(\S+)"),
        "kafkajs": ("kafkajs/package.json", r'"kafkajs": "(.*)"'), "Milena": ("../../Cargo.toml", r'\nversion = "(.*)"'),
    }
    return ", ".join(f"{name} {re.search(pattern, (CLIENTS / path).read_text())[1]}" for name, (path, pattern) in patterns.items())


def mistakes():
    program("planted")
    count = OPTIONS.runs or 10
    faults = []

    def play(mistake, number):
        return check(f"{mistake}-{number}", "planted", [mistake], [MISTAKES[mistake][0]])[0]

    for mistake in selected(MISTAKES):
        _, kind, word = MISTAKES[mistake]
        runs = in_parallel(play, [(mistake, number) for number in range(count)])
        found = sum(any(word in f"{finding['cause']} {finding['advice']}" for finding in run.of(kind)) for run in runs)
        print(f"== {mistake}: found in {found} of {count} runs")
        faults += [f"{mistake} is found in only {found} of {count} runs"] * (found < 0.9 * count)
    return faults + all_disagreements()


def advice():
    services = selected(SERVICES)
    for service in services:
        program(service)
    cases = [case for case in CARELESS if case[0] in services]
    faults = []
    for (service, _, arguments), rounds in zip(cases, in_parallel(play_and_mend, cases)):
        faults += useless_advice(service, rounds) if len(rounds) > 1 else [f"{rounds[0][1]}: no advice against {arguments}"]
    return faults + all_disagreements()


def sound():
    program("Milena")
    count = OPTIONS.runs or 20
    faults = []

    def play(name, number):
        arguments, options = SOUND[name]
        return check(f"{name.replace(' ', '-')}-{number}", "Milena", arguments, [], options)

    def is_accused(run):
        # At least once means that a crash or a rebalance may repeat records.
        allowed = {"stalled", "not-tested"} | ({"twice"} if run.scenario in ("client-crashes", "rebalance") else set())
        return run.outcome["verdict"] == "failed" or any(finding["kind"] not in allowed for finding in run.findings)

    for name in selected(SOUND):
        runs = [run for runs in in_parallel(play, [(name, number) for number in range(count)]) for run in runs]
        verdicts = collections.Counter(run.outcome["verdict"] for run in runs)
        print(f"== {name}: accused in {sum(map(is_accused, runs))} scenarios of {count} runs; {dict(verdicts)}")
        faults += [f"{run} accuses a sound service: {cell(run)}" for run in runs if is_accused(run)]
        faults += [f"{run} has no verdict: {cell(run)}" for run in runs if run.outcome["verdict"] in ("not-tested", "incomplete")]
    for number, (service, assignor) in enumerate([] if OPTIONS.only else ASSIGNORS):
        runs = check(f"assignor-{number}", service, [*SOUND["at least once"][0], assignor], ["rebalance"])
        faults += [f"{run} accuses a sound service: {cell(run)}" for run in runs if is_accused(run)]
    return faults + all_disagreements()


def selected(names):
    chosen = [name for name in names if not OPTIONS.only or name in OPTIONS.only]
    return chosen or sys.exit(f"--only takes one of: {', '.join(names)}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mode", choices=["table", "advice", "mistakes", "sound"])
    parser.add_argument("--only", action="append", metavar="NAME", help="one service or mistake; `table` then writes no chapter")
    parser.add_argument("--runs", type=int, help="the number of runs for `mistakes` and `sound`")
    parser.add_argument("--jobs", type=int, default=4, help="the number of checks that run side by side")
    parser.add_argument("--reuse", action="store_true", help="do not repeat the runs that are in target/check/runs")
    OPTIONS = parser.parse_args()
    WORK.mkdir(parents=True, exist_ok=True)
    milena()
    faults = {"table": table, "advice": advice, "mistakes": mistakes, "sound": sound}[OPTIONS.mode]()
    sys.exit("\n".join(f"FAULT: {fault}" for fault in faults) or None)
