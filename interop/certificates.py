#!/usr/bin/env python3
"""Tries unusual certificates and TLS key updates with Java's client and Milena's, each against
Kafka and the embedded broker (Unix).

Prints a table, and fails if a result is not the expected one. Needs Java with javac, Maven and
OpenSSL 3, and 2 GB in the temporary folder.
"""

import argparse
import contextlib
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from embedded import Cluster

REPOSITORY = Path(__file__).resolve().parent.parent
FIXTURES = REPOSITORY / "crates/security/tests/it/certificates"
VERSION = "4.4.0"
PASSWORD = "password"
TIMEOUT_SECONDS = 600
RECORD_BYTES = 10_000
# The module that logs why a client's connection has ended, and the reason that rustls gives.
CONNECTION_LOG = "milena_core::network::connection_metrics"
TOO_MANY_KEY_UPDATES = "TooManyKeyUpdateRequests"
PAIRS = [(client, broker) for broker in ("Kafka", "embedded") for client in ("Java", "Milena")]

# A case: the broker's certificate, ssl.client.auth, the client's certificate, the version of TLS,
# and the result for each of PAIRS. unusual/generate.sh describes the certificates. + means that a
# record was written.
CASES = [
    ("of-p521-ca", "none", None, "1.3", "++++"),
    ("of-pss-ca", "none", None, "1.3", "++++"),
    ("p521", "none", None, "1.3", "++++"),
    ("p521", "none", None, "1.2", "++++"),
    ("pss", "none", None, "1.3", "++++"),
    ("pss-sha384", "none", None, "1.3", "++++"),
    ("ca-true", "none", None, "1.3", "++++"),
    ("p256", "requested", "stranger", "1.3", "++++"),
    ("p256", "requested", "stranger", "1.2", "++++"),
    ("p256", "required", "version-1", "1.3", "++++"),
    ("p256", "required", "version-1", "1.2", "++++"),
    ("p256", "required", "ca-true", "1.3", "++++"),
    ("p256", "required", "p521", "1.3", "++++"),
    ("p256", "required", "pss", "1.3", "++++"),
    ("p256", "required", "stranger", "1.3", "----"),
    ("p256", "required", "version-1-of-user", "1.3", "----"),
    ("p256", "required", "version-1-too-deep", "1.3", "----"),
    ("ca-true-only-for-certificates", "none", None, "1.3", "----"),
    ("ca-true-constrained", "none", None, "1.3", "----"),
    ("pss", "none", None, "1.2", "+---"),
    ("sha1", "none", None, "1.3", "+-+-"),
    ("long-salt", "none", None, "1.3", "+-+-"),
    ("of-weak-ca", "none", None, "1.3", "+-+-"),
    ("of-ed448-ca", "none", None, "1.3", "+-+-"),
]
LISTENERS = sorted({case[:2] for case in CASES} | {("p256", "none")})


def run(*command):
    return subprocess.run(
        command, check=True, capture_output=True, text=True, timeout=TIMEOUT_SECONDS
    ).stdout


def write_properties(name, settings):
    Path(name).write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return name


def create_stores():
    """Kafka reads an RSA-PSS key only from PKCS#12."""
    run(FIXTURES / "unusual/generate.sh", ".")
    run(
        "openssl",
        "req",
        "-x509",
        "-key",
        "p256.key",
        "-subj",
        "/CN=stranger",
        "-out",
        "stranger.pem",
    )
    for name in {name for case in CASES for name in (case[0], case[2]) if name}:
        key = f"{name}.key" if Path(f"{name}.key").exists() else "p256.key"
        run(
            "openssl",
            "pkcs12",
            "-export",
            "-inkey",
            key,
            "-in",
            f"{name}.pem",
            "-passout",
            f"pass:{PASSWORD}",
            "-out",
            f"{name}.p12",
        )


