#!/usr/bin/env python3
"""Runs frameworks on three brokers, kills one broker in the middle, and checks that each number
comes out once.

Usage: run.py MILENA [streams|connect|spring|flink]
"""

import base64
import contextlib
import json
import shutil
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from embedded import Cluster

HERE = Path(__file__).resolve().parent
TARGET = HERE.parents[1] / "target" / "frameworks"
COUNT = 6000


def run(milena, name, stack):
    jars = TARGET / name / "jars"
    work = TARGET / name / "run"
    main = name.capitalize()
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir(parents=True)

    if not jars.exists() or jars.stat().st_mtime < (HERE / "pom.xml").stat().st_mtime:
        shutil.rmtree(jars, ignore_errors=True)
        subprocess.run(
            [
                "mvn",
                "-q",
                "-B",
                f"-P{name}",
                f"-DoutputDirectory={jars}",
                "dependency:copy-dependencies",
            ],
            cwd=HERE,
            check=True,
        )
    subprocess.run(
        ["javac", "-proc:none", "-cp", f"{jars}/*", "-d", work, HERE / f"{main}.java"], check=True
    )

    options = [
        "--stdio",
        "--memory",
        "--brokers=3",
        "--topic=in:6:3",
        "--topic=out:6:3",
        "-Xdefault.replication.factor=3",
    ]
    cluster = stack.enter_context(Cluster(milena, options, log=work / "cluster.log"))
    bootstrap = cluster.bootstrap

    java = [
        "java",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        f"-Djava.io.tmpdir={work}",
        "-cp",
        f".:{jars}/*",
    ]
    with open(work / "program.log", "w") as log:
        program = subprocess.Popen([*java, main, bootstrap], cwd=work, stderr=log)
    stack.callback(program.wait)
    stack.callback(program.kill)

    def feed(first, end):
        for batch in (range(n, n + 20) for n in range(first, end, 20)):
            if name == "connect":
                with open(work / "in.txt", "a") as file:
                    file.writelines(f"{n}\n" for n in batch)
            else:
                cluster.call(
                    "produce",
                    topic="in",
                    records=[{"value": base64.b64encode(b"%d" % n).decode()} for n in batch],
                )
            time.sleep(0.03)

    def read_topic():
        return [
            base64.b64decode(record["value"]).decode()
            for record in cluster.call("records", topic="out")["records"]
        ]

    def check(read, end):
        expected = Counter(
            f"{n % 10}:{n // 10 + 1}" if name == "streams" else str(n) for n in range(end)
        )
        deadline = time.monotonic() + 200
        while (
            expected - (seen := Counter(read()))
            and program.poll() is None
            and time.monotonic() < deadline
        ):
            time.sleep(0.5)
        assert seen == expected, (
            f"{name}: {(expected - seen).total()} missing, {(seen - expected).total()} too many; "
            f"logs in {work}"
        )

    feed(0, 1000)
    check(read_topic, 1000)

    feed(1000, 2000)
    transactions = subprocess.check_output(
        [milena, "-b", bootstrap, "transactions", "list", "--json"]
    ).splitlines()
    victim = max(
        map(json.loads, transactions), key=lambda transaction: transaction["state"] == "Ongoing"
    )["coordinator"]

    feed(2000, 3000)
    cluster.call("kill", broker=victim)
    feed(3000, COUNT - 100)
    check(read_topic, COUNT - 100)

    # These records follow any late duplicates.
    feed(COUNT - 100, COUNT)
    check(read_topic, COUNT)
    if name == "connect":
        check(lambda: (work / "out.txt").read_text().split(), COUNT)

    aborted = len(cluster.call("records", topic="out", uncommitted=True)["records"]) - COUNT
    print(
        f"{name}: passed, with {COUNT} committed and {aborted} aborted records; "
        f"broker {victim} was killed",
        flush=True,
    )


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    for framework in sys.argv[2:] or ["streams", "connect", "spring", "flink"]:
        with contextlib.ExitStack() as processes:
            run(sys.argv[1], framework, processes)
