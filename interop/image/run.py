#!/usr/bin/env python3
"""Tests the container image `milena` (Linux). Build it first, with `docker build -t milena .` or
`release/run TARGET image`. The arguments name parts; without any, all run.

  image                 It starts, stops, keeps its records, and has our three variables. Prints the
                        time until it is ready.
  scripts               It runs the start scripts of the modules for Rust and .NET, which are
                        replayed here, and reads mounted files.
  tools                 Containers that run Kafka's tools: a tool that did nothing fails, and only a
                        container without a broker is healthy before a broker is ready.
  go java node python   The unmodified Kafka module of Testcontainers starts it, and a client
                        produces, and consumes in a group.

Needs `docker`, for which Podman's API will do, keytool, and the toolchain of each language. If the
engine has no registry to pull from, set TESTCONTAINERS_RYUK_DISABLED=true.
"""

import contextlib
import re
import shutil
import statistics
import subprocess
import sys
import threading
import time
import urllib.request
import uuid
from pathlib import Path

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[1]
WORK = REPOSITORY / "target/image-tests"
KEYS = WORK / "keys"
IMAGE = "milena"
# Some modules read the tag as the version of Confluent's image, and offer KRaft only for a recent
# one.
IMAGE_WITH_VERSION_8 = "milena-test:8.0.0"
# The module for Node refuses a tag that is not a version, such as `latest`.
IMAGE_WITH_OLD_VERSION = "milena-test:0.1.0"
READY = "Kafka Server started"


def execute(*command, **options):
    subprocess.run(list(map(str, command)), check=True, **options)


def docker(*arguments, text=None):
    return subprocess.run(
        ["docker", *map(str, arguments)],
        input=text,
        stdout=subprocess.PIPE,
        text=True,
        check=True,
        timeout=120,
    ).stdout


def logs(name):
    return subprocess.run(
        ["docker", "logs", name], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ).stdout


def wait_until(what, condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)


@contextlib.contextmanager
def container(variables=(), options=(), command=(), ready=READY):
    name = f"milena-image-test-{uuid.uuid4().hex[:8]}"
    try:
        docker(
            "run",
            "--detach",
            "--name",
            name,
            *(f"--env={variable}" for variable in variables),
            *options,
            IMAGE,
            *command,
        )
        wait_until(ready, lambda: ready in logs(name))
        yield name
    except BaseException:
        print(logs(name), file=sys.stderr)
        raise
    finally:
        docker("rm", "--force", "--volumes", name)


def shell(name, script):
    return docker("exec", name, "sh", "-ec", script)


def published(name, port):
    return "127.0.0.1:" + docker("port", name, f"{port}/tcp").split()[0].rsplit(":", 1)[1]


def exit_code(name):
    return int(docker("wait", name))


def assert_serves(name, connection):
    shell(name, f"echo created | kafka-console-producer {connection} --topic orders")
    assert (
        shell(
            name,
            f"kafka-console-consumer {connection} --topic orders --partition 0 --offset 0 "
            "--max-messages 1",
        )
        == "created\n"
    )


def run_health_checks(stop):
    """Podman leaves health checks to systemd, so without systemd it never runs them."""
    while not stop.wait(1):
        names = subprocess.run(
            ["podman", "ps", "--quiet", "--filter=health=starting"], capture_output=True, text=True
        ).stdout
        for name in names.split():
            subprocess.run(["podman", "healthcheck", "run", name], capture_output=True)


def make_keys():
    shutil.rmtree(KEYS, ignore_errors=True)
    KEYS.mkdir(parents=True)
    store = ["-alias", "broker", "-storepass", "changeit", "-keystore", KEYS / "broker.p12"]
    execute(
        "keytool",
        "-genkeypair",
        *store,
        "-keyalg",
        "RSA",
        "-dname",
        "CN=localhost",
        "-ext",
        "SAN=dns:localhost,ip:127.0.0.1",
    )
    execute("keytool", "-exportcert", *store, "-rfc", "-file", KEYS / "broker.pem")
    (KEYS / "password").write_text("changeit\n")


