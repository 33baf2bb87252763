#!/usr/bin/env python3
"""Tests `milena check` with a service in a container, and PostgreSQL beside it (Linux). Further
arguments go to the checks.

The sound service in compose/milena.toml must pass, its faulty twin must fail, and no container of a
check may be left. Needs psql, and `docker` with its compose plugin, for which Podman's API will do.
The first run makes the image with debootstrap, which needs root.
"""

import subprocess
import sys
import tempfile
import time

from run import HERE, WORK, execute, milena, orders

IMAGE = "localhost/milena-check-base"
PROJECT = HERE / "compose"


def succeeds(*command):
    return subprocess.run(command, capture_output=True).returncode == 0


def make_image():
    with tempfile.TemporaryDirectory() as directory:
        packages = "python3,python3-confluent-kafka,python3-psycopg2,postgresql"
        execute(
            "debootstrap",
            "--variant=minbase",
            f"--include={packages}",
            "bookworm",
            f"{directory}/root",
        )
        execute("tar", "-C", f"{directory}/root", "-cf", f"{directory}/root.tar", ".")
        execute("docker", "import", f"{directory}/root.tar", IMAGE)


def containers_of_checks():
    names = subprocess.check_output(
        ["docker", "ps", "--all", "--format", "{{.Names}}"], text=True
    ).split()
    return {name for name in names if name.startswith("milena-check-")}


def wait_for_database():
    for _ in range(240):
        if succeeds("psql", "postgres://postgres@localhost:25432/postgres", "-c", "select 1"):
            return
        time.sleep(0.5)
    sys.exit("the database has not started")


def main():
    (WORK / "containers").mkdir(parents=True, exist_ok=True)
    (WORK / "containers/orders.jsonl").write_text("".join(orders(1000)))
    if not succeeds("docker", "image", "inspect", IMAGE):
        make_image()
    try:
        execute("docker", "compose", "up", "--detach", "db", cwd=PROJECT)
        wait_for_database()
        before = containers_of_checks()
        codes = {
            name: subprocess.run([milena(), "check", name, *sys.argv[1:]], cwd=PROJECT).returncode
            for name in ["sound", "faulty"]
        }
        left = containers_of_checks() - before
    finally:
        execute("docker", "compose", "down", "--timeout", "1", cwd=PROJECT)
    print(f"exit codes: {codes}; containers left: {len(left)}")
    sys.exit(codes != {"sound": 0, "faulty": 1} or bool(left))


if __name__ == "__main__":
    main()