def key_store(name, prefix=""):
    settings = {"location": f"{name}.p12", "type": "PKCS12", "password": PASSWORD}
    return {f"{prefix}ssl.keystore.{key}": value for key, value in settings.items()}


def free_ports(count):
    with contextlib.ExitStack() as sockets:
        return [
            sockets.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
            for _ in range(count)
        ]


class Broker:
    """One broker with a listener for each of LISTENERS, and one without TLS."""

    def __init__(self, name):
        self.log = Path(f"{name}.log")
        self.plain, self.controller, *ports = free_ports(2 + len(LISTENERS))
        self.ports = dict(zip(LISTENERS, ports, strict=True))
        self.listeners = {"PLAINTEXT": self.plain} | {f"L{port}": port for port in ports}
        self.settings = {
            "listeners": ",".join(
                f"{name}://127.0.0.1:{port}" for name, port in self.listeners.items()
            ),
            "advertised.listeners": ",".join(
                f"{name}://localhost:{port}" for name, port in self.listeners.items()
            ),
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,"
            + ",".join(f"L{port}:SSL" for port in ports),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": "cas.pem",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found": "true",
            "num.partitions": 1,
        }
        for (certificate, client_auth), port in self.ports.items():
            self.settings |= key_store(certificate, f"listener.name.l{port}.") | {
                f"listener.name.l{port}.ssl.client.auth": client_auth
            }

    def client_properties(self, listener, certificate=None, version="1.3", more=None):
        settings = {
            "bootstrap.servers": f"localhost:{self.ports[listener]}",
            "security.protocol": "SSL",
            "ssl.protocol": f"TLSv{version}",
            "ssl.enabled.protocols": f"TLSv{version}",
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": "cas.pem",
        }
        return write_properties(
            "client.properties",
            settings | (key_store(certificate) if certificate else {}) | (more or {}),
        )