def seconds_until_ready(variables=()):
    """Returns the median time from the call of `docker start` until its output has the line, so it
    includes the engine's work.
    """
    times = []
    for _ in range(5):
        name = docker("create", *(f"--env={variable}" for variable in variables), IMAGE).strip()
        started_at = time.monotonic()
        with subprocess.Popen(
            ["docker", "start", "--attach", name],
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        ) as start:
            is_ready = any(READY in line for line in start.stdout)
            times.append(time.monotonic() - started_at)
            docker("rm", "--force", "--volumes", name)
        assert is_ready
    return statistics.median(times)


def image():
    volume = f"milena-image-test-{uuid.uuid4().hex[:8]}"
    try:
        # The same volume, at the places at which the images of Confluent and Apache keep their
        # records.
        for folder, expected in [
            ("/var/lib/kafka/data", "1\n"),
            ("/var/lib/kafka/data", "1\n2\n"),
            ("/tmp/kraft-combined-logs", "1\n2\n3\n"),
        ]:
            with container(options=[f"--volume={volume}:{folder}"]) as name:
                wait_until(
                    "the health check",
                    lambda: (
                        docker("inspect", "--format={{.State.Health.Status}}", name) == "healthy\n"
                    ),
                )
                assert shell(name, "id -u") == "1000\n"
                assert (
                    shell(
                        name,
                        f"echo {len(expected.split())} | milena produce t >/dev/null; "
                        "milena consume t -e",
                    )
                    == expected
                )
                docker("stop", "-t", "30", name)
                assert exit_code(name) == 0
    finally:
        docker("volume", "rm", "--force", volume)

    token = uuid.uuid4().hex
    variables = [
        "MILENA_BROKERS=3",
        "MILENA_SCHEMA_REGISTRY_PORT=8081",
        "MILENA_UI_PORT=8092",
        f"MILENA_UI_TOKEN={token}",
    ]
    with container(variables, ["--publish=127.0.0.1::8081", "--publish=127.0.0.1::8092"]) as name:
        assert urllib.request.urlopen(f"http://{published(name, 8081)}/subjects").read() == b"[]"
        console = f"http://{published(name, 8092)}"
        headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
        assert (
            b"<html"
            in urllib.request.urlopen(urllib.request.Request(console, headers=headers)).read()
        )
        shell(name, "milena topics create orders")
        urllib.request.urlopen(
            urllib.request.Request(
                f"{console}/api/faults", b'{"command":"kill","broker":1}', headers
            )
        )
        assert re.search(r"1 +localhost:9092 +down", shell(name, "milena cluster status"))
        assert_serves(name, "--bootstrap-server localhost:9093")
        docker("stop", "-t", "30", name)
        assert exit_code(name) == 0

    with container(
        ["KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093"], ready="MILENA_BROKERS=3"
    ) as name:
        assert exit_code(name) == 2
    alone, with_all = seconds_until_ready(), seconds_until_ready(variables)
    print(
        f"ready after {alone:.2f} s, and with three brokers, "
        f"the registry and the console after {with_all:.2f} s"
    )


