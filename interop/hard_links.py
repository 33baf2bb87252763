#!/usr/bin/env python3
"""Runs Milena's and Java's producer with the same settings over narrow links and against small limits (Linux).

Each run has its own topic and proxy, and its records are read back. The script fails if Milena does worse than Java in a case.
The producers take TOPIC KEY=VALUE... For each line "COUNT SIZE" they send numbered records, and print how many are acknowledged.
"""

import argparse
import asyncio
import contextlib
import dataclasses
import re
import signal
import socket
import struct
import sys
import tempfile
import time
from pathlib import Path

HOST = "127.0.0.1"
JAVA_SOURCE = Path(__file__).parent / "clients/java/SendOnDemand.java"
PIPE = asyncio.subprocess.PIPE
# Milena may need this much more time, and this many more bytes, than Java.
TOLERANCE = 1.1
TOLERANCE_SECONDS = 1


@dataclasses.dataclass
class Case:
    records: int
    size: int = 1000
    partitions: int = 1
    settings: tuple = ()
    topic_setting: str = "retention.ms=-1"
    rate: int = 0  # bytes per second from client to broker; 0 is no limit
    fast_bytes: int = 0  # the rate applies only after these bytes
    delay: float = 0  # seconds for a round trip
    closes_above: int = 2**31  # the proxy closes the connection at a larger request
    has_small_broker: bool = False  # socket.request.max.bytes=1048576
    freezes: bool = False  # before each record, the connection closes while the process is stopped
    sends_before_freeze: bool = False  # the record is queued before the process stops


CASES = {
    "25kB/s": Case(2000, rate=25_000),
    "200kB/s": Case(16000, rate=200_000),
    "event-hubs": Case(16000, 500, closes_above=1_046_528, delay=0.02),
    "small-broker": Case(16000, 500, has_small_broker=True, delay=0.02),
    "small-topic-acks-0": Case(20000, settings=("acks=0",), topic_setting="max.message.bytes=100000"),
    "small-topic-acks-1": Case(20000, settings=("acks=1",), topic_setting="max.message.bytes=100000"),
    "slow-broker-acks-0": Case(8000, settings=("acks=0",), rate=200_000),
    "frozen": Case(20, settings=("retries=0",), freezes=True),
    "frozen-without-linger": Case(20, settings=("retries=0", "linger.ms=0"), freezes=True),
    "frozen-in-linger": Case(20, settings=("retries=0", "linger.ms=200"), freezes=True, sends_before_freeze=True),
    "small-topic": Case(20000, topic_setting="max.message.bytes=100000"),
    "closes-at-100kB": Case(16000, closes_above=100_000, delay=0.02),
    "turns-slow": Case(22000, rate=25_000, fast_bytes=20_000_000),
    "200kB/s-12-partitions": Case(16000, partitions=12, rate=200_000),
}


class Proxy:
    """The link of one client. It replaces the broker's address in responses with its own."""

    def __init__(self, case, broker_port):
        self.case, self.broker_port = case, broker_port
        self.sent_bytes, self.largest_request, self.free_at, self.clients = 0, 0, 0, set()

    async def start(self):
        listener = socket.socket()
        if self.case.rate:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 32768)
        listener.bind((HOST, 0))
        self.port = listener.getsockname()[1]
        self.server = await asyncio.start_server(self.serve, sock=listener, limit=8192)

    async def serve(self, from_client, to_client):
        from_broker, to_broker = await asyncio.open_connection(HOST, self.broker_port)
        self.clients.add(to_client)
        tasks = [asyncio.create_task(self.pass_requests(from_client, to_broker)),
                 asyncio.create_task(self.pass_responses(from_broker, to_client))]
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        self.clients.discard(to_client)
        to_client.close()
        to_broker.close()

    async def pass_requests(self, reader, writer):
        while True:
            header = await reader.readexactly(4)
            rest = int.from_bytes(header, "big")
            self.largest_request = max(self.largest_request, rest)
            if rest > self.case.closes_above:
                return
            writer.write(header)
            while rest:
                is_limited = self.case.rate and self.sent_bytes >= self.case.fast_bytes
                part = await reader.readexactly(min(rest, 4096 if is_limited else 65536))
                rest -= len(part)
                self.sent_bytes += len(part)
                if is_limited:
                    self.free_at = max(self.free_at, time.monotonic() - 0.05) + len(part) / self.case.rate
                    await asyncio.sleep(self.free_at - time.monotonic())
                writer.write(part)
                await writer.drain()

    async def pass_responses(self, reader, writer):
        theirs, ours = (HOST.encode() + struct.pack(">i", port) for port in (self.broker_port, self.port))
        while True:
            header = await reader.readexactly(4)
            frame = header + (await reader.readexactly(int.from_bytes(header, "big"))).replace(theirs, ours)
            if self.case.delay:
                asyncio.get_running_loop().call_later(self.case.delay, writer.write, frame)
            else:
                writer.write(frame)


@contextlib.asynccontextmanager
async def running(*command, **streams):
    process = await asyncio.create_subprocess_exec(*command, **streams)
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()


