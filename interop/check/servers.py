"""The dependencies of the services in the collection: PostgreSQL, Redis and a payment API. All
checks share one server of each kind.
"""

import collections
import contextlib
import glob
import http.server
import itertools
import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
from typing import ClassVar

REDIS_DATABASES = 1000


class PaymentApi(http.server.BaseHTTPRequestHandler):
    """POST makes a payment once for each idempotency key, GET lists the payments, and DELETE
    forgets them. The path is the account.
    """

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    accounts: ClassVar = collections.defaultdict(dict)

    def do_POST(self):
        order = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.accounts[self.path].setdefault(
            self.headers["idempotency-key"], f"order {order['id']}: {order['amount']}\n"
        )
        self.respond("paid")

    def do_GET(self):
        self.respond("".join(list(self.accounts[self.path].values())))

    def do_DELETE(self):
        self.accounts[self.path].clear()
        self.respond("")

    def respond(self, text):
        self.send_response(200)
        self.send_header("content-length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_):
        pass


class Servers(contextlib.ExitStack):
    """Starts each server when a check first needs it, and stops them all at the end of the `with`
    block.
    """

    def __init__(self, free_port):
        super().__init__()
        self.free_port = free_port
        self.ports = {}
        self.lock = threading.Lock()
        self.numbers = itertools.count()

    def options(self, dependencies, tables):
        """Returns the options of one check, which gets a database and an account of its own. It
        needs `db`, `cache` or `payments`.
        """
        options, number = [], next(self.numbers)
        variables = {
            "db": [f"DATABASE_URL=postgres://postgres@{{db}}/check{number}"],
            "cache": [f"REDIS_URL=redis://{{cache}}/{number % REDIS_DATABASES}"],
            "payments": ["PAYMENTS={payments}", f"ACCOUNT=/{number}"],
        }
        for name in dependencies:
            with self.lock:
                if name not in self.ports:
                    self.ports[name] = {
                        "db": self.start_postgres,
                        "cache": self.start_redis,
                        "payments": self.start_api,
                    }[name]()
            options += [
                "--dependency",
                f"{name}=127.0.0.1:{self.ports[name]}",
                *(f"--set-env={variable}" for variable in variables[name]),
            ]
        if "db" in dependencies:
            self.psql(
                self.ports["db"], "postgres", f"create database check{number}"
            ).check_returncode()
            self.psql(
                self.ports["db"],
                f"check{number}",
                tables if isinstance(tables, str) else tables.read_text(),
            ).check_returncode()
        return options

    def psql(self, port, database, statement):
        return subprocess.run(
            [
                postgres_program("psql"),
                f"postgres://postgres@127.0.0.1:{port}/{database}",
                "-qc",
                statement,
            ],
            capture_output=True,
        )

    def start_postgres(self):
        directory = self.enter_context(tempfile.TemporaryDirectory(prefix="milena-postgres-"))
        port = self.free_port()
        # PostgreSQL refuses to run as root.
        user = {"user": "postgres"} if os.geteuid() == 0 else {}
        if user:
            shutil.chown(directory, "postgres")
        initdb = [
            postgres_program("initdb"),
            "--no-sync",
            "--auth=trust",
            "--username=postgres",
            directory,
        ]
        subprocess.run(initdb, check=True, stdout=subprocess.DEVNULL, cwd=directory, **user)
        settings = [
            "listen_addresses=127.0.0.1",
            f"port={port}",
            "unix_socket_directories=",
            "fsync=off",
            "autovacuum=off",
        ]
        command = [
            postgres_program("postgres"),
            "-D",
            directory,
            *(f"--{setting}" for setting in settings),
        ]
        self.start(
            command,
            lambda: self.psql(port, "postgres", "select 1").returncode == 0,
            cwd=directory,
            **user,
        )
        return port

    def start_redis(self):
        port = self.free_port()
        command = [
            "redis-server",
            "--bind",
            "127.0.0.1",
            "--port",
            str(port),
            "--save",
            "",
            "--databases",
            str(REDIS_DATABASES),
        ]
        self.start(command, lambda: is_listening(port))
        return port

    def start_api(self):
        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), PaymentApi))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)
        return server.server_port

    def start(self, command, is_ready, **options):
        process = self.enter_context(
            subprocess.Popen(
                command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, **options
            )
        )
        # After SIGTERM, PostgreSQL would wait for its clients.
        self.callback(process.send_signal, signal.SIGINT)
        while not is_ready():
            if process.poll() is not None:
                raise RuntimeError(f"exit code {process.returncode} from: {' '.join(command)}")
            time.sleep(0.2)


def postgres_program(name):
    """Debian keeps the server's programs out of the PATH, and its `psql` there is a slow script."""
    return max(glob.glob(f"/usr/lib/postgresql/*/bin/{name}"), default=name)


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
