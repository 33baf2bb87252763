"""Starts processes, and ends them."""

import contextlib
import os
import socket
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from embedded import Cluster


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
    options = ["--stdio", "--memory", f"--port={port}"]
    options += [] if registry_port is None else [f"--schema-registry={registry_port}"]
    with Cluster(os.environ["MILENA"], options, log_level="error") as cluster:
        yield cluster.hello
