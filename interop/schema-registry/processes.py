"""Starts processes, and ends them."""

import contextlib
import json
import os
import socket
import subprocess


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def milena_broker(port=0, registry_port=0):
    """Yields the first line of the control protocol."""
    command = [os.environ["MILENA"], "broker", "--stdio", "--memory", f"--port={port}"]
    command += [] if registry_port is None else [f"--schema-registry={registry_port}"]
    with running(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={**os.environ, "RUST_LOG": "error"},
    ) as process:
        yield json.loads(process.stdout.readline())