async def output_of(*command):
    async with running(*command, stdout=PIPE, stderr=PIPE) as process:
        output, errors = await process.communicate()
        if process.returncode:
            sys.exit(f"{command} has failed: {errors.decode()}")
        return output.decode()


async def run(milena, producer, case, broker_port, topic):
    cluster = ("-b", f"{HOST}:{broker_port}")
    await output_of(milena, "topics", "create", topic, "-p", str(case.partitions), "-c", case.topic_setting, *cluster)
    proxy = Proxy(case, broker_port)
    await proxy.start()
    command = (*producer, topic, f"bootstrap.servers={HOST}:{proxy.port}", *case.settings)
    async with running(*command, stdin=PIPE, stdout=PIPE) as process:
        process.stdin.write(b"0 0\n")
        await process.stdout.readline()
        acknowledged, started_at = 0, time.monotonic()
        for count in [1] * case.records if case.freezes else [case.records]:
            command = f"{count} {case.size}\n".encode()
            if case.sends_before_freeze:
                process.stdin.write(command)
                await asyncio.sleep(0.05)
            if case.freezes:
                process.send_signal(signal.SIGSTOP)
                await asyncio.sleep(0.1)
                for client in proxy.clients:
                    client.close()
                await asyncio.sleep(0.3)
            if not case.sends_before_freeze:
                process.stdin.write(command)
            process.send_signal(signal.SIGCONT)
            acknowledged += int(await process.stdout.readline())
        process.stdin.close()
        await process.wait()
    # With acks=0, records are still on their way.
    while proxy.clients:
        await asyncio.sleep(0.02)
    seconds = time.monotonic() - started_at
    proxy.server.close()
    await asyncio.sleep(1)
    lines = await output_of(milena, "consume", "-t", topic, "-o", "beginning", "-e", "-f", r"%p %s\n", *cluster)
    records = [tuple(map(int, line.split())) for line in lines.splitlines()]
    in_partitions = sorted(records, key=lambda record: record[0])
    distinct = len({number for _, number in records})
    return {
        "failed": case.records - acknowledged,
        "missing": case.records - distinct,
        "twice": len(records) - distinct,
        "reordered": sum(before > after for before, after in zip(in_partitions, in_partitions[1:])),
        "seconds": round(seconds, 1),
        "sent MB": round(proxy.sent_bytes / 1e6, 1),
        "largest request": proxy.largest_request,
    }


def worse_figures(ours, java):
    limits = {name: java[name] for name in ("failed", "missing", "twice", "reordered")}
    limits["seconds"] = java["seconds"] * TOLERANCE + TOLERANCE_SECONDS
    limits["sent MB"] = java["sent MB"] * TOLERANCE
    return [name for name, limit in limits.items() if ours[name] > limit]


async def start_broker(stack, milena, *settings):
    directory = stack.enter_context(tempfile.TemporaryDirectory())
    command = (milena, "broker", "--data", directory, "--port", "0", *settings)
    broker = await stack.enter_async_context(running(*command, stdout=PIPE, stderr=asyncio.subprocess.DEVNULL))
    return int(re.search(rf"{HOST}:(\d+)", (await broker.stdout.readline()).decode())[1])


async def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder with `milena` and `interop`, such as target/debug")
    parser.add_argument("--jars", help="the class path of Kafka's client; without it, only Milena runs")
    parser.add_argument("--case", action="append", choices=CASES, help="run only these cases")
    parser.add_argument("--port", type=int, help=f"use the Kafka of one broker at {HOST}:PORT instead of the embedded one")
    parser.add_argument("--small-port", type=int, help="the same for the broker with socket.request.max.bytes=1048576")
    arguments = parser.parse_args()
    milena = arguments.programs / "milena"
    async with contextlib.AsyncExitStack() as stack:
        producers = {"milena": [arguments.programs / "interop", "send-on-demand"]}
        if arguments.jars:
            classes = stack.enter_context(tempfile.TemporaryDirectory())
            await output_of("javac", "-cp", arguments.jars, "-d", classes, JAVA_SOURCE)
            quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=off"
            producers["java"] = ["java", quiet, "-cp", f"{classes}:{arguments.jars}", "SendOnDemand"]
        port = arguments.port or await start_broker(stack, milena)
        small_port = arguments.small_port or await start_broker(stack, milena, "-X", "socket.request.max.bytes=1048576")

        async def compare(position, name):
            # The cases overlap, because most of them wait for their link. They start one after the other.
            await asyncio.sleep(5 * position)
            case = CASES[name]
            runs = (run(milena, producer, case, small_port if case.has_small_broker else port, f"{client}-{time.time_ns()}")
                    for client, producer in producers.items())
            results = await asyncio.gather(*runs)
            for client, result in zip(producers, results):
                print(f"{name:22} {client:7}", ", ".join(f"{key} {value}" for key, value in result.items()), flush=True)
            return [f"{name}: {figure}" for figure in worse_figures(*results)] if arguments.jars else []

        worse = sum(await asyncio.gather(*(compare(*case) for case in enumerate(arguments.case or CASES))), [])
    if worse:
        sys.exit("worse than Java: " + "; ".join(worse))


if __name__ == "__main__":
    asyncio.run(main())
