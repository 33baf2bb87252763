"""The process `milena broker --stdio`, and the control protocol on its pipes."""

import itertools
import json
import os
import subprocess
import threading
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, TypeVar, cast

PROTOCOL = 1
LOG_LINES = 30
PING_INTERVAL = 10
SILENCE_LIMIT = 60
STOP_TIMEOUT = 30

T = TypeVar("T")
Json = dict[str, Any]


class ClusterError(Exception):
    """The cluster has not started, has ended, or cannot do what was asked.

    `kind` is `invalid`, `failed`, `timed-out`, `cancelled`, `not-tested` or `process`.
    """

    def __init__(self, message: str, kind: str = "process") -> None:
        super().__init__(message)
        self.kind = kind


def find_binary() -> str:
    if named := os.environ.get("MILENA_BIN"):
        return named
    from importlib import metadata

    name = "milena.exe" if os.name == "nt" else "milena"
    places = []
    with suppress(metadata.PackageNotFoundError):
        places = [
            Path(file.locate())
            for file in metadata.files("milena-kafka") or []
            if file.name == name
        ]
    # After `pip install --target`, the list of files has a wrong path.
    places.append(Path(__file__).parent.parent / "bin" / name)
    for place in places:
        if place.is_file():
            return str(place)
    raise ClusterError(
        "milena-kafka has no command for this platform: install the wheel for it, "
        "or set MILENA_BIN to the command"
    )


def in_thread(work: Callable[..., object], *arguments: object) -> threading.Thread:
    thread = threading.Thread(
        target=work, args=arguments, name=f"milena{work.__name__}", daemon=True
    )
    thread.start()
    return thread