def scripts():
    two_listeners = [
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "KAFKA_INTER_BROKER_LISTENER_NAME=BROKER",
    ]
    variables = [*two_listeners, "KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092"]
    addresses = "PLAINTEXT://outside:1,BROKER://localhost:9092"
    zookeeper = (
        "echo clientPort=2181 >zookeeper.properties; zookeeper-server-start zookeeper.properties &"
    )

    def assert_advertises(name):
        assert "outside:1 (id: 1" in shell(
            name, "kafka-broker-api-versions --bootstrap-server localhost:9093"
        )
        assert_serves(name, "--bootstrap-server localhost:9092")

    # Rust with Confluent's image starts the broker first, and changes its addresses afterwards.
    start = (
        f"{zookeeper} . /etc/confluent/docker/bash-config && /etc/confluent/docker/configure "
        "&& /etc/confluent/docker/launch"
    )
    with container(
        variables, command=["/bin/bash", "-c", start], ready="Creating new log file"
    ) as name:
        change = (
            "--entity-type brokers --entity-name 1 --add-config "
            f"'advertised.listeners=[{addresses}]'"
        )
        shell(name, f"kafka-configs --alter --bootstrap-server 0.0.0.0:9092 {change}")
        wait_until(
            "the restart", lambda: "Checking need to trigger auto leader balancing" in logs(name)
        )
        assert_advertises(name)
    # Rust with Apache's image writes its script as the image's user. .NET leaves a comma after the
    # last address.
    for script, ready in [
        (f"export KAFKA_ADVERTISED_LISTENERS={addresses}; /etc/kafka/docker/run", READY),
        (
            f"export KAFKA_ADVERTISED_LISTENERS={addresses},; exec /etc/kafka/docker/run",
            "Transitioning from RECOVERY to RUNNING",
        ),
        (
            (
                f"echo '' >/etc/confluent/docker/ensure; {zookeeper} "
                f"KAFKA_ADVERTISED_LISTENERS={addresses} exec /etc/confluent/docker/run"
            ),
            "[KafkaServer id=1] started",
        ),
    ]:
        start = (
            'printf "%s" "$0" >/opt/kafka/start.sh; chmod 755 /opt/kafka/start.sh; '
            "/opt/kafka/start.sh"
        )
        with container(variables, command=["bash", "-c", start, script], ready=ready) as name:
            assert_advertises(name)

    file = WORK / "server.properties"
    file.write_text("listeners=SASL_PLAINTEXT://:9092\nsasl.enabled.mechanisms=PLAIN\n")
    for folder in ["/mnt/shared/config", "/etc/kafka/kraft", "/opt/bitnami/kafka/config"]:
        with container(options=[f"--volume={file}:{folder}/server.properties:ro"]) as name:
            assert (
                shell(name, "milena -b localhost topics list 2>/dev/null || echo refused")
                == "refused\n"
            ), folder

    private = [
        "kafka-server-start",
        "/etc/kafka/server.properties",
        "--override",
        "listeners=PLAINTEXT://localhost:9092",
    ]
    with container(command=private) as name:
        assert (
            shell(name, 'nc -z localhost 9092; nc -z "$(hostname -i)" 9092 || echo closed')
            == "closed\n"
        )

    make_keys()
    stores = [
        "KEYSTORE_FILENAME=broker.p12",
        "KEYSTORE_CREDENTIALS=password",
        "KEY_CREDENTIALS=password",
    ]
    variables = [
        "KAFKA_ADVERTISED_LISTENERS=SSL://localhost:9093",
        *(f"KAFKA_SSL_{store}" for store in stores),
    ]
    with container(variables, [f"--volume={KEYS}:/etc/kafka/secrets:ro"]) as name:
        shell(
            name,
            "printf 'security.protocol=SSL\\nssl.truststore.type=PEM\\n"
            "ssl.truststore.location=/etc/kafka/secrets/broker.pem' >tls",
        )
        assert_serves(name, "--bootstrap-server localhost:9093 --command-config tls")


def is_healthy(name):
    return subprocess.run(["docker", "exec", name, "/opt/milena/bin/health"]).returncode == 0


