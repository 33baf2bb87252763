#!/usr/bin/env python3
"""Downloads the test suite of another Kafka client to target/suites, and runs it on the embedded
cluster.

    interop/suites.py target/release/milena kafka-python
    interop/suites.py target/release/milena franz-go
    interop/suites.py target/release/milena librdkafka
    interop/suites.py target/release/milena librdkafka 0113    # only tests with this in their names

franz-go needs Go. librdkafka needs npm, make, compilers for C and C++, zstd's headers, Java and
Maven.

docs/dev/test-suites.md explains the settings, and has the steps for the suites that are run by
hand.
"""

import argparse
import contextlib
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from embedded import Cluster

REPOSITORY = Path(__file__).resolve().parent.parent
WORK = REPOSITORY / "target/suites"
SETTINGS = {
    "num.partitions": 4,
    "default.replication.factor": 2,
    "offsets.topic.num.partitions": 6,
    "transaction.state.log.num.partitions": 6,
    "group.min.session.timeout.ms": 1000,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}

# The numbers of librdkafka's test files.
NOT_QUICK = {1, 11, 12, 13, 15, 18, 19, 26, 30, 45, 81, 82, 89, 102, 113, 122, 127, 132, 137}
KIP_848 = {
    18,
    19,
    26,
    29,
    30,
    33,
    45,
    50,
    56,
    69,
    89,
    91,
    93,
    99,
    102,
    103,
    113,
    118,
    122,
    130,
    140,
}
SHARE_GROUPS = {*range(170, 174), *range(175, 182), 184, 185}
LEFT_OUT = {38, 174, 190}
# These tests have races of their own. In 0091, a consumer can get the partition of another that has
# just closed. 0113 can wait for a further callback although both members have their partitions. So
# each may run a second time, which the result counts.
FLAKY = {"0091-consumer", "0113-classic", "0113-consumer"}

# The source package of kafka-python lacks this module.
SERVICES = """
class SpawnedService:
    pass

class ExternalService:
    def __init__(self, host, port):
        self.host, self.port = host, port

    def open(self):
        pass

    def close(self):
        pass
"""


@contextlib.contextmanager
def cluster(milena, brokers=3, settings=None):
    """Yields the bootstrap servers of a new cluster, which ends when its input is closed."""
    options = ["--stdio", "--memory", "--brokers", str(brokers)]
    options += [f"-X{name}={value}" for name, value in (SETTINGS | (settings or {})).items()]
    with contextlib.closing(Cluster(milena, options, log_level="error")) as process:
        yield process.bootstrap


def install(name, script):
    """Runs a shell script in the folder with this name, unless it has succeeded there before.
    Returns the folder.
    """
    folder = WORK / name
    if not (folder / "complete").exists():
        folder.mkdir(parents=True, exist_ok=True)
        subprocess.run(
            ["bash", "-ec", script],
            cwd=folder,
            check=True,
            env=os.environ | {"REPOSITORY": str(REPOSITORY)},
        )
        (folder / "complete").touch()
    return folder


def report(passed, skipped, failed):
    """Prints the counts and the names of the failed tests. Returns whether the suite has passed."""
    print(f"{passed} passed, {skipped} skipped, {len(failed)} failed", *failed)
    return passed > 0 and not failed


def kafka_python(milena, selection):
    folder = install(
        "kafka-python-3.0.13",
        """python3 -m venv venv
        venv/bin/pip install --quiet pytest pytest-mock pytest-timeout \
            lz4 python-snappy zstandard xxhash crc32c
        venv/bin/pip download --quiet --no-deps --no-binary kafka-python kafka-python==3.0.13
        tar --strip-components=1 -xf *.tar.gz
        touch test/__init__.py""",
    )
    (folder / "test/service.py").write_text(SERVICES)

    with cluster(milena, 1, {"node.id": 0, "default.replication.factor": 1}) as bootstrap:
        variables = {
            "KAFKA_ROOT": ".",
            "KAFKA_VERSION": "4.3.0",
            "KAFKA_URI": f"kafka://{bootstrap}",
        }
        command = [
            "venv/bin/python",
            "-m",
            "pytest",
            "-q",
            "test/integration",
            "-k",
            selection or "not TestSSL",
        ]
        return subprocess.run(command, cwd=folder, env=os.environ | variables).returncode == 0


def franz_go(milena, selection):
    folder = install(
        "franz-go-1.22.4",
        """go mod download github.com/twmb/franz-go@v1.22.4
        cp -R "$(go env GOMODCACHE)"/github.com/twmb/franz-go@v1.22.4/. .
        chmod -R u+w .
        CGO_ENABLED=0 go test -vet=off -c ./pkg/kgo""",
    )

    with cluster(milena) as bootstrap:
        variables = {"KGO_SEEDS": bootstrap, "KGO_TEST_RECORDS": "5000"}
        command = [
            folder / "kgo.test",
            "-test.v",
            "-test.parallel=6",
            "-test.timeout=30m",
            f"-test.run={selection}",
        ]
        result = subprocess.run(
            command,
            cwd=folder / "pkg/kgo",
            env=os.environ | variables,
            stdout=subprocess.PIPE,
            errors="replace",
        )

    print(result.stdout)
    passed, skipped, failed = (
        re.findall(rf"^--- {word}: (\S+)", result.stdout, re.MULTILINE)
        for word in ("PASS", "SKIP", "FAIL")
    )
    return report(
        len(passed), len(skipped), failed or (["(the test program)"] if result.returncode else [])
    )