class BrokerProcess:
    def __init__(self, arguments: Sequence[str]) -> None:
        self._binary = find_binary()
        self._log: deque[str] = deque(maxlen=LOG_LINES)
        self._ids = itertools.count(1)
        self._owner = os.getpid()
        # Guards `_pending` and `_ended`. The reader needs it, so a write must not hold it.
        self._lock = threading.Lock()
        self._write_lock = threading.Lock()
        self._pending: dict[int, Future[Json]] = {}
        self._ended: str | None = None
        self._has_ended = threading.Event()
        self._kill_cause: str | None = None
        self._silent_seconds = 0
        pipe = subprocess.PIPE
        command = [self._binary, "broker", "--stdio", "--memory", *arguments]
        try:
            # In its own session, the cluster survives Ctrl-C in a debugger or a notebook.
            self._child = subprocess.Popen(
                command, stdin=pipe, stdout=pipe, stderr=pipe, start_new_session=True
            )
        except OSError as error:
            raise ClusterError(f"cannot run {self._binary}: {error}") from None
        self.pid = self._child.pid
        self._input = cast(IO[bytes], self._child.stdin)
        running.add(self)
        hello: Future[Json] = Future()
        self._pending[0] = hello
        self._log_reader = in_thread(self._read_log)
        self._reader = in_thread(self._read_responses)
        in_thread(self._watch)
        try:
            self.hello = self._check_hello(hello.result())
        except BaseException:
            self._child.kill()
            self._close()
            raise

    def _check_hello(self, hello: Json) -> Json:
        version = Path(__file__).with_name("version.txt").read_text("utf-8")
        if (hello.get("version"), hello.get("protocol")) != (version, PROTOCOL):
            raise self.error(
                f"{self._binary} has version {hello.get('version')} "
                f"(protocol {hello.get('protocol')}), "
                f"but this package needs version {version} (protocol {PROTOCOL})"
            )
        return hello

    def log(self) -> str:
        return "".join(self._log.copy()).rstrip()

    def error(self, cause: str, kind: str = "process") -> ClusterError:
        if kind in ("process", "timed-out") and (log := self.log()):
            cause += f"\n\nThe end of the brokers' log:\n{log}"
        return ClusterError(cause, kind)

    def send(self, command: str, fields: Json, convert: Callable[[Json], T]) -> Future[T]:
        """Sends a request. Cancelling the result cancels a wait."""
        if os.getpid() != self._owner:
            raise ClusterError("only the process that has started the cluster can control it")
        request = next(self._ids)
        given = {name: value for name, value in fields.items() if value is not None}
        # The id comes first, so that the error for a line that is too long has it.
        line = json.dumps({"id": request, "command": command, **given}, allow_nan=False)
        response: Future[Json] = Future()
        result: Future[T] = Future()

        def _complete() -> None:
            if result.set_running_or_notify_cancel():
                try:
                    result.set_result(convert(response.result()))
                except Exception as error:
                    result.set_exception(error)

        def cancel(_: Future[T]) -> None:
            if result.cancelled():
                self._write(
                    json.dumps({"id": next(self._ids), "command": "cancel", "request": request})
                )

        # The caller's callbacks must not run in the thread that reads the responses.
        response.add_done_callback(lambda _: in_thread(_complete))
        result.add_done_callback(cancel)
        with self._lock:
            if self._ended:
                raise self.error(self._ended)
            self._pending[request] = response
        self._write(line)
        return result

    def stop(self) -> None:
        """Ends the process. Raises an error if it has not ended cleanly, or has ended before."""
        if os.getpid() != self._owner:
            return
        ended_early = self._ended is not None or self._child.poll() is not None
        if not self._close():
            raise self.error(f"{self._binary} has not stopped in {STOP_TIMEOUT} s, and was killed")
        if ended_early or self._child.returncode != 0:
            raise self.error(str(self._ended))

    def _close(self) -> bool:
        """Returns whether the process has ended without a kill."""
        running.discard(self)
        with suppress(OSError), self._write_lock:
            self._input.close()
        self._reader.join(STOP_TIMEOUT)
        has_ended = not self._reader.is_alive()
        self._child.kill()
        self._child.wait()
        return has_ended

    def _write(self, line: str) -> None:
        # If the pipe is closed, the process ends, and the reader fails the request with the cause.
        with suppress(OSError, ValueError), self._write_lock:
            self._input.write(f"{line}\n".encode())
            self._input.flush()

    def _kill(self, cause: str) -> None:
        self._kill_cause = cause
        self._child.kill()

    def _watch(self) -> None:
        """A frozen process cannot time its waits out. Counting, unlike a clock, stands still at a
        breakpoint.
        """
        while not self._has_ended.wait(1):
            self._silent_seconds = silent = self._silent_seconds + 1 if self._pending else 0
            if silent >= SILENCE_LIMIT:
                self._kill(f"has not responded for {SILENCE_LIMIT} s, and was killed")
            elif silent and silent % PING_INTERVAL == 0:
                in_thread(self._write, '{"id":-1,"command":"scenarios"}')

    def _read_log(self) -> None:
        with cast(IO[bytes], self._child.stderr) as lines:
            for line in lines:
                self._log.append(line.decode(errors="replace"))

    def _read_responses(self) -> None:
        with cast(IO[bytes], self._child.stdout) as lines:
            for number, line in enumerate(lines):
                self._silent_seconds = 0
                try:
                    response = json.loads(line)
                    request = response.pop("id") if number else 0
                    is_ok = response.pop("ok", True)
                except (ValueError, LookupError, AttributeError, TypeError):
                    self._kill(f"does not speak Milena's control protocol: it wrote {line[:200]!r}")
                    break
                with self._lock:
                    waiter = self._pending.pop(request, None)
                if waiter and is_ok:
                    waiter.set_result(response)
                elif waiter:
                    waiter.set_exception(self.error(response["error"], response["kind"]))
        code = self._child.wait()
        self._has_ended.set()
        self._log_reader.join(STOP_TIMEOUT)
        how = f"signal {-code}" if code < 0 else f"exit code {code}"
        cause = self._kill_cause or f"has ended with {how}"
        with self._lock:
            self._ended = f"{self._binary} {cause}"
            waiters, self._pending = self._pending, {}
        for waiter in waiters.values():
            waiter.set_exception(self.error(self._ended))


running: set[BrokerProcess] = set()


def _release_inputs() -> None:
    """The child of a fork must not hold the pipes open: a cluster ends only when its input ends."""
    while running:
        with open(os.devnull, "wb") as null:
            os.dup2(null.fileno(), running.pop()._input.fileno(), inheritable=False)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_release_inputs)