def tools():
    add_user = (
        "kafka-configs --zookeeper zookeeper:2181 --alter --entity-type users --entity-name ada "
        "--add-config 'SCRAM-SHA-256=[password=secret]'"
    )
    format_with_user = (
        "/opt/kafka/bin/kafka-storage.sh format -t id -S 'SCRAM-SHA-256=[name=ada,password=secret]'"
    )
    folder = WORK / "scripts"
    folder.mkdir(exist_ok=True)
    (folder / "run.sh").write_text(f"set -e\n{add_user}\necho done\n")
    (folder / "outer.sh").write_text("bash /scripts/inner.sh\n")
    (folder / "inner.sh").write_text("exec /etc/kafka/docker/run\n")
    scripts_volume = [f"--volume={folder}:/scripts:ro"]
    listeners = ["KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092"]

    # Init containers, whose user would never reach a broker.
    for variables, script in [
        ([], add_user),
        (listeners, add_user),
        (["KAFKA_ADVERTISED_LISTENERS=ignored"], f"{add_user} && echo done"),
        ([], "bash /scripts/run.sh && echo done"),
        ([], f"{format_with_user} && echo done"),
    ]:
        with container(
            variables, scripts_volume, ["sh", "-c", script], ready="cannot create the user ada"
        ) as name:
            assert exit_code(name) == 1, script

    # The broker's own container. In the last one, only the variables give the broker away.
    for variables, script in [
        ([], f"{add_user} && /etc/confluent/docker/run"),
        ([], f"{add_user} && folder=/etc/confluent/docker && $folder/run"),
        ([], f"{format_with_user} && kafka-server-start /etc/kafka/server.properties"),
        ([], "bash /scripts/run.sh && bash /scripts/outer.sh"),
        (listeners, f"{add_user} && /etc/kafka/docker/r?n"),
    ]:
        with container(variables, scripts_volume, ["sh", "-c", script]) as name:
            assert "ada" in shell(name, "milena users list"), script
            shell(name, "cub kafka-ready -b localhost:9092 1 20; ub kafka-ready 1 20 -b :9092")

    for script in [add_user, format_with_user]:
        with container() as name:
            assert "ada" in shell(name, f"{script}; milena users list"), script

    consume = "kafka-console-consumer --bootstrap-server kafka:9092 --topic orders"
    for options, script in [
        ([], "sleep infinity"),
        (["--init"], "kafka-storage random-uuid; tail -f /dev/null"),
        ([], "sh -c 'sleep infinity; echo never'; echo never"),
        ([], consume),
        ([], f"{consume} --timeout-ms 600000"),
    ]:
        with container([], options, ["sh", "-c", f"echo began; {script}"], ready="began") as name:
            wait_until(f"the health of `{script}`", lambda: is_healthy(name))

    # Brokers that have not started yet, or have failed.
    for variables, script in [
        ([], "echo began; sleep 600; /etc/kafka/docker/r?n"),
        ([], "(sleep 600; /etc/kafka/docker/run) & echo began; sleep infinity"),
        ([], "sleep infinity & echo began; sleep 600; /etc/kafka/docker/run"),
        ([], "mkfifo go; sleep infinity & echo began; read <go; /etc/kafka/docker/run"),
        ([], "kafka-server-start -daemon; echo began; sleep infinity"),
        ([], "KAFKA_NUM_PARTITIONS=many /etc/kafka/docker/run; echo began; sleep infinity"),
        (listeners, "echo began; sleep infinity"),
    ]:
        with container(variables, command=["sh", "-c", script], ready="began") as name:
            assert not is_healthy(name), script


def go():
    execute("go", "run", ".", IMAGE, cwd=HERE / "go")


def java():
    class_path = WORK / "class-path"
    execute(
        "mvn",
        "-q",
        "-B",
        "dependency:build-classpath",
        f"-Dmdep.outputFile={class_path}",
        cwd=HERE / "java",
    )
    execute(
        "java",
        "-XX:TieredStopAtLevel=1",
        "-cp",
        class_path.read_text(),
        HERE / "java/Main.java",
        IMAGE,
        IMAGE_WITH_VERSION_8,
    )


def node():
    make_keys()
    shutil.copytree(HERE / "node", WORK / "node", dirs_exist_ok=True)
    execute("npm", "install", "--silent", "--ignore-scripts", cwd=WORK / "node")
    images = [IMAGE_WITH_OLD_VERSION, IMAGE_WITH_VERSION_8]
    execute("node", "main.js", *images, KEYS, cwd=WORK / "node")


def python():
    execute(sys.executable, "-m", "venv", WORK / "python")
    execute(WORK / "python/bin/pip", "install", "--quiet", "-r", HERE / "python/requirements.txt")
    execute(WORK / "python/bin/python", HERE / "python/main.py", IMAGE, IMAGE_WITH_VERSION_8)


def main():
    parts = {part.__name__: part for part in [image, scripts, tools, go, java, node, python]}
    names = sys.argv[1:] or list(parts)
    if not set(names) <= set(parts):
        sys.exit(__doc__)
    WORK.mkdir(parents=True, exist_ok=True)
    docker("tag", IMAGE, IMAGE_WITH_OLD_VERSION)
    docker("tag", IMAGE, IMAGE_WITH_VERSION_8)
    stop = threading.Event()
    if "Podman" in docker("version") and not Path("/run/systemd/system").exists():
        threading.Thread(target=run_health_checks, args=[stop]).start()
    try:
        for name in names:
            print(f"== {name}", flush=True)
            parts[name]()
    finally:
        stop.set()
        docker("rmi", IMAGE_WITH_OLD_VERSION, IMAGE_WITH_VERSION_8)
    print(f"passed: {', '.join(names)}")


if __name__ == "__main__":
    main()