class Bench:
    """Both brokers and both clients. Java changes its keys after `key_limit` bytes."""

    def __init__(self, milena, classpath, key_limit, processes):
        self.milena = milena
        self.processes = processes
        self.closed_by_client = 0

        Path("java.security").write_text(
            f"jdk.tls.keyLimits=AES/GCM/NoPadding KeyUpdate {key_limit}\n"
        )
        java = [
            "java",
            "-Xmx512m",
            "-XX:+UseSerialGC",
            "-Djava.security.properties=java.security",
            "-cp",
            classpath,
        ]
        java.append("-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")

        kafka = Broker("kafka")
        embedded = Broker("embedded")
        self.brokers = {"Kafka": kafka, "embedded": embedded}
        kafka.settings["listeners"] += f",CONTROLLER://127.0.0.1:{kafka.controller}"
        kafka.settings["listener.security.protocol.map"] += ",CONTROLLER:PLAINTEXT"
        kafka.settings |= {
            "process.roles": "broker,controller",
            "node.id": 1,
            "controller.quorum.voters": f"1@127.0.0.1:{kafka.controller}",
            "controller.listener.names": "CONTROLLER",
            "num.network.threads": 1,
            "log.dirs": "data/kafka",
        }

        shutil.rmtree("data", ignore_errors=True)
        file = write_properties("kafka.properties", kafka.settings)
        run(
            *java,
            "-XX:TieredStopAtLevel=1",
            "kafka.tools.StorageTool",
            "format",
            "-t",
            "MkU3OEVBNTcwNTJENDM2Qg",
            "-c",
            file,
        )
        self.wait_for_broker(kafka, self.start([*java, "kafka.Kafka", file], kafka.log))

        file = write_properties("embedded.properties", embedded.settings)
        cluster = Cluster(milena, ["--data", "data/embedded", file], log=embedded.log)
        self.wait_for_broker(embedded, processes.enter_context(cluster))

        source = REPOSITORY / "interop/clients/java/Numbers.java"
        self.java = self.start(
            [*java, source],
            Path("java.log"),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def start(self, command, log, **streams):
        with log.open("w") as file:
            process = subprocess.Popen(command, **{"stdout": file, "stderr": file} | streams)
        self.processes.callback(process.wait)
        self.processes.callback(process.kill)
        return process

    def wait_for_broker(self, broker, process):
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while self.run_milena("topics", "list", "-b", f"localhost:{broker.plain}")[0] != "ok":
            if process.poll() is not None or time.monotonic() > deadline:
                sys.exit(f"the broker does not start:\n{broker.log.read_text()}")
            time.sleep(2)

    def run_milena(self, *arguments):
        """Returns "ok" and the output, or "failed" and the error."""
        environment = os.environ | {"RUST_LOG": f"warn,{CONNECTION_LOG}=debug"}
        result = subprocess.run(
            [self.milena, *arguments],
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            env=environment,
        )
        self.closed_by_client += result.stderr.count(TOO_MANY_KEY_UPDATES)
        error = " ".join(line.strip() for line in result.stderr.splitlines() if "DEBUG" not in line)
        return ("failed", error) if result.returncode else ("ok", result.stdout)

    def count_closed_connections(self):
        """Returns how many connections Milena's client and broker have closed because of key
        updates.
        """
        return self.closed_by_client + self.brokers["embedded"].log.read_text().count(
            TOO_MANY_KEY_UPDATES
        )

    def run_java(self, *words):
        print(*words, file=self.java.stdin, flush=True)
        return self.java.stdout.readline().strip().partition(" ")[::2]

    def administer(self, broker, *arguments):
        run(self.milena, *arguments, "-b", f"localhost:{broker.plain}")

    def write(self, client, properties, topic, file):
        if client == "Java":
            return self.run_java("write", properties, topic, file)
        return self.run_milena("produce", "-F", properties, "-t", topic, file)

    def read(self, client, properties, topic):
        if client == "Java":
            return self.run_java("read", properties, topic)
        status, text = self.run_milena("consume", "-F", properties, "-t", topic, "-e")
        return status, text.replace(" " + "x" * RECORD_BYTES, "")


def try_certificates(bench):
    """Returns the number of unexpected results, as do the other checks."""
    failures = 0
    for broker in bench.brokers.values():
        bench.administer(broker, "topics", "create", "t")

    print(
        f"{'broker':30} {'client auth':12} {'client':20} TLS  "
        + ", ".join(" to ".join(pair) for pair in PAIRS)
    )
    for certificate, client_auth, own, version, expected in CASES:
        results = []
        for client, broker in PAIRS:
            properties = bench.brokers[broker].client_properties(
                (certificate, client_auth), own, version
            )
            results.append(bench.write(client, properties, "t", "one.txt"))

        found = "".join("+" if status == "ok" else "-" for status, _ in results)
        failures += found != expected
        print(
            f"{certificate:30} {client_auth:12} {own or '':20} {version}  "
            f"{found}{'' if found == expected else ' UNEXPECTED'}"
        )
        for pair, (status, error) in zip(PAIRS, results, strict=True):
            if status != "ok" and (found != expected or pair == ("Milena", "Kafka")):
                print(f"    {' to '.join(pair)}: {error}")
    return failures


def try_principal(bench):
    """Pastes the principal from the embedded broker's log into an ACL of both brokers."""

    def write(client, broker):
        return bench.write(
            client,
            bench.brokers[broker].client_properties(("p256", "required"), "version-1"),
            "closed",
            "one.txt",
        )[0]

    def allow(principal):
        for broker in bench.brokers.values():
            bench.administer(
                broker,
                "acls",
                "add",
                "--allow-principal",
                principal,
                "--operation",
                "all",
                "-t",
                "closed",
            )

    for broker in bench.brokers.values():
        bench.administer(broker, "topics", "create", "closed")

    allow("User:CN=build #1")
    before = [write(*pair) for pair in PAIRS]

    principal = re.search(
        "principal=(User:CN=build.*) host=", bench.brokers["embedded"].log.read_text()
    )[1]
    allow(principal)
    after = [write(*pair) for pair in PAIRS]

    print(
        f"with an ACL for `User:CN=build #1`: {before}\n"
        f"with an ACL for `{principal}` from the log: {after}"
    )
    return before != ["failed"] * 4 or after != ["ok"] * 4


def try_key_updates(bench, key_limit, count):
    """rustls closes the connection when Java sends many key updates in a row. Each record must
    still arrive once, and in order.
    """
    failures = 0
    for client, name in PAIRS:
        broker = bench.brokers[name]
        topic = f"large-{client}"
        bench.administer(broker, "topics", "create", topic)

        # Large requests and responses, so that many records of TLS follow each other.
        sizes = {"batch.size": 1_000_000, "linger.ms": 20, "max.partition.fetch.bytes": 20_000_000}
        properties = broker.client_properties(
            ("p256", "none"), more=sizes | {"enable.idempotence": "true"}
        )

        at_start = bench.count_closed_connections()
        written = bench.write(client, properties, topic, "large.txt")
        after_writing = bench.count_closed_connections()
        read = bench.read(client, properties, topic)
        producer_reconnects = after_writing - at_start
        consumer_reconnects = bench.count_closed_connections() - after_writing

        numbers = [int(word) for word in read[1].split()] if read[0] == "ok" else []
        errors = [text[-300:] for status, text in (written, read) if status != "ok"]
        # Java sends the updates while it reads, so these two cases must have lost a connection.
        # Otherwise the run shows nothing.
        reconnects = {
            ("Milena", "Kafka"): producer_reconnects,
            ("Java", "embedded"): consumer_reconnects,
        }
        if reconnects.get((client, name)) == 0:
            errors.append("no connection was closed")

        is_expected = numbers == list(range(count)) and not errors
        failures += not is_expected
        print(
            f"key limit {key_limit}, {client} to {name} and back: "
            f"{len(set(numbers))} of {count} records,",
            f"{len(numbers) - len(set(numbers))} twice, "
            f"{producer_reconnects} reconnects of the producer and {consumer_reconnects} of the",
            f"consumer{'' if is_expected else f' UNEXPECTED {errors}'}",
        )
    return failures


def download_jars():
    folder = (
        Path(os.environ.get("CARGO_TARGET_DIR", REPOSITORY / "target")).resolve()
        / "kafka-jars"
        / VERSION
    )
    if not folder.exists():
        pom = REPOSITORY / "interop/pom.xml"
        run(
            "mvn",
            "-q",
            "-B",
            "-f",
            pom,
            f"-Dkafka.version={VERSION}",
            "dependency:copy-dependencies",
            f"-DoutputDirectory={folder}",
        )
    return f"{folder}/*"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("milena", type=lambda path: Path(path).resolve(), help="the command")
    parser.add_argument(
        "--classpath", help=f"Kafka's jars [default: those of {VERSION}, from Maven]"
    )
    parser.add_argument(
        "--records",
        type=int,
        default=30_000,
        help="the number of records of 10 kB for the key updates",
    )
    parser.add_argument(
        "--key-limit",
        default="2^24",
        help="the bytes after which Java changes a key; its own default is 2^37",
    )
    arguments = parser.parse_args()

    classpath = arguments.classpath or download_jars()
    sys.stdout.reconfigure(line_buffering=True)

    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        create_stores()
        Path("one.txt").write_text("0\n")
        with open("large.txt", "w") as file:
            file.writelines(
                f"{number} {'x' * RECORD_BYTES}\n" for number in range(arguments.records)
            )

        with contextlib.ExitStack() as processes:
            bench = Bench(arguments.milena, classpath, arguments.key_limit, processes)
            failures = (
                try_certificates(bench)
                + try_principal(bench)
                + try_key_updates(bench, arguments.key_limit, arguments.records)
            )

    sys.exit(f"{failures} unexpected results" if failures else 0)


if __name__ == "__main__":
    main()