def librdkafka(milena, selection):
    folder = install(
        "librdkafka-2.16.0",
        """archive=$(npm pack --silent @confluentinc/kafka-javascript@1.11.1)
        tar --strip-components=3 -xf "$archive" package/deps/librdkafka
        ./configure --enable-zstd --disable-optimization --disable-debug-symbols
        make -j2 libs
        make -j2 -C tests test-runner
        mvn -q -B -f "$REPOSITORY/interop/pom.xml" -Dkafka.version=4.4.0 \
            dependency:copy-dependencies -DoutputDirectory="$PWD/jars"
        mkdir -p bin logs""",
    )

    for script, tool in [
        ("bin/kafka-topics.sh", "TopicCommand"),
        ("bin/kafka-acls.sh", "AclCommand"),
    ]:
        (folder / script).write_text(
            f'#!/bin/sh\nexec java -cp "$KAFKA_PATH/jars/*" org.apache.kafka.tools.{tool} "$@"\n'
        )
        (folder / script).chmod(0o755)

    declared = re.findall(r"\b_TEST\((0\d{3})_(\w+,[^)]*)", (folder / "tests/test.c").read_text())
    numbers = {
        int(number)
        for number, rest in declared
        if "TEST_F_LOCAL" not in rest and "mock" not in rest
    } - LEFT_OUT
    tests = [f"{number:04}-classic" for number in sorted(numbers)] + [
        f"{number:04}-consumer" for number in sorted(KIP_848)
    ]
    tests = [test for test in tests if selection in test]

    with ThreadPoolExecutor(12) as pool:
        results = list(pool.map(lambda test: run_librdkafka_test(milena, folder, test), tests))

    repeated = [
        index for index, test in enumerate(tests) if test in FLAKY and results[index] == "FAILED"
    ]
    for index in repeated:
        results[index] = run_librdkafka_test(milena, folder, tests[index])

    print(
        f"{len(repeated)} flaky tests repeated, "
        f"{results.count('FAILED AS ON KAFKA')} failed as on Kafka",
        end=", ",
    )
    return report(
        results.count("PASSED"),
        results.count("SKIPPED"),
        [test for test, result in zip(tests, results, strict=True) if result == "FAILED"],
    )


def run_librdkafka_test(milena, folder, test):
    """Runs one file with one group protocol on a cluster of its own. Returns PASSED, SKIPPED,
    FAILED or FAILED AS ON KAFKA.
    """
    number, protocol = test.split("-")
    is_quick = protocol == "classic" and int(number) not in NOT_QUICK | SHARE_GROUPS
    configuration = folder / f"logs/{test}.conf"
    log = folder / f"logs/{test}.log"

    settings = {
        "group.initial.rebalance.delay.ms": 3000,
        "group.share.min.record.lock.duration.ms": 1000,
    }
    with cluster(milena, settings=settings) as bootstrap, log.open("w") as output:
        configuration.write_text(f"bootstrap.servers={bootstrap}\ntest.timeout.multiplier=3\n")
        variables = {
            "RDKAFKA_TEST_CONF": str(configuration),
            "BROKERS": bootstrap,
            "KAFKA_PATH": str(folder),
            "KAFKA_VERSION": "4.4.0",
        }
        variables |= {
            "TESTS": number,
            "TEST_CONSUMER_GROUP_PROTOCOL": protocol,
            "LD_LIBRARY_PATH": "../src:../src-cpp",
        }
        command = ["./test-runner", "-L", "-p1", *(["-Q"] if is_quick else [])]
        code = subprocess.run(
            command, cwd=folder / "tests", env=os.environ | variables, stdout=output, stderr=output
        ).returncode

    text = log.read_text(errors="replace")
    # A file can have several tests, of which those without a broker are skipped.
    rows = re.findall(rf"\|[^|\n]* {number}_\w+ *\| +(PASSED|SKIPPED) ", text)
    result = "FAILED" if code != 0 or not rows else "PASSED" if "PASSED" in rows else "SKIPPED"
    if fails_as_on_kafka(text):
        result = "FAILED AS ON KAFKA"

    print(test, result, log if result == "FAILED" else "", flush=True)
    return result


def fails_as_on_kafka(log):
    """Whether the only failure is a race in librdkafka's test 0045, in which it sends a join that
    Kafka refuses too (docs/dev/test-suites.md).
    """
    failed = set(re.findall(r'### Test "(?:\w+ \()?([\w<>]+)', log)) - {"<MAIN>"}
    return (
        failed == {"do_test_subscribe_many_updates"}
        and "ConsumerGroupHeartbeat fatal error: Broker: Invalid request" in log
    )


def main():
    suites = {"kafka-python": kafka_python, "franz-go": franz_go, "librdkafka": librdkafka}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("milena")
    parser.add_argument("suite", choices=suites)
    parser.add_argument("selection", nargs="?", default="")
    args = parser.parse_args()

    sys.exit(not suites[args.suite](args.milena, args.selection))


if __name__ == "__main__":
    main()
