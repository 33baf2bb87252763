"""Starts `milena broker` for the harnesses in this folder.

The package milena_kafka does not fit here, because it keeps its brokers in memory and hides their
process. The harnesses also need brokers on disk, signals, exit codes and the whole log.
"""

import contextlib
import functools
import json
import os
import subprocess


class Cluster(subprocess.Popen):
    """The process `milena broker OPTIONS`. The end of a `with` block kills it with SIGKILL.

    The constructor does not wait for the brokers. `log` names a file for their log, which otherwise
    goes to our standard error. `log_level` overrides RUST_LOG.
    """

    def __init__(self, milena, options, *, log=None, log_level=None):
        environment = os.environ | ({"RUST_LOG": log_level} if log_level else {})
        with open(log, "w") if log else contextlib.nullcontext() as log_file:
            super().__init__(
                [milena, "broker", *options],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log_file,
                env=environment,
                encoding="utf-8",
            )

    def __exit__(self, *exception):
        self.kill()
        super().__exit__(*exception)

    def close(self):
        """Closes the pipes, which shuts down a cluster with `--stdio`, and waits for its end."""
        super().__exit__(None, None, None)

    @functools.cached_property
    def hello(self):
        """The first message of the control protocol (`--stdio`). Waits until the brokers run."""
        return json.loads(self._read_line())

    @functools.cached_property
    def bootstrap(self):
        """The addresses of all brokers, separated by commas. Waits until the brokers run."""
        return self.hello["bootstrap"] if "--stdio" in self.args else self._read_line().strip()

    def call(self, command, **fields):
        """Returns the response to a command of the control protocol. Read `bootstrap` first."""
        print(json.dumps({"id": 1, "command": command, **fields}), file=self.stdin, flush=True)
        response = json.loads(self._read_line())
        assert response["ok"], response
        return response

    def _read_line(self):
        line = self.stdout.readline()
        if not line:
            raise RuntimeError(f"the cluster has ended with exit code {self.wait()}: see its log")
        return line
